/** How a process divides its file descriptor limit (RLIMIT_NOFILE). */
export const descriptorLimits = {
  /** The share of the file descriptor limit that is reserved for links, gossip, the admin server, DNS and files. */
  reserveShare: 0.25,
  /** The minimum number of file descriptors that stay free for links, gossip, the admin server, DNS and files. */
  reserveMin: 32,
  /** The maximum number of file descriptors that stay free for links, gossip, the admin server, DNS and files. */
  reserveMax: 1_024,
  /** SIP and HTTP client connections together may use this share of the file descriptors that are not reserved. */
  clientShare: 0.75,
  /**
   * Upstream HTTP and outgoing SIP connections together may use this share of the file descriptors that are not
   * reserved.
   */
  outgoingShare: 0.5,
  /**
   * SIP DNS lookups and ENUM lookups, which open a socket per query, may each use this share of the reserved
   * descriptors.
   */
  dnsShare: 0.25,
  /** Shortest interval between two counts of the open descriptors. */
  recountIntervalMs: 1_000,
  /** The shortest interval between two warnings that the file descriptor limit is reached. */
  warningIntervalMs: 60_000,
  /** The time for which `sailring status` shows that the limit was reached. */
  noticeMs: 60_000,
} as const;

export const writeFailureLimits = {
  /** The interval at which a peer checks whether a file that it could not write has become writable. */
  checkMs: 2_000,
} as const;
