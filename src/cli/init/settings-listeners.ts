import { isIP } from 'node:net';
import { isRecord } from '../../base/is-record.ts';
import { formatHostPort } from '../../base/network.ts';
import { canonicalHost, parseHostPort } from '../../host/config/address.ts';
import { defaultPorts } from '../../host/config/ports.ts';
import { transportPorts } from '../../host/config/sections/sip.ts';
import { type Host, type SetUp, floatingAddresses, withoutLength } from './set-up.ts';

/* Merges the listeners of `--settings`, which are written once for all hosts, with the generated ones of a host. */

export const listenerKeys: readonly string[] = ['sip.listeners', 'http.listeners'];

/** A listener that has not been validated yet. Only a SIP listener has a transport. */
type Listener = Readonly<
  Partial<Record<'transport' | 'address' | 'port' | 'advertise' | 'tls', unknown>>
>;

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
  return [
    ...successors.map((successor, at) => (successor ? fitted(successor) : generated[at]!)),
    ...wanted.filter((listener) => !successors.includes(listener)).map(fitted),
  ];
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

function socketOf({ transport, port, tls }: Listener): string {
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
