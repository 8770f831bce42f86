export const healthLimits = {
  /** The keep-alive interval in ms for a SIP server that is up. Real requests detect a failure sooner. */
  keepAliveMs: 30_000,
  /** The interval in ms at which servers are checked for silence and for due probes. */
  tickMs: 250,
  /** The least time in ms for which a silent SIP server only gets no new sessions. If its host is silent too, its sessions then fail over. */
  silentGoneMs: 8_000,
  /** The time in ms within which a running host accepts or refuses a TCP connection. It allows for one lost SYN. */
  hostResponseMs: 1_500,
  /** The default of `health.pauseMs`. Noticing a silence takes up to 3 s, and a waiting request is last retransmitted after 31.5 s. */
  pauseMs: 26_000,
  /** The maximum of `health.pauseMs` (RFC 3261 timers B and F). */
  pauseMsMax: 32_000,
  /**
   * The time in ms for which all requests wait for an instance whose silence has been noticed. Noticing it takes up to
   * 3 s, so the retransmission at 7.5 s can go elsewhere.
   */
  shortSilenceMs: 4_000,
  /** The further time in ms for which the dialogs of a server that has gone down without a closed port can still return to it. */
  resumeMs: 32_000,
  /** The time in ms for which a probe must be unanswered before a SIP server counts as silent: T1 of RFC 3261. */
  confirmationMs: 500,
  /**
   * A SIP server gets no new sessions after it has rejected more than this many different callees in a row with a status
   * in `health.statuses`.
   */
  statusesInRowMax: 5,
  /** A server rejects a call by itself within this time in ms. A later rejection has come from the callee. */
  ownRejectionMsMax: 100,
  /** The weight of such a rejection in a series. A server whose database has failed rejects every call in this way too. */
  passedOnWeight: 0.25,
  /** The series must also be less probable than this, given the share of calls that the server has lately rejected. */
  seriesProbabilityMax: 1e-6,
  /** The factor by which each accepted call reduces the weight of the earlier calls in that share. */
  seriesDecay: 0.95,
  /** The number of callees that one series remembers. Further ones all count as different. */
  calleesRemembered: 64,
  /** These responses must also span this time in ms. An overloaded server accepts some sessions within it. */
  rejectingMsMin: 2_000,
  /** The longest pause in ms before a server that passes OPTIONS probes but rejects calls gets another call. */
  statusPauseMsMax: 30_000,
  /** The time in ms for which a response to a probe is accepted (RFC 3261 timer F). */
  probeAnswerMs: 32_000,
  /** For this time in ms, a test of a sent-by address is repeated on each tick. Afterwards it follows the keep-alives. */
  sentByRetriesMs: 2_000,
  /** The defaults of `health.silentRequests` and `health.silentMs`. */
  silentRequests: 5,
  silentMs: 750,
  /** The default of `health.timeoutMs`. */
  httpProbeMs: 5_000,
  /** The longest interval in ms to which a server's rate limit slows its HTTP probes. */
  limitedProbeMsMax: 30_000,
  /** The time in ms without a 429 after which that interval is halved. */
  limitedProbeHalfLifeMs: 3_600_000,
  /** The share of a server's announced quota of requests at which HTTP probes aim. */
  probeQuotaShare: 0.1,
  /** The default of `health.fall`. */
  httpProbeFailures: 3,
  /**
   * Unless `health.fall` is set, this many probe timeouts in a row eject an HTTP server that has responded to nothing
   * meanwhile. A single timeout also happens at a healthy server whose workers are all busy.
   */
  httpHungProbes: 2,
  /** An HTTP server that fails this many different clients, and serves none, is ejected even if it passes probes. */
  httpFailedClients: 5,
  /** The largest number of entries in `health.statuses` or `health.expectedStatuses`. */
  statusesMax: 32,
} as const;
