/** Limits of affinity leases, which keep a routing key in use at its instance when the ring changes. */
export const leaseLimits = {
  /**
   * The maximum number of routing keys in use that are tracked for one instance. Above it, the oldest key without calls
   * is evicted, and its sessions may be split between instances when the ring changes.
   */
  keysMax: 262_144,
  /** The maximum number of leases that a peer stores. Further routing keys follow the ring. */
  leasesMax: 262_144,
  /** The time for which a routing key stays in use after its last answered call. */
  emptyMs: 32_000,
  /** The time for which a routing key stays in use after an HTTP request. */
  sessionMs: 300_000,
  /** The interval at which all routing keys in use are reviewed. */
  scanMs: 60_000,
  /** The delay after which an owner corrects what another peer has published about its instance. */
  reviewDelayMs: 1_000,
  /** The time for which the answer to a query for a routing key is reused, and the number of such answers. */
  answerMs: 2_000,
  answersMax: 16_384,
  /** The number of routing keys of relayed INVITEs that a peer remembers in each of two generations. */
  relayedKeysMax: 8_192,
  /** The time after the offer of a lost call in which further lost calls with its routing key go to the same instance. */
  offeredMs: 8_000,
  /** The rate of such offers at one peer. */
  offersPerSecond: 50,
  /** The number of the latest ringing or moved calls of a routing key that a peer remembers. One is enough to keep the key in place. */
  ringingCallsMax: 8,
  /** The time after which a rejected call tries once more to move its routing key. */
  moveRetryMs: 100,
  /** The interval at which what is published about a routing key is renewed. */
  repeatMs: 120_000,
  /** The time after which a lease that was not repeated expires. It is longer than a peer needs to restart. */
  lifeMs: 600_000,
  /**
   * The number of ring successors that are queried for whether they have a routing key in use, while gossip spreads a
   * ring change.
   */
  holdersAsked: 3,
  /** The number of routing keys that are scanned without a pause, and the length of the pause between two batches. */
  batchKeys: 500,
  batchPauseMs: 5,
} as const;

/** Limits of the table that keeps a routing key at the server at which its phones are registered. */
export const registrationLimits = {
  /** The maximum number of routing keys with a registration. Further routing keys follow the ring. */
  keysMax: 262_144,
  /** The number of most recent REGISTER requests whose response is guaranteed to be recognised. */
  pendingMax: 32_768,
  /** The lifetime of a binding for which the registrar states none (RFC 3261 section 10.2.1.1). */
  defaultSeconds: 3_600,
  /** The longest time for which one REGISTER keeps its routing key. */
  expiresSecondsMax: 604_800,
  /** The number of peers that send each registration to a peer whose link has come up. */
  senders: 2,
} as const;

export const pinLimits = {
  /** The maximum number of spellings that follow the pin of a merged routing key. The oldest makes room. */
  pinnedSpellingsMax: 16_384,
} as const;

/** Limits of long-lived connections: WebSockets, event streams and gRPC streams. */
export const connectionLimits = {
  /** The interval at which a peer with open connections checks whether any is due to close. */
  checkIntervalMs: 250,
  /** The time after which a gRPC call counts as a stream. */
  grpcStreamMs: 3_000,
  /** The time from the start of a drain to the closing of the first room, in which all peers learn of the drain. */
  drainDelayMs: 1_000,
  /** The time over which a drain closes the rooms. A short `drainQuietMs` or `drainTimeoutMs` reduces it. */
  drainSpreadMs: 20_000,
  /** The default of `drainStreamsMs`. It equals the time that a server has for its response by default. */
  drainStreamsMs: 60_000,
  /** The age from which a browser's event stream counts as a subscription, for which a shutdown does not wait by default. */
  browserStreamMs: 300_000,
  /** The time over which the rooms of a disabled or dead instance are closed. */
  disabledSpreadMs: 2_000,
  /** The shortest time over which rooms are closed. */
  spreadMsMin: 1_000,
  /** The time after which a connection that the instance with its calls rejected is closed to try that instance again. */
  returnMs: 3_000,
  /** The time that a connection gets to finish its current message and to close, before it is cut. */
  closeMs: 3_000,
} as const;
