import { SourceQuota } from '../../../base/source-quota.ts';
import { callName, inviteOf } from '../../../calls/call-names.ts';
import { isNewCall } from '../../../calls/trunk-calls.ts';
import type { TrunkDirection } from '../../../calls/trunk-legs.ts';
import { hash64, type SipMessage } from '../../../sip/index.ts';
import { isEmergencyCall } from '../../emergency-call.ts';
import { trunkCallLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import { chargedAddress, type SipRequest } from '../../request.ts';
import type { Outcome, SipStage, Verdict } from '../../stage.ts';
import { dialledTrunk, type Dialling } from '../dialled-trunk.ts';
import type { Trunk, Trunks } from '../trunks.ts';
import { limitsOf, type LimitName, type NewCall, type TrunkAdmission } from './settings.ts';

/**
 * Neither default is 503. A carrier would take that for an outage of the cluster (RFC 3261 section 21.5.4), and a server
 * that passes it on to its caller would look overloaded, so that the call would fail over to the other servers.
 */
const defaultStatuses = { incoming: 486, outgoing: 480 } as const;

const reasons = {
  callsMax: 'Trunk Call Limit Reached',
  callsPerSecond: 'Trunk Rate Limit Reached',
} as const;

/** Few servers mark an emergency call. These are the numbers that mobile phones know (3GPP TS 22.101 section 10.1.1). */
const emergencyNumber = /^(?:sips?|tel):(?:112|911|000|08|110|118|119|999)(?:[@;]|$)/iu;

const retransmitted: Verdict = { kind: 'drop', reason: 'retransmitted-while-asking' };

/** Holds each new call on a trunk with `limits` until the limits allow it, or rejects it. limiter.ts has the overview. */
export function trunkLimitStage(
  options: PipelineOptions,
  admission?: TrunkAdmission,
): SipStage | undefined {
  const { trunks, peer } = options;
  if (admission === undefined || !trunks?.all.some(({ limits }) => limits)) return undefined;
  const quota = new SourceQuota(trunkCallLimits.waitingMax);
  /** The waiting INVITEs by {@link inviteHashOf}, each with the step that resumes its CANCEL if that has arrived. */
  const waiting = new Map<string, (() => void) | undefined>();

  const hold = (request: SipRequest, call: NewCall, status: number): Outcome<SipRequest> => {
    const { invite, isEmergency } = call;
    if (waiting.has(invite)) return retransmitted;
    const room = quota.reserve(chargedAddress(request));
    if (room === undefined && !isEmergency) {
      const answer = { status, reason: reasons.callsPerSecond, cause: 'trunk-limit-queue' };
      return { kind: 'answer', answer };
    }
    const outcomeOf = (exceeded: LimitName | undefined): Outcome<SipRequest> => {
      // After a pause of this process, a retransmission may have begun and ended the call at another peer.
      const isOld = peer.isResuming() && request.arrival.transport === 'UDP' && !isAtOnce;
      if (isOld && request.sender === undefined) return { kind: 'drop', reason: 'stood-still' };
      if (exceeded === undefined) return request;
      return {
        kind: 'answer',
        answer: { status, reason: reasons[exceeded], cause: 'trunk-limit' },
      };
    };
    let isAtOnce = true;
    const start = (resume: (outcome: Outcome<SipRequest>) => void): void => {
      waiting.set(invite, undefined);
      admission.admit(call, (exceeded) => {
        const resumeCancel = waiting.get(invite);
        waiting.delete(invite);
        if (room !== undefined) quota.release(room);
        resume(outcomeOf(exceeded));
        resumeCancel?.();
      });
      isAtOnce = false;
    };
    return { kind: 'wait', start };
  };

  const holdCancel = (cancel: SipRequest): Outcome<SipRequest> => {
    const invite = inviteHashOf(cancel.message);
    if (!waiting.has(invite)) return cancel;
    if (waiting.get(invite) !== undefined) return retransmitted;
    return { kind: 'wait', start: (resume) => void waiting.set(invite, () => resume(cancel)) };
  };

  return {
    name: 'trunk-limits',
    request: (request) => {
      const { message } = request;
      if (waiting.size > 0 && message.method === 'CANCEL') return holdCancel(request);
      const found = trunkOfNewCall(request, trunks);
      if (found === undefined) return request;
      const { trunk, direction } = found;
      const { callsMax, callsPerSecond, status } = limitsOf(trunk, direction);
      if ((callsMax ?? callsPerSecond) === undefined) return request;
      const isEmergency =
        isEmergencyCall(message) ||
        (direction === 'outgoing' && emergencyNumber.test(message.requestUri));
      const names = { call: callName(message.callId), invite: inviteHashOf(message) };
      const call = { trunk, direction, ...names, isEmergency };
      return hold(request, call, status ?? defaultStatuses[direction]);
    },
  };
}

/** Returns the trunk on which a request begins a call, or undefined if it begins none. */
export function trunkOfNewCall(
  request: Dialling & Pick<SipRequest, 'trunk'>,
  trunks: Trunks | undefined,
): { readonly trunk: Trunk; readonly direction: TrunkDirection } | undefined {
  if (!isNewCall(request.message)) return undefined;
  if (request.trunk !== undefined) return { trunk: request.trunk, direction: 'incoming' };
  const trunk = trunks?.named(dialledTrunk(request));
  return trunk && { trunk, direction: 'outgoing' };
}

/** Returns a hash that is equal for an INVITE, its retransmissions and its CANCEL (RFC 3261 section 9.1). */
function inviteHashOf(message: SipMessage): string {
  return hash64(message.callId, ` ${message.cseqNumber} `, inviteOf(message));
}
