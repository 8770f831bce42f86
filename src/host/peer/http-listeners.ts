import { randomUUID } from 'node:crypto';
import { NetworkSet } from '../../base/network.ts';
import { SourceQuota } from '../../base/source-quota.ts';
import type { HttpConfig } from '../config/sections/http.ts';
import type { Core } from '../core/core.ts';
import { listenerRulesOf } from '../../proxy/http-proxy/listener-rules.ts';
import { SourceConnectionLimit } from '../io/accept/index.ts';
import type { IssuedPairs } from '../io/accept/tls-credentials.ts';
import type { DescriptorBudget } from '../io/descriptor-budget.ts';
import { HttpListener, openHttp2, type ServeElsewhere } from '../io/http/index.ts';
import { http2Limits } from '../io/http/limits.ts';
import type { ReloadableOptions } from '../io/http/listener.ts';
import type { UpstreamHttpPool } from '../io/upstream-http/pool.ts';
import { emptyEnvelope } from '../../cluster/routing/envelope.ts';

export interface HttpListeners {
  readonly all: readonly HttpListener[];
  /** Applies the reloadable keys of the peer's configuration. */
  configChanged(): void;
}

/**
 * Creates the listeners of `http.listeners`.
 * @param fallback the connection pool of `http.unavailableHost`, if requests are proxied to it
 */
export function createHttpListeners(
  core: Core,
  descriptors: DescriptorBudget,
  fallback: UpstreamHttpPool | undefined,
  onBodyBytes: (bytes: number) => void,
  issued: IssuedPairs,
): HttpListeners {
  const { config, world, http } = core;
  const { listeners, connections, trustedProxies } = config.http;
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
  const unreadBodies = new SourceQuota(Infinity, http2Limits.unreadBytesMax);
  const serveElsewhere: ServeElsewhere | undefined =
    fallback && ((request, response) => fallback.serve(request, emptyEnvelope, response));
  const all = listeners.map((listen, at) => {
    const { tls, http2, proxyProtocol } = listen;
    return new HttpListener({
      ...http.forListeners,
      ...(tls && { tls }),
      ...(http2 ? { openHttp2 } : {}),
      ...reloadableOptions(config.http, at),
      ...(serveElsewhere && { serveElsewhere }),
      issued,
      listen,
      proxyProtocol,
      counters: world.counters,
      log: world.log,
      onBodyBytes,
      descriptors,
      sources,
      unreadBodies,
      trustedProxies,
      trustsProxyCertificates,
    });
  });
  let applied = config.http;
  const configChanged = (): void => {
    // New rules start with full rate limit buckets, so a reload of other sections keeps the old rules.
    if (applied === config.http) return;
    applied = config.http;
    sources.max = applied.connections.perSourceMax;
    for (const [at, listener] of all.entries()) listener.configure(reloadableOptions(applied, at));
  };
  return { all, configChanged };
}

function reloadableOptions(http: HttpConfig, at: number): ReloadableOptions {
  const { listeners, connections, timeouts, contextRoots, trustedProxies } = http;
  const rules = listenerRulesOf(
    listeners[at]!,
    trustedProxies,
    () => randomUUID().replaceAll('-', ''),
    contextRoots,
  );
  return {
    rules,
    timeouts,
    contextRoots,
    connectionsMax: connections.max,
    streamsMax: connections.streamsMax,
  };
}
