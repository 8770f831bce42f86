/** Limits and timeouts of the links between peers. */
export const linkLimits = {
  /**
   * A link normally sends its batch of frames at the end of the event loop turn. It sends the batch earlier once the
   * batch has this many frames, or when the next frame might not fit in `messageBytesMax`.
   */
  framesPerBatch: 64,
  /** The maximum number of frames in a received batch. It leaves room for later releases to send larger batches. */
  framesPerBatchAccepted: 256,
  /** The largest gRPC message that is sent or accepted. */
  messageBytesMax: 262_144,
  /** The largest SIP message sent over a link. It fits in a gRPC message together with its envelope. */
  sipMessageBytesMax: 192_512,
  /** The maximum size of an HTTP start line and headers sent over a link. */
  headBytesMax: 131_072,
  /** The maximum number of body bytes in one frame. */
  dataBytesPerFrame: 65_536,
  /** The maximum number of unsent bytes in one lane. Above it, SIP messages are dropped and HTTP bodies pause. */
  laneQueueBytesMax: 1_048_576,
  /** The number of unsent bytes in a lane above which initial SIP requests are dropped. */
  laneQueueInitialBytesMax: 524_288,
  /**
   * The number of unsent bytes in a lane above which transaction directory queries and responses are dropped. Requests
   * are then routed by the ring alone.
   */
  laneQueueAskBytesMax: 393_216,
  /**
   * The number of unsent bytes in a lane above which transaction directory entries are dropped, before any other
   * traffic.
   */
  laneQueueNoteBytesMax: 262_144,
  /**
   * The longest time for which a link holds back a transaction directory entry to send it in a batch. A directory query
   * that is sent during this delay still finds the transaction.
   */
  noteDelayMs: 20,
  /**
   * The batching delay for a transaction directory entry that is not urgent. An entry is not urgent if every peer would
   * choose the same instance for the transaction anyway, as long as the ring is unchanged.
   */
  sharedNoteDelayMs: 100,
  /** The maximum number of peers to which one directory query is sent. */
  queriesPerAskMax: 32,
  /** This limit and the following ones are the maximum lengths of the string fields in a link frame. */
  transactionCharactersMax: 32,
  keyDigestCharactersMax: 32,
  clientCharactersMax: 32,
  flowTokenCharactersMax: 192,
  nameBytesMax: 64,
  ringVersionBytesMax: 64,
  flowCharactersMax: 64,
  transportCharactersMax: 8,
  addressCharactersMax: 64,
  hostCharactersMax: 255,
  /** The HTTP/2 flow-control window of the lanes that this peer opens, and of the HTTP lanes that it accepts. */
  connectionWindowBytes: 1_048_576,
  /** The body bytes per HTTP request and direction that may be in flight or waiting for a paused consumer. */
  exchangeWindowBytes: 262_144,
  /** The body bytes per HTTP request that the link buffers for a sender that does not pause. A body that was searched for its routing key must fit. */
  exchangeQueueBytesMax: 1_310_720,
  /** The maximum number of concurrent HTTP requests that a peer opens on a link, unless `http.connections.max` is higher. */
  exchangesMax: 16_384,
  /**
   * The maximum number of concurrent HTTP requests that a peer accepts on a link. It equals the highest value of
   * `http.connections.max`, so that the sender reaches its limit first. The sender lets the request of a session wait,
   * whereas a rejection by the receiver makes the session fail over.
   */
  acceptedExchangesMax: 1_000_000,
  /** The maximum number of accepted gRPC calls that have not yet identified their peer. */
  unknownSourcesMax: 64,
  /**
   * The time that the other peer has to send its hello frame. It starts when this peer connects or accepts the gRPC
   * call.
   */
  helloTimeoutMs: 2_000,
  /**
   * The interval between keep-alive pings on a link. A dead connection is detected after this plus
   * `keepaliveTimeoutMs`.
   */
  keepaliveIntervalMs: 1_000,
  /**
   * The time to wait for the reply to a keep-alive ping. A peer that stalls for less than this keeps its links, because
   * a broken link misroutes calls. Gossip detects a dead peer sooner.
   */
  keepaliveTimeoutMs: 2_000,
  /**
   * The interval between keep-alive pings on link connections that this peer accepted. It is longer than
   * `keepaliveIntervalMs`, because the connecting peer also sends pings and is the one that reconnects.
   */
  acceptedKeepaliveIntervalMs: 5_000,
  reconnectBackoffMinMs: 100,
  reconnectBackoffMaxMs: 2_000,
  /** A link that breaks after being up this long is reconnected immediately and used as soon as it is up. */
  steadyMs: 1_000,
  /** The time for which a peer gets no new sessions if the link to it broke less than `steadyMs` after coming up. */
  avoidMs: 2_000,
  /**
   * For this long after a link breaks, this peer assumes that the other peer may be stalled rather than dead. A refused
   * reconnect ends the assumption early. The time is longer than gossip needs to confirm a failure.
   */
  silenceMs: 8_000,
  /** The interval at which the link's TLS files are reloaded. */
  certificateRefreshMs: 5_000,
} as const;

/** The timing of the detours to a peer that is out of reach, and of the waits for it; see `presence/index.ts`. */
export const presenceLimits = {
  /** The age at which a detour in use is confirmed by a new query. */
  refreshMs: 1_000,
  /** The time for which requests take a detour that has not been confirmed. */
  requestsMs: 2_000,
  /** The time for which responses take a detour: 64 times the SIP timer T1. */
  responsesMs: 32_000,
  /** After a query has found no detour, requests do not wait for further queries for this long. */
  absentMs: 20_000,
  /** The time for which requests wait without a detour before this peer tries the SIP server directly. */
  adoptAfterMs: 2_000,
  /** The time after which these requests fail over, because the SIP server does not respond either. */
  expectedMs: 8_000,
  /** The time for which sessions wait for the host of an absent peer to show that it runs. */
  hostResponseMs: 300,
  /** The interval between two probes of a paused peer's link port, once a request has waited for its flows. */
  portProbeMs: 1_000,
  /** The number of responses that a peer keeps until its links are back, and the time for which it does after its own pause. */
  resumedResponsesMax: 4_096,
  resumedResponsesMs: 8_000,
  /** The interval at which the adopted web server of a failed peer is probed. */
  webProbeMs: 2_000,
} as const;
