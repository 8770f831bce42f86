import { z } from 'zod';
import { isLoopback, isWildcard } from '../address.ts';
import { defaultPorts } from '../ports.ts';
import { valueError, type ConfigError } from '../problem.ts';
import type { Resolver } from '../resolve.ts';
import { noAdvertise } from '../sockets.ts';
import { filePath, listen, advertisedToPeers, type Parsed } from '../values.ts';

export const link = z.strictObject({
  listen: listen('127.0.0.1', defaultPorts.link).describe(
    'TCP address for the gRPC links from other peers.',
  ),
  advertise: advertisedToPeers,
  tls: z
    .exactOptional(
      z.strictObject({
        certificate: filePath.describe(
          "PEM file of this peer's certificate. It must have the peer's `name` as a DNS subject alternative name, and `NAME.2` and so on for further worker processes.",
        ),
        key: filePath.describe("PEM file of the certificate's private key."),
        ca: filePath.describe('PEM file of the CA that signs the certificates of all peers.'),
      }),
    )
    .describe('Mutual TLS between peers.'),
  insecure: z
    .boolean()
    .default(false)
    .describe(
      'Allows links on a non-loopback address without `tls`. Use it only on a trusted network.',
    ),
});

export type LinkConfig = Parsed<typeof link>;

export function linkErrors(link: LinkConfig): ConfigError[] {
  const errors: ConfigError[] = [];
  const { address } = link.listen;
  if (!isLoopback(address) && link.tls === undefined && !link.insecure)
    errors.push(
      valueError(
        ['link', 'listen', 'address'],
        `links on ${address} without TLS would let anyone inject requests`,
        'add link.tls, listen on loopback, or set link.insecure: true on a trusted network',
      ),
    );
  if (isWildcard(address) && link.advertise === undefined)
    errors.push(noAdvertise('link', address));
  return errors;
}

export function resolveLink(link: LinkConfig, resolver: Resolver): LinkConfig {
  return link.tls === undefined
    ? link
    : { ...link, tls: resolver.pemFiles(['link', 'tls'], link.tls) };
}
