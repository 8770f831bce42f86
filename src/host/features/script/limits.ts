/** Limits of the routing script. */
export const scriptLimits = {
  /** The default, the minimum and the maximum of `rules.scriptTimeoutMs`. */
  timeoutMs: 2_000,
  timeoutMsMin: 50,
  timeoutMsMax: 8_000,
  /** The time after which an emergency call goes on without the script's decision. */
  emergencyMs: 500,
  /** The SIP requests that may wait for the script in one process. Other sources find further room if one has used it up. */
  waitingMax: 1_024,
  /** The same number for HTTP requests. */
  httpWaitingMax: 4_096,
  /** The size of the header lines in an HTTP decision. */
  httpHeaderBytesMax: 16_384,
  /** The size of the body of the script's own HTTP response, which is written without back-pressure. */
  httpBodyBytesMax: 262_144,
  /** The size of a SIP decision as JSON, in which form the peers pass it on. */
  decisionBytesMax: 4_096,
  /** The number of the latest SIP decisions that a process keeps for retransmissions. It keeps up to twice as many. */
  recentMin: 16_384,
  /** The same number for the calls whose Request-URI, pool or trunks were chosen, because their CANCEL needs that choice. */
  ringingMin: 65_536,
  /** The same number for the CANCELs that may have overtaken their INVITE. */
  cancelsMin: 4_096,
  /** The time by which a claim outlasts the time limit of its run. */
  claimGraceMs: 1_000,
  /** The time for which an INVITE may still wait at its ingress peer after the decision. */
  deliveryMs: 1_000,
  /** The wait from which the sender of a request may have retransmitted it to another peer. It is half of T1. */
  promptMs: 250,
  /** The time for the import of a script, including its top-level code. */
  loadMs: 10_000,
  /** The time for which a peer waits for the function `close`. */
  closeMs: 2_000,
  /** A run whose time limit is noticed this late gets as much time again, because its process has been paused. */
  pauseMs: 250,
  /** The time for which `sailring status` shows a failure. */
  noticeMs: 300_000,
} as const;
