import { ownerOf } from '../../../cluster/affinity/key-overrides.ts';
import type { FailoverPolicy } from '../../../base/failover-policy.ts';
import { peersOf } from '../../../cluster/view/index.ts';
import { isFreeChoice } from '../../../cluster/routing/envelope.ts';
import { fallbackKey } from '../../../cluster/routing/routing-key.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { namedCall } from '../addressed.ts';
import { followsAnother } from '../classify.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest, SipRoute } from '../request.ts';
import { isReliableTo, type Transactions } from '../transactions/index.ts';
import { watchLink } from './link-watch.ts';
import { poolFailover } from './pool-failover.ts';
import { isRepeatable, spareFor } from './stakes.ts';
import { digestWithTag, placeOfDigest, tagOfDigest } from '../../../protocol/ring/index.ts';
import {
  budgetOf,
  InstanceDestination,
  isSipServer,
  type InstanceAttempt,
  type InstanceTools,
} from './instance-destination.ts';
import { failsFast } from './fail-fast.ts';

type NeedsResend = InstanceAttempt['needsResend'];

const none: readonly never[] = [];
const noFailover: FailoverPolicy = { statuses: none, responseMs: 0, progressMs: 0, attemptsMax: 1 };
const fixed = { failover: noFailover, hasKey: false };

/** Returns the instances that have rejected or ignored a request in its earlier attempts. */
export function rejectersOf(request: SipRequest, transactions: Transactions): readonly string[] {
  return laterAttemptOf(request, transactions)?.otherRejecters ?? none;
}

/**
 * Sends the retransmission of an INVITE to the silent home at which it stays, and returns false for any other request.
 * Routing would lead it away from an instance whose peer has no link.
 */
export function resendsToLeftHome(request: SipRequest, transactions: Transactions): boolean {
  const running = laterAttemptOf(request, transactions);
  if (running?.isAtLeftHome !== true) return false;
  running.send(request);
  return true;
}

/**
 * Treats a retransmitted INVITE that routing leads away from its silent instance as a failover. That instance has a
 * copy, and its answer must not pass for that of the next one. Returns false for any other request.
 */
export function leavesSilentInstance(
  request: SipRequest,
  route: SipRoute,
  transactions: Transactions,
): boolean {
  const { method, toTag } = request.message;
  const { instance } = route.located;
  if (method !== 'INVITE' || toTag !== undefined || instance === undefined) return false;
  // An instance that has returned the INVITE undelivered has no copy.
  if (request.arrival.returnCount !== undefined) return false;
  const running = transactions.destinationOf(request);
  if (!(running instanceof InstanceDestination)) return false;
  return transactions.isWaitingFor(request, running) && running.leaveFor(instance, request, route);
}

function laterAttemptOf(
  request: SipRequest,
  transactions: Transactions,
): InstanceDestination | undefined {
  const isLater = request.attempt !== '' && !followsAnother(request.message);
  const running = isLater ? transactions.destinationOf(request) : undefined;
  return running instanceof InstanceDestination ? running : undefined;
}

/** Records that a request has been delivered to an instance, if it may need retransmission or failover. */
export function trackDelivery(
  request: SipRequest,
  route: SipRoute,
  instance: string,
  tools: InstanceTools,
): void {
  const { transactions, options } = tools;
  const isReliable = isReliableTo(instance, request, options);
  const isInvite = request.message.method === 'INVITE';
  const isServer = isSipServer(instance, options);
  const { failover, hasKey } = policyOf(request, route, isServer, tools);
  const running = laterAttemptOf(request, transactions);
  const isEndToEnd = !isInvite && isReliable === (request.arrival.transport !== 'UDP');
  const needsResend = isEndToEnd
    ? watchUnrepeated(request, route, instance, tools)
    : either(
        watchLink(request, instance, options, running !== undefined),
        transactions.pausedDialogs.watch(request),
      );
  if (isEndToEnd && failover === noFailover && (needsResend ?? running) === undefined) return;
  const history = running ?? firstHistoryOf(request, route, hasKey, tools);
  const { rejectedBy, leftHome, isRetry } = history;
  const attempt = {
    instance,
    isReliable,
    isServer,
    isInvite,
    failover,
    hasKey,
    hadKey: hasKey || history.hadKey,
    leftHome,
    rejectedBy,
    isRetry,
    needsResend,
  };
  transactions.track(request, new InstanceDestination(attempt, route, tools));
}

function either(one: NeedsResend, other: NeedsResend): NeedsResend {
  return one && other ? () => one() || other() : (one ?? other);
}

/** Returns the facts that the later attempts of a request take over from its first one. */
function firstHistoryOf(
  { message }: SipRequest,
  route: SipRoute,
  hasKey: boolean,
  tools: InstanceTools,
): Pick<InstanceAttempt, 'rejectedBy' | 'leftHome' | 'hadKey' | 'isRetry'> {
  const { leftHome } = route.located;
  const hadKey = hasKey || leftHome !== undefined;
  const isRetry =
    message.method === 'INVITE'
      ? budgetOf(route, hadKey, tools)?.continuesRetry(message) === true
      : tools.directory.challengingSpareOf(message) !== undefined;
  return { rejectedBy: none, leftHome, hadKey, isRetry };
}

