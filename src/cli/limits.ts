export const cliLimits = {
  /** Largest saved request, log or capture that `explain` and `dcr explain` read; also the limit of standard input. */
  savedRequestBytesMax: 8_388_608,
  /** Largest cases file that `dcr test` reads. */
  casesFileBytesMax: 1_048_576,
  /** The maximum number of settings in a Restcomm configuration file that `sailring import` reads. */
  importKeysMax: 1_000,
  /** Longest line in the report of `import`; the middle of a longer line is left out. */
  importLineCharactersMax: 400,
  /** The time that a command waits for the admin server's response. */
  adminTimeoutMs: 60_000,
  /** The time that `check` gives an application module to be linked, and again to run its top-level code. */
  moduleCheckMs: 10_000,
  /** The time that `doctor` waits for each probe, DNS lookup and admin query. */
  doctorTimeoutMs: 5_000,
  /** The interval at which `doctor` repeats a probe over UDP, which is T1 of RFC 3261. */
  doctorRetransmitMs: 500,
  /** The interval at which `status --watch` and `instance drain --wait` query the peer. It exceeds the cache time of a small cluster's overview. */
  pollMs: 2_000,
  /** The interval at which a running peer looks whether its configuration or rule file has changed on disk. */
  fileWatchMs: 2_000,
  /** The time after which `instance drain --wait` gives up, unless `--timeout` is given. */
  drainWaitMs: 600_000,
  /** While nothing changes, `instance drain --wait` repeats its progress at this interval. */
  drainProgressMs: 30_000,
  /**
   * A stop signal that repeats within this time counts once, because a parent such as npm forwards the same Ctrl-C
   * again.
   */
  signalRepeatMs: 250,
  /** A peer that is stopped without a drain, for example because its parent exited, is killed after this time. */
  stopTimeoutMs: 4_000,
  /** The time after its start at which a peer loads the code that it does not need at once. */
  laterCodeMs: 10_000,
  clusterPeersDefault: 3,
  clusterPeersMax: 32,
  /** The size of the port block for each peer of `sailring cluster`. Some ports of a block are unused. */
  clusterPortsEach: 10,
  /** The port above which `sailring cluster` assigns each peer a block of ports, if `--base-port` is not given. */
  clusterPeerBasePort: 7_100,
  /** The longest time that `sailring cluster` waits for all peers to see each other. */
  clusterReadyTimeoutMs: 30_000,
  clusterPollMs: 50,
  /** The time without a response after which `sailring cluster` reports that a restart waits for a peer. */
  clusterPausedMs: 2_000,
  /** The interval at which `sailring cluster --watch` looks whether a file has changed. */
  watchPollMs: 100,
  /** The longest drain under `--watch`. Sessions that have not moved by themselves do so 5 s before its end. */
  watchDrainMs: 7_000,
  /** Node's default port for its inspector. */
  inspectorPort: 9_229,
} as const;

/** Standard output and standard error of `sailring start` and `sailring cluster`, which carry the log. */
export const outputLimits = {
  /**
   * The most bytes of log output that are buffered for a slow reader or disk. Further lines are dropped and counted in
   * `sailring_log_drops_total`.
   */
  bufferBytesMax: 4_194_304,
  /** A write to a full pipe, socket or terminal is retried after this time. */
  retryMs: 10,
  /** A process that exits waits this long for its buffered lines to be written. */
  flushTimeoutMs: 1_000,
} as const;

/** The validity periods, in days, of the certificates that `sailring init` issues. */
export const certificateDays = {
  /** The lifetime of a peer's certificate. */
  peer: 730,
  /** The lifetime of the CA certificate. It is renewed when a new peer certificate would outlive it. */
  authority: 3_650,
  /** Certificates are backdated by this time to tolerate clock skew between hosts. */
  backdated: 1,
} as const;
