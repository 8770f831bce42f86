import { pauseLimits } from '../../base/limits.ts';
import { isAlone, type ClusterView } from '../view/index.ts';
import type { LinkState, PresenceFacts } from './facts.ts';

/** The states of this peer, which overlap. `index.ts` has their table. */
export interface OwnPresence {
  /** Whether the messages now being read were queued during a pause that was long enough for sessions to fail over. */
  readonly isResuming: () => boolean;
  /** Whether it is resuming, and other peers may have served retransmissions of these messages. A late INVITE would ring again. */
  readonly isResumingInCluster: (stallMsMin?: number) => boolean;
  /** Whether a link that was closed during the pause is still down, so that requests would fail over. */
  readonly isRelinking: () => boolean;
  /** Whether this peer has yet to compare its tables with those of its neighbours after the pause. The call starts that. */
  readonly isCatchingUp: () => boolean;
  /** Whether the peer is shutting down and has closed its links. */
  readonly isEnding: () => boolean;
  /** Whether a peer that gossip has not forgotten yet has failed or has no link. */
  readonly hasAwayPeers: () => boolean;
  /** Whether a peer is out of reach, or this one knows fewer than its seeds suggest, as after a start during a partition. */
  readonly mayLackPeers: () => boolean;
}

export function ownPresenceOf(
  facts: PresenceFacts,
  others: { ofLink(instance: string): LinkState; awayPeers(): string[]; isAnyPeerAway: boolean },
): OwnPresence {
  const { config, world, view } = facts;
  const isResuming = (): boolean => world.sip.stalls.isResuming();
  let relinkingUntilMs = -Infinity;
  return {
    isResuming,
    isResumingInCluster: (stallMsMin) =>
      world.sip.stalls.isResuming(stallMsMin) && hasHadOtherPeers(view()),
    isRelinking: () => {
      if (isResuming()) relinkingUntilMs = world.clock.now() + pauseLimits.resumingMsMax;
      if (world.clock.now() >= relinkingUntilMs) return false;
      return [...view().instances.keys()].some((instance) => others.ofLink(instance) === 'down');
    },
    isCatchingUp: () => facts.tables.isCatchingUp(),
    isEnding: () => facts.life.isEnding,
    hasAwayPeers: () => others.awayPeers().length > 0,
    mayLackPeers: () =>
      others.isAnyPeerAway ||
      facts.tables.isCopying ||
      facts.membership.members().length < config.gossip.seeds.length ||
      (config.gossip.seeds.length > 0 && isAlone(view())),
  };
}

/** Whether the cluster has other peers, including those that this one has just lost sight of. */
function hasHadOtherPeers(view: ClusterView): boolean {
  const { pastRings } = view;
  return !isAlone(view) || pastRings.some(({ ring, peers = ring }) => peers.members.length > 1);
}
