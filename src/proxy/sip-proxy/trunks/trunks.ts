import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { FailoverPolicy } from '../../../base/failover-policy.ts';
import type { MediaOptions, MediaSetting } from '../../../base/media-profile.ts';
import { NetworkMap, parseAddress, sourceNameOf } from '../../../base/network.ts';
import type { NumberPlan } from '../../../base/number-formats.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import type { Arrival } from '../arrival.ts';
import { trunkLimits } from '../limits.ts';
import type { GatewayPauses } from './gateway-pauses.ts';
import type { TrunkLimitSettings } from './limits/settings.ts';
import { addressedTrunk } from './addressed-trunk.ts';

/*
 * Named trunks: the carriers and PBXs of the `trunks` configuration section.
 *
 * A request belongs to a trunk if it comes from one of the trunk's source networks (this file), or from an address of a
 * DNS name in its sources (source-names.ts), or if it has the trunk's password (`accept/`). The server receives the
 * trunk's name in a header that the peer removes from all other requests (`../rewrite/trusted-headers.ts`). A server calls out by
 * naming a trunk (dialled-trunk.ts) or by a route (outbound-routes.ts), and the request then goes to the trunk's gateways (gateways.ts). OPTIONS probes
 * (gateway-probes.ts) and Retry-After (gateway-pauses.ts) move a gateway to the end of that list (gateway-order.ts).
 * trunk-dialogs.ts keeps requests with an invented To tag away from the carrier.
 * `account/` logs in and registers for the servers, and `translation/` converts numbers.
 * trunk-stage.ts is their stage in the pipeline, and trunk-monitor.ts counts and logs.
 */

export interface HeaderChanges {
  readonly set: Readonly<Record<string, Buffer>>;
  readonly remove: readonly string[];
  readonly removeFromResponses?: boolean;
}

/** One entry of `trunks`. `config/sections/trunks.ts` describes the keys. */
export interface Trunk {
  readonly name: string;
  readonly sources: readonly string[];
  readonly gateways: readonly (string | { readonly address: string; readonly weight: number })[];
  readonly balance: 'ordered' | 'round-robin';
  readonly failover: FailoverPolicy;
  readonly transport: 'udp' | 'tcp' | 'tls';
  readonly largeRequestsOverTcp: boolean;
  readonly domain?: string;
  readonly listener?: string;
  readonly probeIntervalMs: number;
  readonly limits?: TrunkLimitSettings;
  readonly tls?: { readonly serverName?: string };
  readonly incomingHeaders: HeaderChanges;
  readonly outgoingHeaders: HeaderChanges;
  readonly media?: MediaSetting;
  readonly mediaOptions?: MediaOptions;
  readonly from?: { readonly user?: string; readonly host?: string } | undefined;
  readonly calledNumber?: 'request-uri' | 'to';
  readonly fallback?: readonly string[];
  readonly advertise?: string | undefined;
  readonly hideTopology?: boolean;
  readonly accept?: { readonly user: string; readonly password: Buffer } | undefined;
  readonly credentials?: { readonly user: string; readonly password: Buffer } | undefined;
  readonly register?: {
    readonly user: string;
    readonly contactUser: string;
    readonly expiresMs: number;
  };
  readonly numbers?:
    | (NumberPlan & { readonly prefix?: string; readonly incomingPrefix?: string })
    | undefined;
}

export type HeaderKey = 'incomingHeaders' | 'outgoingHeaders';

/** Whether `remove` applies to responses. A plain list of names must ask for that, because its responses may need them. */
export function filtersResponses(trunk: Trunk, key: HeaderKey): boolean {
  const { remove, removeFromResponses } = trunk[key];
  if (remove.length === 0) return false;
  return (
    removeFromResponses ??
    (trunk.hideTopology === true || remove.some((name) => name.includes('*')))
  );
}

/** Returns the `host` or `host:port` of each gateway. */
export function gatewayNames({ gateways }: Pick<Trunk, 'gateways'>): string[] {
  return gateways.map((gateway) => (typeof gateway === 'string' ? gateway : gateway.address));
}

/** Returns the addresses and networks in a trunk's sources, without its DNS names. */
export function sourceNetworks({ sources }: Pick<Trunk, 'sources'>): string[] {
  return sources.filter((source) => sourceNameOf(source) === undefined);
}

