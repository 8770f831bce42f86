import { mediaLimits } from '../../src/media/limits.ts';
import { transactionLimits } from '../../src/sip/limits.ts';
import { cookieMs } from '../sim/site/simulated-engine.ts';
import type { Evidence, Suspect, Violation, ViolationKind } from './evidence.ts';
import { engineFaults, peerEnds, serverEnds, type FaultKind, type Outage } from './faults.ts';

/*
 * The exceptions to the guarantees in `checks.ts`. docs/concepts/failures.md must state each of them, so add one only for a
 * loss that the design accepts, and tie it to the fault that causes the loss.
 */

interface Exception {
  readonly name: string;
  readonly kinds: readonly ViolationKind[];
  covers(suspect: Suspect, evidence: Evidence): boolean;
}

/** The time after the end of a fault until gossip and probes have reported it to all peers. */
const noticeMs = 2_000;
/** The time that a peer needs to pass a call event on to the other peers. */
const passOnMs = 100;

const linkFaults: readonly FaultKind[] = ['partition', 'cut', 'one-way-cut', 'bad-frames'];
/** The faults that change the ring, or make an instance unavailable. */
const keyMoves: readonly FaultKind[] = [
  ...peerEnds,
  ...serverEnds,
  'pause',
  'server-pause',
  'join',
  'drain',
  'reload',
];

const engineEnds: readonly FaultKind[] = ['engine-crash', 'engine-power-cut'];

/** The violations that follow if the peers have a wrong record of a call. */
const ofWrongRecord: readonly ViolationKind[] = [
  'count-too-low',
  'count-too-high',
  'split-conference',
  'caller-misses-conference',
  'connection-misses-room',
  'caller-misses-registrar',
  'key-stays-at-draining',
];

