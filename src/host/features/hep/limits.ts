/** Limits on mirroring SIP messages to a HEP capture server. */
export const hepLimits = {
  /** The largest UDP payload. A SIP message that does not fit into a packet of this size is truncated. */
  packetBytesMax: 65_507,
  /** The minimum size of a mirrored message. Shorter datagrams are NAT keep-alives. */
  messageBytesMin: 16,
  /** The maximum number of bytes queued for the capture server. Further packets are dropped. */
  backlogBytesMax: 4_194_304,
  /** The interval between attempts to reconnect to an unreachable capture server. */
  retryMs: 1_000,
  connectTimeoutMs: 4_000,
  /** The interval at which the capture server's host name is resolved again. */
  resolveIntervalMs: 30_000,
  /** The number of remote addresses for which the local source address is cached. */
  routesRemembered: 4_096,
  /** The lifetime of the cache of local source addresses, which may change. */
  routesRememberedMs: 30_000,
} as const;
