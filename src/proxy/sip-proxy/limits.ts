export const pipelineLimits = {
  /** The default of `sip.failover.responseMs`. */
  responseMs: 2_500,
  /** The number of recent requests that are stored as received, so that they can be rerouted if delivery fails. */
  recentRequestsMax: 128,
  /** The number of in-dialog requests for connections at other peers that are stored in case they are returned. */
  returnableRequestsMax: 2_048,
  /** The number of times that one request may be returned undelivered before it is rejected. */
  returnsMax: 8,
  /** The number of requests that may wait for an ENUM response at the same time. */
  pendingRequestsMax: 1_024,
  /** The number of consecutive ENUM lookups that one request may wait for. */
  numbersPerRequestMax: 4,
  /**
   * A request with more of the cluster's own Via headers than this is a loop. Each pass that leaves the cluster and returns adds two.
   */
  ownViasMax: 10,
  /** The Retry-After value of the 503 response to an OPTIONS ping while this peer is not ready. */
  retryAfterSeconds: 5,
  /**
   * An outgoing request of more bytes than this is sent over TCP if the target accepts TCP (RFC 3261 section 18.1.1).
   */
  datagramBytesMax: 1_300,
  /**
   * The maximum number of SIP messages that wait until their `proxy-keep` values are replicated. Further messages are
   * sent without waiting.
   */
  replicationWaitsMax: 1_024,
} as const;

/** The times that apply to all waiting messages; see `waiting.ts`. */
export const waitLimits = {
  /** The resolution of the timeouts. */
  tickMs: 50,
  /** The default timeout. It only matters after a defect, because all I/O has shorter timeouts of its own. */
  timeoutMs: 30_000,
  /** A pause of the process that lasts longer than this restarts the timeouts. */
  pauseMs: 1_000,
  /** The interval at which a waiting call renews its reservation. It is well below `trunkCallLimits.reservationMs`. */
  renewalMs: 400,
} as const;

/** Limits of the soft transaction state, which gives a forwarded request failover and retransmission. */
export const forwardingLimits = {
  /** The number of transactions that a peer process keeps. Further requests are forwarded statelessly. */
  transactionsMax: 65_536,
  /** The memory for these transactions, including their messages. Further requests are forwarded statelessly. */
  bytesMax: 67_108_864,
  /** The estimated memory of one transaction without its messages. */
  overheadBytes: 640,
  /**
   * The least time without a response after which an outgoing request other than a new call goes to the next target.
   * Only one machine has a dialog, and the receiver of a non-INVITE request may not send 100 Trying in the first 3.5 s
   * (RFC 4320 section 4.1).
   */
  longSilenceMs: 8_000,
  /** The interval at which a call without a response checks its server's health, and for how long a call over UDP does. */
  silenceCheckMs: 250,
  hangCheckMs: 6_000,
  /** The time without a response after which the peer sends its own 100 Trying for a new call. */
  tryingMs: 1_000,
  /** The time after which `failFast` rejects a trunk's call that has had this 100 Trying if all servers of its pool seem dead. */
  promiseMs: 7_500,
  /** The number of times that a failure is repeated after that 100 Trying. It is small, because the source may be forged. */
  failureRepeats: 3,
  /** A target that was silent or unreachable is tried last for this long. */
  avoidedMs: 30_000,
  /** The number of such targets that a peer remembers. The cache has two generations of this size. */
  targetsRemembered: 1_024,
  /**
   * The number of calls for which a peer remembers a CANCEL, a failover or the target that responded. Each cache has two
   * generations of this size.
   */
  callsRemembered: 16_384,
  /** The number of unwanted dialogs of one abandoned attempt that the peer ends with a BYE. */
  forksMax: 8,
} as const;

/** Limits of the retries of calls that an instance has rejected. A retry that is rejected too costs one token. */
export const retryLimits = {
  /** The tokens that time and ordinary calls provide: one in each `tokenMs`, and `tokensPerCall` for an accepted call. */
  spareTokens: 3,
  tokenMs: 5_000,
  tokensPerCall: 0.05,
  /** The tokens that a retry earns if it succeeds. Retries therefore go on while one in six helps. */
  tokensPerSuccess: 5,
  /** The most tokens that successful retries can save up. */
  tokensMax: 30,
  /** An instance counts as working for this long after it has accepted a call. */
  workingMs: 10_000,
  /** The time for which calls to a callee are not retried after two working instances have rejected one. */
  calleeMs: 30_000,
  /** The number of such callees, and of instances, that a peer remembers in each of two generations. */
  remembered: 4_096,
} as const;

/** Limits of the last stage of a shutdown, in which a peer waits for the calls that ring through it. */
export const shutdownLimits = {
  /** The number of INVITEs without a final response that a peer tracks. Above it, the oldest is not waited for. */
  invitesMax: 131_072,
  /** The time for which the peer stays after a final response. It covers two retransmissions of that response. */
  lingerMs: 2_000,
  /** The time for which new calls over UDP are dropped, before they are rejected with 503. */
  silentMs: 2_500,
} as const;

