import { readdirSync, readFileSync } from 'node:fs';
import type { Logger } from 'pino';
import type { Notice } from '../../observability/status/notice.ts';
import { systemClock } from './system-clock.ts';
import type { Counters } from '../../base/counters.ts';
import { descriptorLimits } from './limits.ts';

/** `client`: accepted by a SIP or HTTP listener. `outgoing`: opened to an upstream HTTP server or a SIP target. */
export type ConnectionKind = 'client' | 'outgoing';

export interface DescriptorBudgetOptions {
  readonly counters: Counters;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  /** The RLIMIT_NOFILE of the process. Default: read from the system. */
  readonly limit?: number;
  /** Counts the open descriptors of the process; undefined if that fails. Default: read from the system. */
  readonly countOpen?: () => number | undefined;
  readonly now?: () => number;
}

const remedy =
  'Raise the hard limit with LimitNOFILE= (systemd), --ulimit nofile= (Docker) or ulimit -n (shell) and restart the peer';

/**
 * Keeps the connections that client traffic causes below the file descriptor limit of the process. A process without
 * a free descriptor cannot accept a liveness probe, open a link or write its state, so a reserve always stays free
 * for those. Descriptors that the budget does not track, such as those of an embedded module, are counted
 * periodically and reduce the capacity.
 */
export class DescriptorBudget {
  /** Infinity where the system does not report a limit. */
  readonly limit: number;
  readonly reserve: number;
  readonly #options: DescriptorBudgetOptions;
  readonly #countOpen: () => number | undefined;
  readonly #now: () => number;
  readonly #open: Record<ConnectionKind, number> = { client: 0, outgoing: 0 };
  /** All sockets share these listeners, so that tracking needs no memory for each connection. */
  readonly #release = { client: () => this.#open.client--, outgoing: () => this.#open.outgoing-- };
  readonly #untrackedAtStart: number;
  #untracked: number;
  #nextCountMs = 0;
  #nextWarningMs = 0;
  #reachedMs = -Infinity;

  constructor(options: DescriptorBudgetOptions) {
    const { reserveShare, reserveMin, reserveMax } = descriptorLimits;
    this.#options = options;
    this.#countOpen = options.countOpen ?? countOpenDescriptors;
    this.#now = options.now ?? systemClock.now;
    this.limit = options.limit ?? readDescriptorLimit();
    this.reserve = Math.min(Math.max(Math.ceil(this.limit * reserveShare), reserveMin), reserveMax);
    this.#untrackedAtStart = this.#countOpen() ?? 0;
    this.#untracked = this.#untrackedAtStart;
  }

  /**
   * Logs the limit, with a warning if a configured connection limit can never be reached.
   *
   * @param configured connection limits by their names
   */
  report(configured: Readonly<Record<string, number>>): void {
    const { limit, reserve } = this;
    if (limit === Infinity) return;
    const { log } = this.#options;
    const clientConnectionsMax = this.#max('client');
    const fields = { limit, reserve, clientConnectionsMax };
    log.info(fields, `The file descriptor limit is ${limit}`);
    const exceeding = Object.entries(configured)
      .filter(([, max]) => max > this.#capacity)
      .map(([name, max]) => `${name}: ${max}`);
    if (exceeding.length === 0) return;
    log.warn(
      fields,
      `The connection limits exceed the file descriptor limit of ${limit} (${exceeding.join(', ')}); ` +
        `the peer accepts about ${clientConnectionsMax} client connections. ${remedy}`,
    );
  }

  /** How many lookups one DNS resolver may run at a time. */
  get dnsLookupsMax(): number {
    return Math.floor(this.reserve * descriptorLimits.dnsShare);
  }

  /** Whether one more connection of this kind can be opened without using the reserved file descriptors. */
  hasRoom(kind: ConnectionKind): boolean {
    if (this.limit === Infinity) return true;
    this.#recount();
    return this.#tracked < this.#capacity && this.#open[kind] < this.#max(kind);
  }

  /** Counts a socket's file descriptor as in use until the socket closes. */
  track(kind: ConnectionKind, socket: { on(event: 'close', closed: () => void): unknown }): void {
    this.#open[kind]++;
    socket.on('close', this.#release[kind]);
  }

  /** Counts and logs that, for lack of file descriptors, a connection was rejected or a request has to wait for one. */
  reached(kind: ConnectionKind): void {
    const { counters, log } = this.#options;
    counters.count('descriptor_limit', kind);
    this.#reachedMs = this.#now();
    if (this.#now() < this.#nextWarningMs) return;
    this.#nextWarningMs = this.#now() + descriptorLimits.warningIntervalMs;
    log.warn(
      { limit: this.limit, reserve: this.reserve, ...this.#open, other: this.#untracked },
      `The file descriptor limit of ${this.limit} is reached; the peer opens no more ${kind} connections. ${remedy}`,
    );
  }

  notices(): Notice[] {
    const ageMs = Math.round(this.#now() - this.#reachedMs);
    if (ageMs >= descriptorLimits.noticeMs) return [];
    const text = `cannot open more connections: the file descriptor limit of ${this.limit} was reached`;
    return [{ severity: 'critical', kind: 'limit', text, ageMs, advice: `${remedy}.` }];
  }

  get #tracked(): number {
    return this.#open.client + this.#open.outgoing;
  }

  get #capacity(): number {
    return Math.max(this.limit - this.reserve - this.#untracked, 0);
  }

  /**
   * Returns the maximum number of client connections or of outgoing connections. Neither kind may use all available
   * file descriptors, because a client connection is useless if its request cannot be forwarded.
   */
  #max(kind: ConnectionKind): number {
    const { clientShare, outgoingShare } = descriptorLimits;
    return Math.floor(this.#capacity * (kind === 'client' ? clientShare : outgoingShare));
  }

  #recount(): void {
    const nowMs = this.#now();
    if (nowMs < this.#nextCountMs) return;
    const open = this.#countOpen();
    // Counting takes longer with more open file descriptors, so each open descriptor delays the next count by 1 ms.
    this.#nextCountMs = nowMs + descriptorLimits.recountIntervalMs + (open ?? 0);
    if (open === undefined) return;
    // A destroyed socket frees its file descriptor before its close event, so this difference can be too low. The
    // number of untracked descriptors at startup serves as a lower bound.
    this.#untracked = Math.max(open - this.#tracked, this.#untrackedAtStart);
  }
}

/** Returns the soft file descriptor limit of this process. Node raises it to the hard limit at startup. */
export function readDescriptorLimit(): number {
  try {
    const limits = readFileSync('/proc/self/limits', 'latin1');
    return Number(/^Max open files +(\d+)/mu.exec(limits)?.[1] ?? Infinity);
  } catch {
    // Only Linux has this file.
    return Infinity;
  }
}

function countOpenDescriptors(): number | undefined {
  try {
    return readdirSync('/proc/self/fd').length;
  } catch {
    return undefined;
  }
}
