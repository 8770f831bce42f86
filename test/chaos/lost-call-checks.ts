import { recoveryLimits } from '../../src/sessions/recovery/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';
import { isAtLimit } from '../scenarios/call-duration.ts';
import type { Party } from '../scenarios/rig/deployment.ts';
import type { Exchange } from '../scenarios/rig/journal.ts';
import { hasAudio } from '../sim/site/simulated-engine.ts';
import type { Dialog } from '../sim/site/strict-agent.ts';
import type { Evidence, Violation } from './evidence.ts';
import { peerEnds, type Outage } from './faults.ts';
import { isRecovered, type Leg, type TrackedCall } from './workload.ts';

/*
 * The guarantee of `lostCalls` and `media.recover`: no live call is hung up, and no lost call stays silent. `checks.ts` runs
 * these checks. The "party" is the phone or gateway of a call.
 */

/** The further time for which a late repair is awaited, to tell it from one that never comes. */
const patienceMs = 70_000;
const surplusLegMsMax = 1_000;
const responseMs = 2_000;

/** An answered call, with the dialog of its party and all dialogs that servers have had for it, the first one first. */
interface Ends {
  readonly call: TrackedCall;
  readonly party: Leg;
  readonly servers: readonly Leg[];
}

function endsOf({ workload }: Evidence, call: TrackedCall): Ends | undefined {
  const [tag, dialog] = [...call.call.dialogs][0] ?? [];
  if (dialog === undefined) return undefined;
  const legs = workload.legsOf(call).filter((leg) => leg.dialog.wasAnswered);
  const caller = { party: call.from, dialog };
  const callee = legs.find((leg) => leg.dialog.invite!.tag === tag)!;
  const recovered = legs
    .filter(isRecovered)
    .toSorted((a, b) => a.dialog.invite!.atMs - b.dialog.invite!.atMs);
  if (call.from.role === 'server') return { call, party: callee, servers: [caller, ...recovered] };
  return { call, party: caller, servers: [callee, ...recovered] };
}

export function allEnds(evidence: Evidence): Ends[] {
  return evidence.workload.calls.flatMap((call) => endsOf(evidence, call) ?? []);
}

export const isOpen = ({ dialog }: Leg): boolean => dialog.state !== 'ended';
export const isEndedByPeer = ({ dialog }: Leg): boolean => dialog.bye?.standIn !== undefined;

/**
 * Whether the calls of a running sidecar server are lost by definition (docs/reference/lost-calls.md): its host has had no
 * network for long, or its peer has exited while a firewall closed its port. The peers may repeat their requests for one
 * more transaction.
 */
export function wasCutOff(
  { nemesis }: Evidence,
  server: Party,
  fromMs: number,
  toMs: number,
): boolean {
  const isOwn = ({ peers }: Outage): boolean => peers[0] === server.peer;
  return nemesis
    .during(['unplug', 'firewall'], Math.max(fromMs, toMs - transactionLimits.timeoutMs), toMs)
    .filter(isOwn)
    .some((it) => {
      const endMs = Math.min(it.toMs, toMs);
      return it.kind === 'unplug'
        ? endMs - it.fromMs >= recoveryLimits.silentMs
        : nemesis.during(peerEnds, it.fromMs, endMs).some(isOwn);
    });
}

/** Whether the peers have hung up a call, or given it to another server, because its server was cut off. */
export function wasTaken(evidence: Evidence, call: TrackedCall, server: Party): boolean {
  const ends = endsOf(evidence, call);
  if (ends === undefined) return false;
  const { party, servers } = ends;
  const timesMs = [
    ...servers.filter(isRecovered).map(({ dialog }) => dialog.invite!.atMs),
    ...[party, ...servers].filter(isEndedByPeer).map(({ dialog }) => dialog.endedAtMs!),
  ];
  return timesMs.some((atMs) => wasCutOff(evidence, server, call.atMs, atMs));
}

