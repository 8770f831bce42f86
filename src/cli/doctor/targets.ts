import { isIP } from 'node:net';
import { formatHostPort } from '../../base/network.ts';
import {
  canonicalHost,
  isLoopback,
  isWildcard,
  parseAdvertised,
  parseHostPort,
} from '../../host/config/address.ts';
import type { Config, SipListenerConfig } from '../../host/config/config.ts';
import { issuedNamesOf } from '../../host/config/sections/tls.ts';
import { listenerNames } from '../../host/io/sip/listener-names.ts';

/** A configuration as `GET /config` shows it, where `advertise` still has its transport prefix. */
export type Settings = Pick<Config, 'name' | 'sip' | 'http' | 'rules'> &
  Partial<Pick<Config, 'application'>> & { readonly cluster: Partial<Config['cluster']> };

/** A socket to which the doctor sends one probe. */
export interface Target {
  /** `listener`: of this host; `outside`: a public address of a router or load balancer. */
  readonly place: 'listener' | 'floating' | 'public' | 'outside';
  readonly label: string;
  readonly transport: SipListenerConfig['transport'] | 'http' | 'https';
  readonly address: string;
  readonly port: number;
  /** The host that clients connect to, which a TLS client sends as its server name. */
  readonly host?: string | undefined;
  /** The DNS names of which the certificate must contain one. The list is empty if they are unknown. */
  readonly names?: readonly string[];
  /** The certificate files of a listener of this host. */
  readonly files?: readonly string[];
  /** The reason why the socket would reject a request from this host, so that the probe only connects. */
  readonly restriction?: string | undefined;
}

type Listener = Settings['sip' | 'http']['listeners'][number];

/** A listener, and the transport, host and port by which its clients reach it. */
interface Endpoint {
  readonly target: Omit<Target, 'place' | 'label'>;
  readonly seen?: Pick<Target, 'transport' | 'port'> & { readonly host: string };
  readonly isInternal?: boolean;
}

function socketOf({ address, port, tls, proxyProtocol }: Listener) {
  const files =
    tls === undefined || issuedNamesOf(tls)
      ? []
      : [tls, ...tls.servers].map((one) => one.certificate!);
  const isMutual = tls?.clientCertificates === 'required';
  const restrictions = [
    ...(proxyProtocol.length > 0 ? [proxyRestriction] : []),
    ...(isMutual ? [certificateRestriction] : []),
  ];
  return { address, port, files, restriction: restrictions[0] };
}

export const certificateRestriction = 'it requires a client certificate';
const proxyRestriction = 'it expects the PROXY protocol';
export const serverRestriction = 'it is for your SIP servers only';

function certificateNames(host: string | undefined, { aliases }: Settings['sip']): string[] {
  if (host === undefined || isIP(host) !== 0) return [];
  return [host, ...aliases.map((alias) => parseHostPort(alias)?.host ?? alias)];
}

function sipEndpoint(listener: SipListenerConfig, { sip }: Settings): Endpoint {
  const { transport, port, type } = listener;
  const given = listener.advertise === undefined ? undefined : parseAdvertised(listener.advertise);
  const named = given?.address ?? listenerNames(listener, port, sip.publicAddress).advertised;
  const seen = { ...parseHostPort(named)!, transport: given?.transport ?? transport };
  // Beside a TLS listener, browsers may reach WSS by a name that the configuration does not contain.
  const isNamed = seen.transport === 'tls' || sip.listeners.every((one) => one.transport !== 'tls');
  const names = isNamed ? certificateNames(seen.host, sip) : [];
  const target = { ...socketOf(listener), transport, host: seen.host, names };
  // A public address with the TLS port says nothing about the ports of UDP and TCP.
  const isOtherPort = sip.listeners.some((one) => one.port === seen.port && one.tls !== undefined);
  const isKnown = given !== undefined || listener.tls !== undefined || !isOtherPort;
  return { target, isInternal: type === 'internal', ...(isKnown ? { seen } : {}) };
}

