/** Limits on HTTP/2 client connections (RFC 9113). `httpLimits` applies as well. */
export const http2Limits = {
  /**
   * The maximum size of a request's header list, as announced to clients. A larger list resets the stream. A list
   * within this limit but above `headBytesMax` gets 431.
   */
  headerListBytesMax: 131_072,
  /** The maximum number of fields in a request, counting each cookie field. More fields reset the stream. */
  fieldLinesMax: 512,
  /** The maximum worst-case encoded size of response headers. Larger headers reset the stream. */
  responseHeadBytesMax: 262_144,
  /**
   * The flow-control window of a stream: the bytes of one request body that the peer may have to buffer. It never
   * shrinks, because Node rejects data that a client has queued under the former window.
   */
  streamWindowBytes: 524_288,
  /** The stream window of a connection that opens while half of `unreadBytesMax` is in use. */
  smallWindowBytes: 65_535,
  /**
   * The memory for the request bodies that wait for slow servers at one peer. The periodic sweep resets the streams
   * beyond it. The connection's window is no such bound, because Node renews it even for unread data.
   */
  unreadBytesMax: 268_435_456,
  /** A stream counts towards `unreadBytesMax` above this size, which holds the small window and Node's own buffer. */
  uncountedBytesMax: 163_840,
  /** The estimated memory overhead of one buffered chunk. */
  pieceOverheadBytes: 256,
  /** The flow-control window of a connection: the bytes of all its request bodies that may be in flight. */
  connectionWindowBytes: 1_048_576,
  /**
   * The base memory limit of an HTTP/2 connection in megabytes, to which `streamMegabytes` is added for each allowed
   * stream. Above the total, new streams are rejected.
   */
  sessionMegabytesMax: 10,
  /**
   * The memory in megabytes allowed per stream, for both directions. It exceeds the flow-control window of a link
   * between peers, because a stalled client can cause that whole window to be buffered.
   */
  streamMegabytes: 0.5,
  settingsPerFrameMax: 32,
  /** The maximum number of buffered chunks of one paused request body. Each chunk has its own memory overhead. */
  heldPiecesMax: 32_768,
  /** The number of invalid frames after which a connection is closed. */
  invalidFramesMax: 100,
  /** The number of streams beyond the concurrency limit that a client may open before its connection is closed. */
  rejectedStreamsMax: 100,
  /**
   * The number of stream resets that a client may cause in one burst. The allowance refills at `resetsPerSecond`, and
   * the connection accepts no further streams when it runs out.
   */
  resetsBurst: 500,
  /** A browser that moves a map cancels hundreds of requests per second, and Chromium loses queued ones at a GOAWAY. */
  resetsPerSecond: 1_000,
  /** The burst of stream resets at which Node itself closes the connection, even in the middle of a read. */
  nativeResetsBurst: 4_096,
  /**
   * The number of PING frames that a client may send in one burst; some clients use PING to measure the network path.
   * The allowance refills at `pingsPerSecond`, and the connection is closed when it runs out.
   */
  pingsBurst: 2_000,
  pingsPerSecond: 200,
  /**
   * The number of SETTINGS frames that a client may send in one burst. The allowance refills at `settingsPerSecond`,
   * and the connection is closed when it runs out.
   */
  settingsBurst: 100,
  settingsPerSecond: 10,
  /** The time after which a draining connection sends GOAWAY even though it still has active requests. */
  drainMs: 5_000,
} as const;

/** The acknowledged bytes that restart a write timeout. A client that takes single bytes must not hold a server's connection. */
export const readProgressBytes = 16_384;

/** TCP keep-alive towards clients. It finds vanished clients of silent WebSockets and streams, and keeps NAT bindings open. */
export const tcpKeepAlive = {
  idleMs: 60_000,
  intervalMs: 15_000,
  probesMax: 4,
} as const;
