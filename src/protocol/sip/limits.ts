import { transactionTimeouts } from '../../base/limits.ts';

/** The SIP base timers T1, T2 and T4 (RFC 3261 section 17.1.1.1). */
export const sipTimers = {
  t1Ms: 500,
  t2Ms: 4_000,
  t4Ms: 5_000,
} as const;

export const sipLimits = {
  /** The maximum size of a request's start line and headers. Larger requests get 513. */
  headerBytesMax: 65_536,
  /** The maximum number of headers in a request. Requests with more get 513. */
  headerCountMax: 512,
  /**
   * The parser reads this many header bytes and headers beyond `headerBytesMax` and `headerCountMax`. It can then still
   * reject an oversized request with 513, and accept headers that other peers have added.
   */
  extraHeaderBytesMax: 65_536,
  extraHeaderCountMax: 512,
  /**
   * The maximum body size of a response, and the upper bound of `sip.bodyBytesMax`. Every message must fit in a link
   * frame.
   */
  bodyBytesMax: 122_880,
  /** The maximum length of a Request-URI. Longer ones get 414. */
  uriBytesMax: 8_192,
  /** The maximum size of the client certificate details sent to the application. Names that do not fit are omitted. */
  certificateTextBytesMax: 1_024,
} as const;

export const sipSocketLimits = {
  /** The receive buffer size requested from the kernel for each UDP socket. */
  udpReceiveBufferBytes: 4_194_304,
  udpSendBufferBytes: 4_194_304,
  /**
   * The maximum number of local addresses to which a wildcard UDP listener binds a socket. The listener also uses at
   * most half of the reserved file descriptors.
   */
  udpAddressesMax: 512,
  /** A wildcard UDP listener looks for added and removed local addresses at this interval. */
  udpAddressScanMs: 5_000,
  /**
   * The minimum time between two scans of the host's addresses if the first scan found no new address. Such scans are
   * triggered by a datagram for an unknown local address.
   */
  udpAddressRescanMs: 100,
  /**
   * The number of recent clients for which a wildcard UDP listener remembers the local address that the client sent to.
   */
  udpClientsRemembered: 65_536,
  /** The number of recent destinations whose route is cached, if several listeners could send to them. */
  routesRemembered: 4096,
  /** How long a cached route is used before the routing table is consulted again. */
  routeCacheMs: 10_000,
  /**
   * The maximum number of connections across all listeners, including outbound ones and those still in the handshake.
   */
  connectionsMax: 10_000,
  /** The maximum number of unsent bytes on one connection. A slower client is disconnected. */
  connectionBacklogBytesMax: 1_048_576,
  /**
   * The maximum number of unsent pongs on one connection. Further pings from a client that does not read are ignored.
   */
  pongsWaitingMax: 64,
  /** A message that began on a stream must be complete within this time. */
  partialMessageMs: 32_000,
  /**
   * A connection that has exceeded its maximum lifetime is closed once it has carried no SIP message for this long. The
   * value equals the SIP transaction timeout.
   */
  quietMs: 32_000,
  /** A connection that keeps carrying messages is closed this long after its maximum lifetime ends. */
  lifetimeGraceMs: 300_000,
  /** A WebSocket connection is pinged after this long without incoming data. */
  webSocketPingMs: 30_000,
  /** A WebSocket connection is closed if no data arrives within this time after the ping. */
  webSocketPongMs: 10_000,
  /** The maximum number of fragments in one WebSocket message, and of socket reads for one frame. */
  webSocketPiecesMax: 1_024,
  /** The maximum header size of a WebSocket upgrade request. */
  upgradeHeadBytesMax: 65_536,
  upgradeHeaderCountMax: 64,
  /** A half-closed connection is probed with another write after this time, to detect that the client has gone. */
  halfCloseProbeMs: 200,
  /** The time that connections get to close cleanly when the peer stops. */
  stopGraceMs: 250,
  /** The interval at which connections are checked for idle, lifetime and partial-message timeouts. */
  sweepIntervalMs: 5_000,
  /** The timeout for connecting to a client or an upstream application. */
  connectTimeoutMs: 4_000,
  /**
   * The connect timeout for a request that uses a connection only because it exceeds `pipelineLimits.datagramBytesMax`.
   * After the timeout, the request is sent over UDP.
   */
  optionalConnectTimeoutMs: 1_000,
  /**
   * After a failed connection attempt for a large request that can fall back to UDP, the destination is not tried again
   * for this long.
   */
  optionalRetryMs: 600_000,
  /**
   * The number of destinations for which a failed connection attempt is remembered (see `optionalRetryMs`). The cache
   * has two generations of this size.
   */
  optionalFailuresRemembered: 1_024,
  /** The idle timeout of a TCP or TLS connection that has carried a call or a registration, unless the configured one is longer. */
  callIdleMs: 43_200_000,
  /** An outgoing connection without SIP messages gets a CRLF ping at this interval. */
  pingIntervalMs: 30_000,
  /** The kernel probes an outgoing connection after this long without a packet, and then once per second. */
  tcpKeepAliveMs: 4_000,
  /** An outgoing connection is dead if its data or probes get no TCP acknowledgement for this long. */
  unacknowledgedMs: 8_000,
  /** A request without a response is sent again if its connection breaks within this time. */
  unconfirmedMs: 16_000,
  /** A request without a response is sent again if the remote end closes its connection within this time. */
  crossingMs: 2_000,
  /** The maximum number of requests that one connection keeps for sending again. The oldest is forgotten first. */
  unconfirmedRequestsMax: 1_024,
  /** The same TLS failure of the same server is logged at most once in this time. */
  tlsFailureLogMs: 60_000,
  /** The number of TLS failures whose last log line is remembered. The cache has two generations of this size. */
  tlsFailuresRemembered: 1_024,
  /** The maximum number of concurrent connection attempts for requests, and separately for responses. */
  dialsMax: 256,
  /** The maximum number of messages queued for one connection attempt. */
  messagesPerConnectMax: 64,
  /** The maximum UDP payload: 65,535 bytes less the IPv4 and UDP headers (RFC 768). */
  datagramBytesMax: 65_507,
} as const;

