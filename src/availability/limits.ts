export const healthLimits = {
  /** The keep-alive interval in ms for a SIP server that is up. Real requests detect a failure sooner. */
  keepAliveMs: 30_000,
  /** The interval in ms at which servers are checked for silence and for due probes. */
  tickMs: 250,
  /**
   * The time in ms after which an unresponsive SIP server counts as gone, so that its sessions fail over. Until then it
   * only gets no new sessions. Most servers that only paused are back by then, and clients retransmit for 32 s (RFC
   * 3261 timers B and F).
   */
  silentGoneMs: 8_000,
  /** The time in ms for which a probe must be unanswered before a SIP server counts as silent: T1 of RFC 3261. */
  confirmationMs: 500,
  /**
   * A SIP server gets no new sessions after it has rejected more than this many different callees in a row with a status
   * in `health.statuses`.
   */
  statusesInRowMax: 5,
  /** A server rejects a call by itself within this time in ms. A later rejection has come from the callee. */
  ownRejectionMsMax: 100,
  /** The series must also be less probable than this, given the share of calls that the server has lately rejected. */
  seriesProbabilityMax: 1e-6,
  /** The number of callees that one series remembers. Further ones all count as different. */
  calleesRemembered: 64,
  /** These responses must also span this time in ms. An overloaded server accepts some sessions within it. */
  rejectingMsMin: 2_000,
  /** The longest pause in ms before a server that passes OPTIONS probes but rejects calls gets another call. */
  statusPauseMsMax: 30_000,
  /** The time in ms for which a response to a probe is accepted (RFC 3261 timer F). */
  probeAnswerMs: 32_000,
  /** The timeout in ms of a probe to an HTTP server. */
  httpProbeMs: 5_000,
  /** The number of consecutive failed active checks that ejects an HTTP server. */
  httpProbeFailures: 3,
  /** An HTTP server that fails this many different clients, and serves none, is ejected even if it passes probes. */
  httpFailedClients: 5,
  /** The largest number of entries in `health.statuses`. */
  statusesMax: 32,
} as const;
