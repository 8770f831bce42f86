import { digestOf } from '../src/cluster/routing/routing-key.ts';
import { createRing } from '../src/protocol/ring/index.ts';

/** A routing key that belongs to `owner` in this ring does so in all smaller ones too. */
export const ringNames: readonly string[] = [
  'owner',
  'entry',
  ...Array.from({ length: 18 }, (_, at) => `idle-${at + 1}`),
];

const ring = createRing(ringNames.map((name) => ({ name, weight: 1 })));

/** More than all caches of a peer remember, so that a dialog's key is never found in one. */
const dialogCount = 65_536;
const userCount = 4_096;

/**
 * Identities of SIP dialogs, a line each: Call-ID and From tag. A Call-ID begins with the number of
 * its line, by which the load program finds it. All keys belong to the peer `owner`, so that every packet
 * that comes to another peer crosses the link; to all other subjects they are identities like any.
 */
export function dialogIdentities(count: number = dialogCount): string {
  const lines: string[] = [];
  for (let salt = 0; lines.length < count; salt++) {
    const callId = `${lines.length.toString(16).padStart(8, '0')}-${salt}@127.0.0.1`;
    const fromTag = `caller${salt}`;
    if (belongsToOwner(callId)) lines.push(`${callId} ${fromTag}\n`);
  }
  return lines.join('');
}

/** Names of users for HTTP requests, a line each; all belong to the peer `owner`. */
export function users(): string {
  const lines: string[] = [];
  for (let number = 0; lines.length < userCount; number++) {
    if (belongsToOwner(`user${number}`)) lines.push(`user${number}\n`);
  }
  return lines.join('');
}

function belongsToOwner(key: string): boolean {
  return ring.owner(digestOf(key)) === 'owner';
}
