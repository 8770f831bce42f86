import { slowLinkLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import type { Evidence } from '../evidence.ts';
import { divisions, peerEnds, serverEnds, sipBlocks } from '../faults.ts';
import { hasHandled, noticeMs, passOnMs, type Consequence } from './circumstances.ts';

/** No path existed. A loss whose own period overlaps a division is counted without a proof that the division has caused it. */
export const noPath: readonly Consequence[] = [
  {
    // The network was divided during the transaction of a request.
    kinds: ['request-fails', 'page-fails', 'session-moved', 'bye-missed', 'bye-misses-carrier'],
    covers: ({ fromMs, toMs }, evidence) =>
      wasDivided(evidence, fromMs, Math.min(toMs, fromMs + transactionLimits.timeoutMs)),
  },
  {
    // It was divided while a call was being set up or repaired.
    kinds: [
      'split-conference',
      'split-decision',
      'answered-twice',
      'left-ringing',
      'lost-call-rings',
      'lost-call-silent',
      'moved-call-silent',
      'no-audio',
      'wrong-point',
      'point-ignored',
    ],
    covers: ({ call, fromMs, toMs }, evidence, { kind }) =>
      wasDivided(evidence, kind === 'left-ringing' ? call!.atMs : fromMs, toMs),
  },
  {
    // The ACK of a running call passed on the other side, or a firewall made the port of its server seem closed.
    kinds: ['count-too-low'],
    covers: ({ fromMs }, evidence) => wasDivided(evidence, fromMs, Infinity),
  },
  {
    // The peers lost the frames that say where a conference or a resume point is, or that a server is dead.
    kinds: ['split-conference', 'wrong-point', 'point-ignored', 'lost-call-rings'],
    covers: ({ fromMs, toMs }, { nemesis }) =>
      nemesis.during(['bad-frames'], fromMs - noticeMs, toMs).length > 0,
  },
  {
    // No server was in service.
    kinds: ['request-fails', 'page-fails'],
    covers: ({ fromMs }, { nemesis, rig }) => {
      const ofPeers = rig.plan.isLoopback ? ([...peerEnds, 'pause'] as const) : [];
      const outages = nemesis.during(
        [...serverEnds, 'server-pause', 'drain', ...ofPeers],
        fromMs - noticeMs,
        fromMs,
      );
      return rig.servers.every(
        (server) =>
          rig.journal.unhealthy.has(server) ||
          outages.some((it) => it.server === server || it.peers.includes(server.name)),
      );
    },
  },
  {
    // A message waited for its whole transaction at a paused peer, which was its only way. A UDP client has other ways.
    kinds: ['request-fails', 'bye-missed', 'bye-misses-carrier', 'left-ringing'],
    covers: ({ call, method, fromMs, toMs }, evidence) =>
      (method === 'INVITE' ||
        call!.from.role === 'server' ||
        evidence.rig.plan.transport !== 'UDP') &&
      evidence.nemesis
        .during(['pause'], fromMs, toMs)
        .filter(
          (it) => it.toMs + passOnMs - Math.max(fromMs, it.fromMs) >= slowLinkLimits.heldMsMax,
        )
        .some((it) => hasHandled(evidence, it.peers[0]!, call!, 0, it.toMs)),
  },
];

/** A broken link also divides two peers if other faults leave no third peer between them. */
function wasDivided({ nemesis, rig }: Evidence, fromMs: number, toMs: number): boolean {
  const period = [fromMs - noticeMs, toMs] as const;
  const cuts = nemesis.during(['cut', 'one-way-cut'], ...period);
  const stops = nemesis.during([...peerEnds, 'pause'], ...period);
  const isNoWay = (third: string, ends: readonly string[]): boolean =>
    stops.some(({ peers }) => peers.includes(third)) ||
    cuts.some(({ peers }) => peers.includes(third) && peers.some((it) => ends.includes(it)));
  return (
    nemesis.during([...divisions, ...sipBlocks], ...period).length > 0 ||
    cuts.some(({ peers }) => rig.deployment.peers.every((it) => isNoWay(it, peers)))
  );
}
