import { transactionLimits } from '../../src/sip/limits.ts';
import { hasHandled, noticeMs, passOnMs, type Exception } from './circumstances.ts';
import type { Evidence, Suspect, Violation, ViolationKind } from './evidence.ts';
import {
  divisions,
  engineFaults,
  peerEnds,
  sipBlocks,
  type FaultKind,
  type Outage,
} from './faults.ts';
import type { Routing } from './insight.ts';
import { mediaExceptions } from './media-exceptions.ts';
import type { TrackedCall } from './workload.ts';

/*
 * The exceptions to the guarantees in `checks.ts`. docs/reference/guarantees.md must state each of them, so add one only for a
 * loss that no design could avoid. Tie it to the fault that causes the loss, and to the call or routing key that suffers it.
 */

/** The shortest silence after which gossip declares a peer dead, or a health check a server. */
const declaredDownMsMin = 2_000;
/** The time until a client notices that the host at the other end of its connection has lost power. */
const resetMs = 3_000;
/** The time that a handover needs. A second signal ends it earlier. */
const handoverMs = 2_000;
/** The time at which a client sends the last copy of a request over UDP (RFC 3261 section 17.1). */
const lastCopyMs = 31_500;
/** The time between the last two copies of a BYE. */
const copyIntervalMs = 4_000;
/** The time for which a peer withholds the 481 to a CANCEL whose INVITE it cannot find. */
const cancelWaitMs = 23_000;
/** The time after which gossip forgets a dead peer. */
const forgottenMs = 3_600_000;
/** The time within which an outgoing call leaves a gateway that does not respond. */
const gatewaySilenceMs = 8_000;

const linkFaults: readonly FaultKind[] = [...divisions, 'cut', 'one-way-cut', 'bad-frames'];

/** The violations that follow if the peers do not know of a running call or a registration. */
const ofMissingRecord: readonly ViolationKind[] = [
  'count-too-low',
  'live-call-ended',
  'split-conference',
  'caller-misses-conference',
  'connection-misses-room',
  'caller-misses-registrar',
];