/** Nobody retransmits between two connections (RFC 3261 section 17.1), so the peer routes a request again on a new link, or when `failFast` ends its wait. */
function watchUnrepeated(
  request: SipRequest,
  { located }: SipRoute,
  instance: string,
  { options, transactions }: InstanceTools,
): NeedsResend {
  const { message, arrival, isStandIn } = request;
  if (arrival.transport === 'UDP') return undefined;
  if (followsAnother(message) || isStandIn || !isSipServer(instance, options)) return undefined;
  const hasNewWay = either(
    watchLink(request, instance, options),
    transactions.pausedDialogs.watch(request),
  );
  if (!failsFast(options)) return hasNewWay;
  const ends = isRepeatable(message, located, options) ? ['long', 'down'] : ['down'];
  const hasWaited = (): boolean =>
    ends.includes(options.presence.silenceOf(instance)) &&
    spareFor({ ...located, instance }, options) !== undefined;
  return either(hasNewWay, hasWaited);
}

/**
 * Records a call that has spilled over from an overloaded instance. Its directory entry reaches all peers of a small
 * cluster anyway. The move is announced in a large cluster, and when the answer to a challenge will have to follow it.
 */
export function trackSpillOver(
  request: SipRequest,
  { located, transaction }: SipRoute,
  instance: string,
  { options, transactions }: InstanceTools,
): void {
  const { windows, counters, view } = options;
  counters.count('sip_failovers', 'window-full');
  if (request.queuedSinceMs === undefined) windows?.turnedAway(located);
  const announce = (): void =>
    transactions.moved(request.message, transaction, { instance, keyDigest: located.keyDigest });
  if (peersOf(view()).length > transactionLimits.broadcastPeersMax) announce();
  else windows?.onChallenge(request.message, announce);
}

/**
 * Announces the instance of a call that has avoided a suspect owner, once that instance challenges it. The answer to
 * the challenge may enter at a peer that does not share the suspicion, or arrive when the suspicion has ended.
 */
export function trackAvoidance(
  { message }: SipRequest,
  { located, transaction }: SipRoute,
  instance: string,
  { options, transactions }: InstanceTools,
): void {
  const { reason, keyDigest, disputedUntilMs } = located;
  if (reason !== 'fallback' || disputedUntilMs < Infinity) return;
  const view = options.view();
  if (view.unavailable.get(ownerOf(keyDigest, view) ?? '')?.extent !== 'suspicion') return;
  options.windows?.onChallenge(message, () =>
    transactions.moved(message, transaction, { instance, keyDigest }),
  );
}

/** Returns the failover policy of a request. Only `progressMs` applies to a new call that cannot change its instance. */
function policyOf(
  request: SipRequest,
  route: SipRoute,
  isServer: boolean,
  tools: InstanceTools,
): Pick<InstanceAttempt, 'failover' | 'hasKey'> {
  const { options } = tools;
  const { method, toTag } = request.message;
  if (toTag !== undefined) return fixed;
  if (method !== 'INVITE') return isServer ? nonInvitePolicyOf(request, route, tools) : fixed;
  const failover = poolFailover(route.located.keyDigest, options);
  const { statuses, responseMs, progressMs } = failover;
  if (statuses.length + responseMs + progressMs === 0) return fixed;
  if (mayFailOver(request, route, options)) return { failover, hasKey: false };
  // A module's session is a use of the routing key that the peers do not track.
  if (isServer && failsFast(options) && followsOnlyKey(request, route, options))
    return { failover, hasKey: true };
  return progressMs === 0 ? fixed : { failover: { ...noFailover, progressMs }, hasKey: false };
}

/** A request that may leave a silent server also leaves one that rejects it. Routing handles the silence, so it needs no timers. */
function nonInvitePolicyOf(
  { message, recognised, isStandIn }: SipRequest,
  { located }: SipRoute,
  { options, directory }: InstanceTools,
): Pick<InstanceAttempt, 'failover' | 'hasKey'> {
  // A stamp would lead the credentials for the next server's challenge back to the first one.
  const isBound = recognised.stamp !== undefined || located.reason === 'addressed';
  if (isStandIn || isBound || options.view().ring.members.length < 2) return fixed;
  const failover = poolFailover(located.keyDigest, options);
  if (failover.statuses.length === 0 || !isRepeatable(message, located, options)) return fixed;
  // Servers that reject a request only after their challenge would pass it back and forth, until its sender is banned.
  const isLast = located.reason === 'memory' && directory.challengingSpareOf(message) !== undefined;
  const policy = { ...failover, responseMs: 0, progressMs: 0, ...(isLast && { attemptsMax: 1 }) };
  return { failover: policy, hasKey: false };
}

/** Whether nothing but its routing key binds a new call to its instance. */
function followsOnlyKey(
  { message, recognised, isStandIn, sender }: SipRequest,
  { located }: SipRoute,
  { view }: PipelineOptions,
): boolean {
  if (view().ring.members.length < 2) return false;
  if (isStandIn || recognised.stamp !== undefined || located.reason === 'addressed') return false;
  // The outgoing leg of a server's own call uses the routing key at that server.
  return sender !== located.instance && namedCall(message) === undefined;
}

/** Whether any instance can serve a new call. */
function mayFailOver(
  { message }: SipRequest,
  { located }: SipRoute,
  { view, keys, config }: PipelineOptions,
): boolean {
  const { ring } = view();
  if (ring.members.length < 2) return false;
  const { reason, keyDigest } = located;
  if (reason !== 'memory') return located.isNew && (reason === 'fallback' || isFreeChoice(reason));
  // The directory does not say why the instance was chosen, but the digest shows that no rule gave the routing key.
  const fallback = keys().fallbackDigest(fallbackKey(message, config.sip.fallbackKey));
  return placeOfDigest(keyDigest) === digestWithTag(fallback, tagOfDigest(keyDigest));
}
