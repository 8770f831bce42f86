/** Limits on accepting a SIP or HTTP connection. */
export const acceptLimits = {
  /** The total time for the PROXY header, the TLS handshake and the upgrade to a SIP WebSocket. */
  handshakeTimeoutMs: 10_000,
  /** The maximum size of a version 2 PROXY header, including its extensions. */
  proxyHeaderBytesMax: 2_048,
  /** The interval at which TLS files are checked for changes. */
  certificateRefreshMs: 5_000,
} as const;

/** In each period, a listener logs the failed TLS handshakes of this many sources for each reason. */
export const handshakeLogLimits = { sourcesMax: 5, periodMs: 60_000 } as const;
