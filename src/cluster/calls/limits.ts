/** Limits of the table that tracks the calls of the instances. A drain waits for the calls in this table to end. */
export const dialogLimits = {
  /** The maximum number of calls that one peer tracks, and also of ended ones. Above it, the oldest call is evicted. */
  callsMax: 262_144,
  /** The length to which the Call-ID of a tracked call is truncated. It is kept only to be shown during a drain. */
  callIdCharactersMax: 128,
  /** The maximum size of the tags, Contact and route set that a probe needs. A call with larger ones is never asked about. */
  pathCharactersMax: 2_048,
  /** The maximum number of INVITEs or dialogs of one call. Above it, those that have ended are forgotten first. */
  forksMax: 16,
  /** The time after a provisional response in which further ones are not recorded, and for how many INVITEs. */
  ringingRefreshMs: 10_000,
  ringingMax: 65_536,
  /** The rate and the burst at which a peer shares changes of calls at once although they could wait for a batch. */
  promptWritesPerSecond: 10,
  promptWritesBurst: 100,
  /** The number of ACKs and BYEs that a peer keeps until the table reflects them, and for how long; see `lost-records.ts`. */
  keptRequestsMax: 65_536,
  keptRequestMs: 32_000,
  /** The time after which such a request no longer waits for a batch, if a peer has been lost. */
  batchOverdueMs: 1_000,
  /** The maximum length of the Call-ID and the tags of such a request. */
  keptCharactersMax: 512,
  /** The maximum number of entries about restarts and outages, of which each instance has four, and two for each host. */
  historyMax: 65_536,
  /** The longest time between two hosts' reports of a closed port that together prove a restart. */
  closedReportsApartMs: 5_000,
  /** The time for which the record of an adopted server shows that it has had no outage. */
  adoptedMs: 2_500,
  /** The interval at which the owner of a shard renews the entries that show that the shard is complete. */
  historyRenewalMs: 3_600_000,
  /** The maximum number of recently challenged calls that are remembered for one transaction timeout. */
  challengedMax: 65_536,
  /** The time for which a challenged call still counts on its trunk, while its INVITE is repeated with credentials. */
  trunkChallengeMs: 1_000,
  /** The time after which a ringing call is considered ended. It exceeds Timer C (RFC 3261 section 16.6). */
  earlyMs: 200_000,
  /** The time after which a confirmed call is considered ended if neither a request nor a probe has renewed it. */
  confirmedMs: 86_400_000,
  /**
   * The number of calls for which the peer remembers that a client reconnected on another flow. Above it,
   * the oldest are forgotten, and requests for them go to their original flow again.
   */
  movedFlowsMax: 32_768,
  /** The number of such clients in one call. Above it, the one that moved first is forgotten. */
  movedPartiesMax: 4,
  /**
   * The number of clients with a registered WebSocket that one peer keeps for the cluster, and of replaced WebSockets.
   * Above it, the oldest are forgotten, and a new REGISTER no longer moves their calls.
   */
  registeredFlowsMax: 131_072,
  /** The number of a client's latest flows that are kept in case their registrations arrive out of order. */
  clientFlowsMax: 4,
} as const;

/** Limits of the probes that ask a server whether it still has a call. */
export const probeLimits = {
  /** Each step of an audit visits at most so many calls of an instance, and sends its server at most so many probes. */
  stepMs: 100,
  callsPerStep: 200,
  probesPerStep: 8,
  /** The pause after a round through all calls of an instance. */
  roundPauseMs: 1_000,
  /** The silence after which a call is asked about: ordinarily, and while it is in doubt. */
  silenceMs: 300_000,
  doubtedSilenceMs: 20_000,
  /** The time for which calls stay in doubt after an outage. Asterisk confirms an ended call for 32 s. */
  doubtMs: 45_000,
  /** The same time without probes. It lets another server answer the callers that have reached it during the outage. */
  unprobedDoubtMs: 4_000,
  /** The fraction of a trunk's `callsMax` from which its calls are in doubt. */
  trunkShare: 0.9,
  /** The time after which a probe without a response is repeated. */
  retryMs: 10_000,
  /** The time for which a response is awaited. A transaction ends after 32 s (RFC 3261 section 17.1.2.2). */
  responseMs: 40_000,
  /** The time after the return of a peer in which the keepers compare their shards with it. */
  informedMs: 5_000,
  /** The time by which a refresh may be late. If one was missed, the next is due just when the session timer expires. */
  refreshGraceMs: 5_000,
  /** The time for which the port of a remote server, or of a peer's own, must stay closed before its calls end. */
  portClosedMs: 90_000,
  ownPortClosedMs: 5_000,
  /** The time for which the name of a server and the CSeq numbers of a trunk are remembered. */
  factMs: 2_592_000_000,
  /** The shortest time between two changes of a server's name. */
  factChangeMs: 10_000,
  /** The time between two steps that shows that this process was paused. */
  stalledMs: 5_000,
  /** The silence after which `sailring status` warns of a call that fills a limit or holds up a drain. */
  unconfirmedMs: 3_600_000,
} as const;

/** Limits of `sailring calls`. */
export const callQueryLimits = {
  /** The number of calls that are listed, the oldest first. All matching calls are counted, checked or forgotten. */
  listedMax: 200,
  /** The time for which the reply of another peer is awaited, and its maximum size. */
  replyMs: 3_000,
  replyBytesMax: 16 * 2 ** 20,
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
  /** The fraction of `callsMax` below which an instance that reached that limit receives calls again. */
  freeShare: 0.95,
} as const;