function endpointsOf(settings: Settings): Endpoint[] {
  const { sip, http, application } = settings;
  const host = parseHostPort(sip.publicAddress ?? '')?.host;
  const names = certificateNames(host, sip);
  const web = http.listeners.map((listener): Endpoint => {
    const transport = listener.tls === undefined ? 'http' : 'https';
    const target = { ...socketOf(listener), transport, host, names } as const;
    return host === undefined
      ? { target }
      : { target, seen: { transport, host, port: listener.port } };
  });
  const internal: Endpoint = {
    target: { ...sip.internal, transport: 'tcp', restriction: serverRestriction },
    isInternal: true,
  };
  const hasServer = application?.kind === 'upstream' && application.sip !== undefined;
  return [
    ...sip.listeners.map((listener) => sipEndpoint(listener, settings)),
    ...web,
    ...(hasServer ? [internal] : []),
  ].filter(({ target }) => target.port !== 0);
}

/** Returns the listeners of this host. */
export function listenerTargets(settings: Settings): Target[] {
  return endpointsOf(settings).map(({ target }) => {
    // A socket on `::` accepts IPv4 too, and some hosts have no IPv6 loopback address.
    const address = isWildcard(target.address) ? '127.0.0.1' : target.address;
    return { ...target, address, label: settings.name, place: 'listener' };
  });
}

/** Returns the listeners that other hosts can reach at an address of this host alone. */
export function exposedListeners(settings: Settings): Endpoint['target'][] {
  const floating = floatingTargets(settings).map(({ address }) => canonicalHost(address));
  return endpointsOf(settings)
    .map(({ target }) => target)
    .filter(({ address }) => !isLoopback(address) && !floating.includes(canonicalHost(address)));
}

/** Returns each listener that clients reach at a floating address, and the floating address of the SIP servers. */
export function floatingTargets(settings: Settings): Target[] {
  const { public: addresses = [], internal = '' } = settings.sip.floating ?? {};
  const common = { place: 'floating', label: 'floating', files: [] } as const;
  const open = endpointsOf(settings).filter(({ isInternal }) => isInternal !== true);
  const targets = addresses
    .map(canonicalHost)
    .flatMap((address) =>
      open
        .filter(({ target }) => receives(target.address, address))
        .map(({ target }): Target => ({ ...target, ...common, address })),
    );
  const inner = parseHostPort(internal);
  if (inner === undefined) return targets;
  const { host: address, port } = inner;
  return [
    ...targets,
    { ...common, transport: 'tcp', address, port, restriction: serverRestriction },
  ];
}

function receives(listen: string, address: string): boolean {
  if (!isWildcard(listen)) return canonicalHost(listen) === address;
  return listen.includes(':') || !address.includes(':');
}

/** Returns the DNS names by which clients reach the listeners. */
export function publicNames(settings: Settings): string[] {
  const hosts = endpointsOf(settings).flatMap(({ seen, isInternal }) =>
    seen === undefined || isInternal === true ? [] : [seen.host],
  );
  return [...new Set(hosts)].filter((host) => isIP(host) === 0);
}

/**
 * Returns the public addresses of the listeners, without those that are a listener or a floating address themselves.
 *
 * @param resolved the addresses of each public name
 * @param own the addresses of this host
 */
export function publicTargets(
  settings: Settings,
  resolved: ReadonlyMap<string, readonly string[]>,
  own: readonly string[],
): Target[] {
  const direct = [...listenerTargets(settings), ...floatingTargets(settings)];
  const known = new Set(direct.map(socketText));
  const near = [...own, ...(settings.sip.floating?.public ?? [])].map(canonicalHost);
  const targets = endpointsOf(settings).flatMap(({ target, seen, isInternal }) => {
    if (seen === undefined || isInternal === true || isWildcard(seen.host)) return [];
    const addresses = isIP(seen.host) === 0 ? (resolved.get(seen.host) ?? []) : [seen.host];
    // The load balancer at a public address writes the PROXY header itself.
    const restriction = target.restriction === proxyRestriction ? undefined : target.restriction;
    // The configuration has no public address for HTTP, so that of SIP is only a guess.
    const isCertain = !seen.transport.startsWith('http') && target.restriction === undefined;
    return addresses.map(canonicalHost).map((address): Target => {
      const place = isCertain && near.includes(address) ? 'public' : 'outside';
      return { ...target, ...seen, place, label: 'public', address, files: [], restriction };
    });
  });
  const unique = new Map(targets.map((target) => [socketText(target), target]));
  return [...unique].filter(([text]) => !known.has(text)).map(([, target]) => target);
}

export function socketText({ transport, address, port }: Target): string {
  return `${transport} ${formatHostPort(canonicalHost(address), port)}`;
}
