import { dialogLimits } from '../../../cluster/calls/limits.ts';
import { worstOf } from '../../../proxy/media/quality.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { recordLimits } from './limits.ts';
import { elapsedMs, isoTime } from './line.ts';
import type { RecordKind } from './record-kind.ts';
import {
  finalOf,
  isSuccess,
  resultOf,
  routingOf,
  type Report,
  type SeenRepair,
  type SeenRequest,
  type SeenResponse,
  type SeenSession,
} from './report.ts';

/*
 * Derives a call detail record (CDR) from the INVITE, CANCEL and BYE transactions with one Call-ID. The result depends
 * only on the set of reports and not on their order, because they come from several peers.
 */

type Requested = Report & { readonly request: SeenRequest };

/** A call whose initial INVITE is known. */
interface Call {
  readonly first: Requested;
  /** The INVITE that was answered, or else the caller's latest attempt. */
  readonly invite: Requested;
  readonly final: SeenResponse | undefined;
  readonly cancel: Requested | undefined;
  /** The BYE that ended the last of the answered dialogs. */
  readonly bye: Requested | undefined;
}

const { timeoutMs } = transactionLimits;

/** The responses to a BYE, and the causes of the peer's own 500, which show that its receiver has left the call. */
const goneStatuses: readonly number[] = [408, 430, 480, 481];
const goneCauses: readonly string[] = [
  'no-instance',
  'application-unreachable',
  'outgoing-unreachable',
];

/** Whether the call records need a transaction with this method. */
export function concernsCall(method: string): boolean {
  return method === 'INVITE' || method === 'BYE' || method === 'CANCEL';
}

export const callRecord: RecordKind = {
  keyOf: ({ call }) => call,

  waitMs(reports) {
    const call = callOf(reports);
    if (call === undefined) return timeoutMs;
    const { invite, final, cancel, bye } = call;
    if (final === undefined) {
      const isRinging = invite.isProceeding === true && cancel === undefined;
      return isRinging ? recordLimits.ringingMs : timeoutMs;
    }
    // A phone may ask its user for the password before it repeats the INVITE (RFC 3261 section 22.2).
    if (!isSuccess(final)) return isChallenge(final) ? timeoutMs : recordLimits.retryMs;
    if (bye === undefined) return dialogLimits.confirmedMs;
    return bye.responses === undefined ? timeoutMs : settleMsOf(call, reports);
  },

  recordOf(reports, cutShort) {
    const call = callOf(reports);
    if (call === undefined) return partialRecord(reports);
    const { first, invite, final } = call;
    const { atMs, callId, from, to, uri } = first.request;
    const answeredMs = final !== undefined && isSuccess(final) ? final.atMs : undefined;
    const { end, endedMs, endedBy, endReason } =
      answeredMs === undefined ? failureOf(call) : hangUpOf(call, reports);
    return {
      type: 'call',
      time: isoTime(atMs),
      callId,
      caller: from,
      callee: to,
      uri,
      ...routingOf(invite),
      ...resultOf(invite),
      ringMs: elapsedMs(atMs, invite.ringingMs),
      setupMs: elapsedMs(atMs, final?.atMs),
      answerTime: isoTime(answeredMs),
      endTime: isoTime(endedMs),
      durationMs: answeredMs === undefined ? 0 : elapsedMs(answeredMs, endedMs),
      end: endedMs === undefined ? (cutShort ?? end) : end,
      endedBy,
      endReason,
      ...mediaOf(call, reports),
      repairs: repairMembers(reports),
    };
  },

  beginsAnother: (report, written) =>
    isInitialInvite(report) && !written.some(({ id }) => id === report.id),
};

function settleMsOf({ invite, bye }: Call, reports: readonly Report[]): number {
  const lacksFigures = engineOf(invite) !== undefined && sessionsOf(bye, reports).length === 0;
  return lacksFigures ? recordLimits.mediaMs : recordLimits.settleMs;
}

function engineOf({ routes }: Report): string | undefined {
  return routes?.at(-1)?.engine;
}

/** A call that a server proxies back through the cluster has two media sessions, and its BYE passes twice. */
function sessionsOf(bye: Requested | undefined, reports: readonly Report[]): SeenSession[] {
  return reports.flatMap(({ request, sessions = [] }) =>
    bye !== undefined && request?.dialog === bye.request.dialog ? sessions : [],
  );
}

function sessionMembers(sessions: readonly SeenSession[]): object | undefined {
  if (sessions.length === 0) return undefined;
  return {
    engines: [...new Set(sessions.map(({ engine }) => engine))].sort(),
    ...worstOf(sessions),
  };
}

function mediaOf({ invite, bye }: Call, reports: readonly Report[]): object | undefined {
  const engine = engineOf(invite);
  return (
    sessionMembers(sessionsOf(bye, reports)) ??
    (engine === undefined ? undefined : { engines: [engine] })
  );
}

function repairsOf(reports: readonly Report[]): readonly SeenRepair[] | undefined {
  return reports.find(({ repairs }) => repairs !== undefined)?.repairs;
}

function repairMembers(reports: readonly Report[]): object[] | undefined {
  const repairs = repairsOf(reports)?.filter(({ outcome }) => outcome !== 'max-duration') ?? [];
  if (repairs.length === 0) return undefined;
  return repairs.map(({ atMs, ...repair }) => ({ time: isoTime(atMs), ...repair }));
}

interface Ending {
  readonly end: string;
  readonly endedMs?: number;
  readonly endedBy?: 'caller' | 'callee' | 'peer';
  readonly endReason?: string | undefined;
}

