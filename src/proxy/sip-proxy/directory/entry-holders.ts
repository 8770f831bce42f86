import type { KeyDigest } from '../../../base/key-digest.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { peersOf, type ClusterView, type PastRing } from '../../../cluster/view/index.ts';

/**
 * Returns the peers to which a directory entry is sent. Normally these are the first ring successors of the digest.
 *
 * All peers get the entry while gossip spreads a change, and also if the request did not go to its usual instance. In
 * those cases a peer could choose another instance without querying first. Clusters with more than
 * `transactionLimits.broadcastPeersMax` peers skip this broadcast.
 *
 * For a while after a ring change, the successors on the previous rings get the entry too, because a peer may still
 * query them.
 */
export function entryHolders(
  digest: KeyDigest,
  view: ClusterView,
  nowMs: number,
  isMoved: boolean,
): Iterable<string> {
  const isBroadcast = isMoved || isGossipSpreading(view, nowMs);
  const peers = isBroadcast ? peersOf(view) : [];
  if (isBroadcast && peers.length <= transactionLimits.broadcastPeersMax) return peers;
  if (view.convergingUntilMs <= nowMs) return successorsOn(view, digest);
  return holdersOf(digest, view, nowMs);
}

/**
 * Returns the other live peers that store a transaction's directory entry, under the current ring and under recently
 * replaced rings.
 */
export function holdersOf(
  digest: KeyDigest,
  view: ClusterView,
  nowMs: number,
): ReadonlySet<string> {
  const { self, pastRings, instances } = view;
  const holders = new Set(successorsOn(view, digest));
  for (const past of pastRings) {
    if (past.untilMs <= nowMs) continue;
    for (const name of successorsOn(past, digest)) {
      if (instances.has(name)) holders.add(name);
    }
  }
  holders.delete(self);
  return holders;
}

/**
 * Returns the peers that store the directory entries for a digest under one version of the ring. If the cluster has a
 * separate ring of peers, that ring is used in place of the ring of instances.
 */
function successorsOn(
  { ring, peers }: PastRing | ClusterView,
  digest: KeyDigest,
): readonly string[] {
  return (peers ?? ring).successors(digest, transactionLimits.entryHolders);
}

/** Returns whether a change of the ring or the rules is so recent that some peers may not have received it. */
export function isGossipSpreading({ convergingUntilMs }: ClusterView, nowMs: number): boolean {
  const { timeoutMs, gossipSpreadMs } = transactionLimits;
  return convergingUntilMs > nowMs && nowMs - (convergingUntilMs - timeoutMs) < gossipSpreadMs;
}
