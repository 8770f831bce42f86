import { ruleKeyOf } from '../../cluster/affinity/keys-in-use.ts';
import { assignmentKey, type Rejection, type SipMessage } from '../../protocol/sip/index.ts';
import {
  mayServe,
  workersOf,
  type ClusterView,
  type InstanceView,
} from '../../cluster/view/index.ts';
import { addressees, addressOf } from './addressed.ts';
import { followsAnother } from './classify.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { successorsOf } from '../../cluster/routing/locate.ts';
import { sessionAtModule, type OpenedSession } from './module-session.ts';
import type { PipelineOptions } from './ports.ts';
import { readdress } from './rewrite/readdress.ts';
import type { SipRoute, SipRequest } from './request.ts';
import { rewriteRequest } from './rewrite/rewrite.ts';
import type { Verdict } from './stage.ts';
import { noInstanceReason, serverAway } from './own-response.ts';

export const noInstance: Rejection = {
  status: 500,
  reason: noInstanceReason,
  cause: 'no-instance',
};

/**
 * The verdict for a request that must wait for its instance. Over UDP it is dropped, and the sender retransmits it (RFC
 * 3261 section 17.1). A request from a connection is held; see `held-requests.ts`.
 */
export const waitForInstance: Verdict = { kind: 'drop', reason: 'instance-silent' };

/**
 * Delivers a request to its instance, or else to the first successor that accepts it. The request is rewritten for each
 * attempt. An existing session's request waits instead if its instance may only be slow or stalled, because any other
 * instance would reject it.
 *
 * @param rejecters the instances that have rejected the request, and would take another copy for a retransmission
 * @returns the name of the instance that accepted the request, or the verdict if none did
 */
export function deliver(
  request: SipRequest,
  route: SipRoute,
  options: PipelineOptions,
  rejecters: readonly string[],
): string | Verdict {
  const { instance, reason } = route.located;
  const sole = request.isStandIn && soleServerOf(request, options);
  if (sole !== undefined && sole !== instance) return { kind: 'answer', answer: serverAway };
  if (instance === undefined) return { kind: 'answer', answer: noInstance };
  if (!rejecters.includes(instance)) {
    if (deliverTo(instance, request, route, options)) return instance;
    if (isWorthWaiting(request, route, options)) return waitForInstance;
  }
  const successors =
    sole === undefined ? successorsOf(route.located, options.view(), rejecters) : [];
  for (const successor of successors) {
    options.counters.count('sip_failovers', reason);
    if (deliverTo(successor, request, route, options)) return successor;
  }
  return undelivered(request, options);
}

function undelivered(request: SipRequest, options: PipelineOptions): Verdict {
  // This peer is shutting down, and closed its links while the request waited for a lookup. Another peer can serve the
  // retransmission.
  if (options.peer.isEnding() && request.arrival.transport === 'UDP') {
    return { kind: 'drop', reason: 'not-serving' };
  }
  return { kind: 'answer', answer: noInstance };
}

/**
 * Returns the only server that can take a peer's own request in a dialog. Another one would end a BYE with 481, or take a
 * re-INVITE for a new call (RFC 3261 section 12.2.2). The request may still fail over if its sessions have replicas, or if it
 * is addressed to a host behind the server, which is then a proxy.
 */
function soleServerOf(request: SipRequest, options: PipelineOptions): string | undefined {
  const { message, recognised, sender } = request;
  if (sender !== undefined || message.toTag === undefined) return undefined;
  if (options.config.application?.proxyKeep === true) return undefined;
  const stamped = recognised.stamp?.beroute;
  const { route, target } = addressees(message, recognised);
  if (stamped === undefined || route !== undefined || target === undefined) return undefined;
  const { instances, departed } = options.view();
  const address = addressOf(target);
  const isEndpoint =
    instances.get(stamped)?.applications.includes(address) ?? departed.has(address);
  return isEndpoint ? stamped : undefined;
}

/** Whether a request that could not be sent belongs to an instance that is probably alive. */
function isWorthWaiting(
  { message }: SipRequest,
  { located }: SipRoute,
  { presence }: PipelineOptions,
): boolean {
  const { instance = '', isNew } = located;
  if (isNew) return false;
  // A server may treat a copy of an INVITE that arrives through another peer as a loop (RFC 3261 section 8.2.2.2). Only
  // a call with a routing key therefore waits for an adoption, because it would split its conference otherwise.
  const isKeyed = ruleKeyOf(located, message) !== '';
  const hasSession = message.toTag !== undefined || message.method === 'CANCEL' || isKeyed;
  return presence.waitsForSip(instance, hasSession ? 'session' : 'transaction');
}

