export const keyLimits = {
  /** The capacity of the cache of routing-key digests. The cache has two generations, each of this size. */
  digestsRemembered: 16_384,
  /**
   * The longest key that a `BoundedCache` stores, in UTF-16 units. A longer routing key is hashed each time it is used.
   */
  rememberedKeyLengthMax: 256,
  /** The longest routing key that becomes the name of a module's session, in UTF-16 units. A longer one still selects the session. */
  keyTextCharactersMax: 256,
} as const;

/** Limits of the conversion of telephone numbers. */
export const numberLimits = {
  /**
   * The capacity of the cache of converted telephone numbers. The cache has two generations, each of this size. A number
   * that has left it is converted again.
   */
  conversionsRemembered: 4_096,
} as const;

/** Limits of the table that tracks SIP requests until their final response, for the response metrics. */
export const openRequestLimits = {
  /**
   * The number of pending requests that are tracked. Further ones are counted in `sailring_requests_uncounted_total`.
   */
  openMax: 65_536,
  /**
   * The number of slots in the pending-request table that one request can hash to. If all are in use, it is not
   * tracked.
   */
  slotsPerRow: 8,
} as const;

/** Detection of a stall of the whole process. */
export const pauseLimits = {
  /**
   * The shortest pause of the process that counts as a stall. Gossip needs at least 2.5 s to declare a peer dead, so
   * after a pause this long the peer's sessions may have failed over.
   */
  stallMs: 2_500,
  /**
   * After a stall, the peer treats incoming messages as stale until it has emptied its sockets, but at most for this
   * long.
   */
  resumingMsMax: 2_000,
} as const;

/** Limits of the rate limiters for each source, for SIP and HTTP. */
export const sourceLimits = {
  /**
   * The number of source addresses whose rate limit bucket is cached. The cache has a current and a previous table,
   * each of this size.
   */
  sourcesRemembered: 65_536,
} as const;

export const transactionTimeouts = {
  /** The maximum duration of a SIP transaction other than a ringing INVITE: 64 times T1. */
  timeoutMs: 32_000,
  /** The maximum time that an INVITE may ring. It exceeds Timer C (RFC 3261 section 16.6). */
  inviteTimeoutMs: 200_000,
} as const;

export const warningLimits = {
  /** The warnings and errors of one kind that are logged per second. The rest are only counted. */
  logLinesPerSecond: 5,
  /** The shortest interval between two warnings that the same limit is reached. */
  limitWarningMs: 60_000,
  /** A mistyped word longer than this gets no "did you mean" suggestion. */
  suggestionLengthMax: 64,
} as const;
