import type { CounterTexts } from './counter-texts.ts';

const badHeads =
  'HTTP_LINE_INVALID HTTP_START_LINE_INVALID HTTP_TARGET_INVALID HTTP_TARGET_TOO_LONG ' +
  'HTTP_METHOD_UNSUPPORTED HTTP_VERSION_UNSUPPORTED HTTP_HEADER_INVALID HTTP_HEAD_TOO_LARGE ' +
  'HTTP_HEADERS_TOO_MANY HTTP_HOST_INVALID HTTP_LENGTH_INVALID HTTP_LENGTH_AND_CODING ' +
  'HTTP_CODING_INVALID HTTP_CODING_UNSUPPORTED HTTP_CHUNK_INVALID HTTP_TRAILER_INVALID ' +
  'HTTP_BODY_TOO_LARGE HTTP_EXPECTATION_UNSUPPORTED';

const resets = 'refused broken timeout cancelled limit';

/** The counters of the HTTP path, from the listeners to the application. */
export const httpCounters: CounterTexts = {
  admin_requests: `Admin requests that drained, undrained or handed over the peer, failed or were rejected.
    accept_failed defect drain undrain handover refused_401 refused_403 refused_413
    trial_size trial_work trial_queue`,
  application_http: `HTTP requests that an embedded application did not receive, failed to handle or could not send.
    body-limit exchange-limit handler-error internal-body-limit internal-request-limit internal-timeout unsupported-request
    websocket-memory websocket-message-limit websocket-no-pong websocket-protocol websocket-slow-reader`,
  http2_goaways: `HTTP/2 connections that were closed because the client misbehaved.
    resets pings settings invalid-frames protocol`,
  http2_resets: `HTTP/2 streams that were reset.
    malformed broken timeout pieces memory unread login`,
  http2_windows: `HTTP/2 connections that got a small upload window, because many uploads were waiting for slow servers.
    small`,
  http_aborts: `HTTP requests whose client disconnected before the response was complete.
    client`,
  http_certificates: `Reloads of changed TLS files of HTTP listeners, by result.
    reloaded broken`,
  http_connections: `HTTP client connections that were accepted, rejected or failed.
    accepted broken gone not-accepted refused source-limit`,
  http_defects: `Internal errors in the HTTP proxy. Each one is logged.
    connection request stream upstream`,
  http_elsewhere: `HTTP requests for http.unavailableHost because no instance was available.
    sent loop`,
  http_errors: `Error responses that the peer generated itself, by HTTP status.
    400 403 404 408 413 414 417 429 431 500 501 502 503 504 505`,
  http_faults: `HTTP requests that were malformed or too large.
    ${badHeads}`,
  http_handshake_failures: `Connections to HTTP listeners that failed in the PROXY protocol or TLS handshake.
    proxy-source proxy-header proxy-timeout tls-reset tls-timeout tls-not-spoken tls-version tls-cipher tls-protocol
    tls-client-certificate tls-refused-by-client tls-other`,
  http_overload_rejections: `HTTP requests that got 503 or 504 in the queue of an overloaded server, because it was full or they had waited too long. Those with a session or routing key count as owner-full.
    all-full owner-full`,
  http_overlooked: `Session ids, session lookups, response bodies, forwarded addresses, rooms of long-polling clients and stamps of pools that were dropped because of a limit.
    forwarded-address issuer polled-room pool-stamps response-body session-id`,
  http_denied: `HTTP requests that were rejected for their client's address, its request rate, the size of their body, or an ambiguous path or routing key.
    address rate body-size path routing-key`,
  http_body_keys: `Searches for a routing key in a JSON request body: the member was found or missing, or the search reached the limit on size or on memory.
    found missing size memory`,
  http_redirects: `Redirects to HTTPS, by a context root, or to http.unavailableHost because no instance was available.
    https context-root unavailable`,
  http_requests: `HTTP requests received.
    received`,
  http_resets: `HTTP requests that an instance did not complete.
    ${resets}`,
  http_retries: `HTTP requests that were retried on another instance, by the failure of the previous attempt.
    ${resets} status`,
  http_retry_budget: `HTTP requests that were not retried because the retry budget was exhausted, or their response was too large to hold back.
    exhausted response-size`,
  http_routed: `HTTP requests routed to an instance, by routing reason.
    jvm-route issuer affinity-key rule plugin claim stamp stamp-key session-id fallback login hint round-robin least-connections bounded-load`,
  http_spills: `New HTTP sessions that went to another instance because the chosen one was slow, at its concurrency limit or above its bounded load.
    slow full bounded-load`,
  http_timeouts: `HTTP connections and requests that timed out, by phase.
    idle head body response write tunnel linger request`,
  http_reconnects: `WebSockets, event streams and gRPC streams that the peer closed so that their clients reconnect, by cause. Those that did not close in time also count as cut, and those that outlasted drainStreamsMs as unfinished.
    moved drain disabled ejected shutdown cut unfinished`,
  http_slow_links: `HTTP requests with affinity that found no link to their instance's peer: those that waited, took a detour, were passed on for another peer, or reached a limit on waiting.
    waited detour passed-on timeout full`,
  http_tunnels: `Upgraded connections, such as WebSocket, that were opened or ended.
    opened closed idle aborted broken`,
  upstream_tls_failures: `Failed TLS handshakes with upstream SIP and HTTP servers, and failed reads of their TLS files.
    outgoing incoming files`,
  http_upstream: `Connection, error and health check events of upstream HTTP servers.
    connect unreachable not-http2 stale unasked goaway session-error refused-stream reset-stream unwritable
    soft-limit-reached soft-limit-raised soft-limit-held overload-limited overload-ended overload-lifted
    connections-full streams-full queue-full queue-timeout queue-moved queue-withheld tunnels-full turned-away wrong-pool timeout-connect timeout-response timeout-body timeout-tunnel
    timeout-idle timeout-login timeout-rest timeout-ping truncated HTTP_UPGRADE_UNASKED ${badHeads} probe ejected
    probe-failed trial returned`,
};
