import { admits, precedenceAt, type Gate, type Precedence } from '../../cluster/gate.ts';
import { acceptsNewSessions, ringsFor, type ClusterView } from '../../cluster/view/index.ts';
import type { Located } from '../../cluster/routing/locate.ts';
import { consistentHash, selectInstances } from '../../cluster/routing/selection.ts';
import type { SipRequest } from '../sip-proxy/request.ts';
import { windowLimits } from './limits.ts';
import { competingKeyOf, maySpill, precedenceOf } from './precedence.ts';

/*
 * Decides where a new SIP session goes in view of the overload windows. A call that finds its instance's window full
 * spills over to the next instance with room, unless a rule gave its routing key.
 */

/** What this peer knows about the load of the instances. */
export interface InstanceLoads {
  readonly view: () => ClusterView;
  readonly gateOf: (instance: string) => Gate;
  /** Whether an instance's own peer announces overload, while most peers do not. */
  readonly hasOverloadedPeer: (instance: string) => boolean;
}

/** Returns where a request goes, or undefined if there is no room. */
export function place(
  request: SipRequest,
  located: Located,
  loads: InstanceLoads,
): Located | undefined {
  const { instance, isNew } = located;
  if (!isNew || instance === undefined) return located;
  const chosen =
    substituteFor(instance, request, located, loads) ?? withRoom(instance, request, located, loads);
  if (chosen === undefined) return undefined;
  if (chosen === instance) return located;
  return { ...located, instance: chosen, spilledFrom: instance, disputedUntilMs: Infinity };
}

/**
 * Returns an instance with room for a call whose first choice has an overloaded peer. A window cannot protect
 * that peer, whose own traffic keeps it behind. Standby instances and fallback pools are not used for this.
 */
function substituteFor(
  instance: string,
  request: SipRequest,
  located: Located,
  { view, gateOf, hasOverloadedPeer }: InstanceLoads,
): string | undefined {
  if (!hasOverloadedPeer(instance) || !maySpill(request, located)) return undefined;
  return ringsFor(view(), located.keyDigest)
    .find(({ members }) => members.some(({ name }) => name === instance))
    ?.successors(located.keyDigest, windowLimits.candidatesMax)
    .filter((name) => acceptsNewSessions(view(), name) && !hasOverloadedPeer(name))
    .find((name) => admits(gateOf(name), 'normal'));
}

/** Returns the first choice of a request if its window has room, and otherwise the instance to spill over to. */
function withRoom(
  instance: string,
  request: SipRequest,
  located: Located,
  { view, gateOf }: InstanceLoads,
): string | undefined {
  const gate = gateOf(instance);
  if (gate.size === Infinity) return instance;
  const precedence = precedenceOf(request);
  const isFree = maySpill(request, located);
  const key = competingKeyOf(request.message, located);
  const hasRoom = (at: Gate, wanted: Precedence): boolean =>
    admits(at, afterWaiting(request, precedenceAt(at, wanted, key)), key);
  if (hasRoom(gate, isFree ? 'normal' : precedence)) return instance;
  // The health check must see the rejections of an instance that rejects everything, because it moves routing keys at
  // all peers alike. If the other instances do the same, the cause lies with the callees, and this one may be reachable.
  const lastResort = gate.isRejectingAll ? instance : undefined;
  if (!isFree) return lastResort;

  const { keyDigest } = located;
  const others = selectInstances(consistentHash, view(), keyDigest, windowLimits.candidatesMax);
  const candidates = [instance, ...others.filter((name) => acceptsNewSessions(view(), name))];
  return (
    candidates.find((name) => hasRoom(gateOf(name), 'normal')) ??
    candidates.find((name) => hasRoom(gateOf(name), precedence)) ??
    lastResort
  );
}

/** A session that has waited gives way to new ones, whose callers are more likely to be still there (adaptive LIFO). */
function afterWaiting({ queuedSinceMs }: SipRequest, precedence: Precedence): Precedence {
  return queuedSinceMs !== undefined && precedence === 'normal' ? 'background' : precedence;
}
