/** The parameters with which new HTTP sessions avoid a slow instance. See `http-windows.ts`. */
export const httpSteeringLimits = {
  /** The difference between two response times that is too small to matter. */
  toleranceMs: 250,
  /** An instance is not slow unless this many requests wait at it. */
  waitingMin: 2,
  /** A slow instance gets its next new session after at most this time, so that its recovery is noticed. */
  probeMs: 2_000,
} as const;

/** The parameters with which a peer recognises wasted work at an HTTP server. See `wasted-work.ts`. */
export const wastedWorkLimits = {
  /** The number by which lost requests must outnumber late responses. */
  lossesMin: 5,
  /** A client that leaves sooner than this has changed its mind, as a type-ahead search does. */
  patienceMsMin: 500,
  /** A response is late after this multiple of the usual response time of its kind, plus `toleranceMs`. */
  lateFactor: 1.5,
  toleranceMs: 250,
  /** Late responses show a queue if they have grown to this multiple of the first one, plus `toleranceMs`. */
  rampFactor: 1.25,
  /** The number of kinds of request that have their own usual response time. A power of two. */
  kinds: 128,
  /** The number of path segments that make up the kind of a request. */
  kindSegments: 3,
  /** The number of timely responses that a kind can save up or owe, and the number that a needless abort costs. */
  creditMax: 32,
  abandonPenalty: 4,
  /** The weight of one request in the mean response time of its kind. */
  meanWeight: 1 / 8,
  /** In each interval, a usual response time rises by this share of its distance from the mean. */
  driftIntervalMs: 10_000,
  driftShare: 1 / 32,
  /** The interval at which the client of a response is sampled, and the time for which a second client is remembered. */
  clientSampleMs: 50,
  clientMemoryMs: 60_000,
  /** The time constant of the measured throughput. */
  throughputMs: 5_000,
} as const;

/** The parameters of the concurrency limit of an overloaded HTTP server. Shares refer to the clients' patience. */
export const concurrencyLimits = {
  /** The queueing delay at the server for which the limit aims. */
  queueShare: 1 / 8,
  /** The smallest limit holds the requests that the server used to complete in this time. */
  smallestShare: 1 / 16,
  /** The limit opens if even its smallest size cannot bring the response time below this. */
  uselessShare: 0.6,
  /** The number of consecutive rounds in which the smallest size must miss its target if the limit has worked before. */
  missedRoundsMin: 3,
  /** A cut of the limit has had an effect if the response time has fallen below this share of its previous value. */
  effectShare: 0.8,
  /** The limit doubles if the target exceeds the response time by this ratio, and the response time has not risen. */
  roomRatio: 1.4,
  /** A target that the smallest limit misses rises to this multiple of the response time. */
  targetRaiseFactor: 1.5,
  /** The multiple of the smallest limit that tests a server which still responds to patient clients. */
  testFactor: 3,
  /** A limit opens to the requests that the server used to complete in this time. */
  openShare: 1.25,
  /** While most clients are served, that time is at most this multiple of a late response time. */
  openFactor: 4,
  /** Each response adds this many places to an open limit that is reached. */
  openGrowth: 2,
  /** An open limit has found a queue if the response time rises to this multiple of its lowest value. */
  riseFactor: 1.4,
  /** The least number of requests by which one size of the limit is judged. */
  roundRequestsMin: 4,
  /** The number of kinds of request that may pass the limit to test a silent server, including the lost kinds. */
  trialKindsMax: 8,
  /** The limit ends when no request has waited for this long, or for twice the patience. */
  calmMs: 10_000,
  /** An open limit also lasts for this many response times, in which a queue can still show. */
  openDelays: 6,
  /** The same time while responses are still late. */
  lateCalmMs: 60_000,
  /** The limit is useless if the server has not responded for this long, or for this multiple of the patience. */
  silenceMs: 60_000,
  silenceFactor: 4,
  /** The newest waiting request goes first unless it has waited for this long. */
  freshShare: 0.1,
  /** The share of `timeouts.responseMs` for which a request may wait, unless `timeouts.queueMs` is longer. */
  waitShare: 0.5,
} as const;
