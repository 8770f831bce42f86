/** Limits of HTTP/1.1 between a peer and its clients and upstream servers. */
export const httpLimits = {
  /** The maximum size of the start line and headers. Larger requests get 431. */
  headBytesMax: 65_536,
  /** The maximum number of headers, and of names in Connection. Requests with more get 431. */
  headerCountMax: 128,
  /** The maximum size of the client certificate header sent to the application. A larger one is omitted. */
  certificateFieldBytesMax: 16_384,
  /**
   * The maximum number of X-Forwarded-For addresses that are copied into the Forwarded header. Of a longer list, the
   * last addresses are used.
   */
  forwardedAddressesMax: 64,
  /** The maximum length of the request target. Longer ones get 414. Browsers must put a WebSocket's token there. */
  targetBytesMax: 32_768,
  /** The maximum length of the method. Longer ones get 501. */
  methodBytesMax: 32,
  /** The maximum length of a chunk-size line, including extensions. */
  chunkLineBytesMax: 256,
  /** The maximum total size of the trailers of one body. */
  trailerBytesMax: 16_384,
  trailerCountMax: 32,
  /** The maximum size of a request body. Larger ones get 413. */
  requestBodyBytesMax: 68_719_476_736,
  /** The maximum number of client connections. Further ones are closed immediately. */
  connectionsMax: 16_384,
  /**
   * The number of bytes of pipelined requests that may be buffered while an earlier request is served. Above this, the
   * peer stops reading from the client.
   */
  pipelinedBytesMax: 65_536,
  /** The number of socket reads buffered for pipelined requests. Above this, reading pauses. */
  pipelinedPiecesMax: 1_024,
  /** The body bytes buffered so that a request can be retried if the first instance does not accept it. */
  replayBytesMax: 65_536,
  /** The maximum number of body chunks buffered for a retry. Each has its own allocation. */
  replayPiecesMax: 1_024,
  /** The body bytes read and discarded after an early response. Above this, the connection is closed. */
  drainedBytesMax: 262_144,
  /**
   * The minimum upload rate of a request body, enforced once the upload has taken `httpTimeouts.bodyMs`. It does not
   * apply while the peer has paused reading. Slower requests get 408.
   */
  bodyBytesPerSecondMin: 100,
  /** Small writes in one event loop turn are coalesced up to this size. */
  gatheredBytesMax: 16_384,
  /** The number of ENUM lookups for which one request may wait before it gets 503. */
  pendingRoundsMax: 4,
  /** The number of routing keys whose candidate instances are cached until the ring changes. */
  digestsOfCandidatesMax: 16_384,
  /** The number of retries per second that are allowed regardless of the retry budget. */
  freeRetriesPerSecond: 10,
  /** The retry budget is a share of the requests in a window of this many seconds. */
  retryWindowSeconds: 10,
  /** The maximum number of cookies with the same name that are examined. */
  stampCookiesMax: 4,
  /** The number of segments in a module's path that may be another spelling of its routing key. More get 400. */
  respelledSegmentsMax: 8,
  /** The number of different values that a parameter or header with a module's routing key may have. More get 400. */
  keyValuesMax: 8,
  /** The length of the longest stamp cookie that is examined. */
  stampCookieBytesMax: 512,
  /** The maximum number of session IDs (`jsessionid`) examined in one request. */
  sessionIdsMax: 4,
  /** The length of the longest session ID that is examined. */
  sessionIdBytesMax: 256,
  /**
   * The size of the two caches that map used and unused session IDs to the instance that issued them. Each can hold
   * twice this number.
   */
  issuedIdsRemembered: 65_536,
  /** The length of the longest ID of `http.sessionIds`. Such an ID may be a signed token. */
  issuedIdCharactersMax: 4_096,
  /** The number of decoded bytes at the start of a JSON body that are searched for a session ID. */
  issuedIdJsonBytesMax: 8_388_608,
  /** The nesting depth at which the search of a JSON body ends. */
  issuedIdJsonDepthMax: 256,
  /** The number of bytes of a compressed body that are buffered for that search. */
  issuedIdBufferBytesMax: 2_097_152,
  /** The size of the largest compiled expression in `http.sessionIds`, which bounds the time per character. */
  issuedIdPatternProgramMax: 2_000,
  /** The maximum number of issued, of used and of moved session IDs in the shared tables of one peer. */
  sharedIdsMax: 131_072,
  /** The interval at which a peer records again that a session ID is used. */
  usedIdRepeatMs: 600_000,
  /** The time for which all peers keep the entry of a session ID that a second instance has issued. */
  movedIdLifeMs: 86_400_000,
  /** The number of times that a query for the issuer of a session ID is sent if it times out. */
  issuerQueryAttemptsMax: 4,
  /** The number of bytes at the start of a response body that are scanned for URL session IDs. */
  issuedIdsBytesMax: 16_384,
  /**
   * The rate limit for asking other peers which instance issued a session ID. Above it, requests are routed by
   * the ring, except those of clients that have caused few queries; see `SharedRateLimiter`.
   */
  issuerQueriesPerSecond: 10_000,
  /** The maximum length of the host in a redirect. */
  locationHostBytesMax: 261,
  /** The number of trace IDs for which random bytes are generated in one batch. */
  traceIdsDrawn: 256,
  /**
   * The maximum number of connections to an upstream server. Each event stream or long poll occupies one, so the limit
   * equals that of client connections.
   */
  upstreamConnectionsMax: 16_384,
  /**
   * The maximum number of upstream tunnels, unless `http.connections.max` is higher. Tunnels do not count as
   * connections. Further upgrades get 503.
   */
  upstreamTunnelsMax: 16_384,
  /** The maximum number of requests waiting for an upstream connection. Further requests get 503. */
  upstreamQueueMax: 1_024,
} as const;

