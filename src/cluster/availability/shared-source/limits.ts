/** Limits of the decision whether a server gets requests from the address that the peers share. */
export const sharedSourceLimits = {
  /** The interval at which the two OPTIONS probes are repeated. */
  testMs: 30_000,
  /** That interval for a server that rejects the probe, because its intrusion detection may count each rejection. */
  rejectedTestMs: 600_000,
  /** The shortest interval between two tests while requests get no response. It doubles while a probe gets none. */
  suspectTestMs: 1_000,
  /** The number of ticks of the health checks on which an unanswered probe is sent. */
  probesMax: 3,
  /** The time for which a server that has rejected a request because of the address does not get it. It doubles each time. */
  pauseMs: 600_000,
  pauseMsMax: 86_400_000,
  /** The number of requests to one server that are kept for a retry. Further ones leave from the peer's own address. */
  trialsMax: 1_024,
  /** The wait until a server has forgotten a rejected INVITE: Timer I of RFC 3261, and a margin. */
  mergeMs: 5_500,
} as const;
