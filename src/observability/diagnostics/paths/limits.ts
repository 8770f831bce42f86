/** Limits of the probes with which peers test each other's ports. */
export const pathLimits = {
  /** The interval at which a peer has its ports probed. */
  intervalMs: 4_000,
  /** The time after which a probe has failed. It is shorter than the interval. */
  timeoutMs: 2_000,
  /** The interval at which a probe over UDP is sent again. */
  retransmitMs: 500,
  /** The number of consecutive failed probes from which a port counts as unreachable. */
  failuresMin: 2,
  /** The number of ports of one peer that are probed. The first ones in the configuration count. */
  portsMax: 64,
  /** The number of ports for which a peer remembers its results, in each of two generations. */
  portsRemembered: 4_096,
  requestBytesMax: 65_536,
} as const;
