import type { Hop } from '../../../src/testing/trace.ts';
import type { Plan } from '../../scenarios/rig/plan.ts';
import type { Binding } from '../../scenarios/rig/rig.ts';
import { peerOf, type Site } from '../../sim/site/site.ts';
import type { Evidence, Suspect, Violation } from '../evidence.ts';
import { peerEnds, type Outage } from '../faults.ts';
import { resetMs } from '../reasons/circumstances.ts';
import { onlyConnection } from '../reasons/only-connection.ts';

/*
 * One fault may cost only what lived in a dead process, and what a server sends to a dead peer because it has no shared
 * address or uses TCP. A client's connection also ends when its floating address moves. The checks themselves leave out
 * the calls of a dead server.
 */

/** The peer that has the floating addresses before the fault. */
const firstHolder = 'p1';

/** Returns the name of the exemption that covers a violation. */
export function exemptionOf(
  violation: Violation,
  evidence: Evidence,
  site: Site,
): string | undefined {
  const ofDeath = exemptionOfDeath(violation, evidence, site.cluster.trace.hops);
  const hasMoved = evidence.rig.plan.installation!.isFloating && site.reached[0] !== firstHolder;
  return (
    ofDeath ?? (hasMoved && hasLostConnection(violation, evidence) ? 'address-moved' : undefined)
  );
}

/** Whether a call or a REGISTER depends on a connection that its client had to the paused holder of the floating addresses. */
function hasLostConnection(
  { kind, suspects, callId = '' }: Violation,
  { rig, nemesis, insight }: Evidence,
): boolean {
  if (!['request-fails', 'register-fails'].includes(kind) || rig.plan.transport === 'UDP')
    return false;
  const { call, instance, toMs } = suspects![0]!;
  const [pause] = nemesis.during(['pause'], 0, toMs);
  if (pause === undefined) return false;
  const wasConnected = (client: string, id = callId): boolean =>
    insight.wasConnected(client, firstHolder, pause.toMs, id) === true;
  if (call === undefined) return toMs === Infinity && wasConnected(instance);
  const { from, target, atMs } = call;
  if (from.role !== 'server') return wasConnected(from.name);
  if (!('phone' in target)) return false;
  const { phone } = target as Binding;
  const register = rig.journal.exchanges.findLast(
    ({ method, sent, final }) =>
      method === 'REGISTER' && sent?.party === phone && (final?.atMs ?? Infinity) <= atMs,
  );
  return wasConnected(phone.name, register?.callId);
}

function exemptionOfDeath(
  violation: Violation,
  evidence: Evidence,
  hops: readonly Hop[],
): string | undefined {
  const [death] = evidence.nemesis.during(peerEnds, 0, Infinity);
  const { kind, callId, suspects: [suspect] = [] } = violation;
  if (death === undefined || suspect === undefined || suspect.toMs < death.fromMs) return undefined;
  if (
    onlyConnection.some((it) => it.kinds.includes(kind) && it.covers(suspect, evidence, violation))
  )
    return 'connection-lost';
  const { plan } = evidence.rig;
  const ofCall = hops.filter(({ subject }) => subject === callId);
  if (kind === 'register-fails' && wasInConnection(suspect, ofCall, death))
    return 'connection-lost';
  if (plan.isLoopback === true && isCutOff(suspect, ofCall, death)) return 'no-inner-address';
  return kind === 'split-conference' ? undefined : exemptionOfStranded(ofCall, death, plan);
}

/** Whether a request has entered through a connection to the dead peer, which was the only path for its response. */
function wasInConnection({ toMs }: Suspect, [first]: readonly Hop[], death: Outage): boolean {
  if (first === undefined || first.to.includes('(UDP)') || toMs < Infinity) return false;
  return first.atMs < death.fromMs && receiverOf(first.to, first.from) === death.peers[0];
}

/** A server on 127.0.0.1 can have no shared address, so it is out of reach if its peer never returns. */
function isCutOff(
  { instance }: Suspect,
  hops: readonly Hop[],
  { peers: [peer], toMs }: Outage,
): boolean {
  return (
    toMs === Infinity && (instance === peer || hops.some(({ from }) => from === `${peer}-app`))
  );
}

/** Covers a call whose party has sent a message to the dead peer, and has no path on which to repeat it. */
function exemptionOfStranded(hops: readonly Hop[], death: Outage, plan: Plan): string | undefined {
  // A party learns only after some time that its connection has ended, even if the host is back sooner.
  const isLost = ({ atMs, fate, to }: Hop): boolean =>
    fate !== 'arrived' &&
    atMs <= death.stoppedMs + (/\((?:TCP|TLS|WSS?)\)/u.test(to) ? resetMs : 0);
  const stranded = hops
    .filter(({ leg, from, to }) => leg === 'outside' && receiverOf(to, from) === death.peers[0])
    .filter((hop) => isLost(hop) || (hop.atMs >= death.fromMs && hop.atMs <= death.toMs));
  const isOfServer = ({ from }: Hop): boolean => from.endsWith('-app');
  if (plan.transport !== 'UDP' && !stranded.every(isOfServer)) return 'connection-lost';
  if (!stranded.some(isOfServer)) return undefined;
  if (!plan.installation!.hasInnerAddress) return 'no-inner-address';
  if (plan.serverTransport === 'TCP') return 'tcp-to-servers';
  return stranded.some((hop) => isOfStandbySidecar(hop, death)) ? 'standby-sidecar' : undefined;
}

/** A peer without the floating addresses sends from its own, so its sidecar server responds to an INVITE only there. */
function isOfStandbySidecar({ from, message }: Hop, { peers: [peer] }: Outage): boolean {
  const isInviteResponse = message?.isRequest === false && message.cseqMethod === 'INVITE';
  return peer !== firstHolder && from === `${peer}-app` && isInviteResponse;
}

/** The trace names an address in place of a peer that has refused a message. */
function receiverOf(to: string, server: string): string {
  if (to.startsWith('127.')) return server.replace('-app', '');
  return peerOf(to.replace('10.0.1.', 'p').split(/[ :]/u)[0]!);
}
