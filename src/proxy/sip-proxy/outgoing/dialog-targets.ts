import { parseAddress } from '../../../base/network.ts';
import type { Stamper } from '../../../cluster/routing/stamp.ts';
import { readFarEnd, scopeOfTo, type FarEnd } from '../flows/far-end.ts';
import { scopeOf } from '../flows/hidden-client.ts';
import type { SipRequest } from '../request.ts';
import type { SipDestination, SipTarget } from '../sip-target.ts';

/** Returns the far end that our Routes in an in-dialog request record for its receiver (see `flows/far-end.ts`). */
export function farEndOf(
  { message, recognised }: Pick<SipRequest, 'message' | 'recognised'>,
  stamper: Stamper,
): FarEnd | undefined {
  const scope = scopeOfTo(message);
  if (scope === undefined) return undefined;
  // A strict router moves our Route into the Request-URI (RFC 3261 section 16.4).
  for (const text of [...recognised.removed.map((value) => value.text), message.requestUri]) {
    const farEnd = readFarEnd(text, scope, stamper);
    if (farEnd !== undefined) return farEnd;
  }
  return undefined;
}

/**
 * Combines the resolved next hop of an in-dialog request with what the dialog remembers about its far end. The decision
 * is made for each request, because a target refresh can change the Contact (RFC 3261 section 12.2).
 *
 * @returns the targets in the order in which they are to be tried
 */
export function dialogTargets(
  farEnd: FarEnd,
  destination: SipDestination,
  resolved: readonly SipTarget[],
): readonly SipTarget[] {
  const { listener, source, serverName, trunk } = farEnd;
  const named = resolved.flatMap((target) => withServerName(target, serverName));
  const needsTls = destination.scheme === 'sips' || destination.transport === 'TLS';
  const isUsable = source !== undefined && (source.transport === 'TLS' || !needsTls);
  const ordered = isUsable
    ? withSource({ ...source, serverName: serverName ?? source.address }, named)
    : named;
  return ordered.map((target) => ({
    ...target,
    listener: listener ?? target.listener,
    ...(trunk === undefined ? {} : { trunk }),
  }));
}

/** Certificates rarely contain IP addresses, so a TLS target without a name is first tried with the dialog's name. */
function withServerName(target: SipTarget, serverName: string | undefined): SipTarget[] {
  const isNameless = target.transport === 'TLS' && parseAddress(target.serverName) !== undefined;
  return isNameless && serverName !== undefined ? [{ ...target, serverName }, target] : [target];
}

/** Inserts the source of the far end's response among the targets that its URI names. */
function withSource(source: SipTarget, named: readonly SipTarget[]): readonly SipTarget[] {
  const sameHost = named.filter(({ address }) => isSameAddress(address, source.address));
  const otherHosts = named.filter((target) => !sameHost.includes(target));
  if (sameHost.length > 0) return [...onSameHost(source, sameHost), ...otherHosts];
  const scope = scopeOf(source.address);
  const reachable = named.filter(({ address }) => [scope, 'public'].includes(scopeOf(address)));
  // The far end is behind NAT, or its name does not resolve.
  if (reachable.length === 0) return [source];
  // A carrier may hand the dialog to another machine. Between two private addresses, that looks the same as NAT.
  const mayBeNat = reachable.every(({ address }) => scopeOf(address) === 'private');
  return mayBeNat ? [...reachable, source] : reachable;
}

/**
 * Orders the ports of the machine that responded. A connection is known to work, so it comes first. Over UDP, another
 * port in the URI may belong to a second program on that machine, or be the inside port of a NAT.
 */
function onSameHost(source: SipTarget, named: readonly SipTarget[]): readonly SipTarget[] {
  // Loopback has no NAT, so another port there is a sprayer's, through which the far end would get each ACK twice.
  if (source.transport === 'UDP' && scopeOf(source.address) === 'loopback') return named;
  const others = named.filter(
    ({ transport, port, serverName }) =>
      transport !== source.transport ||
      port !== source.port ||
      (transport === 'TLS' && serverName !== source.serverName),
  );
  const isFirst =
    others.length < named.length ||
    source.transport === 'TLS' ||
    (source.transport === 'TCP' && others[0]?.transport === 'TCP');
  return isFirst ? [source, ...others] : [...others, source];
}

function isSameAddress(one: string, other: string): boolean {
  return one === other || parseAddress(one)?.join() === parseAddress(other)?.join();
}
