/** Limits of the tables that peers share. Each table names its own maximum size. */
export const tableLimits = {
  /** The number of hosts that keep the shard of an instance, in a cluster of at most `smallClusterHosts` hosts. */
  smallClusterCopies: 3,
  smallClusterHosts: 8,
  /** The number of hosts that keep the shard of an instance in a larger cluster. */
  copies: 2,
  /** The number of shards over which entries without an instance are spread. All peers must agree on it. */
  hashedShards: 64,
  /** The longest time for which a change that is not urgent waits for others, so that they share a frame. */
  batchMs: 100,
  /** The interval at which a peer compares its shards with other keepers. */
  compareMs: 2_000,
  /** The number of digests into which a shard is divided. A repair sends all entries of the buckets that differ. */
  buckets: 256,
  /** The size above which no further entry is added to a frame, and the pause before the next frame to that peer. */
  frameCharactersMax: 32_768,
  framePauseMs: 5,
  /** The number of shards whose bucket digests fit into one frame. */
  shardsPerFrame: 8,
  /** The interval at which entries expire, and at which a handover without an acknowledgement is repeated. */
  sweepMs: 1_000,
  /** The time for which a peer keeps an acknowledged entry, in case the keeper dies before it has passed it on. */
  acknowledgedMs: 10_000,
  /** The number of entries of one table that each sweep checks for expiry. */
  sweepEntries: 20_000,
  /** The time for which a tombstone is kept. It covers the retransmissions of a SIP transaction (RFC 3261 timer B). */
  tombstoneMs: 32_000,
  /** The time for which a tombstone is kept while a peer is away, because that peer may still have the entry. */
  awayTombstoneMs: 3_600_000,
  /** The time after which a peer that is stalled or out of reach counts as absent. */
  absenceMsMin: 32_000,
  /** The time for which the tombstones of the entries that an absent peer can have are retained. */
  absenceMsMax: 7 * 86_400_000,
  absentPeersMax: 1_024,
  /**
   * The time that peers get to notice a new keeper and to send it the entries that they still have to hand over. A copy
   * also waits this long for a neighbour that has no link or cannot confirm the copy.
   */
  catchUpMs: 3_000,
  /** The longest time for which a peer waits for a linked neighbour to complete a copy. */
  copyMsMax: 30_000,
} as const;