export const exceptions: readonly Exception[] = [
  {
    // The peer that routed a request had declared its instance down, so the request failed over. A caller then misses
    // the conference, a retransmitted INVITE may be answered twice, and a BYE gets 481. A CANCEL is lost only if the
    // instance stays down for its whole transaction.
    name: 'declared-down',
    kinds: ['split-conference', 'answered-twice', 'bye-missed', 'left-ringing'],
    covers: (suspect, evidence, violation) => {
      const { instance, call, fromMs, toMs } = suspect;
      const calls = violation.kind === 'split-conference' ? rivalsOf(suspect, violation) : [call!];
      const hadItDown = ({ atMs, down }: Routing): boolean =>
        fromMs <= atMs && atMs <= toMs && down.includes(instance);
      return faultsAt(suspect, evidence, ['server-pause', 'pause', 'partition', ...sipBlocks]).some(
        (fault) =>
          (violation.kind !== 'left-ringing' || fault.toMs >= fromMs + lastCopyMs) &&
          (fault.kind === 'firewall' ||
            Math.min(fault.toMs, toMs) - fault.fromMs >= declaredDownMsMin) &&
          calls.some(
            ({ callId }) =>
              evidence.insight.routingsOf(callId)?.some(hadItDown) ?? fault.kind.endsWith('pause'),
          ),
      );
    },
  },
  {
    // The peer of a sidecar's web server was out of the ingress peer's reach, and had not handed the server over.
    name: 'web-peer-unreachable',
    kinds: ['session-moved'],
    covers: (suspect, evidence) =>
      faultsAt(suspect, evidence, ['power-cut', 'sigterm', ...divisions]).some(
        ({ kind, peers, fault }) => {
          if (!divisions.includes(kind))
            return (
              kind !== 'sigterm' ||
              evidence.rig.plan.config['shutdown'] !== 'handover' ||
              fault.forMs < handoverMs
            );
          return evidence.insight
            .webIngressAt(suspect.fromMs)
            ?.some((peer) => peers.includes(peer) !== peers.includes(suspect.instance));
        },
      ),
  },
  {
    // The entry that says where the calls of a conference are could not reach the peer that routed the next caller. That
    // peer's own choice was another instance, or it had no link to its choice for longer than a caller may wait.
    name: 'conference-unknown',
    kinds: ['split-conference'],
    covers: (suspect, { nemesis, insight }, violation) => {
      const { instance, toMs } = suspect;
      const routings = rivalsOf(suspect, violation).flatMap(
        ({ callId }) => insight.routingsOf(callId) ?? [],
      );
      return routings.some(({ atMs, key }) => {
        if (key === undefined || atMs > toMs || atMs < suspect.call!.atMs) return false;
        // With entries for two instances, the peer may have missed the one that ranks them anew.
        if (key.published.join() === instance) return false;
        const kinds = key.withinReach.includes(instance) ? [] : divisions;
        const isHidden = nemesis.during(['bad-frames', ...kinds], atMs - noticeMs, atMs).length > 0;
        const isOutOfReach = nemesis
          .during([...divisions, 'cut', 'one-way-cut'], atMs)
          .filter((it) => divisions.includes(it.kind) || it.peers.includes(instance))
          .some((it) => it.toMs - it.fromMs >= declaredDownMsMin);
        return isHidden && (key.home !== instance || isOutOfReach);
      });
    },
  },
  {
    // The last copy of the entry of a running call or a registration ended with its peer. That peer had just written
    // it, was cut off from the others, or was the last of the keepers.
    name: 'record-lost',
    kinds: ofMissingRecord,
    covers: ({ instance, call, method, toMs, isPhantom }, evidence, { kind }) => {
      if (isPhantom === true) return false;
      const table = method === 'REGISTER' ? 'bindings' : 'calls';
      const untilMs = kind === 'split-conference' ? toMs : Infinity;
      return wasLost(table, { instance, call: call!, toMs: untilMs }, evidence);
    },
  },
  {
    // No peer that knew the INVITE was within reach of its CANCEL, for as long as a peer withholds the 481: the call had
    // begun on the other side of a partition, or its entry was lost. After an hour, no peer can tell the other side
    // from peers that were removed, so it waits for none.
    name: 'invite-unknown',
    kinds: ['left-ringing'],
    covers: ({ instance, call, method, fromMs, toMs }, evidence) =>
      method === 'CANCEL' &&
      (wasLost('calls', { instance, call: call!, toMs }, evidence) ||
        evidence.nemesis
          .during(divisions, call!.atMs, fromMs)
          .some((it) => it.toMs >= fromMs + cancelWaitMs || fromMs - it.fromMs >= forgottenMs)),
  },
  {
    // The network blocked a request or its response for the whole transaction, or blocked its only copy on a connection.
    // If the block ends just before the last copy of a server's BYE, and the server's own peer is down by then, no copy had a path either.
    name: 'no-path',
    kinds: ['bye-missed', 'bye-misses-carrier', 'left-ringing'],
    covers: ({ instance, call, fromMs, toMs }, { rig, nemesis, insight }, { kind }) => {
      const refusedAtMs =
        kind === 'bye-misses-carrier' ? insight.refusedByeAtMs(instance, call!.callId) : undefined;
      const lastMs = Math.min(toMs, fromMs + lastCopyMs, refusedAtMs ?? Infinity);
      const isLastLost =
        kind === 'bye-misses-carrier' &&
        lastMs === fromMs + lastCopyMs &&
        nemesis.during(peerEnds, lastMs).some(({ peers }) => peers.includes(instance));
      const endMs = isLastLost ? lastMs - copyIntervalMs : lastMs;
      return nemesis
        .during(sipBlocks, fromMs, endMs)
        .filter((block) => rig.plan.transport !== 'UDP' || block.toMs >= endMs)
        .some(
          (block) =>
            (block.kind === 'unplug' && block.peers.includes(instance)) ||
            insight.wasBlocked(
              call!.callId,
              Math.max(fromMs, block.fromMs),
              Math.min(endMs, block.toMs),
            ),
        );
    },
  },
  {
    // Only one peer has a client's TCP, TLS or WebSocket connection. The requests in flight are lost if that peer ends,
    // and a server's CANCEL cannot reach the client while that peer is out of reach, or after an outage has broken it.
    name: 'connection-lost',
    kinds: ['bye-missed', 'left-ringing'],
    covers: ({ call, method, fromMs, toMs }, evidence) => {
      const { rig, nemesis } = evidence;
      if (rig.plan.transport === 'UDP') return false;
      // A client can send a later request on a new connection, but no peer can reach a client without one.
      if (call!.from.role !== 'server' || method === 'BYE')
        return (
          toMs === Infinity &&
          nemesis
            .during(peerEnds, fromMs - resetMs, fromMs + transactionLimits.timeoutMs)
            .some(({ peers: [peer = ''], stoppedMs }) =>
              hasHandled(evidence, peer, call!, fromMs, stoppedMs + resetMs),
            )
        );
      if (nemesis.during(sipBlocks, call!.atMs - resetMs, fromMs).length > 0) return true;
      const cuts = [...divisions, 'cut', 'one-way-cut', 'pause'] as const;
      return [
        ...nemesis.during(peerEnds, call!.atMs, toMs),
        ...nemesis.during(cuts, fromMs - noticeMs, fromMs + noticeMs),
      ].some(({ peers }) => peers.some((it) => hasHandled(evidence, it, call!, 0, toMs)));
    },
  },
  {
    // An INVITE failed over from a paused server, which read its first copy later. No peer cancels that copy if the server
    // was declared down, or if the peer that sent it has ended.
    name: 'first-copy-not-cancelled',
    kinds: ['answered-twice', 'left-ringing'],
    covers: ({ instance, call }, { nemesis, insight, workload }) =>
      workload.attemptsOf(call!).length > 1 &&
      nemesis
        .during(['server-pause'], call!.atMs)
        .filter(({ server }) => server?.name === instance)
        .some(
          ({ toMs }) =>
            (insight.routingsOf(call!.callId)?.some(({ down }) => down.includes(instance)) ??
              toMs - call!.atMs >= declaredDownMsMin) ||
            nemesis
              .during(peerEnds, call!.atMs, toMs)
              .some(
                ({ peers: [peer = ''] }) =>
                  insight.hasHandled(peer, call!.callId, 0, toMs) !== false,
              ),
        ),
  },
  {
    // A gateway's responses to an outgoing call arrived on the other side of a partition, so the call failed over.
    name: 'gateway-seemed-silent',
    kinds: ['answered-twice', 'left-ringing'],
    covers: ({ call }, { nemesis, workload }) => {
      const period = [call!.atMs, call!.atMs + gatewaySilenceMs] as const;
      // Two broken links can leave no third peer between two others.
      const isDivided =
        nemesis.during(divisions, ...period).length > 0 ||
        nemesis.during(['cut', 'one-way-cut'], ...period).length > 1;
      return call!.from.role === 'server' && workload.attemptsOf(call!).length > 1 && isDivided;
    },
  },
  {
    // A peer rejected an outgoing call because no engine responded. The rejection was lost and a retransmission was
    // admitted, but the call counts again only when it is answered.
    name: 'admitted-after-lost-rejection',
    kinds: ['count-too-low'],
    covers: ({ call }, { rig, nemesis }) =>
      call?.from.role === 'server' &&
      call.call.status === undefined &&
      nemesis.during(engineFaults, call.atMs).length > 0 &&
      rig.journal.exchanges
        .find(({ callId }) => callId === call.callId)!
        .responses.some(({ message }) => message.status === 500),
  },
  ...mediaExceptions,
];

