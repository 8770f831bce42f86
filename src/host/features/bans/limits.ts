/** Limits of the protection against password guessing. */
export const banLimits = {
  /** The number of automatic bans and reported guessers. Above it, the oldest ends early. */
  automaticMax: 10_000,
  /** The number of manual bans. A further one is rejected. */
  manualMax: 10_000,
  /** The longest duration of a manual ban that has one. */
  manualMsMax: 31_536_000_000,
  /** The shortest prefix of a manual ban, so that a mistyped one cannot lock everybody out. */
  prefixBitsMin: 8,
  /** The number of requests with credentials, of nonces and of connections that a process matches with later messages. */
  attemptsMax: 16_384,
  /** The number of failures, and of shared nonces that a process stores. */
  eventsMax: 50_000,
  /** The time for which all peers recognise a nonce. Kamailio accepts its nonces for as long. */
  nonceMs: 300_000,
  /** The number of nonces in one request. With automatic bans, a request with more gets 400. */
  noncesMax: 8,
  /** The number of logins, each an account at a source, that a process stores. */
  loginsMax: 200_000,
  /** A login is remembered for this long after its last REGISTER, which covers an office that closes for a week. */
  loginMs: 864_000_000,
  /** The interval at which a process reports the same login again. */
  loginRenewalMs: 600_000,
  /** The number of accounts that must fail at a source before it is banned as a whole. */
  sourceAccountsMin: 4,
  /** The number of 403s to requests other than REGISTER that count as one failure for a default ban. */
  forbiddenPerFailure: 10,
  /** The number of phones that are remembered for one login. */
  phonesMax: 8,
  /** The number of characters of an account name that are stored and shown. */
  accountCharactersMax: 64,
  /** The time for which a failure with an unknown nonce waits for that nonce, or for a login of its phone. */
  waitMs: 2_000,
  /** The shortest interval between two log lines about the same guesser. */
  reportMs: 60_000,
  /** The age of a default ban at which the first attempt passes it. */
  firstPauseMs: 2_000,
  /** The pause after an attempt, as a multiple of the ban's age. */
  pauseGrowth: 4,
  /** The longest pause. A client retransmits its request for 32 s (RFC 3261 section 17.1.2.2), and so meets a turn. */
  pauseMsMax: 30_000,
  /** The number of the latest attempts under a default ban with which a waiting client is compared. */
  recentAttemptsMax: 4,
} as const;

/** The defaults of `sip.protection.ban`. Where nothing is banned, `failures` and `withinMs` select the sources that are logged. */
export const banDefaults = { failures: 10, withinMs: 600_000, forMs: 3_600_000 } as const;
