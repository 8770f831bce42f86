import { lookup } from 'node:dns/promises';
import { isIP, isIPv4, isIPv6 } from 'node:net';
import { canonicalHost, isWildcard } from '../../config/address.ts';
import { applicationNode } from '../../config/sections/application.ts';

export interface UpstreamAddressesOptions {
  readonly host: string;
  readonly port: number;
  readonly extraServerNodes: readonly string[];
  readonly local: { readonly address: string };
  readonly lookup?: (host: string) => Promise<readonly string[]>;
}

/**
 * The IP addresses of an upstream SIP server: those of its host, resolved if necessary, and the further source
 * addresses in `extraServerNodes`.
 */
export class UpstreamAddresses {
  readonly #options: UpstreamAddressesOptions;
  readonly #extra: ReadonlySet<string>;
  readonly #extraSenders: ReadonlySet<string>;
  #own: readonly string[];

  constructor(options: UpstreamAddressesOptions) {
    const { host, port, extraServerNodes } = options;
    const extra = extraServerNodes.map((node) => applicationNode(node, port));
    this.#options = options;
    this.#extra = new Set(extra.map((node) => node.host));
    this.#extraSenders = new Set(extra.map((node) => `${node.host} ${node.port}`));
    this.#own = isIP(host) === 0 ? [] : [canonicalHost(host)];
  }

  /** The address to send to, or undefined while the host name is unresolved. */
  get first(): string | undefined {
    return this.#own[0];
  }

  /** All known IP addresses of the server's host, in order of preference. */
  get own(): readonly string[] {
    return this.#own;
  }

  get isName(): boolean {
    return isIP(this.#options.host) === 0;
  }

  get hasExtra(): boolean {
    return this.#extra.size > 0;
  }

  /** Returns whether a datagram from this address and port comes from the application. */
  isSender(address: string, port: number): boolean {
    if (port === this.#options.port && this.isOwn(address)) return true;
    return this.hasExtra && this.#extraSenders.has(`${address} ${port}`);
  }

  /** Returns whether a connection from this address, with any source port, comes from the application. */
  isNode(address: string): boolean {
    return this.isOwn(address) || this.#extra.has(address);
  }

  isOwn(address: string): boolean {
    return this.#own.includes(address);
  }

  /** Resolves the host name again. Never rejects, and keeps the previous addresses if the lookup finds none. */
  async resolve(): Promise<void> {
    if (!this.isName) return;
    const find = this.#options.lookup ?? systemLookup;
    const found = await find(this.#options.host).catch(() => []);
    const usable = reachableFrom(this.#options.local.address, found);
    if (usable.length > 0) this.#own = usable.map(canonicalHost);
  }
}

/** Resolves a host name with the system's resolver. Rejects if the name has no address. */
export async function systemLookup(host: string): Promise<readonly string[]> {
  const found = await lookup(host, { all: true });
  return found.map(({ address }) => address);
}

/** Returns the addresses that a socket bound to `local` can reach: its own family, or both families for `::`. */
function reachableFrom(local: string, addresses: readonly string[]): readonly string[] {
  const v4 = addresses.filter((address) => isIPv4(address));
  if (!isIPv6(local)) return v4;
  const v6 = addresses.filter((address) => isIPv6(address));
  return isWildcard(local) ? [...v6, ...v4] : v6;
}
