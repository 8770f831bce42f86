import type { IncomingMessage } from 'node:http';
import { NetworkSet, parseAddress } from '../../base/network.ts';
import { clientAddress, HeaderBlock } from '../../protocol/http/index.ts';
import type { WebSocketProxies } from '../io/sip/index.ts';

/** Finds the client of a WebSocket behind trusted HTTP proxies, by the same rules as the HTTP listeners. */
export class TrustedProxies implements WebSocketProxies {
  readonly #networks: NetworkSet;

  constructor(networks: readonly string[]) {
    this.#networks = new NetworkSet(networks);
  }

  has(address: string): boolean {
    const groups = parseAddress(address);
    return groups !== undefined && this.#networks.has(groups);
  }

  /** Returns the address in X-Forwarded-For or Forwarded if a trusted proxy sent the upgrade, or else `remoteAddress`. */
  clientOf({ headersDistinct }: IncomingMessage, remoteAddress: string): string {
    const lines = ['x-forwarded-for', 'forwarded'].flatMap((name) =>
      (headersDistinct[name] ?? []).map((value) => `${name}: ${value}\r\n`),
    );
    const hop = { remoteAddress, isTrusted: this.has(remoteAddress), isTls: false, host: '' };
    const client = clientAddress(HeaderBlock.checked(lines.join('')), hop, this.#networks);
    // A dual-stack proxy reports an IPv4 client as an IPv4-mapped address, which servers would not match.
    return client.replace(/^::ffff:(?=\d+\.)/i, '');
  }
}