/** No peer has hung up a call, or offered it to another server, while the party and a server had it. */
export function* liveCalls(evidence: Evidence): Iterable<Violation> {
  const { journal, plan } = evidence.rig;
  const exchanges = Map.groupBy(journal.exchanges, ({ callId }) => callId);
  for (const ends of allEnds(evidence)) {
    const { call, party, servers } = ends;
    const { callId } = call;
    const holderAt = (atMs: number): Leg | undefined =>
      liveLegAt(evidence, ends, exchanges.get(callId)!, atMs);
    for (const ended of [party, ...servers].filter(isEndedByPeer)) {
      // `duration-checks.ts` judges these BYEs.
      if (isAtLimit(ended.dialog.bye)) continue;
      const atMs = ended.dialog.endedAtMs!;
      const holder = holderAt(atMs);
      // Of two recoveries that have crossed, one must be ended.
      const isSurplus = servers.some((it) => it !== ended && isRecovered(it) && lasts(it, atMs));
      if (holder === undefined || (ended !== party && (ended !== holder || isSurplus))) continue;
      const text = `${ended.party.name} got a peer's BYE at ${Math.round(atMs)} ms, while ${holder.party.name} had ${callId}`;
      yield { kind: 'live-call-hung-up', text, callId };
    }
    for (const leg of evidence.workload.legsOf(call).filter(isRecovered)) {
      const { atMs, message } = leg.dialog.invite!;
      const holder = plan.lostCalls === 'recover' ? holderAt(atMs) : servers[0];
      if (holder === undefined) continue;
      // A paused server reads an offer that has since gone to another server, and a peer then ends that leg at once.
      const { endedAtMs = Infinity, wasAnswered } = leg.dialog;
      const isCopy = isRecovered(holder) && holder.dialog.invite!.message.cseq === message.cseq;
      if (isCopy && !wasAnswered) continue;
      if (isRecovered(holder) && endedAtMs - atMs < surplusLegMsMax) continue;
      const text = `${leg.party.name} got ${callId} at ${Math.round(atMs)} ms, while ${holder.party.name} had it`;
      yield { kind: 'live-call-duplicated', text, callId };
    }
  }
}

function lasts({ dialog }: Leg, atMs: number): boolean {
  return (dialog.invite?.atMs ?? 0) <= atMs && atMs <= (dialog.endedAtMs ?? Infinity);
}

/** Returns the server that has a call with its party. A recovered leg has it once the party has accepted a peer's re-INVITE. */
function liveLegAt(
  evidence: Evidence,
  { call, party, servers }: Ends,
  exchanges: readonly Exchange[],
  atMs: number,
): Leg | undefined {
  if (!lasts(party, atMs)) return undefined;
  const acceptedAtMs = exchanges
    .filter(({ method, message }) => method === 'INVITE' && message.standIn === 'server')
    .flatMap(({ replies }) => replies.find(({ message }) => message.status === 200)?.atMs ?? []);
  return servers.find((leg) => {
    const sinceMs = leg.dialog.invite?.atMs ?? call.atMs;
    const isAccepted = !isRecovered(leg) || acceptedAtMs.some((it) => sinceMs < it && it < atMs);
    return isAccepted && lasts(leg, atMs) && !wasCutOff(evidence, leg.party, sinceMs, atMs);
  });
}

/** Each lost call has been hung up, or has one leg with signalling and audio. So has each call whose engine has died. */
export async function* lostCalls(evidence: Evidence): AsyncIterable<Violation> {
  const { rig } = evidence;
  if (rig.plan.lostCalls === 'ignore') return;
  await reconnect(evidence);
  const faults = (): Violation[] => allEnds(evidence).flatMap((it) => faultOf(evidence, it) ?? []);
  const [atFirst, startMs] = [faults(), rig.deployment.nowMs];
  while (faults().length > 0 && rig.deployment.nowMs < startMs + patienceMs) await rig.pass(1_000);
  const lasting = faults();
  yield* lasting;
  const lateMs = rig.deployment.nowMs - startMs;
  for (const { text, callId } of lasting.length === 0 ? atFirst : [])
    yield { kind: 'repair-late', text: `${text}, for up to ${lateMs} ms more`, callId };
  const repaired = new Set(
    rig.journal.exchanges.flatMap(({ message, callId }) => (message.standIn ? callId : [])),
  );
  for (const { call, party, servers } of allEnds(evidence)) {
    const [leg, second] = servers.filter(isOpen);
    if (!repaired.has(call.callId) || !isOpen(party) || !leg || second) continue;
    yield* signalling(evidence, party, leg);
    yield* signalling(evidence, leg, party);
  }
}

