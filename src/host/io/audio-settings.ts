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

/** Returns the host of `sip.publicAddress`, or the empty text. */
export function publicHost({ sip }: Config): string {
  return canonicalHost(parseHostPort(sip.publicAddress ?? '')?.host ?? '');
}

async function defaultAddress(config: Config, network: HostNetwork): Promise<string> {
  const listeners = callerListeners(config);
  const local = config.sip.listeners.find(({ address }) => isLoopback(address));
  const loopback = local?.address ?? '127.0.0.1';
  if (isOnlyHost(config) && listeners.length === 0) return loopback;

  const floating = floatingHosts(config);
  const isUsable = (host: string): boolean =>
    isIP(host) !== 0 && !isWildcard(host) && !isLoopback(host) && !floating.includes(host);
  const isUnshared = (host: string): boolean => isUsable(host) && host !== publicHost(config);
  const bound = listeners.map(({ address }) => canonicalHost(address));
  const own = ownAddresses(network, listeners).filter(isUnshared);
  const ofFamily = own.filter((host) => isIP(host) === (isIP(publicHost(config)) || 4));
  // Gossip often has a private network to itself, which callers from the internet cannot reach.
  const isPublic = (host: string): boolean => scopeOf(host) === 'public';
  const isForInternet = listeners.some((listener) => isPublic(advertisedHost(listener, config)));
  const preferred = [
    ...namesOfOnlyHost(config),
    ...bound.filter(isUnshared),
    ...(isForInternet ? ofFamily.filter(isPublic) : []),
  ].find(isUsable);
  if (preferred !== undefined) return preferred;
  const member = await gossipAddress(config, network);
  return [member, ...ofFamily, ...own, ...bound].find(isUsable) ?? loopback;
}

/** Peers that gossip on loopback are all on this host. */
function isOnlyHost({ gossip }: Config): boolean {
  return isLoopback(gossip.listen.address);
}

/** The public address of the only host is its own or that of its NAT, unless the settings show a proxy in front. */
function namesOfOnlyHost(config: Config): string[] {
  const listeners = callerListeners(config);
  const hasFront = floatingHosts(config).length > 0 || listeners.some(isProxied);
  return isOnlyHost(config) && !hasFront ? listeners.map((it) => advertisedHost(it, config)) : [];
}

async function gossipAddress(config: Config, network: HostNetwork): Promise<string> {
  const host = gossipHost(config);
  return isIP(host) === 0 ? canonicalHost((await network.resolve(host)) ?? '') : host;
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
