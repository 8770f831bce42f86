/** Limits and thresholds of the cluster overview, which `sailring status` and the dashboard show. Those of a single check are in its file. */
export const overviewLimits = {
  /** The interval at which a peer looks for state changes. */
  tickMs: 1_000,
  /** The interval at which a peer reads its request counters and looks for split routing keys. It must divide `historyStepMs`. */
  sampleMs: 5_000,
  /** The period that rates, error ratios and response times cover. */
  windowMs: 20_000,
  /** The period over which calls are judged if `windowMs` holds too few of them. */
  longWindowMs: 120_000,
  historyStepMs: 10_000,
  historyMs: 900_000,
  /** The number of history rows that one process keeps for the cluster. It normally has about 270. */
  sharedRowsMax: 10_000,
  /** The longest time for which the history repeats the last complete count of calls in place of incomplete ones. */
  repeatedCallsMsMax: 60_000,
  /** The number of most recent events that a peer keeps. */
  eventsMax: 100,
  /** The number of oldest calls that are listed for a draining instance. */
  listedCallsMax: 10,
  /** The time that another peer gets to send its report. */
  reportTimeoutMs: 1_500,
  reportBytesMax: 4_194_304,
  /** The shortest time for which a gathered overview is reused. */
  cacheMsMin: 1_000,
  /** A large cluster reuses its overview longer, by this time for each row of traffic in the reports. */
  cacheMsPerRow: 0.05,
  /** A link counts as down after this time. A peer that has just died is reported by gossip instead. */
  linkDownMs: 3_000,
  /** The number of requests from which the share of failures is meaningful. */
  judgedRequestsMin: 10,
  /** An instance is failing if this share of its requests gets a 5xx or no response. */
  failedRatio: 0.2,
  /** An instance is failing if it rejects this share of its calls, with any status but those for busy or cancelled. */
  rejectedRatio: 0.9,
  /** The number of responses from which response times are meaningful. */
  judgedResponsesMin: 5,
  /** An instance can be slow only if most of its responses take longer than this. It is a histogram bound. */
  slowMs: 200,
  /** An instance is slow if it takes this many times as long as the others of its pool. */
  slowFactor: 4,
  /** A SIP server is slow from this mean response time on, because clients then retransmit (T1, RFC 3261 section 17.1.2.2). */
  slowSipMs: 500,
  /** The cluster has a warning, and the dashboard shows its errors in red, from this share of failed requests on. */
  manyErrorsRatio: 0.05,
  /** The number of peers that export the problems of the cluster as metrics. Each of their scrapes queries all peers. */
  problemExportersMax: 3,
} as const;
