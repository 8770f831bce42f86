import { createHmac, timingSafeEqual } from 'node:crypto';
import { protocolVersion, type HelloFrame } from './frame.ts';
import type { LinkPeer } from './link.ts';
import type { LinkOptions } from './options.ts';

/** The reasons for rejecting a hello. They are used as counter labels. */
export type HelloError =
  | 'wrong_cluster'
  | 'wrong_protocol'
  | 'not_a_member'
  | 'stale_epoch'
  | 'certificate'
  | 'bad_proof'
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
  { cluster, self, secret }: Pick<LinkOptions, 'cluster' | 'self' | 'secret'>,
  member: LinkPeer | undefined,
  isNamed: (peer: string) => boolean,
): HelloError | undefined {
  // Reject only older protocol versions: a peer with a higher version also supports ours.
  if (hello.protocol < protocolVersion) return 'wrong_protocol';
  if (hello.cluster !== cluster) return 'wrong_cluster';
  if (hello.windowBytes === 0) return 'bad_hello';
  if (!isNamed(hello.peer)) return 'certificate';
  if (hello.peer !== member?.name) return 'not_a_member';
  if (hello.epoch < member.epoch) return 'stale_epoch';
  if (secret === undefined) return undefined;
  const expected = Buffer.from(helloProof(secret, { name: hello.peer, epoch: hello.epoch }, self));
  const proof = Buffer.from(hello.proof ?? '');
  return proof.length === expected.length && timingSafeEqual(proof, expected)
    ? undefined
    : 'bad_proof';
}

/**
 * Returns the proof that a hello's sender knows the secret. It is valid only for one run of the receiver, so it is of no
 * use to a program that has taken the port of a dead member.
 */
export function helloProof(
  secret: string,
  sender: LinkOptions['self'],
  receiver: LinkOptions['self'],
): string {
  const ends = JSON.stringify([sender.name, sender.epoch, receiver.name, receiver.epoch]);
  return createHmac('sha256', secret).update(ends).digest('base64url');
}
