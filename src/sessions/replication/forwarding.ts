import type { Counters } from '../../base/counters.ts';
import type { Detours, RelayLinks } from '../../cluster/routing/detours.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { sessionLimits } from './limits.ts';
import type { SessionTime } from './ports.ts';
import type { ReplicatedStore } from './replicated-store.ts';
import type { SessionGate } from './session-gate.ts';
import type { SessionCluster, SessionPeers } from './session-peers.ts';
import type { SessionSearch } from './session-search.ts';

/* The rules for forwarding a request to its session's primary that `sip-router.ts` and `http-router.ts` share. */

export interface ForwardingParts {
  readonly time: SessionTime;
  readonly counters: Counters;
  readonly cluster: SessionCluster;
  readonly links: () => Pick<RelayLinks, 'isUp' | 'sendSipRequest' | 'openHttp'>;
  readonly detours: Pick<Detours, 'viaForHttp' | 'sendRequest'>;
  readonly peers: SessionPeers;
  readonly store: ReplicatedStore;
  readonly gate: SessionGate;
  readonly search: SessionSearch;
}

/**
 * Returns the session's primary to forward a request to, or undefined to serve the request locally. A request that
 * another instance has forwarded on its last hop promotes the local replica instead, which ends any loop. That does
 * not apply if the session has just left this instance, because the sender could not know it.
 */
export function primaryFor(
  { store, time }: ForwardingParts,
  { keyDigest, hop, reason }: Envelope,
): string | undefined {
  const primary = keyDigest === '' ? undefined : store.holderOf(keyDigest);
  if (primary === undefined || hop < 2 || reason !== 'memory') return primary;
  const leftAtMs = store.leftAtMs(keyDigest) ?? -Infinity;
  if (time.now() - leftAtMs < sessionLimits.resumeMs) return primary;
  store.open(keyDigest);
  return undefined;
}

/** Records a forwarded request. If the primary was unreachable, the local replica is promoted instead. */
export function recordForwarding(
  { store, counters }: ForwardingParts,
  { keyDigest }: Envelope,
  isPassed: boolean,
): void {
  if (isPassed) {
    counters.count('sessions', 'passed-on');
    store.passedOn(keyDigest);
  } else if (store.holderOf(keyDigest) !== undefined) store.open(keyDigest);
}

/**
 * Returns the envelope for forwarding a request to its session's primary. The routing reason `memory` stops the
 * receiving peer from checking the chosen instance against its own ring.
 */
export function passedOn(envelope: Envelope, instance: string): Envelope {
  return { ...envelope, instance, reason: 'memory', hop: envelope.hop === 0 ? 1 : 2 };
}
