import { servedRejections, splitDecisions } from '../scenarios/invariants/script.ts';
import type { Party } from '../scenarios/rig/deployment.ts';
import type { Exchange } from '../scenarios/rig/journal.ts';
import type { Evidence, Outcome, Violation } from './evidence.ts';
import { serverEnds } from './faults.ts';
import { isRecovered, type TrackedCall } from './workload.ts';

/* Judges what callers and browsers get during a fault, whereas `checks.ts` judges what the fault leaves behind. */

/** The time for which two calls must overlap to belong to one conference. */
const overlapMs = 500;

export function* serviceViolations(evidence: Evidence): Iterable<Violation> {
  const { rig, workload } = evidence;
  const exchanges = Map.groupBy(rig.journal.exchanges, ({ callId }) => callId);
  const calls = workload.calls.filter((call) => !hasLostServer(call, evidence));
  for (const call of calls.filter((it) => !hasVanished(it)))
    yield* failedRequests(evidence, call, exchanges.get(call.callId)!);
  yield* missedConferences(evidence, calls);
  for (const period of workload.failedVisits) {
    const text = `a browser got no page at ${Math.round(period.fromMs)} ms`;
    yield { kind: 'page-fails', text, suspects: [{ instance: '', ...period }] };
  }
}

export function* scriptViolations({ rig }: Evidence): Iterable<Violation> {
  if (!rig.plan.hasScript) return;
  for (const [text, callId] of servedRejections(rig))
    yield { kind: 'rejected-request-served', text, callId };
  for (const [text, callId] of splitDecisions(rig)) {
    const times = rig.journal.exchanges.flatMap((it) =>
      it.callId === callId ? it.copies.map(({ atMs }) => atMs) : [],
    );
    const period = { fromMs: Math.min(...times), toMs: Math.max(...times) };
    yield { kind: 'split-decision', text, callId, suspects: [{ instance: '', ...period }] };
  }
}

export function callsOf(evidence: Evidence): Pick<Outcome, 'callIds' | 'lostWithServer'> {
  const { workload } = evidence;
  const lost = workload.calls.filter((call) => {
    const { status } = call.call;
    if (status !== 200 && status !== 487 && hasLostServer(call, evidence)) return true;
    const legs = workload.legsOf(call);
    const dialogs = [...call.call.dialogs.values(), ...legs.map(({ dialog }) => dialog)];
    const crashes = dialogs.filter(({ endedBy }) => endedBy === 'crash');
    return crashes.length > legs.filter((it) => isRecovered(it) && it.dialog.wasAnswered).length;
  });
  return {
    callIds: workload.calls.map(({ callId }) => callId),
    lostWithServer: lost.map(({ callId }) => callId),
  };
}

/** Whether a call has lived in a server that has died. */
export function hasLostServer(call: TrackedCall, { workload, nemesis }: Evidence): boolean {
  const parties = [call.from, ...workload.legsOf(call).map(({ party }) => party)];
  return nemesis
    .during(serverEnds, call.atMs, Infinity)
    .some(({ server, fromMs }) => fromMs >= call.atMs && parties.includes(server!));
}

/** A caller that has forgotten its call rightly rejects the further requests. */
function hasVanished({ call }: TrackedCall): boolean {
  return [...call.dialogs.values()].some(({ endedBy }) => endedBy === 'forgotten');
}

