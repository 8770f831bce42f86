import type { UpstreamSipServer } from './server.ts';

/** Finds SIP servers by address, so that a message costs the same however many servers there are. */
export class ServerIndex {
  /** The servers whose host is an IP address, by that address and by port. */
  readonly #byAddress = new Map<string, Map<number, UpstreamSipServer>>();
  /** The servers that have a host name, whose addresses change, or that send from further addresses. */
  readonly #searched: UpstreamSipServer[] = [];

  /** @param servers in order of precedence */
  constructor(servers: readonly UpstreamSipServer[]) {
    for (const one of servers) {
      const { isName, hasExtra, first = '' } = one.addresses;
      if (isName || hasExtra) this.#searched.push(one);
      if (isName) continue;
      const ports = this.#byAddress.getOrInsert(first, new Map());
      if (!ports.has(one.server.port)) ports.set(one.server.port, one);
    }
  }

  /** Returns the server that listens at an address. */
  at(address: string, port: number): UpstreamSipServer | undefined {
    const found = this.#byAddress.get(address)?.get(port);
    return found ?? this.#searched.find((one) => one.isAt(address, port));
  }

  /** Returns the server that sends datagrams from an address. */
  sender(address: string, port: number): UpstreamSipServer | undefined {
    const found = this.#byAddress.get(address)?.get(port);
    return found ?? this.#searched.find(({ addresses }) => addresses.isSender(address, port));
  }

  /** Whether any server sends from an IP address. */
  hasNode(address: string): boolean {
    return (
      this.#byAddress.has(address) ||
      this.#searched.some(({ addresses }) => addresses.isNode(address))
    );
  }
}