/** Returns the calls from which a call of a split conference is apart. The last suspect is the call that went astray. */
function rivalsOf(suspect: Suspect, { suspects = [] }: Violation): TrackedCall[] {
  const rivals = suspect === suspects.at(-1) ? suspects.slice(0, -1) : suspects.slice(-1);
  return rivals.map(({ call }) => call!);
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

/** Returns the faults that struck the server of an instance or its sidecar peer, or that may have kept a peer from it. */
function faultsAt(
  { instance, fromMs, toMs }: Suspect,
  { nemesis, rig }: Evidence,
  kinds: readonly FaultKind[],
): Outage[] {
  const isSidecar = rig.plan.instances === 'sidecar';
  return nemesis
    .during(kinds, fromMs - noticeMs, toMs)
    .filter(({ kind, peers, server }) =>
      kind === 'partition'
        ? isSidecar
        : sipBlocks.includes(kind) || server?.name === instance || peers.includes(instance),
    );
}

/** Returns the names of the exceptions that excuse a violation, or else the violation with a call that shows it. */
export function excuse(violation: Violation, evidence: Evidence): string[] | Violation {
  const { kind, suspects = [], amount = 1 } = violation;
  const possible = exceptions.filter(({ kinds }) => kinds.includes(kind));
  const names = suspects.map(
    (suspect) => possible.find((it) => it.covers(suspect, evidence, violation))?.name,
  );
  const covered = names.filter((name) => name !== undefined);
  if (covered.length >= amount) return covered;
  return { callId: suspects[names.indexOf(undefined)]?.call?.callId, ...violation };
}
