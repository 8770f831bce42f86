import type { KeyDigest } from '../../../base/key-digest.ts';
import type { ClusterView } from '../../../cluster/view/index.ts';
import {
  locateLeased,
  ownerOf,
  type KeyOverrides,
} from '../../../cluster/affinity/key-overrides.ts';
import { digestInPool } from '../../../protocol/ring/index.ts';
import { seenPool } from './seen-pool.ts';
import { digestOf } from '../../../cluster/routing/routing-key.ts';
import { locateNew } from '../../../cluster/routing/locate.ts';
import type { KeyLocation, LocatedKey } from './explanation.ts';
import { consistentHash, selectInstances } from '../../../cluster/routing/selection.ts';
import { candidateLimits } from '../../../cluster/routing/limits.ts';

/**
 * Returns the instances that serve a routing key in this peer's view. The result is the JSON output of `sailring
 * locate`.
 */
export function locateText(
  key: string,
  pool: string,
  view: ClusterView,
  keyOverrides: KeyOverrides | undefined,
): LocatedKey {
  const { self: peer, ring } = view;
  const location = locationOfKey(digestInPool(digestOf(key), pool), key, view, keyOverrides);
  return { peer, ring: ringOf(ring), ...seenPool(pool, view, location.instance), ...location };
}

export function ringOf({ version, members }: ClusterView['ring']): LocatedKey['ring'] {
  return { version, members: members.map(({ name }) => name) };
}

/** @param key the routing key, or undefined if only its digest is known */
export function locationOfKey(
  digest: KeyDigest,
  key: string | undefined,
  view: ClusterView,
  keyOverrides: KeyOverrides | undefined,
): KeyLocation {
  const owner = ownerOf(digest, view);
  const home = keyOverrides?.homeOf(digest, view);
  const isElsewhere = home !== undefined && home !== owner;
  const found = { kind: 'key', digest, reason: 'rule' } as const;
  const { instance } = locateLeased(found, home, view) ?? locateNew(found, view);
  const homeBy = keyOverrides?.pinnedTo(digest, view) === undefined ? 'use' : 'pin';
  return {
    ...(key === undefined ? {} : { key }),
    digest,
    ...(owner === undefined ? {} : { owner }),
    ...(instance === undefined ? {} : { instance }),
    successors: selectInstances(consistentHash, view, digest, candidateLimits.candidatesMax).filter(
      (name) => name !== owner,
    ),
    ...(isElsewhere ? { home, homeBy } : {}),
  };
}
