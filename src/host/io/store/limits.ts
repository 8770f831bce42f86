/** Limits for the connections to the database of `application.store`. */
export const storeDriverLimits = {
  /** The number of connections from one process to PostgreSQL: for commits, for loads, and for everything else. */
  connectionsMax: 3,
  /** An attempt to connect to PostgreSQL fails after this time. */
  connectTimeoutMs: 3_000,
  /** An operation fails if another client holds a lock for this long. */
  lockTimeoutMs: 4_000,
  /** An operation without a reply fails after this time, and its connection to PostgreSQL is closed. */
  replyTimeoutMs: 5_000,
  /** The same for the operation that creates a store or adds a revision to it, which reads every session. */
  upgradeTimeoutMs: 600_000,
  /** An unused connection to PostgreSQL is closed after this time, before a firewall would silently drop it. */
  idleTimeoutMs: 30_000,
  /** The number of sessions from which PostgreSQL writes an import's batch, or reads an export's, together instead of one by one. */
  bulkSessionsMin: 32,
  /** The interval at which an operation tries again to get the write lock of a SQLite file. */
  lockPollMs: 1,
} as const;
