import { oldestRelease, ownLevel } from '../features.ts';
import { instanceNameOf, type AnnouncedMember } from './announcement.ts';
import { isLiving } from './members.ts';

/*
 * A peer below `oldestLevel` would route requests differently. It counts as a member that is no peer, so it is not on
 * the ring, and its links are rejected.
 */

/** Returns the names of the running peers whose release is too old for this cluster. */
export function refusedPeers(members: readonly AnnouncedMember[]): string[] {
  const old = members.filter((member) => member.refused !== undefined && isLiving(member));
  return [...new Set(old.map(({ name, refused }) => instanceNameOf({ name, announced: refused })))];
}

/**
 * Returns an old peer that serves the cluster which a starting peer has found. Once peers of this release serve it too,
 * the old one is the stray, and must not keep them from restarting.
 */
export function oldPeerInCharge(members: readonly AnnouncedMember[]): string | undefined {
  const serving = members.filter(
    (member) => isLiving(member) && (member.announced ?? member.refused)?.status !== 'joining',
  );
  const isUpgraded = serving.some(({ announced }) => (announced?.level ?? 0) >= ownLevel);
  return isUpgraded ? undefined : refusedPeers(serving)[0];
}

export function refusalText(peer: string): string {
  return `the release of peer ${peer} is too old to share a cluster with this one; upgrade to ${oldestRelease} first`;
}
