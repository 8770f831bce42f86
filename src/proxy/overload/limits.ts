/** The limits of the window of unanswered requests that limits the new sessions of an overloaded instance. */
export const windowLimits = {
  /** The queueing delay at which a tight window keeps its instance: half of T1, so that clients do not retransmit. */
  queueMs: 250,
  /** The least queueing delay for an instance that rejects queued sessions itself. */
  queueMsMin: 50,
  /** Such an instance regains the whole of `queueMs` within this time. */
  queueRecoveryMs: 120_000,
  /** A window becomes tight only at this much more delay, which random arrivals at 80 % load rarely cause. */
  burstMs: 500,
  /** The silence of an instance makes its window tight only if this many requests are unanswered. */
  evidenceMin: 6,
  /** This many unanswered requests end the tolerance for bursts, unless the instance usually clears them in time. */
  burstRequests: 12,
  /** A window stays tight for this long after the last sign of overload. */
  holdMs: 3_000,
  /** It is a sign of overload if more than this many sessions are turned away for each one that is admitted. */
  turnedAwayRatioMin: 0.25,
  /** A tight window also stays tight while it is half full and its instance is busy for this share of the time. */
  saturatedShare: 0.85,
  /** The overload is lasting, and sessions are rejected, once they have arrived in excess for this long. */
  excessMsMin: 5_000,
  /** An excess that pauses for this long was a burst. The limit must also have worked for this long before it rejects. */
  excessGapMs: 1_500,
  /** A request without any response leaves the window after this time plus the target delay. */
  lostMs: 4_000,
  /**
   * Between these ages, a retransmission of a request that is queued at a late instance is dropped. They span the first
   * two retransmissions (RFC 3261 timers A and E).
   */
  absorbedAgeMsMin: 400,
  absorbedAgeMsMax: 2_000,
  /** The number of requests that one window tracks. Beyond it the oldest one is forgotten. A power of two. */
  requestsMax: 4_096,
  /** An instance rejects every session if it has rejected this many in a row, and accepted none for `holdMs`. */
  rejectionsInRowMin: 4,
  /** Calls avoid such an instance for this long after each rejection. It must be shorter than `holdMs`. */
  pauseMs: 2_000,
  /** The least number of places beyond a full window for favoured requests and the bystanders of a hot routing key. */
  favouredPlaces: 8,
  /** A routing key is hot if it had `hotKeyRepeats` of the last `recentKeys` sessions. A gate can name 8 keys. */
  recentKeys: 32,
  hotKeyRepeats: 4,
  /** A coordinator relaxes the gate of a shared window at most once in this time. */
  gateIntervalMs: 40,
  /** A coordinator repeats an unchanged gate at this interval, and the other peers apply it for `gateLifeMs`. */
  gateRefreshMs: 300,
  gateLifeMs: 1_000,
  /** The places beyond twice a full window for emergency calls. They are bounded, because any caller can claim them. */
  urgentPlaces: 32,
  /** The share of new sessions that an instance must reject after queueing them before its window shrinks. */
  rejectedShareMax: 0.25,
  /** The usual delay of an instance is revised after this time, once there are `periodSamples` responses. */
  periodMs: 10_000,
  periodSamples: 16,
  /** This many consecutive responses must be late before their delay can count as work of a fast or limited instance. */
  confirmingSamples: 3,
  /** The number of instances that a new session may try before it is rejected. */
  candidatesMax: 8,
  /** The size of the table in which a peer matches SIP requests with their responses. A power of two. */
  sipRequestsMax: 16_384,
  /** The number of neighbouring slots that a lookup in that table reads. */
  slotsPerRequest: 4,
  /** The Retry-After of a rejected REGISTER is spread between 1 s and this value. */
  retryAfterSecondsMax: 15,
} as const;

/** The limits of the queue in which new sessions wait at their ingress peer for room in a window. */
export const admissionQueueLimits = {
  /** A session gets 503 after this time. It falls between two retransmissions of an INVITE (RFC 3261 timer A). */
  waitMsMax: 10_000,
  /** The number of calls that may wait, and their total size. Other requests have as much room. Further ones get 503. */
  requestsMax: 4_096,
  bytesMax: 16_777_216,
  /** The interval at which waiting sessions are offered again, and the most that are offered at a time. */
  retryMs: 40,
  retriesMax: 128,
  /**
   * The share of a window that one peer may fill at a time. The gate of a shared window does not reflect a release
   * until the coordinator has responded.
   */
  releasedShare: 0.25,
} as const;

/** The parameters with which a peer judges its own load. */
export const ownLoadLimits = {
  /** The interval at which an event loop turn is measured while the queues are empty. */
  sampleIntervalMs: 50,
  /**
   * A turn is late if its input has waited for this share of `sip.overload.eventLoopDelayMs`. The rest of that delay is
   * the time in which rejections must empty the queue.
   */
  targetShare: 0.6,
  /** A turn is late only if the process has had work for this share of the wait. */
  busyShareMin: 0.5,
  /** A UDP client retransmits its request after T1 (RFC 3261 section 17.1.1.1). */
  staleMs: 500,
  /**
   * A congested process keeps reading, so its messages have waited about half as long as the measured upper bound.
   * Dropping a request that is still fresh would only add its retransmissions to the load.
   */
  congestedStaleFactor: 2,
  /**
   * Congestion begins when late turns have recurred for this long. A shorter shortage of CPU loses no call, because a
   * dropped INVITE is retransmitted after 0.5, 1.5 and 3.5 s (RFC 3261 timer A).
   */
  onsetMs: 2_000,
  /** It begins sooner once this many requests have become stale, because their retransmissions add to the load. */
  floodRequests: 150,
  floodOnsetMs: 700,
  /** Congestion also needs this many late turns. One pause makes two turns late, and a reload may pause twice. */
  onsetTurns: 5,
  /** A series of late turns ends when the process has kept up for this long. */
  calmMs: 400,
  /** Congestion ends this long after the last late turn. */
  congestedMs: 2_000,
  /** The interval at which readiness is updated. */
  readinessIntervalMs: 250,
  /** An overloaded peer stays ready for this long, so that gossip can show whether the other peers are overloaded too. */
  gossipMs: 1_000,
  /** The time for which a process announces overload after its congestion has ended. Each relapse doubles it. */
  holdMsMin: 15_000,
  holdMsMax: 240_000,
  /** Congestion counts as a relapse if it begins within this time after the last announcement ended. */
  relapseMs: 60_000,
} as const;
