export const upstreamTlsLimits = {
  /** The interval at which the CA and certificate files are read again. */
  refreshIntervalMs: 5_000,
  /** The shortest interval between two log lines about the same server and the same cause. */
  failureLogMs: 60_000,
  /** The number of combinations of server and cause for which the last log line is remembered. */
  failuresRemembered: 1_024,
  /** The time that a TLS 1.3 server gets to reject the peer's certificate before SIP messages are sent to it. */
  rejectionMs: 200,
} as const;
