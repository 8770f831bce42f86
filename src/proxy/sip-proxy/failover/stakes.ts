import { clientOf } from '../../../cluster/affinity/registrations.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { Silence } from '../../../cluster/presence/index.ts';
import { acceptsNewSessions, ringsFor } from '../../../cluster/view/index.ts';
import { digestWithTag, tagOfDigest } from '../../../protocol/ring/index.ts';
import type { Located } from '../../../cluster/routing/locate.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import { callDigest, digestOf } from '../../../cluster/routing/routing-key.ts';
import { consistentHash, selectInstances } from '../../../cluster/routing/selection.ts';
import type { Assignment, SipMessage } from '../../../protocol/sip/index.ts';
import { followsAnother } from '../classify.ts';
import type { PipelineOptions } from '../ports.ts';
import type { SipRequest } from '../request.ts';
import { failsFast } from './fail-fast.ts';

/*
 * A silent instance may only be paused, so a request waits for it if another instance might not serve it correctly.
 * With `sip.failover.failFast: false`, only a call without a routing key leaves before its instance is declared down.
 *
 * | Request                                               | Leaves its instance                             |
 * |-------------------------------------------------------|-------------------------------------------------|
 * | An emergency call, or one whose routing key is unused | as soon as the silence is confirmed             |
 * | A REGISTER, or a similar request outside a dialog     | after a short silence                           |
 * | A call to or from an idle phone                       | once that phone has registered elsewhere        |
 * | Any other request, or one with a pinned key in use    | when the instance is down, see `health.pauseMs` |
 */

/** A paused server still serves its copy of a request, so a user would get these twice. */
const nonIdempotentMethods: ReadonlySet<string> = new Set(['INVITE', 'MESSAGE', 'REFER']);

/** Whether `failFast` lets a second instance get a request, because it belongs to no dialog, transaction or pin. */
export function isRepeatable(
  request: SipMessage,
  { instance = '', keyDigest }: Located,
  options: PipelineOptions,
): boolean {
  if (!failsFast(options)) return false;
  if (nonIdempotentMethods.has(request.method) || request.toTag !== undefined) return false;
  const at = { instance, keyDigest };
  return !followsAnother(request) && !isPinned(at, options) && !strandsOthers(request, at, options);
}

/** Whether a REGISTER would take its routing key away from other registered devices, which only the silent instance can reach. */
function strandsOthers(request: SipMessage, at: Assignment, options: PipelineOptions): boolean {
  if (request.method !== 'REGISTER') return false;
  const soleClient = options.tracked.soleClientAt(at.instance, at.keyDigest);
  return soleClient !== undefined && soleClient !== clientOf(request);
}

function isPinned({ instance, keyDigest }: Assignment, options: PipelineOptions): boolean {
  return options.keyOverrides.pinnedTo(keyDigest, options.view()) === instance;
}

/**
 * Whether a call may follow its phone to a new registrar, because no pin, answered call or connection keeps it at its
 * instance. The former registrar may return without the registration.
 */
export function hasRegisteredElsewhere(at: Assignment, options: PipelineOptions): boolean {
  const { instance, keyDigest } = at;
  const { keyOverrides, tracked, view } = options;
  const registrar = keyOverrides.registrations.find(keyDigest, view());
  if (registrar === undefined || registrar.instance === instance) return false;
  const isBound =
    isPinned(at, options) ||
    tracked.settledKeyStateAt(instance, keyDigest) === 'active' ||
    keyOverrides.holds.of(keyDigest).some((it) => it.instance === instance && !it.isRinging);
  return !isBound;
}

/** Returns the silence of a new request's instance as far as it lets that request leave, which it does if it is `long`. */
export function silenceFor(
  { message, cannotWait }: SipRequest,
  located: Located,
  options: PipelineOptions,
): Silence {
  if (cannotWait) return 'long';
  const mayLeave = isRepeatable(message, located, options);
  return mayLeave ? options.presence.silenceOf(located.instance ?? '') : 'none';
}

/** Returns a digest in the same pool that only this call has. */
export function soleDigest(
  { callId }: SipMessage,
  digest: KeyDigest,
  view: ClusterView,
): KeyDigest {
  return digestWithTag(callDigest(digestOf(callId), view), tagOfDigest(digest));
}

/** Parts a call from its routing key, so that no other call follows it. A REGISTER takes its routing key along. */
export function withoutKey(request: SipMessage, located: Located, view: ClusterView): Located {
  if (request.method !== 'INVITE') return located;
  return {
    ...located,
    reason: 'fallback',
    keyDigest: soleDigest(request, located.keyDigest, view),
  };
}

/** Routes a request to the next instance that accepts it. Returns undefined if there is none. */
export function spareFor(located: Located, options: PipelineOptions): Located | undefined {
  const view = options.view();
  const { keyDigest } = located;
  const isSpare = (name: string): boolean =>
    name !== located.instance && acceptsNewSessions(view, name);
  const instance =
    options.keyOverrides.find(keyDigest, view, (home) => isSpare(home.instance))?.instance ??
    selectInstances(consistentHash, view, keyDigest, 2).find(isSpare);
  if (instance === undefined) return undefined;
  return { ...located, instance, reason: 'memory', disputedUntilMs: Infinity };
}

/** Whether the instance of a request and all others of its pool pass a test. */
export function isWholePool(
  { instance = '', keyDigest }: Located,
  view: ClusterView,
  test: (instance: string) => boolean,
): boolean {
  return (
    test(instance) &&
    ringsFor(view, keyDigest).every(({ members }) => members.every(({ name }) => test(name)))
  );
}