/** The health of one address of a gateway. */
export interface GatewayHealth {
  /** The entry of `gateways`, as written in the configuration. */
  readonly gateway: string;
  /** The `ip:port` to which the gateway resolves; omitted if it has not been resolved. */
  readonly address?: string;
  /** The state is `unknown` until the first probe has ended, and when probes are disabled. */
  readonly state: 'up' | 'down' | 'unknown';
}

/** The configured trunks and the health of their gateways. */
export class Trunks {
  readonly pauses: GatewayPauses | undefined;
  /** Whether a trunk has been configured at any time, so that calls on it may still be running. */
  hasBeenUsed = false;
  /** The same for a trunk with `accept`. */
  hasAccepted = false;
  /** Whether a trunk hides the topology or removes headers from responses; see `border/`. */
  hasBorder = false;
  #all: readonly Trunk[] = [];
  #byName = new Map<string, Trunk>();
  #bySource = new NetworkMap<Trunk[]>();
  #byResolvedSource = new NetworkMap<Trunk[]>();
  /** The trunks of recently seen addresses, which saves parsing the address of every request. */
  #byAddress = new BoundedCache<readonly Trunk[]>(trunkLimits.addressesCachedMax);
  #gateways = new Set<string>();
  /** The accounts without `sources`, under each trunk with which they share a gateway. Their calls come from its sources. */
  #furtherAccounts = new Map<Trunk, readonly Trunk[]>();
  readonly #health = new Map<string, readonly GatewayHealth[]>();
  /** The addresses in `#health`. They are collected on the first use after a change. */
  #resolved: ReadonlySet<string | undefined> | undefined;
  /** The trunks as they were before recent reloads, the latest first. */
  #former: readonly { readonly trunks: Trunks; readonly untilMs: number }[] = [];

  constructor(all: readonly Trunk[], pauses?: GatewayPauses) {
    this.pauses = pauses;
    this.replace(all);
  }

  get all(): readonly Trunk[] {
    return this.#all;
  }

