/** The timing of ring rebuilds after membership changes. */
export const ringChangeLimits = {
  /** Joins and weight changes are applied once no further change has arrived for this many ms. */
  quietMs: 100,
  /** The longest time in ms that a change waits, even if more changes keep arriving. */
  waitMsMax: 500,
  /**
   * When another peer has routed a request with a ring version that this peer does not know, this peer extends the
   * period in which peers may disagree about routing. It does so at most once in this many ms.
   */
  otherRingMs: 1_000,
} as const;

/** The timing of the ramp-up (slow start) of an instance that joins a running cluster. */
export const rampUpLimits = {
  /** Instances that start within this many ms of each other count as one cluster start and skip the ramp-up. */
  togetherMs: 30_000,
  /**
   * The shortest interval in ms between two announced weight increases, because each one is gossiped. Shorter ramp-up
   * steps are combined.
   */
  stepMsMin: 1_000,
} as const;

/** The detection of the minority side of a network partition. */
export const quorumLimits = {
  /** Members that fail within this many ms of each other count as lost in the same partition. */
  lostTogetherMs: 60_000,
  /** The time for which a peer with seeds waits for another member before it serves alone. */
  joinWaitMs: 3_000,
} as const;

export const ringLimits = {
  /** The virtual nodes of a member of weight 1. Each one yields four points on the ring. */
  vnodesPerWeight: 160,
  /**
   * The approximate maximum length of the list of names for weighted round robin. Weights are rounded to fit this
   * length.
   */
  turnsMax: 1_000,
  /** The number of recent rings that are cached, because building one is slow. */
  keptMax: 4,
  /** The number of members whose points are cached. A member of weight 1 takes 2.5 KB. */
  membersCachedMax: 4_096,
  /** A lookup of more successors than this marks the members that it has found in a table. */
  searchedOwnersMax: 16,
  /** The number of pool names whose tag is cached. */
  poolTagsMax: 4_096,
} as const;
