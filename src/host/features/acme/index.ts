import type { HttpStage } from '../../../proxy/http-proxy/stage.ts';
import type { Feature, FeatureDefinition } from '../feature.ts';
import type { Certificates } from './certificates.ts';

/** Responds to the CA's HTTP challenges (RFC 8555 section 8.3). No access rule applies, because its addresses are unknown. */
class Challenges implements Feature {
  /** Undefined until a real peer has loaded its certificates. */
  certificates: Pick<Certificates, 'challengeResponse'> | undefined;

  readonly httpStage: HttpStage = ({ method, host, target }) => {
    const text = method === 'GET' ? this.certificates?.challengeResponse(host, target) : undefined;
    return text === undefined ? undefined : { status: 200, text };
  };
}

/** Automatic certificates. `certificates.ts` has the overview. Only a peer that uses them loads the other files. */
export const acme: FeatureDefinition<Challenges> = {
  create: () => new Challenges(),
  counters: {
    acme: `Orders of automatic certificates by result, and the CA's challenges.
      issued failed duplicates challenge no-renewal-info`,
  },
  async host(challenges, peer) {
    const settings = peer.node.config.acme;
    if (settings === undefined) return {};
    const { PeerAcme } = await import('./hosted/peer-acme.ts');
    const service = new PeerAcme(peer.node, settings, peer.reloadCertificates);
    challenges.certificates = service.certificates;
    peer.supplyCertificates((names) => service.pairFor(names));
    const reload = (keys: readonly string[]): void => {
      if (keys.includes('stamps.keys')) service.stampKeysChanged();
    };
    return { services: [service], reload };
  },
};
