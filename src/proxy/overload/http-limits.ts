/** The parameters with which new HTTP sessions avoid a slow instance. See `http-windows.ts`. */
export const httpSteeringLimits = {
  /** The difference between two response times that is too small to matter. */
  toleranceMs: 250,
  /** An instance is not slow unless this many requests wait at it. */
  waitingMin: 2,
  /** A slow instance gets its next new session after at most this time, so that its recovery is noticed. */
  probeMs: 2_000,
  /** The number of recent responses over which the error rate of an instance is averaged. */
  errorSamples: 64,
  /** Two error rates differ if they are further apart than this, plus `errorDeviations` standard deviations. */
  errorTolerance: 0.03,
  errorDeviations: 3,
  /** The number of consecutive errors after which an instance with more errors takes no waiting request from another. */
  errorsInRowMax: 5,
} as const;

/**
 * The parameters with which a peer recognises a growing queue at an HTTP server. See `queue-growth.ts`. Shares refer to
 * the clients' patience.
 */
export const queueGrowthLimits = {
  /** The number by which lost requests must outnumber responses, and by which the queue must have grown. */
  lossesMin: 5,
  /** The losses must continue for this long, because an interrupted batch ends all at once. */
  losingMs: 100,
  /** In a stall they must continue for `stallMs`, at `stallFactor` times the rate of the `intervalSamples` earlier requests. */
  stallMs: 1_000,
  stallFactor: 1.25,
  intervalSamples: 128,
  /** The number of hash values by which requests are grouped into kinds. */
  kinds: 251,
  /** A stalled server is assumed to serve all arrivals, up to this multiple of that rate. */
  headroomFactor: 4,
  /** The number of steps and lost requests together, because a short rise may be chance. */
  evidenceMin: 17,
  /** A client that leaves sooner than this has changed its mind, as a type-ahead search does. */
  patienceMsMin: 500,
  /** Response times must have risen in `stepsMin` steps of `stepFactor`, from above `firstStepShare` to above `lastStepShare`. */
  stepsMin: 3,
  stepFactor: 1.15,
  firstStepShare: 0.15,
  lastStepShare: 0.6,
  /** The weight of one response in the usual response time, which the last step must exceed twice over. */
  usualWeight: 1 / 16,
} as const;

/** The parameters of the concurrency limit of an overloaded HTTP server. Shares refer to the clients' patience. */
export const concurrencyLimits = {
  /** The response time for which the limit aims, unless the server needs longer without a queue. */
  targetShare: 0.2,
  /** Two response times differ if one exceeds the other by this factor. */
  differenceFactor: 1.25,
  /** The least number of responses by which one size of the limit is judged. */
  roundResponsesMin: 4,
  /** The number of rounds in a row that may miss the target before the server must drain. */
  missedRoundsMax: 2,
  /** While the server drains, the limit is its former size divided by this. */
  drainDivisor: 8,
  /** The limit ends when no request has waited for this long, or for twice the patience. */
  calmMs: 10_000,
  /** After a stall, this time applies instead until two rounds have missed the target, since one may be chance. */
  stallCalmMs: 500,
  /** The limit is lifted if the server has not responded for this long, or for four times the patience, beyond its backlog. */
  silenceMs: 60_000,
  /** The newest waiting request goes first unless it has waited for this long. */
  freshShare: 0.1,
  /** One in so many requests is the oldest of those whose clients have stayed for longer than the others. */
  oldestEvery: 4,
  /** The share of `timeouts.responseMs` for which a request may wait, unless `timeouts.queueMs` is longer. */
  waitShare: 0.5,
} as const;