/** HTTP timeouts. One periodic sweep checks them all. */
export const httpTimeouts = {
  /** The interval at which all HTTP timeouts are checked, and therefore their precision. */
  sweepIntervalMs: 250,
  /** The time from a request's first byte to the end of its headers. Slower requests get 408. */
  headMs: 15_000,
  /** The time that a keep-alive connection may stay idle. */
  idleMs: 65_000,
  /** The time between two chunks of a request body. Slower requests get 408. */
  bodyMs: 30_000,
  /** The time from the end of the request to the response headers. After it, the client gets 504. */
  responseMs: 65_000,
  /** The time that a client may go without reading any of its response. */
  writeMs: 30_000,
  /** The time that the peer waits for the client to close after closing its own direction (lingering close). */
  lingerMs: 2_000,
  /**
   * The maximum lingering time while the client still sends. Many clients read an early response only after their
   * upload.
   */
  lingerMaxMs: 30_000,
  /**
   * The interval at which the peer checks that a client is still connected, if the client has half-closed its
   * connection and is waiting for a response.
   */
  halfClosedMs: 1_000,
  /** The time that a tunnel may stay idle in both directions. */
  tunnelIdleMs: 3_600_000,
  /** The total time for a request and its response. 0 means no limit. */
  requestMs: 0,
  /** The timeout for connecting to an upstream server, including the TLS handshake. */
  upstreamConnectMs: 2_000,
  /** The time that a request may wait for a free upstream connection. After it, the client gets 504. */
  upstreamQueueMs: 5_000,
  /** The time from the end of the request to the upstream server's response headers. */
  upstreamResponseMs: 60_000,
  /** The time between two chunks of an upstream server's response body. */
  upstreamBodyMs: 300_000,
  /**
   * The idle timeout of an upstream keep-alive connection. It is below the 5 s after which Node's HTTP server closes
   * one.
   */
  upstreamIdleMs: 4_000,
} as const;

/** The defaults of `http` configuration keys that the proxy also needs when it runs without a configuration. */
export const httpDefaults = {
  /** The default connection limit per source address is high, because many clients may share one NAT address. */
  connectionsPerSource: 4_096,
  /** The default number of concurrent HTTP/2 streams, which is the minimum that RFC 9113 section 6.5.2 recommends. */
  streamsPerConnection: 100,
  attemptsMax: 3,
  /** The pseudonym in Via (RFC 9110 section 7.6.3) for requests that leave the cluster. */
  via: 'sailring',
  retryBudgetPercent: 20,
} as const;
