import { isUtf8 } from 'node:buffer';
import { callName, inviteOf } from '../../../../cluster/calls/call-names.ts';
import { isNewCall } from '../../../../cluster/calls/trunk-calls.ts';
import type { TrunkDirection } from '../../../../cluster/calls/trunk-legs.ts';
import { hash64, type Rejection, type SipMessage } from '../../../../protocol/sip/index.ts';
import { dialsEmergency, hasEmergencyMark } from '../../emergency-call.ts';
import { trunkCallLimits } from '../../limits.ts';
import type { PipelineOptions } from '../../ports.ts';
import type { SipRequest } from '../../request.ts';
import type { SipStage } from '../../stage.ts';
import type { WaitKind } from '../../waiting.ts';
import { dialledTrunk, type Dialling } from '../dialled-trunk.ts';
import { exemptIncomingNumbers } from '../emergency-routes.ts';
import { isLocalEmergency, onNextTrunk } from '../outbound-routes.ts';
import type { Trunk, Trunks } from '../trunks.ts';
import {
  limitsOf,
  type ChannelLimits,
  type LimitName,
  type NewCall,
  type TrunkAdmission,
  type Urgency,
} from './settings.ts';

/**
 * Neither default is 503. A carrier would take that for an outage of the cluster (RFC 3261 section 21.5.4), and a server
 * that passes it on to its caller would look overloaded, so that the call would fail over to the other servers.
 */
const defaultStatuses = { incoming: 486, outgoing: 480 } as const;

const reasons = {
  callsMax: 'Trunk Call Limit Reached',
  callsPerSecond: 'Trunk Rate Limit Reached',
} as const;

const tooLarge: Rejection = { status: 513, reason: 'Message Too Large', cause: 'trunk-limit' };
const badDialog: Rejection = {
  status: 400,
  reason: 'Bad Call-ID Or Tag',
  cause: 'trunk-limit',
};

const trunkWait: WaitKind = {
  dropReason: 'retransmitted-while-asking',
  messagesMax: trunkCallLimits.waitingMax,
};

/** Holds each new call on a trunk with `limits` until the limits allow it, or rejects it. limiter.ts has the overview. */
export function trunkLimitStage(
  options: PipelineOptions,
  admission?: TrunkAdmission,
): SipStage | undefined {
  if (admission === undefined || !options.trunks?.all.some(({ limits }) => limits))
    return undefined;
  return {
    name: 'trunk-limits',
    waitsFor: trunkWait,
    request: (request) => {
      if (trunkOfNewCall(request, options.trunks) === undefined) return request;
      const answer = durationRejection(request, options);
      if (answer !== undefined) return { kind: 'answer', answer };
      const limited = limitedCall(request, options);
      if (limited === undefined) return request;
      if (limited.call.urgency === 'exempt') {
        admission.admit(limited.call, () => undefined);
        return withReservation(request, limited, admission);
      }
      return {
        kind: 'wait',
        start: (resume) =>
          admitToTrunk(request, options, admission, (result) =>
            resume('status' in result ? { kind: 'answer', answer: result } : result),
          ),
        otherwise: () => ({
          kind: 'answer',
          answer: rejection(limited, 'callsPerSecond', 'trunk-limit-queue'),
        }),
      };
    },
  };
}

/** Applies the limits of a new call's trunk. A call that exceeds them passes on to the next trunk of its route. */
export function admitToTrunk(
  request: SipRequest,
  options: PipelineOptions,
  admission: TrunkAdmission | undefined,
  done: (result: SipRequest | Rejection) => void,
): void {
  const answer = durationRejection(request, options);
  if (answer !== undefined) return done(answer);
  const limited = limitedCall(request, options);
  if (limited === undefined || admission === undefined) return done(request);
  admission.admit(limited.call, (exceeded) => {
    if (exceeded === undefined) return done(withReservation(request, limited, admission));
    const next = onNextTrunk(request);
    if (next === undefined) done(rejection(limited, exceeded, 'trunk-limit'));
    else admitToTrunk(next, options, admission, done);
  });
}

interface LimitedCall {
  readonly call: NewCall;
  readonly limits: ChannelLimits;
}

function limitedCall(request: SipRequest, options: PipelineOptions): LimitedCall | undefined {
  const found = trunkOfNewCall(request, options.trunks);
  if (found === undefined) return undefined;
  const limits = limitsOf(found.trunk, found.direction);
  if ((limits.callsMax ?? limits.callsPerSecond) === undefined) return undefined;
  const { message } = request;
  const invite = hash64(message.callId, ` ${message.cseqNumber} `, inviteOf(message));
  const urgency = urgencyOf(request, found.direction, options);
  const call = callName(message.callId);
  return { call: { ...found, call, invite, urgency }, limits };
}

function urgencyOf(
  request: SipRequest,
  direction: TrunkDirection,
  options: PipelineOptions,
): Urgency | undefined {
  if (isExempt(request, direction, options)) return 'exempt';
  if (isLocalEmergency(request, options)) return 'extra';
  return hasEmergencyMark(request.message) ? 'marked' : undefined;
}

/** A caller must not escape `callDurationMs` with a dialog that the peers cannot save or end. */
function durationRejection(request: SipRequest, options: PipelineOptions): Rejection | undefined {
  const found = trunkOfNewCall(request, options.trunks);
  if (!found || limitsOf(found.trunk, found.direction).callDurationMs === undefined)
    return undefined;
  if (dialsEmergency(request) || isExempt(request, found.direction, options)) return undefined;
  const values = ['call-id', 'from', 'to', 'record-route'].map((it) => request.message.headers(it));
  if (values.join().length > trunkCallLimits.dialogBytesMax) return tooLarge;
  return canBeEnded(request.message) ? undefined : badDialog;
}

/** A peer's BYE repeats the Call-ID and the tag as UTF-8. */
function canBeEnded({ callId, fromTag }: SipMessage): boolean {
  return isUtf8(Buffer.from(`${callId} ${fromTag}`, 'latin1'));
}

/** Whether a call dials an emergency number to which no limit applies. */
export function isExempt(
  request: SipRequest,
  direction: TrunkDirection,
  options: PipelineOptions,
): boolean {
  const emergencyNumbers =
    direction === 'incoming' ? exemptIncomingNumbers(options.config) : request.emergencyNumbers;
  return dialsEmergency({ message: request.message, emergencyNumbers });
}

function withReservation(
  request: SipRequest,
  { call, limits }: LimitedCall,
  admission: TrunkAdmission,
): SipRequest {
  if (limits.callsMax === undefined) return request;
  // A closure would keep the request's receive buffer alive as long as its transaction.
  return { ...request, renewReservation: admission.renew.bind(admission, call) };
}

function rejection({ call, limits }: LimitedCall, limit: LimitName, cause: string): Rejection {
  return {
    status: limits.status ?? defaultStatuses[call.direction],
    reason: reasons[limit],
    cause,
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