  /** Replaces the trunks after a reload. A gateway that is still configured and probed keeps its health. */
  replace(all: readonly Trunk[]): void {
    this.#all = all;
    this.hasBeenUsed ||= all.length > 0;
    this.hasAccepted ||= all.some(({ accept }) => accept !== undefined);
    this.hasBorder = all.some(
      (it) =>
        it.hideTopology === true ||
        filtersResponses(it, 'incomingHeaders') ||
        filtersResponses(it, 'outgoingHeaders'),
    );
    this.#byName = new Map(all.map((trunk) => [trunk.name, trunk]));
    this.#bySource = indexOf(all, sourceNetworks);
    this.setResolvedSources(() => []);
    this.#gateways = new Set(all.flatMap(gatewayNames).map((name) => name.toLowerCase()));
    const accounts = all.filter(({ register, sources }) => register && sources.length === 0);
    const sharing = (trunk: Trunk): Trunk[] =>
      accounts.filter((it) => gatewayNames(it).some((name) => gatewayNames(trunk).includes(name)));
    this.#furtherAccounts = new Map(
      accounts.length === 0 ? [] : all.map((it) => [it, sharing(it)]),
    );
    for (const name of this.#health.keys()) {
      if ((this.named(name)?.probeIntervalMs ?? 0) === 0) this.#health.delete(name);
    }
    this.#resolved = undefined;
  }

  /** Keeps the present sources for {@link formerlyFrom}. Call it before a reload replaces them. */
  remember(nowMs: number): void {
    const trunks = new Trunks(this.#all);
    trunks.#byResolvedSource = this.#byResolvedSource;
    const former = [{ trunks, untilMs: nowMs + trunkLimits.formerMs }, ...this.#former];
    this.#former = former.slice(0, trunkLimits.formerMax);
  }

  /** Returns the trunk to which the source of a request belonged before a recent reload. */
  formerlyFrom(arrival: Arrival, request: SipMessage, nowMs: number): Trunk | undefined {
    return this.recent(nowMs)
      .map((trunks) => trunks.from(arrival, request))
      .find(Boolean);
  }

  /** Returns the trunks as they were before each recent reload, the latest first. */
  recent(nowMs: number): Trunks[] {
    return this.#former.filter(({ untilMs }) => nowMs < untilMs).map(({ trunks }) => trunks);
  }

  /** Replaces the addresses that the DNS names in `sources` stand for. */
  setResolvedSources(addressesOf: (trunk: Trunk) => readonly string[]): void {
    this.#byResolvedSource = indexOf(this.#all, addressesOf);
    this.#byAddress = new BoundedCache(trunkLimits.addressesCachedMax);
  }

  named(name: string | undefined): Trunk | undefined {
    return name === undefined ? undefined : this.#byName.get(name);
  }

  /** Returns the trunk from which a request has arrived, or undefined if its source belongs to no trunk. */
  from({ address, listener, trunk }: Arrival, request: SipMessage): Trunk | undefined {
    if (this.#all.length === 0 || listener.type === 'internal') return undefined;
    if (trunk !== undefined) return this.named(trunk);
    const found = this.at(address)
      .flatMap((it) => [it, ...(this.#furtherAccounts.get(it) ?? [])])
      .filter((it) => (it.listener ?? listener.name) === listener.name);
    return found.length > 1 ? addressedTrunk(found, request) : found[0];
  }

  /**
   * Returns the trunks whose sources contain an IP address. There are several only if their listeners, names or accounts differ. DNS can
   * cause an overlap, and then a configured network takes precedence over a name, and an earlier trunk over a later one.
   */
  at(address: string): readonly Trunk[] {
    const known = this.#byAddress.get(address);
    if (known !== undefined) return known;
    const groups = parseAddress(address) ?? [];
    const found = [...new Set(this.#bySource.containing(groups).flat())];
    for (const trunk of this.#byResolvedSource.containing(groups).flat()) {
      const isApart = ({ listener, advertise, register }: Trunk): boolean =>
        (listener !== undefined && (trunk.listener ?? listener) !== listener) ||
        advertise !== trunk.advertise ||
        register?.contactUser !== trunk.register?.contactUser;
      if (found.every(isApart)) found.push(trunk);
    }
    this.#byAddress.set(address, found);
    return found;
  }

  /** Whether a `host` or `host:port` is a configured gateway, or an address to which the probes have resolved one. */
  isGateway(name: string): boolean {
    if (this.#gateways.has(name.toLowerCase())) return true;
    this.#resolved ??= new Set([...this.#health.values()].flat().map(({ address }) => address));
    return this.#resolved.has(name);
  }

  /** Returns the health of a trunk's gateways in the configured order, with at least one entry for each gateway. */
  healthOf(trunk: Trunk): GatewayHealth[] {
    const known = this.#health.get(trunk.name) ?? [];
    return gatewayNames(trunk).flatMap((gateway) => {
      const addresses = known.filter((one) => one.gateway === gateway);
      return addresses.length > 0 ? addresses : { gateway, state: 'unknown' };
    });
  }

  /** Whether all gateways of a trunk are down. So are those of an unknown trunk. */
  failsProbes(name: string): boolean {
    const trunk = this.named(name);
    return trunk === undefined || this.healthOf(trunk).every(({ state }) => state === 'down');
  }

  isDown(trunk: string, address: string): boolean {
    const known = this.#health.get(trunk);
    return known?.some((one) => one.address === address && one.state === 'down') === true;
  }

  /** Replaces the addresses of a trunk's gateways and their states. */
  setHealth({ name }: Trunk, health: readonly GatewayHealth[]): void {
    this.#health.set(name, health);
    this.#resolved = undefined;
  }

  /** Records the result of a probe. Returns the previous entry if the state has changed. */
  setState(trunk: Trunk, address: string, state: 'up' | 'down'): GatewayHealth | undefined {
    const health = this.healthOf(trunk);
    const before = health.find((one) => one.address === address);
    if (before === undefined || before.state === state) return undefined;
    this.setHealth(
      trunk,
      health.map((one) => (one === before ? { ...one, state } : one)),
    );
    return before;
  }
}

function indexOf(
  all: readonly Trunk[],
  networksOf: (trunk: Trunk) => readonly string[],
): NetworkMap<Trunk[]> {
  const index = new NetworkMap<Trunk[]>();
  for (const trunk of all)
    for (const network of networksOf(trunk)) index.getOrInsert(network, []).push(trunk);
  return index;
}
