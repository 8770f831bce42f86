import { NetworkSet, parseAddress } from '../../../base/network.ts';
import type { Handshake } from './handshake.ts';
import { readProxyHeader, type ProxyHeader } from './proxy-header.ts';

export interface ProxyGateEvents {
  failed(reason: 'proxy-header'): void;
  passed(handshake: Handshake): void;
}

/**
 * Reads the PROXY header from a sprayer's connection. Bytes after the header are pushed back into the socket, which is
 * left paused. A listener that expects PROXY headers accepts only the configured sprayers, because a client that
 * connected directly could otherwise forge any source address.
 */
export class ProxyGate {
  readonly #sources: NetworkSet;
  readonly #events: ProxyGateEvents;

  /** @param sources addresses and networks of the sprayers */
  constructor(sources: readonly string[], events: ProxyGateEvents) {
    this.#sources = new NetworkSet(sources);
    this.#events = events;
  }

  /** Returns whether the address belongs to a configured sprayer. */
  expects(address: string): boolean {
    const groups = parseAddress(address);
    return groups !== undefined && this.#sources.has(groups);
  }

  take(handshake: Handshake): void {
    const { socket } = handshake;
    let bytes: Buffer = Buffer.alloc(0);
    const read = (chunk: Buffer): void => {
      bytes = bytes.length === 0 ? chunk : Buffer.concat([bytes, chunk]);
      const header = readProxyHeader(bytes);
      if (header.kind === 'incomplete') return;
      socket.off('data', read);
      socket.off('end', ended);
      socket.pause();
      this.#done(handshake, header, bytes);
    };
    const ended = (): void => this.#done(handshake, { kind: 'invalid' }, bytes);
    socket.on('data', read);
    socket.on('end', ended);
  }

  #done(handshake: Handshake, header: ProxyHeader, bytes: Buffer): void {
    if (header.kind !== 'header') {
      this.#events.failed('proxy-header');
      handshake.socket.destroy();
      return;
    }
    // A header without a source marks the sprayer's own connection, such as a health check.
    if (header.source !== undefined) {
      handshake.address = header.source.address;
      handshake.port = header.source.port;
    }
    if (bytes.length > header.length) handshake.socket.unshift(bytes.subarray(header.length));
    this.#events.passed(handshake);
  }
}