/**
 * No peer can reach a phone whose connection has ended. Each such phone whose call is silent therefore sends a re-INVITE
 * on a new connection, and leaves the call after a 481 (RFC 3261 section 12.2.1.2).
 */
async function reconnect(evidence: Evidence): Promise<void> {
  const away = allEnds(evidence)
    .filter((ends) => faultOf(evidence, ends) !== undefined)
    .map(({ party }) => party)
    .filter((it) => isOpen(it) && it.party.role === 'phone' && !it.dialog.channel!.isOpen);
  for (const { dialog } of away)
    dialog.send('INVITE', [], (status) => {
      if (status === 481) dialog.hangUp();
    });
  if (away.length > 0) await evidence.rig.pass(responseMs);
}

function faultOf(evidence: Evidence, { call, party, servers }: Ends): Violation | undefined {
  const { rig, nemesis } = evidence;
  const { callId } = call;
  const { engines } = rig.deployment;
  const open = servers.filter(isOpen);
  const places = servers.map((it) => `${it.party.name} (${it.dialog.endedBy ?? it.dialog.state})`);
  const text = `${callId} is ${party.dialog.state} at ${party.party.name}, and has reached ${places.join(' and ')}`;
  const suspects = [{ instance: servers[0]!.party.name, fromMs: call.atMs, toMs: Infinity, call }];
  const silent: Violation = { kind: 'lost-call-silent', text, suspects, callId };
  if (!isOpen(party)) return isEndedByPeer(party) && open.length > 0 ? silent : undefined;
  if (open.length > 1) return silent;
  // A server that has ended a call has not lost it. Other checks follow its BYE.
  const isLost = (leg: Leg): boolean =>
    isRecovered(leg) ? !hasLeft(leg.dialog) : leg.dialog.endedBy === 'crash' || isEndedByPeer(leg);
  if (open[0] === undefined) return servers.every(isLost) ? silent : undefined;
  if (hasAudio(engines, party.dialog, open[0].dialog)) return undefined;
  if (isRecovered(open[0])) return { ...silent, text: `${text}, without audio` };
  const hasLostSession = nemesis
    .during(['engine-crash', 'engine-power-cut'], 0, Infinity)
    .some(({ engine, fromMs }) =>
      engine!.history.some((it) => it.callId === callId && it.endedAtMs === fromMs),
    );
  const wasMoved = rig.journal.exchanges.some((it) => it.callId === callId && it.message.standIn);
  return hasLostSession || wasMoved ? { ...silent, kind: 'moved-call-silent' } : undefined;
}

function hasLeft({ endedBy }: Dialog): boolean {
  return endedBy === 'own-bye' || endedBy === 'forgotten';
}

/** A request reaches the other end of a repaired call, with a higher CSeq than any before it, and its response returns. */
async function* signalling({ rig }: Evidence, from: Leg, to: Leg): AsyncIterable<Violation> {
  const { callId } = from.dialog;
  const request = rig.sendInDialog(from.dialog, 'INFO');
  const { copies } = rig.journal.exchanges.findLast((it) => it.callId === callId && it.sent)!;
  await rig.deployment.until(() => request.status !== undefined, responseMs);
  const { message } = copies.findLast(({ party }) => party === to.party) ?? {};
  const earlier = rig.journal.exchanges
    .flatMap((it) => (it.callId === callId && it.copies !== copies ? it.copies : []))
    .filter((it) => it.party === to.party && it.message.tag('to') === message?.tag('to'));
  const isRising = earlier.every((it) => it.message.cseq < (message?.cseq ?? 0));
  if (request.status === 200 && message !== undefined && isRising) return;
  const text = `the INFO of ${from.party.name} in ${callId} got ${request.status}, and had CSeq ${message?.cseq} at ${to.party.name}`;
  yield { kind: 'lost-call-silent', text, callId };
}
