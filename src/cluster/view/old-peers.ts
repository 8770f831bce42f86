import { oldestRelease } from '../features.ts';
import type { AnnouncedMember } from './announcement.ts';
import { isLiving } from './members.ts';

/*
 * A peer below `oldestLevel` would route requests differently. It counts as a member that is no peer, so it is not on
 * the ring, and its links are rejected. A peer whose links are all rejected does not begin to serve.
 */

/** Returns the running members whose release is too old for this cluster. */
export function refusedPeers(members: readonly AnnouncedMember[]): AnnouncedMember[] {
  return members.filter((member) => member.refused !== undefined && isLiving(member));
}

export function refusalText(peer: string): string {
  return `the release of peer ${peer} is too old to share a cluster with this one; upgrade to ${oldestRelease} first`;
}
