/** Limits of automatic certificates. Those of the orders stay below the rate limits of Let's Encrypt. */
export const acmeLimits = {
  /** The number of names in one certificate. */
  namesMax: 100,
  /** The interval at which a peer checks whether it has to act. */
  stepMs: 1_000,
  /** The time for which a peer leaves a due order to each peer whose turn comes first. */
  turnMs: 20_000,
  /** The time for which an order waits for all peers to have the same cluster state. */
  spreadMs: 10_000,
  /** The time after its start for which a peer waits for the other peers to list the same names. */
  rolloutMs: 600_000,
  /** The wait after an attempt starts here and quadruples, but grows by at most `retryStepMs` for each attempt. */
  firstRetryMs: 15_000,
  retryStepMs: 600_000,
  retryMsMax: 86_400_000,
  /** The number of waits that new settings may end in this period. A peer in a restart loop may have a new name each time. */
  shortenedMax: 6,
  shortenedMs: 86_400_000,
  /** The number of attempts after which a stored order is abandoned, because the CA may never complete it. */
  resumesMax: 12,
  /** The number of equal certificates that are ordered in this period, or in the lifetime of one if that is shorter. */
  duplicatesMax: 4,
  duplicatesMs: 7 * 86_400_000,
  /** The longest Retry-After that is obeyed. */
  retryAfterMsMax: 7 * 86_400_000,
  /** A peer that cannot store its attempts orders only after it has run for this time. */
  unstoredMs: 3_600_000,
  /** The time for a whole order and for one request, and the size of a response. */
  orderMs: 300_000,
  requestMs: 30_000,
  responseBytesMax: 65_536,
  /** The shortest interval at which a pending order is polled. */
  pollMs: 1_000,
  /** The number of times that a request is repeated after `badNonce`. */
  nonceRetriesMax: 10,
  /** The interval of requests for renewal information: by default, at least and at most (RFC 9773 section 4.3). */
  adviceMs: 6 * 3_600_000,
  adviceMsMin: 60_000,
  adviceMsMax: 86_400_000,
  errorCharactersMax: 400,
} as const;
