import type { ClusterView } from '../cluster/view/index.ts';
import { isAlone } from './directory/entry-holders.ts';

/** The members of `PipelineOptions` that tell whether the process has been paused. */
export interface PauseOptions {
  readonly peer: { readonly isResuming: () => boolean };
  readonly view: () => ClusterView;
}

/**
 * Whether this peer has just resumed after its process was paused, so that the messages it handles now are old. Their
 * retransmissions may have reached other peers meanwhile, and a call that started now could ring after the caller has
 * hung up. That includes peers that this one has lost sight of.
 */
export function isResuming({ peer, view }: PauseOptions): boolean {
  if (!peer.isResuming()) return false;
  const { pastRings } = view();
  return !isAlone(view()) || pastRings.some(({ ring, peers = ring }) => peers.members.length > 1);
}
