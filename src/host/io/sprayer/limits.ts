export const sprayerLimits = {
  /** The maximum number of UDP clients. The least recently used client is evicted. */
  clientsMax: 4_096,
  /** The maximum number of concurrent connections for each protocol (SIP, HTTP). */
  connectionsMax: 16_384,
  /** The file descriptors that stay free for Node itself, the listeners and the health checks. */
  descriptorsReserved: 128,
  /** The timeout for connecting to a peer. */
  connectTimeoutMs: 1_000,
  /** The interval between attempts to reconnect to a peer that is down. */
  watchIntervalMs: 250,
  /**
   * The interval at which the health check opens a new connection. A stopping peer keeps its open connections but
   * refuses new ones, so only a new connection takes it out of the rotation before it rejects new calls.
   */
  recheckMs: 1_000,
  /** The time for which a peer that has returned is only a last resort. Its ports open before it has joined the cluster. */
  joinMs: 3_000,
  /** The receive buffer size requested for each UDP socket. */
  receiveBufferBytes: 1_048_576,
  /** The number of attempts to find a port that is free for both UDP and TCP. */
  portTriesMax: 8,
} as const;

/** How many UDP clients, and how many connections of each protocol, a sprayer serves at a time. */
export interface SprayerCapacity {
  readonly clientsMax: number;
  readonly connectionsMax: number;
}

/**
 * Lowers the limits to fit the file descriptor limit of the process. UDP clients may use half of the descriptors, at
 * one each. SIP and HTTP connections may each use a quarter, at two descriptors for a connection.
 */
export function sprayerCapacity(descriptorLimit: number): SprayerCapacity {
  const usable = Math.max(descriptorLimit - sprayerLimits.descriptorsReserved, 8);
  return {
    clientsMax: Math.min(sprayerLimits.clientsMax, Math.floor(usable / 2)),
    connectionsMax: Math.min(sprayerLimits.connectionsMax, Math.floor(usable / 8)),
  };
}