/** Names the cause of a BYE that a peer has sent itself. */
function peersEndOf(reports: readonly Report[]): Ending {
  if (repairsOf(reports)?.some(({ outcome }) => outcome === 'max-duration'))
    return { end: 'max-duration', endedBy: 'peer' };
  const isUnreachable = repairsOf(reports)?.at(-1)?.outcome === 'unreachable';
  return { end: isUnreachable ? 'reinvite-failed' : 'server-lost', endedBy: 'peer' };
}

function hangUpOf({ first, bye }: Call, reports: readonly Report[]): Ending {
  if (bye === undefined) return { end: 'no-bye' };
  const { atMs, party, isStandIn, endReason } = bye.request;
  if (isStandIn) return { ...peersEndOf(reports), endedMs: atMs, endReason };
  return {
    end: 'bye',
    endedMs: atMs,
    endedBy: party === first.request.party ? 'caller' : 'callee',
    endReason,
  };
}

function failureOf({ final, cancel }: Call): Ending {
  if (cancel !== undefined && (final === undefined || final.status === 487))
    return {
      end: 'cancelled',
      endedMs: cancel.request.atMs,
      endedBy: 'caller',
      endReason: cancel.request.endReason,
    };
  if (final === undefined) return { end: 'timeout' };
  const endedBy = final.cause === undefined ? 'callee' : 'peer';
  return { end: 'rejected', endedMs: final.atMs, endedBy };
}

function callOf(reports: readonly Report[]): Call | undefined {
  const requested = reports.filter(isRequested).sort(byTime);
  const invites = callersInvites(requested);
  const [first] = invites;
  if (first === undefined) return undefined;
  const { cseq } = invites.reduce((one, other) => (other.cseq > one.cseq ? other : one));
  const latest = invites.filter((each) => each.cseq === cseq);
  // A proxy in front of the cluster may fork the INVITE, and the call goes on while any branch is pending.
  const invite =
    invites.find(({ responses }) => responses?.some(isSuccess)) ??
    latest.find(({ responses }) => responses === undefined) ??
    latest.at(-1)!;
  const cancelId = invite.id.replace('INVITE', 'CANCEL');
  const cancel = requested.find(({ id }) => id === cancelId);
  return { first, invite, final: finalOf(invite), cancel, bye: lastBye(invites, requested) };
}

/** Returns the caller's own initial INVITEs, without the copies that a server has proxied through the cluster again. */
function callersInvites(requested: readonly Requested[]): readonly Requested[] {
  const initial = requested.filter(isInitialInvite);
  const ofCaller = initial.filter(({ request }) => request.party === initial[0]!.request.party);
  const vias = Math.min(...ofCaller.map(({ request }) => request.vias));
  const isIncoming = ({ request }: Requested): boolean => request.sender === undefined;
  const origin = ofCaller.find(({ request }) => request.vias === vias);
  return ofCaller.filter((each) => isIncoming(each) === isIncoming(origin!));
}

function lastBye(
  invites: readonly Requested[],
  requested: readonly Requested[],
): Requested | undefined {
  const answers = invites.flatMap(({ responses = [] }) => responses.filter(isSuccess));
  const byes = answers.flatMap(
    ({ dialog }) => requested.find((it) => it.request.dialog === dialog && endsDialog(it)) ?? [],
  );
  return byes.length < answers.length ? undefined : byes.sort(byTime).at(-1);
}

/**
 * Whether a BYE has ended its call. After a rejection the other party is still in the call, and the sender could use it
 * without a record. A BYE therefore counts only if it was accepted, or if that party or its dialog is gone (RFC 3261
 * section 15.1.1). A peer's own BYE always counts, because the server's side of the call ends with it.
 */
function endsDialog(report: Report): boolean {
  const final = finalOf(report);
  if (report.method !== 'BYE') return false;
  if (final === undefined || isSuccess(final) || report.request?.isStandIn) return true;
  return goneStatuses.includes(final.status) || goneCauses.includes(final.cause ?? '');
}

/**
 * Returns the record of a call whose beginning was lost with the peer that collected it. Only an accepted BYE proves
 * that there was such a call. The BYE does not show which party was the caller.
 */
function partialRecord(reports: readonly Report[]): object | undefined {
  const bye = reports
    .filter(isRequested)
    .find(({ method, responses }) => method === 'BYE' && responses?.some(isSuccess));
  if (bye === undefined) return undefined;
  const { atMs, callId, from, to } = bye.request;
  const { instance, trunk } = routingOf(bye);
  const time = isoTime(atMs);
  return {
    type: 'call',
    time,
    callId,
    from,
    to,
    trunk,
    instance,
    endTime: time,
    end: 'bye',
    ...(bye.request.isStandIn && peersEndOf(reports)),
    endReason: bye.request.endReason,
    partial: true,
    ...sessionMembers(sessionsOf(bye, reports)),
    repairs: repairMembers(reports),
  };
}

function isRequested(report: Report): report is Requested {
  return report.request !== undefined;
}

/** The INVITE with which a peer offers a lost call to another server does not begin a call. */
function isInitialInvite({ method, request }: Report): boolean {
  if (request === undefined || request.isStandIn) return false;
  return method === 'INVITE' && request.dialog === undefined;
}

function isChallenge({ status }: SeenResponse): boolean {
  return status === 401 || status === 407;
}

function byTime(one: Requested, other: Requested): number {
  return one.request.atMs - other.request.atMs;
}
