import { recoveryLimits } from '../../../src/recovery/limits.ts';
import { slowLinkLimits } from '../../../src/sip-proxy/limits.ts';
import type { Evidence } from '../evidence.ts';
import { divisions, peerEnds, sipBlocks } from '../faults.ts';
import { wasTaken } from '../lost-call-checks.ts';
import {
  doubtersOf,
  hasHandled,
  lastCopyMs,
  noticeMs,
  ofFailover,
  passOnMs,
  rivalsOf,
  type Consequence,
} from './circumstances.ts';

/** The shortest division after which gossip declares a peer dead. */
const declaredDownMsMin = 2_000;
/** The time between the last two copies of a BYE. */
const copyIntervalMs = 4_000;
/** The time after which gossip forgets a dead peer. */
const forgottenMs = 3_600_000;
/** The time within which a call leaves a gateway or server that does not respond. */
const failoverMsMax = 8_000;

/** No path existed for a whole transaction, or two sides were divided. */
export const noPath: readonly Consequence[] = [
  {
    // A request failed over, because its instance was on the other side. A CANCEL is lost only if that lasts for its
    // whole transaction.
    kinds: ofFailover,
    covers: (suspect, evidence, violation) => {
      const { instance, fromMs, toMs } = suspect;
      const doubters = doubtersOf(suspect, evidence, violation);
      const isSidecar = evidence.rig.plan.instances === 'sidecar';
      return evidence.nemesis
        .during(isSidecar ? ['partition', ...sipBlocks] : sipBlocks, fromMs - noticeMs, toMs)
        .filter(({ kind, peers }) =>
          doubters.some(
            (it) => kind === 'sip-outage' || peers.includes(it) !== peers.includes(instance),
          ),
        )
        .filter((it) => violation.kind !== 'left-ringing' || it.toMs >= fromMs + lastCopyMs)
        .some(
          (it) =>
            it.kind === 'firewall' || Math.min(it.toMs, toMs) - it.fromMs >= declaredDownMsMin,
        );
    },
  },
  {
    // A request waited for its whole transaction on the other side of a sidecar server that it could not reach directly.
    kinds: ['bye-missed', 'left-ringing'],
    covers: ({ instance, call, fromMs }, evidence) => {
      const { nemesis, rig } = evidence;
      const endMs = fromMs + slowLinkLimits.heldMsMax;
      const entries = rig.deployment.peers.filter((it) =>
        hasHandled(evidence, it, call!, fromMs, endMs),
      );
      return nemesis
        .during(rig.plan.isLoopback === true ? divisions : ['unplug', 'firewall'], fromMs)
        .filter(
          (division) =>
            nemesis.endOf(division) + noticeMs >= endMs &&
            rig.plan.instances === 'sidecar' &&
            entries.some((it) => it !== instance),
        )
        .some(({ peers }) =>
          entries.every((it) => peers.includes(it) !== peers.includes(instance) || it === instance),
        );
    },
  },
  {
    // A web request entered on the other side of its sidecar server.
    kinds: ['session-moved'],
    covers: ({ instance, fromMs, toMs }, { nemesis, insight }) =>
      nemesis
        .during(divisions, fromMs - noticeMs, toMs)
        .some(({ peers }) =>
          insight
            .webIngressAt(fromMs)
            ?.some((it) => peers.includes(it) !== peers.includes(instance)),
        ),
  },
  {
    // The entry that says where the calls of a conference are could not reach the peer that routed the next caller. That
    // peer's own choice was another instance, or it had no link to its choice for longer than a caller may wait.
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
        // A routing key that was in use on both sides has two homes until the tables have met.
        const kinds = key.withinReach.includes(instance) && !key.isUsedAtHome ? [] : divisions;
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
    // The peers that knew an INVITE stayed on the other side for as long as the 481 to its CANCEL is withheld. After an
    // hour, no peer can tell the other side from peers that were removed, so it waits for none.
    kinds: ['left-ringing'],
    covers: ({ call, method, fromMs }, { nemesis }) =>
      method === 'CANCEL' &&
      nemesis
        .during(divisions, call!.atMs, fromMs)
        .some(
          (it) =>
            nemesis.endOf(it) + noticeMs >= fromMs + slowLinkLimits.heldMsMax ||
            fromMs - it.fromMs >= forgottenMs,
        ),
  },
  {
    // The peer with a client's connection stayed on the other side for the whole transaction of a server's CANCEL.
    kinds: ['left-ringing'],
    covers: ({ call, fromMs, toMs }, evidence) =>
      evidence.rig.plan.transport !== 'UDP' &&
      call!.from.role === 'server' &&
      evidence.nemesis
        .during(divisions, fromMs, fromMs + noticeMs)
        .filter((it) => evidence.nemesis.endOf(it) + noticeMs >= fromMs + lastCopyMs)
        .some(({ peers }) => peers.some((it) => hasHandled(evidence, it, call!, 0, toMs))),
  },
  {
    // A request waited for its whole transaction at a paused peer, which was its sender's or receiver's only way.
    kinds: ['bye-missed', 'bye-misses-carrier', 'left-ringing'],
    covers: ({ call, fromMs }, evidence) =>
      (call!.from.role === 'server' || evidence.rig.plan.transport !== 'UDP') &&
      evidence.nemesis
        .during(['pause'], fromMs, fromMs + passOnMs)
        .filter(({ toMs }) => toMs + passOnMs >= fromMs + slowLinkLimits.heldMsMax)
        .some(({ peers: [peer = ''], toMs }) => hasHandled(evidence, peer, call!, 0, toMs)),
  },
  {
    // The network blocked a request or its response for the whole transaction, or blocked its only copy on a connection.
    // If the block ends just before the last copy of a server's BYE, and the server's own peer is down by then, no copy had a path either.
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
    // The responses to an INVITE arrived on the other side, so the call failed over before its ingress peer saw an ACK.
    kinds: ['answered-twice', 'left-ringing', 'count-too-low'],
    covers: ({ call }, evidence) => {
      const { workload, insight } = evidence;
      const period = [call!.atMs, call!.atMs + failoverMsMax] as const;
      return (
        workload.attemptsOf(call!).length > 1 &&
        wasDivided(evidence, ...period) &&
        insight.hasFailedOverAfterAck(call!.callId) === false &&
        insight.wasResponseStranded(call!.callId, ...period) === true
      );
    },
  },
  {
    // Both sides had a copy of an INVITE, and one of them rejected its copy or sent it to another server.
    kinds: ['left-ringing', 'answered-twice'],
    covers: ({ call }, { nemesis, insight, workload }) => {
      const entries = insight.ingressPeersOf(call!.callId) ?? [];
      return (
        (call!.call.status === 500 || workload.attemptsOf(call!).length > 1) &&
        nemesis
          .during(divisions, call!.atMs, call!.atMs + failoverMsMax)
          .filter(({ toMs }) => toMs >= call!.atMs + 2 * declaredDownMsMin)
          .some(({ peers }) => new Set(entries.map((it) => peers.includes(it))).size > 1)
      );
    },
  },
  {
    // One side recovered a call or moved its audio, and its BYE entered on the other side before or after that.
    kinds: ['bye-missed', 'bye-misses-carrier'],
    covers: ({ call, fromMs }, { nemesis, insight }) => {
      const entry = insight
        .routingsOf(call!.callId)
        ?.find(({ method, atMs }) => method === 'BYE' && atMs >= fromMs);
      if (entry === undefined) return false;
      return (insight.repairsOf(call!.callId) ?? []).some(({ atMs, peer }) =>
        nemesis
          .during(divisions, entry.atMs)
          .filter((it) => it.fromMs <= atMs && atMs <= it.toMs)
          .some(({ peers }) => peers.includes(peer) !== peers.includes(entry.peer)),
      );
    },
  },
  {
    // The host of a server was cut off for so long that the peers have hung up its call and released the media session.
    kinds: ['no-audio'],
    covers: ({ call }, evidence) =>
      evidence.rig.plan.lostCalls === 'hang-up' &&
      evidence.workload.legsOf(call!).some(({ party }) => wasTaken(evidence, call!, party)),
  },
  {
    // Such a server did not return while the peers kept the BYE for it.
    kinds: ['lost-call-silent'],
    covers: ({ instance, call }, evidence) =>
      wasTaken(
        evidence,
        call!,
        evidence.rig.deployment.servers.find(({ name }) => name === instance)!,
      ) &&
      evidence.nemesis
        .during(['unplug'], call!.atMs, Infinity)
        .filter(({ peers }) => peers.includes(instance))
        .some(({ fromMs, toMs }) => toMs - fromMs >= recoveryLimits.returnMs),
  },
  {
    // The peers could not pass a resume point on between its acknowledgement and the offer.
    kinds: ['wrong-point', 'point-ignored'],
    covers: ({ fromMs, toMs }, { nemesis }) =>
      nemesis
        .during([...divisions, 'bad-frames'], fromMs, fromMs + passOnMs)
        .some((it) => nemesis.endOf(it) + noticeMs >= toMs),
  },
  {
    // The peers could not agree on the death of a server before it was back, or could not reach the party.
    kinds: ['lost-call-rings'],
    covers: ({ instance, fromMs, toMs }, { nemesis }) =>
      nemesis
        .during([...divisions, ...sipBlocks, 'bad-frames', 'pause'], fromMs, toMs)
        .some(({ kind, peers }) => kind !== 'pause' || peers.includes(instance)),
  },
  {
    // No re-INVITE could reach the party for as long as a move of its audio is tried.
    kinds: ['moved-call-silent'],
    covers: ({ call }, { nemesis, insight }) =>
      (insight.repairsOf(call!.callId) ?? [])
        .filter(({ isLost }) => isLost)
        .some(({ atMs }) =>
          nemesis.during(sipBlocks, atMs).some(({ toMs }) => toMs >= atMs + lastCopyMs),
        ),
  },
];

/** A broken link also divides two peers if other faults leave no third peer between them. */
function wasDivided({ nemesis, rig }: Evidence, fromMs: number, toMs: number): boolean {
  const cuts = nemesis.during(['cut', 'one-way-cut'], fromMs, toMs);
  const stops = nemesis.during([...peerEnds, 'pause'], fromMs, toMs);
  const isNoWay = (third: string, ends: readonly string[]): boolean =>
    stops.some(({ peers }) => peers.includes(third)) ||
    cuts.some(({ peers }) => peers.includes(third) && peers.some((it) => ends.includes(it)));
  return (
    nemesis.during(divisions, fromMs, toMs).length > 0 ||
    cuts.some(({ peers }) => rig.deployment.peers.every((it) => isNoWay(it, peers)))
  );
}
