import { NetworkSet } from '../base/network.ts';
import type { Core } from '../core/core.ts';
import { listenerRulesOf } from '../http-proxy/listener-rules.ts';
import { SourceConnectionLimit } from '../io/accept/index.ts';
import type { DescriptorBudget } from '../io/descriptor-budget.ts';
import { HttpListener, openHttp2, type ServeElsewhere } from '../io/http/index.ts';
import type { UpstreamHttpPool } from '../io/upstream-http/pool.ts';
import { emptyEnvelope } from '../routing/envelope.ts';

/**
 * Creates the listeners of `http.listeners`.
 * @param fallback the connection pool of `http.unavailableHost`, if requests are proxied to it
 */
export function createHttpListeners(
  core: Core,
  descriptors: DescriptorBudget,
  fallback: UpstreamHttpPool | undefined,
  onBodyBytes: (bytes: number) => void,
): HttpListener[] {
  const { config, world, http } = core;
  const { listeners, connections, timeouts, trustedProxies } = config.http;
  // If any listener asks for client certificates, applications trust the Client-Cert header. A proxy in front of the
  // peer is then not allowed to supply that header.
  const trustsProxyCertificates = listeners.every(
    ({ tls }) => (tls?.clientCertificates ?? 'none') === 'none',
  );
  // Trusted proxies are exempt, because a proxy carries the connections of many clients.
  const sources = new SourceConnectionLimit(
    connections.perSourceMax,
    new NetworkSet(trustedProxies),
  );
  const serveElsewhere: ServeElsewhere | undefined =
    fallback && ((request, response) => fallback.serve(request, emptyEnvelope, response));
  return listeners.map((listen) => {
    const { tls, http2, proxyProtocol, redirectToHttpsPort } = listen;
    return new HttpListener({
      ...http.forListeners,
      ...(tls && { tls }),
      ...(http2 ? { openHttp2 } : {}),
      ...(redirectToHttpsPort === undefined ? {} : { redirectToHttpsPort }),
      ...(serveElsewhere && { serveElsewhere }),
      listen,
      proxyProtocol,
      counters: world.counters,
      log: world.log,
      onBodyBytes,
      connectionsMax: connections.max,
      descriptors,
      sources,
      streamsMax: connections.streamsMax,
      timeouts,
      contextRoots: config.http.contextRoots,
      trustedProxies,
      trustsProxyCertificates,
      rules: listenerRulesOf(listen),
    });
  });
}
