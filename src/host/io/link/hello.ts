import { protocolVersion, type HelloFrame } from './frame.ts';
import type { LinkPeer } from './link.ts';

/** The reasons for rejecting a hello. They are used as counter labels. */
export type HelloError =
  | 'wrong_cluster'
  | 'wrong_protocol'
  | 'not_a_member'
  | 'stale_epoch'
  | 'certificate'
  | 'bad_hello';

/**
 * Validates the hello of a peer. An epoch newer than the known one is accepted, because gossip may not have reported
 * the restart yet.
 *
 * @param member the member of that name according to gossip
 * @param isNamed returns whether the presented certificate names a peer; always true on plaintext links
 */
export function checkHello(
  hello: HelloFrame,
  cluster: string,
  member: LinkPeer | undefined,
  isNamed: (peer: string) => boolean,
): HelloError | undefined {
  // Reject only older protocol versions: a peer with a higher version also supports ours.
  if (hello.protocol < protocolVersion) return 'wrong_protocol';
  if (hello.cluster !== cluster) return 'wrong_cluster';
  if (hello.windowBytes === 0) return 'bad_hello';
  if (!isNamed(hello.peer)) return 'certificate';
  if (hello.peer !== member?.name) return 'not_a_member';
  return hello.epoch < member.epoch ? 'stale_epoch' : undefined;
}
