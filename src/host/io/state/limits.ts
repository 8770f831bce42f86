/** Limits for `dataDir`, where a peer stores the cluster state and gossip keys that were changed at runtime. */
export const stateFolderLimits = {
  /** The number of damaged files that are kept for inspection. Above it, the oldest is overwritten. */
  setAsideMax: 5,
  /** The first delay before a failed write is retried. The delay doubles up to `retryMaxMs`. */
  retryMinMs: 1_000,
  retryMaxMs: 60_000,
  /**
   * The longest time that a peer waits for the disk when it starts, saves a change or stops. After that, the peer
   * continues without waiting and counts a failure with the reason `timeout`.
   */
  diskTimeoutMs: 5_000,
} as const;
