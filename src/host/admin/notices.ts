import type { Difference } from '../../cluster/state/differences.ts';
import type { PeerStatus } from './status.ts';

/** A mismatch with the rest of the cluster, as a sentence with its advice. */
export interface ClusterNotice {
  readonly text: string;
  /** Whether it makes the peer unready. `/status` then lists it among the reasons instead of the warnings. */
  readonly isReason?: boolean;
}

export interface NoticeParts extends Pick<PeerStatus, 'name' | 'rules'> {
  readonly minority: PeerStatus['minority'];
  readonly differences: readonly Difference[];
}

/** Returns a peer's mismatches with the rest of the cluster. The overview finds blocked links itself. */
export function clusterNotices({
  name,
  rules,
  minority,
  differences,
}: NoticeParts): ClusterNotice[] {
  const odd = rules.isOverdue ? [...new Set([name, ...rules.odd])] : rules.odd;
  return [
    ...(minority === undefined
      ? []
      : [{ text: 'less than half of the cluster is reachable', isReason: true }]),
    ...differences
      .filter(({ isBlockedLink }) => isBlockedLink !== true)
      .map(({ peer, text, isHarmful }) => ({ text: `${peer} ${text}`, isReason: isHarmful })),
    ...odd.map((peer) => ({
      text: `the rules of ${peer} differ from those of the cluster (${rules.clusters}), so peers may route the same call differently; deploy the same rule file and routing script on all peers; "sailring rules set" does that for a rule file`,
      isReason: rules.isOverdue,
    })),
  ];
}
