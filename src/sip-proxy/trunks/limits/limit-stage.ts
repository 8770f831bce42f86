import { callName, inviteOf } from '../../../calls/call-names.ts';
import { isNewCall } from '../../../calls/trunk-calls.ts';
import type { TrunkDirection } from '../../../calls/trunk-legs.ts';
import { hash64, type SipMessage } from '../../../sip/index.ts';
import { isEmergencyCall } from '../../emergency-call.ts';
import { trunkCallLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipStage, Verdict } from '../../stage.ts';
import type { WaitKind } from '../../waiting.ts';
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

const trunkWait: WaitKind = {
  dropReason: 'retransmitted-while-asking',
  messagesMax: trunkCallLimits.waitingMax,
};

/** Holds each new call on a trunk with `limits` until the limits allow it, or rejects it. limiter.ts has the overview. */
export function trunkLimitStage(
  { trunks }: PipelineOptions,
  admission?: TrunkAdmission,
): SipStage | undefined {
  if (admission === undefined || !trunks?.all.some(({ limits }) => limits)) return undefined;
  return {
    name: 'trunk-limits',
    waitsFor: trunkWait,
    request: (request) => {
      const found = trunkOfNewCall(request, trunks);
      if (found === undefined) return request;
      const { trunk, direction } = found;
      const {
        callsMax,
        callsPerSecond,
        status = defaultStatuses[direction],
      } = limitsOf(trunk, direction);
      if ((callsMax ?? callsPerSecond) === undefined) return request;
      const call = newCallOf(request.message, trunk, direction);
      // A closure would keep the request's receive buffer alive as long as its transaction.
      const renewReservation = admission.renew.bind(admission, call);
      const admitted = callsMax === undefined ? request : { ...request, renewReservation };
      if (call.isEmergency) {
        admission.admit(call, () => undefined);
        return admitted;
      }
      const rejection = (limit: LimitName, cause: string): Verdict => ({
        kind: 'answer',
        answer: { status, reason: reasons[limit], cause },
      });
      return {
        kind: 'wait',
        start: (resume) =>
          admission.admit(call, (exceeded) =>
            resume(exceeded === undefined ? admitted : rejection(exceeded, 'trunk-limit')),
          ),
        otherwise: () => rejection('callsPerSecond', 'trunk-limit-queue'),
      };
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

function newCallOf(message: SipMessage, trunk: Trunk, direction: TrunkDirection): NewCall {
  const { callId, cseqNumber, requestUri } = message;
  const isEmergency =
    isEmergencyCall(message) || (direction === 'outgoing' && emergencyNumber.test(requestUri));
  const invite = hash64(callId, ` ${cseqNumber} `, inviteOf(message));
  return { trunk, direction, call: callName(callId), invite, isEmergency };
}
