import { z } from 'zod';
import { discoveryLimits } from './limits.ts';
import { endpointText, parseSeed, type Seed } from '../../../protocol/gossip/index.ts';
import type { RendezvousPeer } from './rendezvous.ts';

const entry = z.object({ endpoint: z.string(), epoch: z.number() });

/** Returns the prefix of the etcd keys under which a cluster's peers register. */
export function memberPrefix(prefix: string, cluster: string): string {
  return `${prefix}/${cluster}/members/`;
}

/** Returns the value that a peer stores under its etcd key. */
export function serializeEntry({ endpoint, epoch }: RendezvousPeer): string {
  return JSON.stringify({ endpoint: endpointText(endpoint), epoch });
}

/** Returns the gossip address in a peer's entry, or undefined if the text is not a valid entry. */
export function parseEntry(text: string): Seed | undefined {
  if (text.length > discoveryLimits.etcdEntryBytesMax) return undefined;
  let content: unknown;
  try {
    content = JSON.parse(text);
  } catch {
    return undefined;
  }
  const found = entry.safeParse(content);
  return found.success ? parseSeed(found.data.endpoint) : undefined;
}

/** Encodes a key or value for etcd's JSON gateway, which carries bytes as base64. */
export function toBase64(text: string): string {
  return Buffer.from(text, 'utf8').toString('base64');
}

export function fromBase64(text: string): string {
  return Buffer.from(text, 'base64').toString('utf8');
}
