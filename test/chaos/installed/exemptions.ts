import type { Hop } from '../../../src/testing/trace.ts';
import { peerOf } from '../../sim/site/site.ts';
import type { Evidence, Violation } from '../evidence.ts';
import { peerEnds } from '../faults.ts';
import { resetMs } from '../reasons/circumstances.ts';
import { onlyConnection } from '../reasons/only-connection.ts';
import { onlyCopy } from '../reasons/only-copy.ts';

/*
 * One fault may cost only what lived in a dead process, and what a server sends to a dead peer because it has no shared
 * address or uses TCP. The checks themselves leave out the calls of a dead server.
 */

/** Returns the name of the exemption that covers a violation. */
export function exemptionOf(
  violation: Violation,
  evidence: Evidence,
  hops: readonly Hop[],
): string | undefined {
  const {
    rig: { plan },
    nemesis,
    insight,
  } = evidence;
  const [death] = nemesis.during(peerEnds, 0, Infinity);
  const { kind, callId = '', suspects: [suspect] = [] } = violation;
  if (death === undefined || suspect === undefined || suspect.toMs < death.fromMs) return undefined;
  const peer = death.peers[0]!;
  const follows = (reason: typeof onlyCopy): boolean =>
    reason.some((it) => it.kinds.includes(kind) && it.covers(suspect, evidence, violation));
  if (follows(onlyConnection)) return 'connection-lost';
  if (follows(onlyCopy)) return 'record-lost';
  if (kind === 'register-fails' && plan.transport !== 'UDP')
    return insight.wasConnected(suspect.instance, peer, death.fromMs + resetMs, callId)
      ? 'connection-lost'
      : undefined;

  const isStranded = hops
    .filter(({ subject, atMs }) => subject === callId && atMs <= death.toMs)
    .filter(({ atMs, fate }) => fate !== 'arrived' || atMs >= death.fromMs)
    .some(({ from, to }) => from.endsWith('-app') && receiverOf(to, from) === peer);
  // A server on 127.0.0.1 can have no shared address, so it is out of reach once its peer is gone for good.
  const isCutOff =
    plan.isLoopback === true &&
    death.toMs === Infinity &&
    (suspect.instance === peer ||
      hops.some(({ subject, from }) => subject === callId && from === `${peer}-app`));
  if (isCutOff) return 'no-inner-address';
  if (kind !== 'request-fails' || !isStranded) return undefined;
  if (!plan.installation!.hasInnerAddress) return 'no-inner-address';
  return plan.serverTransport === 'TCP' ? 'tcp-to-servers' : undefined;
}

/** The trace names an address in place of a peer that has refused a message. */
function receiverOf(to: string, server: string): string {
  if (to.startsWith('127.')) return server.replace('-app', '');
  return peerOf(to.replace('10.0.1.', 'p').split(/[ :]/u)[0]!);
}
