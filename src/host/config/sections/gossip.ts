import { z } from 'zod';
import { gossipKeyBytes, gossipLimits } from '../../../protocol/gossip/limits.ts';
import { isLoopback, isWildcard } from '../address.ts';
import { defaultPorts } from '../ports.ts';
import { repeats, valueError, type ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { noAdvertise } from '../sockets.ts';
import {
  hostPort,
  listen,
  network,
  secret,
  advertisedToPeers,
  type Parsed,
  type Resolved,
  type SecretSource,
} from '../values.ts';
import {
  discovery,
  discoveryErrors,
  findsOthers,
  resolveDiscovery,
  type DiscoveryConfig,
} from './discovery.ts';

export const gossip = z.strictObject({
  listen: listen('127.0.0.1', defaultPorts.gossip).describe('UDP and TCP address for gossip.'),
  advertise: advertisedToPeers,
  seeds: z
    .array(hostPort)
    .max(gossipLimits.seedsMax)
    .default([])
    .describe(
      '`host:port` of the peers to contact for joining the cluster. They are retried indefinitely, and the status warns if a peer that has run at one of the IP addresses is stopped.',
    )
    .meta({ reloadable: true }),
  profile: z
    .enum(['fast', 'lan', 'wan'])
    .default('fast')
    .describe(
      'Failure detection timing. `fast` detects a dead peer in about 3 s and `lan` in about 6 s; `wan` is slower, for links with high latency.',
    ),
  keys: z
    .array(
      secret.describe(
        'A key of 16, 24 or 32 bytes in base64, as text, `{file: path}` or `{env: NAME}`.',
      ),
    )
    .max(gossipLimits.keysMax)
    .default([])
    .describe(
      'Encryption keys of 16, 24 or 32 bytes in base64, the same on all peers. The first encrypts, and all decrypt. Without keys, gossip is unencrypted, and a peer on loopback without seeds accepts no members.',
    )
    .meta({ reloadable: true }),
  allow: z
    .array(network)
    .max(gossipLimits.allowedSourcesMax)
    .default([])
    .describe('Addresses and networks from which gossip is accepted. An empty list accepts all.'),
  label: z
    .boolean()
    .default(true)
    .describe(
      'Labels packets with the cluster name and drops packets without that label. Set `false` to let Serf agents join.',
    ),
  insecure: z
    .boolean()
    .default(false)
    .describe(
      'Allows gossip on a non-loopback address without `keys`. Use it only on a trusted network.',
    ),
  allowAlone: z
    .boolean()
    .default(true)
    .describe(
      'Lets a peer that reaches no seed become ready on its own. It keeps trying the seeds.',
    ),
  discovery: discovery
    .prefault({})
    .describe('Discovery of further seeds by DNS or etcd while the peer runs.'),
});

export type GossipSettings = Parsed<typeof gossip>;
export type GossipConfig = Resolved<
  GossipSettings,
  { keys: readonly Uint8Array[]; discovery: DiscoveryConfig }
>;

/** Returns whether the peer has a way to find other peers. */
export function hasSeeds({ seeds, discovery }: GossipSettings): boolean {
  return seeds.length > 0 || findsOthers(discovery);
}

export function gossipErrors(gossip: GossipSettings): ConfigError[] {
  const errors: ConfigError[] = [];
  const { address } = gossip.listen;
  if (!isLoopback(address) && gossip.keys.length === 0 && !gossip.insecure)
    errors.push(
      valueError(
        ['gossip', 'listen', 'address'],
        `gossip on ${address} would be open to the network without encryption`,
        'add gossip.keys, listen on loopback, or set gossip.insecure: true on a trusted network',
      ),
    );
  if (isWildcard(address) && gossip.advertise === undefined)
    errors.push(noAdvertise('gossip', address));
  errors.push(...discoveryErrors(gossip.discovery, gossip.insecure));
  if (!gossip.allowAlone && !hasSeeds(gossip))
    errors.push(
      valueError(
        ['gossip', 'allowAlone'],
        'gossip.allowAlone is false and there are no seeds, so this peer would never become ready',
        'add gossip.seeds or gossip.discovery, or set gossip.allowAlone: true',
      ),
    );
  return errors;
}

export function resolveGossip(
  { discovery, keys, ...rest }: GossipSettings,
  resolver: Resolver,
): GossipConfig {
  return {
    ...rest,
    discovery: resolveDiscovery(discovery, resolver),
    keys: resolveKeys(keys, resolver),
  };
}

function resolveKeys(sources: readonly SecretSource[], resolver: Resolver): Uint8Array[] {
  const keys = sources.map((source, at) => {
    const path = ['gossip', 'keys', at];
    const text = resolver.secret(path, source);
    if (text === undefined) return new Uint8Array();
    const key = fromBase64(text.toString('latin1').trim());
    if (key === undefined || !gossipKeyBytes.includes(key.length))
      resolver.reject(
        path,
        `gossip key ${at + 1} is not 16, 24 or 32 bytes as base64`,
        'generate one with: openssl rand -base64 32',
      );
    return key ?? new Uint8Array();
  });
  const texts = keys.map((key) => Buffer.from(key).toString('base64'));
  for (const at of repeats(texts.map((text, at) => (text === '' ? String(at) : text))))
    resolver.reject(
      ['gossip', 'keys', at],
      `gossip key ${at + 1} is a duplicate`,
      'remove the duplicate',
    );
  return keys;
}

/** Decodes strict base64, with or without padding. Returns undefined for other text. */
function fromBase64(text: string): Uint8Array | undefined {
  const bytes = Buffer.from(text, 'base64');
  const bare = text.replace(/={1,2}$/u, '');
  return bytes.toString('base64').replace(/=+$/u, '') === bare ? bytes : undefined;
}
