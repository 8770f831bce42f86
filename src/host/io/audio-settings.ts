/**
 * Fills in the defaults of `application.audio`. Audio does not pass through the sprayer, so the default address must lead
 * to this host alone. No setting states that address, so it is derived from the listeners, gossip and the interfaces.
 */
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { scopeOf } from '../../proxy/sip-proxy/flows/hidden-client.ts';
import type { AudioSettings } from '../../sessions/module/interface.ts';
import { canonicalHost, isLoopback, isWildcard, parseHostPort } from '../config/address.ts';
import type { Config, SipListenerConfig } from '../config/index.ts';
import { audioPortsOf } from '../config/sections/audio.ts';
import { receives } from '../config/sections/floating.ts';
import { listenerNames } from './sip/listener-names.ts';

/** What the operating system knows of this host. Tests supply their own. */
export interface HostNetwork {
  /** Returns the addresses of the interfaces. Those of the loopback interface are `internal`. */
  addresses(): readonly { readonly address: string; readonly internal: boolean }[];
  /** Resolves with the address of a name, or with undefined if it has none. */
  resolve(name: string): Promise<string | undefined>;
}

const systemNetwork: HostNetwork = {
  addresses: () => {
    try {
      return Object.values(networkInterfaces()).flatMap((list) => list ?? []);
    } catch {
      // A sandbox may forbid the query, which must not stop a module that has no audio.
      return [];
    }
  },
  // Gossip resolves the same name, and reports the failure.
  resolve: async (name) => (await lookup(name).catch(() => undefined))?.address,
};

export async function audioSettingsOf(
  config: Config,
  network: HostNetwork = systemNetwork,
): Promise<AudioSettings> {
  const section = config.application.kind === 'embedded' ? config.application.audio : undefined;
  const address = canonicalHost(section?.address ?? (await defaultAddress(config, network)));
  const isOwn = isLoopback(address) || network.addresses().some((it) => it.address === address);
  const wildcard = isIP(address) === 6 ? '::' : '0.0.0.0';
  return { address, listenAddress: isOwn ? address : wildcard, ...audioPortsOf(section) };
}

/** Returns the addresses that the settings declare to move between hosts, or to be on all of them. */
export function floatingHosts({ sip: { floating } }: Config): string[] {
  const internal = parseHostPort(floating?.internal ?? '')?.host ?? [];
  return [floating?.public ?? [], internal].flat().map(canonicalHost);
}

/** Returns the listeners that callers on other hosts can use. Those for clients take precedence over internal ones. */
export function callerListeners({ sip }: Config): readonly SipListenerConfig[] {
  const open = sip.listeners.filter(({ address }) => !isLoopback(address));
  const forClients = open.filter(({ type }) => type !== 'internal');
  return forClients.length > 0 ? forClients : open;
}

/** Returns the host name or address by which clients know a listener. */
export function advertisedHost(listener: SipListenerConfig, { sip }: Config): string {
  const { advertised } = listenerNames(listener, listener.port, sip.publicAddress);
  return canonicalHost(parseHostPort(advertised)?.host ?? listener.address);
}

/** Returns the host name or address by which the other peers know this host. It may be the wildcard address. */
export function gossipHost({ gossip }: Config): string {
  return canonicalHost(parseHostPort(gossip.advertise ?? '')?.host ?? gossip.listen.address);
}

async function defaultAddress(config: Config, network: HostNetwork): Promise<string> {
  const { sip, gossip } = config;
  const listeners = callerListeners(config);
  const loopback = sip.listeners.find(({ address }) => isLoopback(address))?.address ?? '127.0.0.1';
  // Peers that gossip on loopback are all on this host.
  const isOnlyHost = isLoopback(gossip.listen.address);
  if (isOnlyHost && listeners.length === 0) return loopback;

  const floating = floatingHosts(config);
  const isUsable = (host: string): boolean =>
    isIP(host) !== 0 && !isWildcard(host) && !isLoopback(host) && !floating.includes(host);
  const publicHost = canonicalHost(parseHostPort(sip.publicAddress ?? '')?.host ?? '');
  const isUnshared = (host: string): boolean => isUsable(host) && host !== publicHost;

  // The public address of the only host is its own or that of its NAT, unless the settings show a proxy in front.
  const direct = isOnlyHost && floating.length === 0 && !listeners.some(isProxied) ? listeners : [];
  const named =
    direct.map((listener) => advertisedHost(listener, config)).find(isUsable) ??
    listeners.map(({ address }) => canonicalHost(address)).find(isUnshared);
  if (named !== undefined) return named;

  const own = ownAddresses(network, listeners).filter(isUnshared);
  // Gossip often has a private network to itself, which callers from the internet cannot reach.
  const isPublic = (host: string): boolean => scopeOf(host) === 'public';
  const isForInternet = listeners.some((listener) => isPublic(advertisedHost(listener, config)));
  const family = isIP(publicHost) || 4;
  const exposed = own.find((host) => isForInternet && isPublic(host) && isIP(host) === family);
  if (exposed !== undefined) return exposed;

  const member = gossipHost(config);
  const resolved = isIP(member) === 0 ? ((await network.resolve(member)) ?? '') : member;
  return (
    [canonicalHost(resolved)].find(isUsable) ??
    own.find((host) => isIP(host) === family) ??
    own[0] ??
    listeners.map(({ address }) => canonicalHost(address)).find(isUsable) ??
    loopback
  );
}

function isProxied({ proxyProtocol, advertisedTransport }: SipListenerConfig): boolean {
  return proxyProtocol.length > 0 || advertisedTransport !== undefined;
}

/**
 * Returns the addresses of this host on which it receives SIP, or all of them if it has no listener. The loopback interface
 * is left out, because it holds the shared address with direct server return.
 */
function ownAddresses(network: HostNetwork, listeners: readonly SipListenerConfig[]): string[] {
  return network
    .addresses()
    .filter(({ address, internal }) => !internal && !/^(?:fe80:|169\.254\.)/u.test(address))
    .map(({ address }) => address)
    .filter((host) => listeners.length === 0 || listeners.some((it) => receives(it, host)));
}
