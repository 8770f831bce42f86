/** The timing of draining and disabling an instance. */
export const lifeLimits = {
  /** The interval at which a peer checks whether its instance is busy. */
  pollIntervalMs: 250,
  /** The time that gossip needs to spread a new status. Other peers may send new sessions until then. */
  gossipDelayMs: 1_000,
  /** The interval at which the progress of a drain is logged. */
  progressIntervalMs: 10_000,
  /** The time that a module's sessions get for their move before a drain times out, or after an order to disable. */
  lastHandoverMs: 5_000,
} as const;

export const peerLimits = {
  /** In a view with more instances than this, health changes of remote servers are applied in batches. */
  unbatchedInstancesMax: 64,
  /** The shortest time between two such batches. */
  healthBatchMs: 50,
  /** The time that a stopping peer gives the HTTP exchanges on its links and its last SIP requests to finish. */
  linkStopMs: 2_000,
  /** The interval at which a stopping peer checks whether its last SIP requests have received their responses. */
  answersPollMs: 10,
  /** The interval at which a single stopping peer checks whether its streams have finished. */
  streamsPollMs: 250,
  /** The time for which the links and HTTP requests of `sailring cluster` wait for a peer at a breakpoint. */
  breakpointMs: 86_400_000,
  /** The interval at which a peer checks whether the stored sessions that no instance serves still exist. */
  strandedPoolsPollMs: 2_000,
} as const;

/** The check of new stamp keys against the other peers. */
export const rotationLimits = {
  /** The time for which a reload waits for the other peers to name their keys. */
  askMs: 2_000,
  /** The time for which an idle phone or browser may come back with a stamp, after its key has stopped signing. */
  idleClientMs: 86_400_000,
  /** The largest reply with a peer's keys. */
  replyBytesMax: 4_096,
} as const;

/** The evidence on which a peer without an application stops before `drainQuietMs` has passed. */
export const sprayerWatchLimits = {
  /** The failed readiness checks in a row after which a sprayer has removed a peer, as by default in HAProxy and Kubernetes. */
  failedChecks: 3,
  /** The time for which no traffic may arrive after that. It is T2, the longest pause between retransmissions of a SIP response. */
  silenceMs: 4_000,
  /** The time for which a client of `/readyz` and an unanswered request count. A longer `drainQuietMs` is never cut short. */
  memoryMs: 32_000,
  /** With more clients of `/readyz` than this, the peer waits for `drainQuietMs`. */
  clientsMax: 256,
} as const;

export const floatingLimits = {
  /** The interval at which a peer with `sip.floating` reads the addresses of its host. */
  pollIntervalMs: 100,
  /** The shortest interval between two readings while a datagram needs the addresses and no holder is known. */
  urgentPollMs: 5,
  /**
   * The time after which a draining holder closes its clients' connections. Two failed checks of keepalived, a second
   * apart, take longer.
   */
  closeAfterMs: 500,
  /** The time that a draining holder gives keepalived to move the addresses. */
  moveMs: 5_000,
  /** The time for which two hosts must hold the addresses before it is logged. A failed host is noticed sooner. */
  conflictMs: 15_000,
  /** keepalived counts as stopped if it has not checked the peer for this time, and for three of its intervals. */
  checkSilenceMs: 5_000,
  /** The longest interval of checks that come from keepalived. */
  checkIntervalMsMax: 15_000,
  /** The time after the start of a peer by which keepalived must have begun its checks. */
  checkStartMs: 20_000,
} as const;
