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

/** The soft limit on HTTP/1.1 connections to a server without a configured `connectionsMax`. See `soft-limit.ts`. */
export const softLimits = {
  /** The number of connections that every server is assumed to accept. */
  initial: 256,
  /** The time in which the queue must shrink to `shrunkShareMax` of its peak, or the limit rises. */
  patienceMs: 1_500,
  shrunkShareMax: 0.75,
  /** The number of waiting requests above which the limit rises at once. */
  waitingMax: 1_024,
  /** The least number of connections that one test adds, so that the next requests need not wait for another test. */
  stepMin: 32,
  /** The most connections that one test adds. They fit in the listen backlog of 511 that nginx and Node use. */
  stepMax: 480,
  /** The further connections that a test opens and closes again, to prove that room remains for health probes. */
  headroom: 8,
  /** The most connections that a test adds to its headroom, to leave room for the initial connections of other peers. */
  sharedHeadroomMax: 768,
  /** The number of connections from which a server is assumed to have room for those of other peers too. */
  largeServer: 2_048,
  /** The time for which the server must keep all connections of a test open. */
  testMs: 200,
  /** The time that the server gets to notice that the connections of a failed test have closed. */
  closingMs: 200,
  /** A test that takes longer halves the next step, so that TLS handshakes do not run into the connect timeout. */
  slowTestMs: 1_000,
  /** The time between a failed test and the next one. */
  pauseMs: 2_000,
  /** The time without a need for more than `initial` connections, after which the step has its full size again. */
  resetMs: 60_000,
  /** The time that a request may wait for the soft limit, unless `timeouts.queueMs` is longer. */
  queueMsMin: 30_000,
  /** The same time if a test has failed and the server neither connects nor responds. The request then fails over. */
  silentMsMin: 5_000,
} as const;

/**
 * The values that differ over TLS. Hundreds of handshakes at once would stall the peer until it rejects requests as
 * overloaded. A shorter test is enough, because a handshake shows that the server has accepted the connection.
 */
export const tlsSoftLimits = {
  stepMax: 32,
  headroom: 2,
  sharedHeadroomMax: 0,
  testMs: 25,
} as const;