/** Limits that keep one source, or all sources together, from exhausting a peer. */
export const admissionLimits = {
  /** The number of leading CR and LF bytes that are skipped to distinguish a response from a request. */
  lineBreaksSkippedMax: 16,
  /** The largest ratio between the size of the peer's own response to a UDP source and the size of the request. */
  amplificationMax: 1.5,
  /** The rate of emergency calls that an overloaded peer accepts. It is bounded, because any caller can claim one. */
  emergenciesPerSecond: 50,
  emergencyBurst: 100,
  /** The further rate that is shared among sources, so that one caller's false emergencies do not block real ones. */
  spareEmergenciesPerSecond: 25,
  /** The number of dropped stale requests whose retransmissions an overloaded peer recognises. A power of two. */
  staleRequestsRemembered: 65_536,
} as const;

/** The limits of named trunks and of their gateway probes. */
export const trunkLimits = {
  /** The number of source addresses whose trunk is cached. Any other address is matched against the networks again. */
  addressesCachedMax: 4_096,
  /** The time for which the sources from before a reload may cancel their ringing calls. */
  formerMs: 3_600_000,
  /** The number of reloads for which a peer remembers the previous sources. */
  formerMax: 16,
  /** The longest time for which a gateway that has sent Retry-After is tried last. */
  pauseMsMax: 300_000,
  /** The number of gateway addresses that can be in such a pause. */
  pausesMax: 4_096,
  /** A gateway is down if it sends no final response to a probe within this time, which allows four transmissions. */
  probeTimeoutMs: 4_000,
  /** A shorter `probeIntervalMs` is raised to this value, so that a mistaken unit cannot flood a carrier. */
  probeIntervalMinMs: 1_000,
  /** The time between the probes of one trunk and those of the next, unless their interval is too short for that. */
  probeSpacingMs: 5,
  /** The time after its start for which a worker process leaves the probes to the earlier processes of its peer. */
  takeOverDelayMs: 10_000,
} as const;

/** The limits of the DNS names in the `sources` of trunks. */
export const sourceNameLimits = {
  /** The pause between two rounds of lookups. The resolver's cache sends a query only when a record has expired. */
  refreshMs: 5_000,
  lookupsRunningMax: 4,
  /** The longest time for which a starting peer waits for the first lookups, before it opens its SIP listeners. */
  startWaitMs: 5_000,
  /** An address stays this long after its last renewal, because a name server may return only some addresses each time. */
  lingerMs: 3_600_000,
  /** The interval at which the entry of an address that lookups still find is written again. */
  renewalMs: 300_000,
  /** The time for which an address stays while no lookup of its name succeeds. */
  keptMs: 30 * 86_400_000,
  /** The number of addresses of one name, and of all names. */
  addressesMax: 256,
  entriesMax: 8_192,
} as const;

/** Limits of the state that keeps calls at their instance while a peer or link is slow. */
export const slowLinkLimits = {
  /** The number of requests from connections that may be held for unreachable instances. Further ones get 503. */
  heldMax: 4_096,
  /** The total size of these requests. */
  heldBytesMax: 16_777_216,
  /** The time after which a held request gets 503, and a CANCEL for an absent instance 481. It is shorter than the sender's own timeout of 32 s. */
  heldMsMax: 31_000,
  /** The interval at which held requests are routed again. */
  retryMs: 250,
  /** The time for which a request of an unknown transaction or call waits for a peer whose queries time out. */
  lookupWaitMs: 8_000,
  /** The number of timed-out lookups, of announced INVITEs, and of stray CANCELs that a peer remembers in each of two generations. */
  lookupsRemembered: 8_192,
  /** The time for which a peer can cancel a duplicate of an INVITE that it has diverted. */
  divertedMs: 32_000,
  /** The memory for these INVITEs. The oldest ones make room. */
  divertedBytesMax: 16_777_216,
  /** If the largest source occupies this much of that memory, its own oldest INVITEs make room first. */
  divertedSourceBytes: 4_194_304,
} as const;

/** The times and table sizes with which the `limits` of trunks are enforced. */
export const trunkCallLimits = {
  /** The size of the addresses, the Call-ID and the route set in an INVITE with a `callDurationMs`. */
  dialogBytesMax: 4_096,
  /** The longest time for which a call waits until `callsPerSecond` allows it. */
  pacingMsMax: 300,
  /** The time by which the second is longer for outgoing calls, because the network may bring two INVITEs closer together. */
  jitterMs: 20,
  /** The time for which a call waits at `callsMax`, so that the report of a call that has just ended can arrive. */
  recheckMs: 150,
  /** The number of times that a query about `callsMax` is repeated before the coordinator's successor gets it. */
  queryRepeatsMax: 3,
  /** The time for which an admitted call counts although the call tracker has not reported it. A waiting call renews it. */
  reservationMs: 1_000,
  /** The calls above a limit that only an emergency mark, or an emergency number that may be an extension, can get. */
  extraCallsMax: 2,
  /** The rate at which one process admits such calls for their mark. */
  markedCallsPerSecond: 0.2,
  /** The maximum number of requests that wait for a verdict in one process. */
  waitingMax: 4_096,
  /** The maximum number of admitted calls, and of rejected INVITEs, that one process remembers for a transaction timeout. */
  rememberedMax: 131_072,
} as const;
