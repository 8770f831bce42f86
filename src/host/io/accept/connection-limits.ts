import type { Socket } from 'node:net';
import { type NetworkSet, networkKey, parseAddress } from '../../../base/network.ts';
import type { ConnectionKind, DescriptorBudget } from '../descriptor-budget.ts';

/** Limits the number of concurrent connections. A connection counts until its socket closes. */
export class ConnectionLimit {
  max: number;
  readonly #descriptors: DescriptorBudget | undefined;
  readonly #sockets = new Set<Socket>();
  #emptied: (() => void) | undefined;

  constructor(max: number, descriptors?: DescriptorBudget) {
    this.#descriptors = descriptors;
    this.max = max;
  }

  /** The number of open connections. */
  get size(): number {
    return this.#sockets.size;
  }

  /** Counts the socket until it closes. Returns false at the connection limit or the file descriptor limit. */
  admit(socket: Socket, kind: ConnectionKind = 'client'): boolean {
    if (this.#sockets.size >= this.max) return false;
    if (this.#descriptors?.hasRoom(kind) === false) {
      this.#descriptors.reached(kind);
      return false;
    }
    this.#descriptors?.track(kind, socket);
    this.#sockets.add(socket);
    socket.on('close', () => {
      this.#sockets.delete(socket);
      if (this.#sockets.size === 0) this.#emptied?.();
    });
    return true;
  }

  /** Resolves when all connections have closed. Connections that are still open after `graceMs` are destroyed. */
  async empty(graceMs: number): Promise<void> {
    if (this.#sockets.size === 0) return;
    const emptied = new Promise<void>((resolve) => {
      this.#emptied = resolve;
    });
    const cutOff = setTimeout(() => {
      for (const socket of this.#sockets) socket.destroy();
    }, graceMs);
    await emptied;
    clearTimeout(cutOff);
  }
}

/**
 * Limits the concurrent connections of each source. A source is an IPv4 address or an IPv6 /64, because one site
 * commonly has a whole /64.
 */
export class SourceConnectionLimit {
  max: number;
  readonly #unlimited: NetworkSet;
  readonly #taken = new Map<string, number>();

  /** @param unlimited the sources that are exempt from the limit */
  constructor(max: number, unlimited: NetworkSet) {
    this.max = max;
    this.#unlimited = unlimited;
  }

  /** Counts the socket until it closes. Returns false if its source has reached the limit. */
  admit(socket: Socket, address: string): boolean {
    const groups = parseAddress(address);
    // The address comes from the kernel or from a validated PROXY header, so parsing is not expected to fail.
    if (groups === undefined || this.#unlimited.has(groups)) return true;
    const source = networkKey(groups, groups.length === 2 ? 32 : 64);
    const taken = this.#taken.get(source) ?? 0;
    if (taken >= this.max) return false;
    this.#taken.set(source, taken + 1);
    socket.on('close', () => {
      const left = (this.#taken.get(source) ?? 1) - 1;
      if (left === 0) this.#taken.delete(source);
      else this.#taken.set(source, left);
    });
    return true;
  }
}
