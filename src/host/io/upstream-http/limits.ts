/** Limits on HTTP/2 to an upstream server, in addition to `httpLimits` and `httpTimeouts`. */
export const upstreamHttp2Limits = {
  /** The maximum number of concurrent requests on one HTTP/2 connection, unless the server allows fewer. */
  streamsMax: 256,
  /**
   * The maximum number of requests that wait for one HTTP/2 connection to open. A further request opens another one.
   */
  openingMax: 100,
  /**
   * The maximum number of requests in the lifetime of one HTTP/2 connection, far below the 2^30 stream IDs of RFC 9113
   * section 5.1.1.
   */
  sessionRequestsMax: 1_000_000,
  /** The maximum number of times that a request is sent while the server reports it as unprocessed. */
  triesMax: 3,
  /** The flow-control window of a stream: the bytes of one response that the peer may buffer (RFC 9113 section 5.2). */
  streamWindowBytes: 262_144,
  /** The flow-control window of an HTTP/2 connection: the bytes of all its responses that may be in flight. */
  sessionWindowBytes: 1_048_576,
  /** The memory limit of one HTTP/2 connection in MiB, excluding its streams. */
  sessionMemoryMiB: 64,
  /** The maximum size of a header block, which must hold a client's headers and those that peers add. */
  headBytesMax: 131_072,
  /** The time allowed for sending the remainder of a request after its response is complete. */
  restMs: 5_000,
  /** The time without data, while requests are waiting, after which the server is sent a PING. */
  silenceMs: 15_000,
  /** The time that the server has to acknowledge a PING. */
  pingMs: 5_000,
  /**
   * The time before the next PING if the server has acknowledged one but sent no data since. gRPC servers treat more
   * frequent PINGs as abuse.
   */
  pingAgainMs: 310_000,
} as const;

/** The limits of `shared-queue.ts`. */
export const sharedQueueLimits = {
  /**
   * The number of consecutive failures, 429 or 5xx responses after which a server takes no requests from other servers. A
   * server that fails at once is always free, and would otherwise empty the whole queue.
   */
  failuresMax: 2,
  /** The part of `timeouts.queueMs` for which a request waits rather than going to a server with a much lower weight. */
  weightedWaitShare: 0.5,
} as const;

/** The soft limit on HTTP/1.1 connections to a server without a configured `connectionsMax`. See `soft-limit.ts`. */
export const softLimits = {
  /** The number of connections that every server is assumed to accept from all peers together. */
  initial: 256,
  /**
   * The most connections that may be connecting at once over TLS, or beyond `initial`. Hundreds of TLS handshakes would stall the
   * peer, and a server whose listen backlog is full drops further attempts anyway.
   */
  connectingMax: 32,
  /** The time that a server gets to close a new connection before a request is written to it. */
  pauseMs: 25,
  /** The time that is added to that pause during a burst, and above the limit of a full server. */
  longPauseMs: 1_000,
  /** The time between a rejected connection and the next one above the limit. */
  retryMs: 500,
  /** The time that a request may wait for the soft limit, unless `timeouts.queueMs` is longer. The limit lasts as long. */
  queueMsMin: 30_000,
} as const;
