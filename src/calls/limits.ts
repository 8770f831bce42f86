/** Limits of the table that tracks the calls of the instances. A drain waits for the calls in this table to end. */
export const dialogLimits = {
  /** The maximum number of calls that one peer tracks, and also of ended ones. Above it, the oldest call is evicted. */
  callsMax: 262_144,
  /** The length to which the Call-ID of a tracked call is truncated. It is kept only to be shown during a drain. */
  callIdCharactersMax: 128,
  /** The maximum number of INVITEs or dialogs of one call. Above it, those that have ended are forgotten first. */
  forksMax: 16,
  /** The time after a provisional response in which further ones are not recorded, and for how many INVITEs. */
  ringingRefreshMs: 10_000,
  ringingMax: 65_536,
  /** The maximum number of entries about restarts and outages, of which each instance has three, and two for each host. */
  historyMax: 65_536,
  /** The longest time between two hosts' reports of a closed port that together prove a restart. */
  closedReportsApartMs: 5_000,
  /** The interval at which the owner of a shard renews the entries that show that the shard is complete. */
  historyRenewalMs: 3_600_000,
  /** The maximum number of recently challenged calls that are remembered for one transaction timeout. */
  challengedMax: 65_536,
  /** The time for which a challenged call still counts on its trunk, while its INVITE is repeated with credentials. */
  trunkChallengeMs: 1_000,
  /** The time after which a ringing call is considered ended. It exceeds Timer C (RFC 3261 section 16.6). */
  earlyMs: 200_000,
  /** The time after which a confirmed call is considered ended although no BYE was seen. */
  confirmedMs: 86_400_000,
  /**
   * The number of calls for which the peer remembers that a client reconnected on another flow. With more
   * than twice as many, the oldest are forgotten, and requests for them go to their original flow again.
   */
  movedFlowsMax: 32_768,
  /** The number of such clients in one call. Above it, the one that has been silent for longest is forgotten. */
  movedPartiesMax: 4,
  /**
   * The number of clients with a registered WebSocket that one peer keeps for the cluster, and of replaced WebSockets.
   * Above it, the oldest are forgotten, and a new REGISTER no longer moves their calls.
   */
  registeredFlowsMax: 131_072,
  /** The number of a client's latest flows that are kept in case their registrations arrive out of order. */
  clientFlowsMax: 4,
} as const;

/** Limits of the call counts that peers exchange for `least-calls` and `callsMax`. */
export const callCountLimits = {
  /** The interval at which a peer reports to other peers the call counts that have changed. */
  reportIntervalMs: 1_000,
  /** The shortest interval between two reports of the calls on a trunk with `callsMax`. */
  trunkReportIntervalMs: 50,
  /** The number of new calls that such a report names. Further ones count twice until their reservation expires. */
  trunkReportNamesMax: 1_024,
  /** The interval at which a peer sends all of its call counts again, because a report can be lost. */
  repeatMs: 10_000,
  /** The time after which a count in the shared tables expires. It is renewed after half of that time. */
  sharedLifeMs: 600_000,
  /** The time after which a call count from another peer expires if that peer has not sent it again. */
  lifeMs: 32_000,
  /**
   * The maximum number of remote servers' calls that one peer tracks, including recently ended ones. Further calls are
   * not counted.
   */
  callsMax: 262_144,
  /** The number of remote servers' calls that are checked for expiry in each reporting interval. */
  batchCalls: 5_000,
  /** The fraction of `callsMax` below which an instance that reached that limit receives calls again. */
  freeShare: 0.95,
} as const;
