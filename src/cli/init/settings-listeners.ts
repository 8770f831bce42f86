import { isIP } from 'node:net';
import { isRecord } from '../../base/is-record.ts';
import { formatHostPort } from '../../base/network.ts';
import { canonicalHost, isWildcard, parseHostPort } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { transportPorts } from '../../host/config/sections/sip.ts';
import { type Host, type SetUp, floatingAddresses, withoutLength } from './set-up.ts';

/* Merges the listeners of `--settings`, which are written once for all hosts, with the generated ones of a host. */

export const listenerKeys: readonly string[] = ['sip.listeners', 'http.listeners'];

/** A listener that has not been validated yet. Only a SIP listener has a transport. */
export type Listener = Readonly<Partial<Record<ListenerKey | RestrictionKey, unknown>>>;
type ListenerKey = 'name' | 'transport' | 'address' | 'port' | 'advertise' | 'tls';
type RestrictionKey = 'trunksOnly' | 'type' | 'access' | 'proxyProtocol' | 'redirectToHttpsPort';

interface Context {
  readonly host: Host;
  readonly setUp: SetUp;
  /** The SIP and HTTP listeners of the settings. */
  readonly allListeners: readonly unknown[];
}

/**
 * A wanted listener takes the place of the generated one on its port, or else is appended. The order matters, because
 * peers refer to a listener by its position.
 */
export function mergedListeners(
  generated: readonly Listener[],
  wanted: readonly Listener[],
  context: Context,
): Listener[] {
  const successors = generated.map((old) => successorOf(old, wanted, context));
  const fitted = (listener: Listener): Listener => ({
    ...listener,
    address: addressOf(listener, generated[0]!.address, successors.includes(listener), context),
    advertise: advertiseOf(listener, context),
  });
  const kept = withRestrictions(generated, wanted.map(fitted));
  return [
    ...successors.map((successor, at) => (successor ? fitted(successor) : kept[at]!)),
    ...wanted.filter((listener) => !successors.includes(listener)).map(fitted),
  ];
}

/** Restricts the generated listeners that would be a way around the restrictions of the wanted ones. */
export function withRestrictions(
  generated: readonly Listener[],
  wanted: readonly Listener[],
): Listener[] {
  return generated.map((own) => {
    const models = modelsOf(own, wanted, portOf(generated[0]!));
    if (models.length === 0 || !models.every(isRestricted)) return own;
    const { name, type, trunksOnly = false, access, proxyProtocol } = models[0]!;
    // Without the PROXY protocol, every client would have the sprayer's address, which may be allowed.
    if (own.transport === undefined)
      return {
        ...own,
        proxyProtocol,
        access: needsCertificate(models[0]!) ? { deny: ['all'] } : access,
      };
    // An internal listener on the wildcard address would need an `advertise` of its own.
    if (type === 'internal' && own.tls === undefined && !isWildcard(String(own.address)))
      return { ...own, type };
    // A trunk that selects its listener by name is recognised only under that name.
    return { name, ...own, trunksOnly: trunksOnly === false || trunksOnly };
  });
}

/**
 * Returns the wanted listeners that serve the same clients as a generated one. A restricted listener on a further port
 * is not among them, because sites add one for carriers or operators beside the public one.
 */
function modelsOf(own: Listener, wanted: readonly Listener[], mainPort: number): Listener[] {
  const on = (port: number): Listener[] => wanted.filter((it) => portOf(it) === port);
  if (own.transport === undefined)
    return wanted
      .filter((it) => it.tls !== undefined || [80, 443, mainPort].includes(portOf(it)))
      .filter((it) => it.redirectToHttpsPort === undefined);
  const onPort = on(portOf(own));
  const onAddress = onPort.filter(({ address }) => address === own.address);
  if (onPort.length > 0) return onAddress.length > 0 ? onAddress : onPort;
  return on(mainPort).length > 0 ? [...on(mainPort), ...wanted] : [];
}

export function isRestricted(listener: Listener): boolean {
  const { trunksOnly = false, type, access } = listener;
  return (
    trunksOnly !== false || type === 'internal' || isRecord(access) || needsCertificate(listener)
  );
}

function needsCertificate({ tls }: Listener): boolean {
  return isRecord(tls) && tls['clientCertificates'] === 'required';
}

function portOf(listener: Listener): number {
  return Number.parseInt(socketOf(listener), 10);
}

/** If the other protocol takes a port, as HTTPS does that of WSS, the listener moves to a wanted one of its transport. */
function successorOf(
  old: Listener,
  wanted: readonly Listener[],
  { allListeners }: Context,
): Listener | undefined {
  const takesPort = (listener: Listener): boolean => socketOf(listener) === socketOf(old);
  if (!allListeners.filter(isRecord).some(takesPort)) return undefined;
  return wanted.find(takesPort) ?? wanted.find(({ transport }) => transport === old.transport);
}

export function socketOf({ transport, port, tls }: Listener): string {
  const ofSip = Object.entries(transportPorts).find(([name]) => name === transport)?.[1];
  const ofHttp = tls === undefined ? defaultPorts.http : defaultPorts.https;
  return `${Number(port ?? ofSip ?? ofHttp)}/${transport === 'udp' ? 'udp' : 'tcp'}`;
}

/** A peer can bind neither another host's address nor a floating address that it does not hold. */
function addressOf(
  { address }: Listener,
  generated: unknown,
  isSuccessor: boolean,
  { host, setUp }: Context,
): unknown {
  if (typeof address !== 'string') return address ?? generated;
  if (isAmong(address, floatingAddresses(setUp).map(withoutLength)))
    return address.includes(':') ? '::' : '0.0.0.0';
  if (!isOfHost(address, setUp)) return address;
  return isSuccessor || isIP(host.address) === 0 ? generated : host.address;
}

function advertiseOf({ advertise }: Listener, { host, setUp }: Context): unknown {
  const named = typeof advertise === 'string' ? parseHostPort(advertise) : undefined;
  if (named === undefined || !isOfHost(named.host, setUp)) return advertise;
  return formatHostPort(host.address, named.port);
}

/** Returns whether a listener binds or advertises the address of a host. */
export function namesHost({ address, advertise }: Listener, host: Host): boolean {
  const advertised = typeof advertise === 'string' ? parseHostPort(advertise)?.host : undefined;
  return [address, advertised].some((it) => typeof it === 'string' && isAmong(it, [host.address]));
}

function isOfHost(address: string, { hosts }: SetUp): boolean {
  return hosts.some((host) => isAmong(address, [host.address]));
}

function isAmong(address: string, others: readonly string[]): boolean {
  return others.map(canonicalHost).includes(canonicalHost(address));
}
