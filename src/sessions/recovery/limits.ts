import { leaseLimits } from '../../cluster/affinity/limits.ts';

/** Limits of the recovery of calls whose server or media engine has died. */
export const recoveryLimits = {
  /** The number of calls that one peer saves, and of recovered calls in the cluster. Above it, the oldest is evicted. */
  callsMax: 65_536,
  /** The size of the saved headers of an INVITE, and of a saved SDP. A call with larger ones is hung up and not recovered. */
  headerBytesMax: 8_192,
  sdpBytesMax: 16_384,
  /** The size of the addresses and the route set of a call. A call with larger ones is not saved. */
  dialogBytesMax: 4_096,
  /** The size of a resume point. A larger one gets 400, and its call is not recovered. */
  resumeBytesMax: 512,
  /** The number of legs with the same two audio addresses that can be one call. More of them show a fixed SDP, as in a load test. */
  directLegsMax: 8,
  /** The times after a server's death at which the CANCEL or the rejection of a ringing call is sent. */
  endingsMs: [0, 500, 1_500, 3_500, 7_500],
  /** The interval at which a peer checks whether the processes that have ringing legs of a module are alive. */
  legCheckMs: 100,
  /** The time for which a process that was declared dead, but may only be paused, keeps its ringing legs. */
  legSilenceMs: 5_000,
  /** The time in which the new primaries of a dead process can report its answered calls, before its callers get 500. */
  legRejectionMs: 2_000,
  /** The number of requests with an offer or a Contact that await their server's response at one peer. */
  openOffersMax: 4_096,
  /** The time after its last change for which a call stays saved: while it rings, and once it is answered. */
  ringingMs: 600_000,
  answeredMs: 7 * 86_400_000,
  /** The time for which an accepted BYE is remembered. It exceeds one round of `callsPerCheck` through `callsMax`. */
  acceptedByeMs: 360_000,
  /** The time for which a server that has gone silent may return and then get a BYE for each of its former calls, and for which the BYE for a party is repeated. */
  returnMs: 3_600_000,
  /** The time for which the BYEs after a `callDurationMs` are repeated, and for which they wait for a quorum. */
  durationByesMs: 4 * 3_600_000,
  quorumWaitMs: 10_000,
  /** The interval at which a server or an engine with saved calls is checked. */
  checkMs: 1_000,
  /** The interval of the steps while a server is in doubt, or while its calls are being repaired. */
  stepMs: 100,
  /** The number of probes or queries about the calls of one instance in each step. */
  probesPerStep: 8,
  /** The number of saved calls of one instance that each check compares with the call table. */
  callsPerCheck: 200,
  /** The pause between two probes for a call that its server has confirmed, but that is missing from the call table. */
  uncountedMs: 60_000,
  /** The time for which the peers remember that a server has responded to a probe, or has confirmed a call. */
  probeResultMs: 30 * 86_400_000,
  /** The interval at which the peers are polled about a server, and the time for which a reply or a response counts. */
  pollMs: 300,
  freshMs: 1_500,
  pollBytesMax: 16_384,
  /** The time for which a reply lets a step go on. Many repairs delay the replies, and an offer that is given up can end the other leg of its call. */
  consentMs: 5_000,
  /** The time for which a host must not respond before its server counts as dead. A longer silence is no new evidence. */
  silentMs: 8_000,
  silentMsMax: 600_000,
  /** The time after a 481 in which the call's BYE may still arrive, or another call may show that the server has not restarted. */
  deniedMs: 500,
  /** A call that has changed within this time may belong to a server that has just restarted. */
  settledMs: 3_000,
  /** The shortest time in which an engine can restart. */
  engineRestartMs: 200,
  /** The wait for an engine's reply about a call. */
  queryMs: 2_000,
  /** The rate at which one peer hangs up, recovers or moves calls, and its burst. */
  callsPerSecond: leaseLimits.offersPerSecond,
  callsBurst: 10,
  /**
   * The pause after an attempt that may succeed later, and the time after which the last attempt begins. Only the BYE for a
   * party goes on after that, every `lateRetryMs`. Its CSeq numbers must last for `returnMs` at that rate.
   */
  retryMs: 1_000,
  giveUpMs: 30_000,
  lateRetryMs: 8_000,
  /** The number of successive recoveries after which a call is hung up, if none of them has lasted for `stableMs`. */
  recoveriesMax: 3,
  stableMs: 60_000,
  /** The time after which an INVITE without a final response is cancelled. */
  answerMs: 30_000,
  /** The pause after a move of a call's audio that has failed, and the interval at which its engine is queried about it. */
  moveAgainMs: 60_000,
  /** The number of offers in one recovery. Each party may change its SDP in its answer, and so cause a further one. */
  offersMax: 4,
  /** The distance of the peer's own CSeq number from the last one that it has saved, which may not be the latest. */
  sequenceGap: 100_000,
} as const;