/** Each call is answered or cancelled, each answer is acknowledged, and each request inside a dialog succeeds. */
function* failedRequests(
  { workload }: Evidence,
  call: TrackedCall,
  exchanges: readonly Exchange[],
): Generator<Violation, void, void> {
  const { callId } = call;
  const parties = [call.from, ...workload.legsOf(call).map(({ party }) => party)];
  const failure = (
    { method, atMs, final, sent }: Exchange,
    result: string,
    toMs = final?.atMs ?? Infinity,
  ): Violation => ({
    kind: 'request-fails',
    text: `the ${method} that ${sent!.party.name} sent in ${callId} at ${Math.round(atMs)} ms ${result}`,
    suspects: [sent!.party, ...parties].map(({ name }) => ({
      instance: name,
      fromMs: atMs,
      toMs,
      call,
      method,
    })),
    callId,
  });
  const { status } = call.call;
  // After a challenge, the last INVITE decides.
  const invite = exchanges.findLast(
    ({ method, sent, message }) =>
      method === 'INVITE' && sent !== undefined && message.tag('to') === undefined,
  )!;
  if (status !== 200 && status !== 487) return yield failure(invite, `got ${status}`);
  const unacknowledged = workload.legsOf(call).find((it) => it.dialog.endedBy === 'missing-ack');
  if (unacknowledged !== undefined) {
    const { endedAtMs } = unacknowledged.dialog;
    return yield failure(invite, 'was answered, but not acknowledged', endedAtMs);
  }
  for (const exchange of exchanges) {
    const { method, message, sent, final } = exchange;
    if (sent === undefined || method === 'ACK' || message.tag('to') === undefined) continue;
    if (!expectedStatuses(exchange, exchanges).includes(final?.message.status ?? 408))
      yield failure(exchange, `got ${final?.message.status}`);
  }
}

/** A request may fail if the call is hung up meanwhile. After its sender's own BYE, it is out of order (RFC 3261 section 12.2.2). */
function expectedStatuses(exchange: Exchange, all: readonly Exchange[]): number[] {
  const { atMs } = exchange.final ?? exchange.sent!;
  const byes = all.filter((it) => it !== exchange && it.method === 'BYE' && it.atMs <= atMs);
  if (byes.length === 0) return [200];
  const isOvertaken =
    exchange.replies.some(({ message }) => message.status === 500) &&
    byes.some((it) => it.sent?.party === exchange.sent!.party && it.atMs > exchange.atMs);
  return isOvertaken ? [200, 481, 487, 500] : [200, 481, 487];
}

/** Returns the server that was the last before a given time to accept a REGISTER of a user. */
function registrarAt(
  atMs: number,
  user: string,
  exchanges: readonly Exchange[],
): Party | undefined {
  return exchanges
    .filter((it) => it.method === 'REGISTER' && it.message.first('to').includes(`:${user}@`))
    .flatMap(({ replies }) => replies)
    .findLast((it) => it.message.status === 200 && it.atMs < atMs)?.party;
}

/** Each caller reaches a server that has the answered calls of its routing key, or at which its callee is registered. */
function* missedConferences(
  { workload, rig, nemesis }: Evidence,
  calls: readonly TrackedCall[],
): Iterable<Violation> {
  // A caller who has cancelled, hung up or been hung up is no member, even if a paused server learns of that much later.
  const leftAtMs = ({ callId, from }: TrackedCall): number =>
    rig.journal.exchanges.find(
      (it) =>
        it.callId === callId &&
        ['CANCEL', 'BYE'].includes(it.method) &&
        (it.sent?.party === from || it.copies.some(({ party }) => party === from)),
    )?.atMs ?? Infinity;
  const members = calls
    .filter(({ key }) => key !== undefined)
    .flatMap((call) => workload.legsOf(call).map((leg) => ({ ...leg, call })))
    .filter(({ dialog }) => dialog.wasAnswered);
  for (const { party, dialog, call } of members) {
    const { atMs } = dialog.invite!;
    const earlier = members
      .filter((it) => it.call.key === call.key && it.dialog.invite!.atMs < call.atMs - overlapMs)
      .filter((it) => (it.dialog.endedAtMs ?? Infinity) > atMs + overlapMs)
      .filter((it) => leftAtMs(it.call) > atMs);
    const homes = earlier.map((it) => it.party);
    if (homes.length === 0 || homes.includes(party)) continue;
    // A REGISTER leaves a silent server, even if its phone has a call there.
    const wasSilent = nemesis.during(['pause', 'server-pause'], 0, atMs).length > 0;
    if (wasSilent && registrarAt(atMs, call.key!, rig.journal.exchanges) === party) continue;
    const text = `${call.callId} reached ${party.name} at ${Math.round(atMs)} ms, while ${call.key} was at ${homes[0]!.name}`;
    const period = { instance: homes[0]!.name, fromMs: call.atMs, toMs: atMs };
    const suspects = [call, earlier[0]!.call].map((it) => ({ ...period, call: it }));
    yield { kind: 'split-conference', text, suspects, callId: call.callId };
  }
}
