/** The defaults of sticky HTTP sessions. */
export const httpStickiness = {
  bekeyCookie: 'BEKEY',
  berouteCookie: 'BEROUTE',
  /** The Retry-After value of a 503 response. */
  retryAfterSeconds: 2,
} as const;

/** The limits of the stamp cookies of pools. */
export const poolCookieLimits = {
  /**
   * The number of pools, besides the default pool, for which one browser keeps stamps on one host. Each adds about 145
   * bytes to the Cookie header, and many servers reject a header line above 8 KiB.
   */
  poolsMax: 32,
  /** The number of pools for which a browser gets a hint cookie. */
  hintsMax: 8,
  /** The number of reserve cookies from which a browser gets no further tentative stamps. No response evicts them. */
  reservesMax: 8,
  /** The number of pools whose stamps one response deletes. */
  evictionsMax: 4,
} as const;

/** The limits of the cookies that list the stamps or the hints of several clusters. */
export const reserveCookieLimits = {
  /** The number of entries in one cookie. A pair of stamps takes about 110 bytes. */
  entriesMax: 3,
  /** The number of cookies of one name that are read. A browser sends one for each domain that has set it. */
  cookiesMax: 2,
} as const;

/** The heuristics for recognising an application's session cookie. */
export const applicationCookies = {
  /** A cookie value of at least this length may be a secret, and so probably identifies a session. */
  secretCharactersMin: 16,
  /** The assumed longest time that a browser stays open and keeps its cookies that have no expiry. */
  browserOpenSeconds: 2_592_000,
} as const;

/** Cookies with these names count as session cookies regardless of their value. */
export const httpSessionCookies: readonly string[] = [
  'JSESSIONID',
  'connect.sid',
  'PHPSESSID',
  'SESSION',
  'session',
  'sessionid',
  'sid',
  '_session_id',
  'ASP.NET_SessionId',
  '.AspNetCore.Session',
  'laravel_session',
];

/** The slow start of `least-connections`, which protects an instance that has just started. */
export const slowStartLimits = {
  /** The time in which the instance's share rises from its round-robin share to all new sessions. */
  durationMs: 30_000,
  /** Slow start applies while half of the instances have at least this many connections per weight at this peer. */
  connectionsMin: 16,
  /** Those instances must also have at least this multiple of the instance's connections per weight. */
  loadRatioMin: 4,
} as const;

/** The limits of requests that wait for a link or a detour to their instance's live peer. */
export const linkWaitLimits = {
  /**
   * The time for which requests wait. It is longer than gossip needs to confirm a failure. Once an instance has been
   * unreachable for this long, further requests do not wait.
   */
  waitMs: 8_000,
  /** The number of requests that wait at one peer. */
  requestsMax: 4_096,
  /** The number of times that a request is sent to the same instance again after a reset. */
  resendsMax: 2,
  /** The interval at which the peer checks the way to an instance for which requests wait. */
  checkIntervalMs: 20,
  /** The interval at which it checks an unreachable instance for which no request waits. */
  idleCheckIntervalMs: 250,
} as const;

/** The limits of a response that is held back while its request is retried. A larger one goes to the client. */
export const statusRetryLimits = { bodyBytesMax: 65_536, chunksMax: 256 } as const;

/** The limits of the rooms of long-polling clients. */
export const pollLimits = {
  /** The time after which a request without a response counts as accepted. A server rejects a request sooner. */
  acceptedMs: 1_000,
  /** The time for which a routing key stays active after a response, in which the client sends its next poll. */
  lingerMs: 10_000,
  /** The number of rooms that one peer tracks. */
  roomsMax: 65_536,
  /** The interval at which a peer with such rooms checks them. */
  checkIntervalMs: 500,
} as const;

/** The limits of the search for a routing key in a JSON request body. */
export const bodyKeyLimits = {
  /** The number of bytes at the start of a body that are searched. */
  bytesMax: 1_048_576,
  /** The memory of all searched bodies at one peer that are larger than `httpLimits.replayBytesMax`. */
  bufferedBytesMax: 134_217_728,
  /** With bounded load, the number of characters at the start of the value that form the routing key. */
  prefixCharacters: 256,
} as const;

/** The limits of `takers.ts`. */
export const takerLimits = {
  /** The weight that a server needs to take another server's waiting requests, relative to that server's weight. */
  weightRatioMin: 0.5,
} as const;