/** SIP server transactions of an embedded application. */
export const serverTransactionLimits = {
  /**
   * The memory for all transactions. Completed transactions stay for up to 32 s (RFC 3261 timers H, J, L), but the oldest
   * are evicted to make room. If unfinished transactions alone fill this memory, initial requests get 503.
   */
  bytesMax: 134_217_728,
  /** The earlier copies of an INVITE that also get its 2xx. A client retransmits at most six times (RFC 3261 section 17.1.1.2). */
  ringingCopiesMax: 6,
  /** The factor by which in-dialog requests and CANCELs may exceed `bytesMax`, so that calls can always end. */
  inDialogFactor: 1.5,
  /** The estimated memory of one transaction without its keys and messages. */
  overheadBytes: 768,
  /** An INVITE gets 100 Trying if the application has not responded within this time (RFC 3261 section 17.2.1). */
  tryingAfterMs: 200,
  /** An INVITE gets 408 if it has no final response within this time. */
  inviteAnswerMsMax: 600_000,
  /** Timer deadlines are rounded up to a multiple of this time, so that they fire in batches. */
  wakeGrainMs: 10,
} as const;

/** SIP client transactions of an embedded application. */
export const clientTransactionLimits = {
  /**
   * The maximum number of transactions. Completed INVITEs stay for up to 32 s (RFC 3261 timer D, RFC 6026 timer M), but the
   * oldest completed transaction is evicted to make room. If none has completed, further requests are not sent.
   */
  transactionsMax: 65_536,
  /** The factor by which BYEs may exceed `transactionsMax`, so that calls can always end. */
  byeFactor: 2,
  /** An outgoing INVITE that rings for longer than this is cancelled. */
  inviteAnswerMsMax: 600_000,
  /** Timer deadlines are rounded up to a multiple of this time, so that they fire in batches. */
  wakeGrainMs: 10,
} as const;

/**
 * Limits of the table in which each peer records the instance of each SIP transaction. The same table stores the peer's
 * share of the transaction directory.
 */
export const transactionLimits = {
  ...transactionTimeouts,
  /**
   * The number of transactions whose instance a peer remembers, set separately for INVITEs and for other methods. Each
   * table has two generations of this size.
   */
  invitesRemembered: 262_144,
  othersRemembered: 131_072,
  /** The number of peers that store a directory entry: the owner of the default routing key and its successors. */
  entryHolders: 2,
  /** The longest time that a change of the ring or the rules takes to reach every peer. */
  gossipSpreadMs: 10_000,
  /**
   * Up to this cluster size, directory entries go to all peers while a change of the ring or the rules spreads. Larger
   * clusters send each entry only to the peers that normally store it (`entryHolders`).
   */
  broadcastPeersMax: 32,
  /**
   * The number of previous versions of the ring that a directory query considers. The query also goes to the peers that
   * would have stored the directory entry under those versions.
   */
  pastRingsMax: 4,
  /** A directory query without a response within this time counts as a miss. */
  askTimeoutMs: 250,
  /** The maximum number of requests waiting for directory queries. Further requests are routed without a query. */
  asksMax: 4_096,
  /**
   * The maximum number of queries per second that a peer sends to search all peers for a call. A search is needed when
   * the routing key does not lead to the call's instance. Above the limit, requests are routed by their routing key
   * without a search, except those of sources that have searched little; see `SharedRateLimiter`.
   */
  searchQueriesPerSecond: 10_000,
} as const;
