import { Stamper, type StampKey } from '../../../cluster/routing/stamp.ts';
import { explainHttp, type HttpScene } from './explain-http.ts';
import { explainSip, type SilentOptions } from './explain-sip.ts';
import type { Explanation, Source } from './explanation.ts';
import { plainRequest } from './plain-request.ts';
import type { Surroundings } from './recording-ports.ts';
import { savedRequest } from './saved-request.ts';
import { summaryOf } from './summary.ts';

/** The state of one peer that `explain` reads. */
export interface KnownPeer {
  readonly surroundings: Surroundings;
  /** What an explanation says about the routing script, if the peer has one. */
  readonly script?: Explanation['script'];
  readonly stampKeys: readonly StampKey[];
  readonly sip: SilentOptions;
  readonly http: Pick<HttpScene, 'parts' | 'entrances' | 'issuerOf' | 'dryStage'>;
}

const noRequestFound =
  'it holds no SIP or HTTP request; one begins with a line like INVITE sip:bob@example.com SIP/2.0 or GET / HTTP/1.1';

/**
 * Explains where a SIP or HTTP request would be routed and why. This implements `sailring explain`.
 *
 * A separate model of the routing logic would drift from the real one, so the request is run through a new instance of
 * the real pipeline. Its ports only record what would be sent, and it sees the peer's tables through read-only
 * overlays. The run is repeated with modified cluster views to show the result if the chosen instance were draining or
 * gone.
 *
 * An explanation stores no routing decision and counts no request. It therefore skips the pipeline's queries to other
 * peers. The result lists the peers that would be queried, and assumes that they have no entry. Only an instance with a
 * module is asked where it would forward the request (`session-forwarding.ts`).
 *
 * @param text any text that contains the request, which {@link savedRequest} extracts
 * @param statedSource the source address of the request; by default it is taken from the capture or the request
 * @param listener the name of the listener at which the request arrives
 * @returns the explanation, or an error message if the request cannot be explained
 */
export async function explain(
  text: string,
  statedSource: Source | undefined,
  { surroundings, script, stampKeys, sip, http }: KnownPeer,
  listener?: string,
): Promise<Explanation | string> {
  const saved = savedRequest(text);
  if (saved === undefined) return noRequestFound;
  if (typeof saved === 'string') return saved;
  const listeners = saved.protocol === 'sip' ? sip.names.listeners : http.entrances.listeners;
  if (listener !== undefined && !listeners.some(({ name }) => name === listener))
    return `no entry of ${saved.protocol}.listeners for clients has the name "${listener}"; correct or omit the listener`;
  const withScript = (found: Explanation | string): Explanation | string =>
    script === undefined || typeof found === 'string'
      ? found
      : { ...found, script, summary: summaryOf({ ...found, script }) };
  // Use a new Stamper, because the peer's own would cache the verified signatures.
  const stamper = new Stamper(stampKeys);
  const shared = { surroundings, listener, stampKeys: stampKeys.map(({ id }) => id) };
  if (saved.protocol === 'sip') {
    const isSynthetic = plainRequest(text) !== undefined;
    const scene = { ...shared, isSynthetic, options: { ...sip, stamper } };
    return explainSip(saved, statedSource, scene).then(withScript);
  }
  const parts = { ...http.parts, stamper };
  return explainHttp(saved, statedSource, { ...shared, ...http, parts }).then(withScript);
}