const exceptions: readonly Exception[] = [
  {
    // Requests fail over while their instance is declared down. Calls that begin elsewhere meanwhile stay there, a
    // retransmitted INVITE may be answered there too, and a BYE gets 481.
    name: 'declared-down',
    kinds: ['split-conference', 'answered-twice', 'bye-missed'],
    covers: (suspect, evidence) =>
      faultsAt(suspect, evidence, ['server-pause', 'pause', 'partition']).length > 0 &&
      evidence.insight.wasDeclaredDown(suspect.instance, suspect.fromMs, suspect.toMs),
  },
  {
    // An INVITE failed over from a paused server, which read its first copy later. No peer cancels that copy if the server
    // was declared down, or if the peer that sent it has ended.
    name: 'first-copy-not-cancelled',
    kinds: ['answered-twice', 'left-ringing'],
    covers: ({ instance, call }, { nemesis, insight, workload }) =>
      workload.legsOf(call!).length > 1 &&
      nemesis
        .during(['server-pause'], call!.atMs)
        .filter(({ server }) => server?.name === instance)
        .some(
          ({ toMs }) =>
            insight.wasDeclaredDown(instance, call!.atMs, toMs) ||
            nemesis
              .during(peerEnds, call!.atMs, toMs)
              .some(({ peers: [peer = ''] }) => insight.hasHandled(peer, call!.callId, 0, toMs)),
        ),
  },
  {
    // An INVITE waited at a paused peer, so no peer tracked it. The connections of its room failed over meanwhile, and a
    // later caller followed them.
    name: 'invite-at-paused-peer',
    kinds: ['split-conference'],
    covers: ({ instance, call }, { nemesis, workload }) =>
      nemesis.during(['pause'], call!.atMs).some(({ peers }) => peers.includes(instance)) &&
      workload.members.some(({ room }) => String(room) === call!.key),
  },
  {
    // Only its own peer delivers HTTP requests to a sidecar server.
    name: 'web-server-unreachable',
    kinds: ['session-moved'],
    covers: (suspect, evidence) =>
      faultsAt(suspect, evidence, [...serverEnds, ...peerEnds, 'pause', 'partition']).length > 0,
  },
  {
    // A peer could not know that a routing key was in use away from the ring's choice. That takes a second fault, which
    // moves routing keys, or connections that have failed over.
    name: 'moved-key-unknown',
    kinds: ['split-conference'],
    covers: ({ call, fromMs, toMs }, { rig, nemesis, workload }) =>
      nemesis.during(['partition', 'bad-frames'], fromMs - noticeMs, toMs).length > 0 &&
      (nemesis.during(keyMoves, 0, toMs).length > 0 ||
        (rig.plan.instances === 'sidecar' &&
          nemesis.during(['partition'], 0, toMs).length > 0 &&
          workload.members.some(({ room }) => String(room) === call?.key))),
  },
  {
    // A peer forwarded a message of the call, and ended before it could pass the event on: at once, or while it was cut
    // off from other peers.
    name: 'event-lost-with-peer',
    kinds: ofWrongRecord,
    covers: ({ call, isPhantom }, { nemesis, insight }) =>
      call !== undefined &&
      isPhantom !== true &&
      nemesis
        .during(peerEnds, call.atMs, Infinity)
        .some(({ peers: [peer = ''], fromMs, stoppedMs }) => {
          // After SIGTERM, the worker processes of a peer end one by one.
          const cuts = nemesis
            .during([...linkFaults, 'pause'], fromMs - noticeMs, stoppedMs)
            .filter(
              ({ kind, peers }) =>
                kind === 'partition' || kind === 'bad-frames' || peers.includes(peer),
            );
          const sinceMs = Math.min(stoppedMs, ...cuts.map(({ fromMs }) => fromMs)) - passOnMs;
          return insight.hasHandled(peer, call.callId, sinceMs, stoppedMs);
        }),
  },
  {
    // All peers that stored the tables of the instance were down at the same time.
    name: 'all-copies-lost',
    kinds: ofWrongRecord,
    covers: ({ instance, fromMs }, { nemesis, insight }) =>
      nemesis.during(peerEnds, fromMs, Infinity).some(({ stoppedMs }) => {
        const down = nemesis.during(peerEnds, stoppedMs).flatMap(({ peers }) => peers);
        return insight.keepersOf(instance).every((peer) => down.includes(peer));
      }),
  },
  {
    // The server crashed with the call, and was back before its own peer, or two others, had found its port closed. A
    // report is also lost if its peer ends while it cannot reach the others.
    name: 'restart-not-noticed',
    kinds: ofWrongRecord,
    covers: ({ instance, fromMs, hasCrashed }, { nemesis, insight }) =>
      hasCrashed === true &&
      nemesis
        .during(serverEnds, fromMs, Infinity)
        .filter((crash) => crash.server?.name === instance)
        .some(
          (crash) =>
            !insight.wasRefused(instance, crash.fromMs, crash.toMs) ||
            [peerEnds, linkFaults].every(
              (kinds) => nemesis.during(kinds, crash.fromMs, crash.toMs).length > 0,
            ),
        ),
  },
  {
    // An INVITE to which a server has never responded counts there for 32 s, even if the call has gone elsewhere.
    name: 'invite-without-response',
    kinds: ofWrongRecord,
    covers: ({ instance, call, isPhantom }, { rig, insight }) =>
      isPhantom === true &&
      rig.deployment.nowMs < call!.atMs + 2 * transactionLimits.timeoutMs &&
      (insight.wasInvited(instance, call!.callId) ||
        rig.journal.exchanges
          .find(({ callId }) => callId === call!.callId)!
          .receivers.some(({ name }) => name === instance)),
  },
  {
    // An outgoing call was answered after its server had crashed. It counts until the callee gives up waiting for the ACK.
    name: 'answer-to-crashed-server',
    kinds: ['count-too-high'],
    covers: ({ instance, call }, { rig, nemesis }) =>
      call?.from.name === instance &&
      call.call.status === undefined &&
      rig.deployment.nowMs < call.atMs + 2 * transactionLimits.timeoutMs &&
      nemesis.during(serverEnds, call.atMs, Infinity).some((it) => it.server?.name === instance),
  },
  {
    // A peer that started during a partition knew nothing of the instance at which the call rang.
    name: 'started-in-partition',
    kinds: ['left-ringing'],
    covers: ({ call, fromMs, toMs }, { nemesis, insight }) =>
      nemesis
        .during(['partition'], fromMs, toMs)
        .some((partition) =>
          nemesis
            .during(peerEnds, partition.fromMs, toMs)
            .some(({ peers: [peer = ''] }) => insight.hasHandled(peer, call!.callId, fromMs, toMs)),
        ),
  },
  {
    // A peer that started while a server was paused could not test the shared Via address. The server took its copy of
    // the INVITE for a loop, or could not match its CANCEL.
    name: 'started-beside-paused-server',
    kinds: ['left-ringing'],
    covers: ({ call, method }, { nemesis }) =>
      (call!.call.status === 482 || method === 'CANCEL') &&
      nemesis
        .during(['server-pause'], call!.atMs, call!.atMs + transactionLimits.timeoutMs)
        .some(({ fromMs, toMs }) => nemesis.during([...peerEnds, 'join'], fromMs, toMs).length > 0),
  },
  {
    // A peer that had just started lost its test of the shared Via address, with the same effects.
    name: 'started-during-packet-loss',
    kinds: ['left-ringing'],
    covers: ({ call, method, toMs }, { rig, nemesis, insight }) =>
      rig.plan.instances === 'remote' &&
      (call!.call.status === 482 || method === 'CANCEL') &&
      nemesis
        .during([...peerEnds, 'join'], 0, toMs)
        .some(
          ({ peers: [peer = rig.deployment.peers.at(-1)!], toMs: startedMs }) =>
            nemesis.during(['packet-loss'], startedMs - noticeMs, startedMs).length > 0 &&
            insight.hasHandled(peer, call!.callId, 0, toMs),
        ),
  },
  {
    // The TCP, TLS or WebSocket connection of the call ended with its peer, and with it the requests in flight.
    name: 'connection-lost',
    kinds: ['bye-missed', 'left-ringing'],
    covers: ({ call, method, fromMs, toMs }, { rig, nemesis, insight }) =>
      rig.plan.transport !== 'UDP' &&
      nemesis.during(peerEnds, call!.atMs, Infinity).some(({ peers: [peer = ''], ...end }) => {
        // A client can send a later request on a new connection, but no peer can reach a client without one.
        const isToClient = call!.from.role === 'server' && method !== 'BYE';
        const sinceMs = isToClient ? call!.atMs : fromMs;
        return (
          (isToClient || toMs === Infinity) &&
          insight.hasHandled(peer, call!.callId, sinceMs, Math.min(toMs, end.toMs + noticeMs))
        );
      }),
  },
  {
    // The peer with a client's connection was out of reach of the peer that got the server's CANCEL.
    name: 'connection-out-of-reach',
    kinds: ['left-ringing'],
    covers: ({ call, fromMs }, { rig, nemesis, insight }) =>
      rig.plan.transport !== 'UDP' &&
      call!.from.role === 'server' &&
      nemesis
        .during(['partition', 'cut', 'one-way-cut', 'pause'], fromMs - noticeMs, fromMs + noticeMs)
        .some(({ peers }) =>
          peers.some((peer) => insight.hasHandled(peer, call!.callId, 0, Infinity)),
        ),
  },
  {
    // A header of the INVITE selected the pool, and the peers that knew the transaction had ended or were out of reach. No
    // peer can tell the pool of the CANCEL, and it must not reach other tenants.
    name: 'pool-of-cancel-unknown',
    kinds: ['left-ringing'],
    covers: ({ call, method, toMs }, { rig, nemesis, insight }) =>
      rig.plan.otherPool !== undefined &&
      method === 'CANCEL' &&
      call!.from.role !== 'server' &&
      nemesis
        .during([...peerEnds, 'pause', 'partition'], call!.atMs, toMs)
        .some(
          ({ kind, peers: [peer = ''] }) =>
            kind === 'partition' || insight.hasHandled(peer, call!.callId, 0, toMs),
        ),
  },
  {
    // A gateway's responses to an outgoing call arrived at a peer without a link to the sending one, so the call failed over.
    name: 'gateway-seemed-silent',
    kinds: ['answered-twice', 'left-ringing'],
    covers: ({ call, toMs }, { nemesis, workload }) =>
      call!.from.role === 'server' &&
      workload.legsOf(call!).length > 1 &&
      nemesis.during(['partition', 'cut', 'one-way-cut'], call!.atMs, toMs).length > 0,
  },
  {
    // The engine ended after it had got the offer. A later answer passes unchanged, and the next offer moves the call.
    name: 'engine-ended',
    kinds: ['no-audio', 'answer-not-relayed', 'answer-differs'],
    covers: (suspect, evidence) =>
      engineFaultsAt(suspect, evidence, engineEnds).some(({ fromMs }) => fromMs >= suspect.fromMs),
  },
  {
    // The engine was silent for as long as an answer may wait, so the answer passed unchanged.
    name: 'engine-silent-for-answer',
    kinds: ['no-audio', 'answer-not-relayed', 'answer-differs'],
    covers: (suspect, evidence) =>
      engineFaultsAt(suspect, evidence, ['engine-pause']).some(
        ({ fromMs, toMs }) =>
          toMs - fromMs >= mediaLimits.answerMs - mediaLimits.tickMs &&
          suspect.toMs <= toMs + noticeMs,
      ),
  },
  {
    // A 200 arrived after a BYE, a final failure or a CANCEL had released the session, or after another callee's 200.
    name: 'answer-after-end',
    kinds: ['answer-not-relayed', 'answer-differs'],
    covers: ({ call, toMs }, { rig }) =>
      rig.journal.exchanges.some(({ callId, method, message, sent, responses }) => {
        if (callId !== call!.callId || sent === undefined) return false;
        if (method === 'BYE') return sent.atMs < toMs;
        if (method === 'CANCEL') return sent.atMs + 1_000 * mediaLimits.lingerSeconds < toMs;
        const finals = responses.filter((it) => it.message.status >= 200 && it.atMs <= toMs);
        return (
          message.tag('to') === undefined &&
          new Set(finals.map((it) => it.message.tag('to'))).size > 1
        );
      }),
  },
  {
    // The engine had forgotten its reply when the last copy of an unacknowledged 200 arrived, so the version may differ.
    name: 'copy-after-cached-reply',
    kinds: ['answer-differs'],
    covers: ({ fromMs, toMs }) => toMs - fromMs >= cookieMs,
  },
  {
    // An engine failed or recovered between two copies of an offer, so they got different sessions. The receiver uses
    // its first copy, and the other session is released.
    name: 'copies-at-two-engines',
    kinds: ['offer-differs'],
    covers: ({ fromMs, toMs }, { nemesis }) =>
      nemesis.during(engineFaults, fromMs - noticeMs, toMs).length > 0,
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
  {
    // The call still rings, because its caller has crashed or because of one of the exceptions above.
    name: 'session-of-ringing-call',
    kinds: ['session-left'],
    covers: ({ call }, { workload }) =>
      workload.legsOf(call!).some(({ dialog }) => dialog.state === 'ringing'),
  },
  {
    // The server crashed with the call, and the other party's BYE was lost with its connection.
    name: 'no-bye-arrived',
    kinds: ['session-left'],
    covers: ({ call }, { rig, nemesis, workload }) =>
      rig.plan.transport !== 'UDP' &&
      nemesis.during(peerEnds, call!.atMs, Infinity).length > 0 &&
      (workload.isOrphan(call!) ||
        workload.legsOf(call!).some(({ dialog }) => dialog.endedBy === 'crash')) &&
      !rig.journal.exchanges.some(
        ({ callId, method, copies, responses }) =>
          callId === call!.callId && method === 'BYE' && copies.length + responses.length > 0,
      ),
  },
  {
    // A peer ended before it had released a session: the engine was not responding, or the INVITE had no final response yet.
    name: 'release-lost-with-peer',
    kinds: ['session-left'],
    covers: ({ instance, call }, evidence) =>
      evidence.nemesis
        .during(peerEnds, call!.atMs, Infinity)
        .some(({ peers: [peer = ''], stoppedMs }) => {
          const faults = engineFaultsAt(
            { instance, fromMs: call!.atMs, toMs: stoppedMs },
            evidence,
            engineFaults,
          );
          const { final } = evidence.rig.journal.exchanges.find(
            ({ callId }) => callId === call!.callId,
          )!;
          const sinceMs =
            (final?.atMs ?? Infinity) > stoppedMs
              ? 0
              : Math.min(stoppedMs, ...faults.map(({ fromMs }) => fromMs)) - passOnMs;
          return evidence.insight.hasHandled(peer, call!.callId, sinceMs, stoppedMs);
        }),
  },
];

/** Returns the faults that struck the engine of a suspect in its period. */
function engineFaultsAt(
  { instance, fromMs, toMs }: Suspect,
  { nemesis }: Evidence,
  kinds: readonly FaultKind[],
): Outage[] {
  return nemesis.during(kinds, fromMs, toMs).filter(({ engine }) => engine?.name === instance);
}

/** Returns the faults that struck the server of an instance or its sidecar peer, or that divided the peers. */
function faultsAt(
  { instance, fromMs, toMs }: Suspect,
  { nemesis, rig }: Evidence,
  kinds: readonly FaultKind[],
): Outage[] {
  const isSidecar = rig.plan.instances === 'sidecar';
  return nemesis
    .during(kinds, fromMs - noticeMs, toMs)
    .filter(({ kind, peers, server }) =>
      kind === 'partition' ? isSidecar : server?.name === instance || peers.includes(instance),
    );
}

/** Returns the names of the exceptions that excuse a violation, or else the violation with a call that shows it. */
export function excuse(violation: Violation, evidence: Evidence): string[] | Violation {
  const { kind, suspects = [], amount = 1 } = violation;
  const possible = exceptions.filter(({ kinds }) => kinds.includes(kind));
  const names = suspects.map(
    (suspect) => possible.find((it) => it.covers(suspect, evidence))?.name,
  );
  const covered = names.filter((name) => name !== undefined);
  if (covered.length >= amount) return covered;
  return { callId: suspects[names.indexOf(undefined)]?.call?.callId, ...violation };
}
