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
  /** The number of requests with credentials, and of challenges, that a process matches with later messages. */
  attemptsMax: 16_384,
  /** The number of failures, and of accepted retries, that a process stores. */
  eventsMax: 50_000,
  /** The number of failures of one source that are scored, and that one process reports at once. */
  sourceFailuresMax: 2_000,
  /** The rate at which a process reports further failures of one source. */
  sourceFailuresPerSecond: 50,
  /** The number of logins, each an account at a source, that a process stores. */
  loginsMax: 200_000,
  /** A login is remembered for this long after its last REGISTER, which covers an office that closes for a week. */
  loginMs: 864_000_000,
  /** The interval at which a process reports the same login again. */
  loginRenewalMs: 600_000,
  /** The number of phones that are remembered for one login. */
  phonesMax: 8,
  /** A source with more logins than this is a front end or a carrier's NAT, and is never banned as a whole. */
  sparedMax: 1_000,
  /** The number of characters of an account name that are stored and shown. */
  accountCharactersMax: 64,
  /** A request answers a challenge if it follows within this time. */
  answerMs: 5_000,
  /** The time that a phone gets to retry before a failure counts that may be a mere re-challenge. */
  graceMs: 2_000,
  /** A source with more failures than this in their grace period gets no grace. */
  gracedMax: 200,
  /** This many doubtful failures count as one. */
  doubtfulPerFailure: 10,
  /** A phone with a wrong password fails at most this often in ten minutes. Up to here, `status` shows only a note. */
  phoneFailuresMax: 60,
  /** The time for which a server counts as working after it has accepted credentials. */
  acceptingMs: 60_000,
  /** The time for which a server counts as checking passwords after it has sent a challenge. */
  challengingMs: 600_000,
  /** The delay before new failures are scored, so that a flood is scored in batches. */
  scoreMs: 50,
  /** The shortest interval between two log lines about the same guesser. */
  reportMs: 60_000,
} as const;

/** The defaults of `sip.protection.ban`. Without that key, `failures` and `withinMs` select the sources that are logged. */
export const banDefaults = { failures: 10, withinMs: 600_000, forMs: 3_600_000 } as const;
