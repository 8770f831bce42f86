import { BlockList, isIP } from 'node:net';
import type { PeerCertificate } from 'node:tls';
import { ChannelCredentials, ServerCredentials, experimental } from '@grpc/grpc-js';
import { namesPeer } from '../../config/certificate-pair.ts';
import type { LinkCertificates } from './link-certificates.ts';

/** The authentication of links: mutual TLS, or none. */
export interface Trust {
  server(): ServerCredentials;
  /** Returns client credentials that accept only the named peer. */
  client(peer: string): ChannelCredentials;
  /** Returns whether the client certificate of a call names the peer. */
  names(certificate: PeerCertificate | undefined, peer: string): boolean;
}

/** Plaintext links. Any client that can reach the port is trusted. */
export const plaintextTrust: Trust = {
  server: () => ServerCredentials.createInsecure(),
  client: () => ChannelCredentials.createInsecure(),
  names: () => true,
};

/** Mutual TLS with one CA for all peers. Reloaded certificates apply only to new connections. */
export function tlsTrust(certificates: LinkCertificates): Trust {
  return {
    server: () =>
      experimental.createCertificateProviderServerCredentials(certificates, certificates, true),
    client: (peer) =>
      experimental.createCertificateProviderChannelCredentials(certificates, certificates, {
        checkServerIdentity: (_host, presented) =>
          namesPeer(presented.subjectaltname, peer)
            ? undefined
            : new Error(`certificate does not name ${peer}`),
      }),
    names: (presented, peer) => namesPeer(presented?.subjectaltname, peer),
  };
}

const loopback = new BlockList();
loopback.addSubnet('127.0.0.0', 8, 'ipv4');
loopback.addAddress('::1', 'ipv6');

/** Returns whether an address is `localhost` or a loopback address. */
export function isLoopback(address: string): boolean {
  if (address === 'localhost') return true;
  const family = isIP(address);
  return family !== 0 && loopback.check(address, family === 6 ? 'ipv6' : 'ipv4');
}