/**
 * Whether a relayed request is meant for this peer's instance. After a restart in another pool, the instance may still
 * get the initial requests of its former pool from a peer that gossip has not reached.
 */
export function isForOwnInstance(
  message: SipMessage,
  { instance, keyDigest, reason }: Envelope,
  view: ClusterView,
): boolean {
  if (instance !== view.instance) return false;
  if (reason === 'stamp' || reason === 'stamp-key') return true;
  return (
    mayServe(view, instance, keyDigest) || followsAnother(message) || message.toTag !== undefined
  );
}

/** Delivers a request to one instance. Returns false if the instance neither got it nor still has an earlier copy. */
export function deliverTo(
  name: string,
  request: SipRequest,
  route: SipRoute,
  options: PipelineOptions,
): boolean {
  const instance = options.view().instances.get(name);
  if (instance === undefined) return false;
  const workers = workersOf(instance, route.located.keyDigest);
  return workers.some((worker) => deliverBy(worker, request, route, options));
}

/**
 * Delivers a request to an instance through one particular peer.
 * @param instance the instance as reached through that peer
 */
function deliverBy(
  instance: InstanceView,
  request: SipRequest,
  route: SipRoute,
  options: PipelineOptions,
): boolean {
  const { names, ports, counters, events } = options;
  const view = options.view();
  const { name, peer = name } = instance;
  const { reason, instance: chosen } = route.located;
  const session: OpenedSession =
    instance.sessions === 'module'
      ? sessionAtModule(request, route.located, options)
      : route.located;
  const { keyDigest } = session;
  const isStamped = reason === 'stamp' && name === chosen;
  const addressed = isStamped ? request : readdress(request, instance, view);
  const final = rewriteRequest(addressed, { bekey: keyDigest, beroute: name }, instance, options);
  const envelope: Envelope = {
    keyDigest,
    instance: name,
    reason,
    ringVersion: view.ring.version,
    ingressPeer: names.self,
    hop: name === view.instance ? 0 : 1,
    transaction: transactionAt(name, request, route),
  };
  if (
    options.windows?.sent(request, name, route.located) === true &&
    isRepeated(request, instance)
  ) {
    // A second copy would only lengthen the queue. If the first one was lost after all, a later retransmission passes.
    counters.count('sip_drops', 'still-queued');
    return true;
  }
  events.delivering(request, route.located, name);
  const isDelivered = ports.deliver(
    final,
    withRareFields(envelope, request, session),
    request.message,
    peer,
  );
  if (isDelivered) counters.count('sip_requests', reason);
  else {
    events.unreached();
    options.windows?.undelivered(request.message, name);
  }
  return isDelivered;
}

function withRareFields(
  envelope: Envelope,
  { movedTo }: SipRequest,
  { keyName }: OpenedSession,
): Envelope {
  const named = keyName === undefined ? envelope : { ...envelope, ...keyName };
  return movedTo === undefined ? named : { ...named, flow: movedTo };
}

/** Whether the sender will retransmit a request, and the retransmission will be forwarded. */
function isRepeated({ arrival }: SipRequest, { sipTransport }: InstanceView): boolean {
  return arrival.transport === 'UDP' && sipTransport === 'UDP';
}

/**
 * Returns the transaction name under which peers remember which instance got a request. It is empty if nothing needs to
 * be remembered. A stamped request is remembered only if it failed over, because the stamp then no longer leads to the
 * instance that got the request.
 */
export function transactionAt(instance: string, request: SipRequest, route: SipRoute): string {
  const { reason, instance: chosen } = route.located;
  const hasLeft = reason === 'stamp' && instance !== chosen && !followsAnother(request.message);
  return hasLeft ? transactionOf(request, false) : route.transaction;
}

/**
 * Returns the transaction name ({@link assignmentKey}) of a request. An application may forward a request, for example
 * to another conference room, and change only the branch. The name of such a request therefore includes the branch,
 * which the application's CANCEL repeats.
 *
 * @param hasPools the cluster has pools. An outside proxy may then fork one INVITE to several pools (RFC 3261 section
 *   16.6), so the names of its requests include the branch too.
 */
export function transactionOf(
  { message, sender, recognised }: SipRequest,
  hasPools: boolean,
): string {
  const hasBranch =
    sender === undefined
      ? hasPools &&
        recognised.stamp === undefined &&
        (message.toTag === undefined || message.method === 'ACK')
      : message.toTag === undefined;
  return assignmentKey(message, hasBranch ? message.topVia?.branch : '');
}
