export const upstreamLimits = {
  /**
   * The maximum number of UDP requests that are retained until the server next sends a message, so that they can fail
   * over to another instance if the server turns out to be down.
   */
  unheardRequestsMax: 64,
  /** The maximum number of messages that wait while the TCP connection to a server is being opened. */
  waitingMessagesMax: 1_024,
  /** The maximum number of TCP connections that applications may hold open to the peer. */
  connectionsMax: 256,
  /** The number of connections that each remote server adds to `connectionsMax`. */
  connectionsPerServer: 2,
  /** The time without traffic after which an incoming or outgoing TCP connection is closed. */
  connectionIdleMs: 660_000,
  /** The interval at which a server's host name is resolved again. It is also resolved when the server is down. */
  resolveIntervalMs: 30_000,
  /** The number of cached host names of other peers' applications. At this size, the cache is cleared. */
  namesKeptMax: 4_096,
  /** Attempts to find one port that is free for UDP and TCP. */
  portAttempts: 16,
} as const;
