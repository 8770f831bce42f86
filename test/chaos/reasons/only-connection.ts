import { transactionLimits } from '../../../src/protocol/sip/limits.ts';
import type { Binding } from '../../scenarios/rig/rig.ts';
import { peerEnds, sipBlocks } from '../faults.ts';
import { hasHandled, resetMs, type Consequence } from './circumstances.ts';

/** The only TCP, TLS or WebSocket connection to a client ended, with its peer or in an outage. */
export const onlyConnection: readonly Consequence[] = [
  {
    // The requests in flight are lost, and a server's CANCEL cannot reach the client.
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
      return nemesis
        .during(peerEnds, call!.atMs, toMs)
        .some(({ peers: [peer = ''] }) => hasHandled(evidence, peer, call!, 0, toMs));
    },
  },
  {
    // A request of a call fails if a party has lost the connection on which it has called or registered.
    kinds: ['request-fails'],
    covers: ({ call, toMs }, evidence) => {
      const { rig, nemesis, insight } = evidence;
      if (rig.plan.transport === 'UDP') return false;
      const { from, target, callId } = call!;
      const phone = 'phone' in target ? (target as Binding).phone : undefined;
      const register =
        phone &&
        rig.journal.exchanges.findLast(
          (it) =>
            it.method === 'REGISTER' &&
            it.sent?.party === phone &&
            (it.final?.atMs ?? Infinity) <= call!.atMs,
        );
      if (nemesis.during(sipBlocks, register?.atMs ?? call!.atMs, toMs).length > 0) return true;
      const clients = from.role === 'server' ? (phone ? [phone] : rig.deployment.gateways) : [from];
      return nemesis
        .during(peerEnds, phone ? 0 : call!.atMs - resetMs, toMs)
        .some(({ peers: [peer = ''], stoppedMs }) =>
          clients.some(({ name }) =>
            insight.wasConnected(name, peer, stoppedMs + resetMs, register?.callId ?? callId),
          ),
        );
    },
  },
  {
    // A ringing phone cannot repeat its 180, so the record of its call ends with Timer C (RFC 3261 section 16.8).
    kinds: ['live-call-ended'],
    covers: ({ call }, { rig, nemesis, insight, workload }) =>
      rig.plan.transport !== 'UDP' &&
      call!.call.dialogs.size === 0 &&
      nemesis
        .during(peerEnds, call!.atMs, rig.deployment.nowMs - transactionLimits.inviteTimeoutMs)
        .some(({ peers: [peer = ''], stoppedMs }) =>
          workload
            .legsOf(call!)
            .some(
              ({ party }) =>
                party.role !== 'server' &&
                insight.wasConnected(party.name, peer, stoppedMs, call!.callId),
            ),
        ),
  },
  {
    // The CANCEL or the 500 for a dead server has no way to a party that has lost the connection of its INVITE.
    kinds: ['lost-call-rings'],
    covers: ({ call, toMs }, { rig, nemesis, insight, workload }) => {
      if (rig.plan.transport === 'UDP') return false;
      const parties = [call!.from, ...workload.attemptsOf(call!).map(({ party }) => party)];
      const clients = parties.filter(({ role }) => role !== 'server');
      return nemesis
        .during(peerEnds, call!.atMs, toMs)
        .some(({ peers: [peer = ''], stoppedMs }) =>
          clients.some(({ name }) => insight.wasConnected(name, peer, stoppedMs, call!.callId)),
        );
    },
  },
  {
    kinds: ['page-fails'],
    covers: ({ fromMs, toMs }, { nemesis, insight }) =>
      nemesis
        .during(peerEnds, fromMs, toMs)
        .some(({ peers: [peer = ''] }) => insight.webIngressAt(fromMs)?.includes(peer)),
  },
];
