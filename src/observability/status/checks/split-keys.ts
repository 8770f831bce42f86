import { isServing, type Holds } from '../../../cluster/affinity/holds.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { durationText } from '../../../base/time-text.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import type { Check } from '../check.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

declare module '../report.ts' {
  interface LocalKnowledge {
    splits(): readonly Split[];
  }
}

export const splitCheck: Check = {
  judge: ({ known }) => ({ problems: splitProblems(known.splits()) }),
};

/** A routing key that is active at several instances. It may be personal data, so only its digest is known. */
export interface Split {
  readonly digest: KeyDigest;
  /** Sorted by name. */
  readonly instances: readonly string[];
  readonly forMs: number;
}

/**
 * Finds the routing keys whose users are spread over several serving instances. A contested routing key is published to
 * all peers, so each one finds the same splits. A split counts only if two scans in a row find it, because connections
 * need a moment to move.
 */
export class SplitKeys {
  /** The time of the scan that first found each split, the oldest first. */
  #sinceMs = new Map<KeyDigest, number>();
  #scannedAtMs = 0;

  scan(holds: Holds, view: ClusterView, nowMs: number): void {
    const found = new Map<KeyDigest, number>();
    for (const digest of holds.digests()) {
      if (holds.of(digest).length > 1 && instancesOf(digest, holds, view).length > 1)
        found.set(digest, this.#sinceMs.get(digest) ?? nowMs);
    }
    this.#sinceMs = new Map([...found].sort(([, one], [, other]) => one - other));
    this.#scannedAtMs = nowMs;
  }

  /** Lists the splits that still exist, the oldest first. */
  list(holds: Holds, view: ClusterView, nowMs: number): Split[] {
    return [...this.#sinceMs].flatMap(([digest, sinceMs]) => {
      const instances = sinceMs < this.#scannedAtMs ? instancesOf(digest, holds, view) : [];
      return instances.length > 1 ? { digest, instances, forMs: Math.round(nowMs - sinceMs) } : [];
    });
  }
}

/** A call that only rings has not joined anybody yet. */
function instancesOf(digest: KeyDigest, holds: Holds, view: ClusterView): string[] {
  const active = holds
    .of(digest)
    .filter((it) => it.isRinging !== true && isServing(it.instance, view));
  return [...new Set(active.map(({ instance }) => instance))].sort();
}

/** Reports one problem for each set of instances that share routing keys, with the oldest of those as an example. */
function splitProblems(splits: readonly Split[]): Problem[] {
  return [...Map.groupBy(splits, ({ instances }) => instances.join()).values()].map((alike) => {
    const { digest, instances, forMs } = alike[0]!;
    const [keys, their] =
      alike.length === 1 ? ['1 routing key', 'its'] : [`${alike.length} routing keys`, 'their'];
    return {
      severity: 'warning',
      kind: 'instance',
      subject: instances[0]!,
      text: `${keys} SPLIT for ${durationText(forMs)}: ${their} users are spread over ${namesText(instances)} and may not reach each other`,
      advice: `Calls cannot be moved. Find them with "sailring trace --key=${digest}", and have the users at one instance hang up and call again.`,
    };
  });
}
