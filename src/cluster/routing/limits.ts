export const stampLimits = {
  /**
   * The number of cached signatures of cookies, Paths and flow tokens. The cache has a current and a previous table,
   * each of this size.
   */
  signaturesRemembered: 16_384,
  /**
   * The number of calls whose signatures are cached, in each of the cache's two tables (current and previous). A call
   * is set up within seconds, and signing again for its later messages is cheaper than caching every call.
   */
  callsRemembered: 512,
  /** The number of instance names whose encrypted form is cached, in each of the cache's two tables. */
  opaqueNamesRemembered: 4_096,
  /** The longest text in bytes (kind, value and Call-ID) that is signed directly. A longer one is hashed first. */
  signedTextBytesMax: 8_192,
} as const;

/** The name of the session cookie that an embedded module sets for a client without a routing key. */
export const moduleCookie = 'SAILRING';

/** The choice of the instances that a request tries. */
export const candidateLimits = {
  /** The number of instances that are tried for one request before it is rejected. */
  candidatesMax: 3,
  /**
   * The longest time in ms for which an instance counts as gone because it has returned a request undelivered. This
   * gives the instance's peer time to announce the failure by gossip.
   */
  returnedGoneMs: 2_000,
} as const;
