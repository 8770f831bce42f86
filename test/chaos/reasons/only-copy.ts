import { callName } from '../../../src/cluster/calls/call-names.ts';
import type { Evidence, Suspect, ViolationKind } from '../evidence.ts';
import { divisions, peerEnds, type FaultKind, type Outage } from '../faults.ts';
import type { TrackedCall } from '../workload.ts';
import { hasHandled, noticeMs, passOnMs, type Consequence } from './circumstances.ts';

const linkFaults: readonly FaultKind[] = [...divisions, 'cut', 'one-way-cut', 'bad-frames'];

/** The violations that follow if the peers do not know of a running call or a registration. */
const ofMissingRecord: readonly ViolationKind[] = [
  'count-too-low',
  'live-call-ended',
  'split-conference',
  'caller-misses-conference',
  'caller-misses-ringing-call',
  'connection-misses-room',
  'caller-misses-registrar',
];

/** The only copy of a fact ended with its peer. */
export const onlyCopy: readonly Consequence[] = [
  {
    // The last copy of the entry of a running call or a registration ended with its peer. That peer had just written
    // it, was cut off from the others, or was the last of the keepers.
    kinds: ofMissingRecord,
    covers: ({ instance, call, method, toMs, isPhantom }, evidence, { kind }) => {
      if (isPhantom === true) return false;
      const table = method === 'REGISTER' ? 'bindings' : 'calls';
      const untilMs = kind === 'split-conference' ? toMs : Infinity;
      return wasLost(table, { instance, call: call!, toMs: untilMs }, evidence);
    },
  },
  {
    // The entry of a ringing call was lost, so its CANCEL found no instance.
    kinds: ['left-ringing'],
    covers: ({ instance, call, method, toMs }, evidence) =>
      method === 'CANCEL' && wasLost('calls', { instance, call: call!, toMs }, evidence),
  },
  {
    // An INVITE waited at a paused server or peer, and the peer that would have repeated or cancelled it ended.
    kinds: ['answered-twice', 'left-ringing', 'request-fails'],
    covers: ({ call }, evidence) =>
      pausesMetBy(call!, evidence).some(({ toMs }) =>
        evidence.nemesis
          .during(peerEnds, call!.atMs, toMs)
          .some(({ peers: [peer = ''] }) => hasHandled(evidence, peer, call!, 0, toMs)),
      ),
  },
  {
    kinds: ['wrong-bans'],
    covers: ({ instance: source }, { insight }) => insight.wasEntryLost('bans', source) === true,
  },
  {
    // Without its saved dialog, no peer can hang up or recover a call.
    kinds: ['lost-call-silent', 'moved-call-silent'],
    covers: ({ call }, { insight }) =>
      insight.wasEntryLost('saved-calls', callName(call!.callId)) === true,
  },
  {
    // Without its INVITE and its answer, no peer can end a call at its limit.
    kinds: ['call-too-long'],
    covers: ({ call }, { insight }) =>
      ['timed-invites', 'timed-calls'].some((table) =>
        insight.wasEntryLost(table, callName(call!.callId)),
      ),
  },
  {
    // A peer ended just after it had acknowledged a resume point.
    kinds: ['wrong-point', 'point-ignored'],
    covers: ({ call, fromMs }, evidence) =>
      evidence.insight.wasEntryLost('saved-calls', callName(call!.callId)) === true &&
      evidence.nemesis
        .during(peerEnds, fromMs, fromMs + passOnMs)
        .filter(({ stoppedMs }) => Math.abs(stoppedMs - fromMs) <= passOnMs)
        .some(({ peers: [peer = ''] }) =>
          hasHandled(evidence, peer, call!, fromMs - passOnMs, fromMs),
        ),
  },
];

function pausesMetBy(call: TrackedCall, evidence: Evidence): Outage[] {
  const servers = evidence.workload.attemptsOf(call).map(({ party }) => party);
  return evidence.nemesis
    .during(['server-pause', 'pause'], call.atMs)
    .filter(({ server, peers: [peer], toMs }) =>
      peer === undefined ? servers.includes(server!) : hasHandled(evidence, peer, call, 0, toMs),
    );
}

function wasLost(
  table: 'calls' | 'bindings',
  { instance, call, toMs }: Required<Pick<Suspect, 'instance' | 'call' | 'toMs'>>,
  evidence: Evidence,
): boolean {
  return (
    evidence.insight.wasLost(table, instance, call.callId, toMs) ??
    endedWithEvent(call, toMs, evidence)
  );
}

/** Whether a peer handled a message of a call just before it ended, or while it was cut off until it ended. */
function endedWithEvent(call: TrackedCall, untilMs: number, evidence: Evidence): boolean {
  const { nemesis } = evidence;
  return nemesis.during(peerEnds, call.atMs, untilMs).some(({ peers: [peer = ''], stoppedMs }) => {
    const cuts = nemesis
      .during([...linkFaults, 'pause'], stoppedMs - noticeMs, stoppedMs)
      .filter(
        ({ kind, peers }) => peers.includes(peer) || ['bad-frames', ...divisions].includes(kind),
      );
    const sinceMs = Math.min(stoppedMs, ...cuts.map(({ fromMs }) => fromMs)) - passOnMs;
    return stoppedMs <= untilMs && hasHandled(evidence, peer, call, sinceMs, stoppedMs);
  });
}
