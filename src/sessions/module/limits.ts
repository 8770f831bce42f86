/** Limits and timeouts for an embedded application module. */
export const applicationLimits = {
  /** An unanswered outgoing call is cancelled after this time, unless the module passes `ringMs`. */
  ringMsDefault: 180_000,
  /** The number of times that one request is sent again after a digest challenge or a 422. */
  retriesMax: 5,
  /** The number of times that an offer is repeated after 491. A callee that waits for its ACK meanwhile gives up after 32 s. */
  glareRetriesMax: 4,
  /** The number of offers that may wait for their turn in one dialog. Further ones get 491. */
  waitingOffersMax: 64,
  /** The time for which an offer waits for our own response to an offer of the remote party. It then gets 491. */
  remoteOfferWaitMs: 2_000,
  /** The shortest session interval that a caller may ask for (RFC 4028 section 4). */
  sessionSecondsMin: 90,
  /** The shortest session interval that the peer keeps up with if a callee ignores `sessionSecondsMin`. */
  refreshedSecondsMin: 10,
  /** The delay before a session refresh is repeated because it crossed a re-INVITE. */
  refreshRetryMs: 3_000,
  /** The interval at which the remote party of a call is probed, unless the module sets `probeIntervalMs`. */
  probeIntervalMsDefault: 300_000,
  /** A shorter `probeIntervalMs` is raised to this value. */
  probeIntervalMsMin: 1_000,
  /** The pause after a failed probe, in which a phone can reconnect. */
  probeRetryMs: 15_000,
  /** The time that the default probes give a phone to replace its connection. Most phones register at least hourly. */
  reconnectMsMax: 7_200_000,
  /** The time for which reports of closed pages are collected before the calls are searched for them. */
  closedPagesBatchMs: 1_000,
  /** The time in which a page whose WebSocket was closed with "going away" can return to its call. JsSIP and SIP.js reconnect within 4 s. */
  pageReturnMs: 10_000,
  /** The time in which a callback of the module can still respond to a request of an unknown dialog, before it gets 481. */
  unknownDialogMs: 2_000,
  /** The number of dialogs from `respond` whose sessions are remembered. Above it, the oldest one needs a rule to open its session. */
  ownDialogsMax: 131_072,
  /** The longest duration of a subscription, and the default when a SUBSCRIBE has no Expires header. */
  subscriptionSecondsMax: 3_600,
  /**
   * The delay between the 2xx to a SUBSCRIBE and the first NOTIFY, which could otherwise overtake the 2xx on another
   * path.
   */
  notifyAfterMs: 50,
  /**
   * A failover target acknowledges and hangs up a 2xx addressed to a failed instance only after the 2xx has been
   * retransmitted for this long. Until then, that instance may be alive behind a partition and send the ACK itself.
   */
  orphanedMs: 3_000,
  /**
   * The number of 2xx responses for failed instances that are tracked while `orphanedMs` runs. Above it, the oldest is
   * evicted.
   */
  orphansMax: 4_096,
  /** The time for which a leg from another primary may lack its partner after a merge, because that primary may be completing the bridge. */
  mergedLegMs: 1_000,
  /** The wait before a primary takes a call's media back from another one. It keeps the two sides of a partition from flooding the party with re-INVITEs. */
  overtakenMs: 2_000,
  /**
   * The CSeq numbers that an instance skips when it takes over a dialog, because the previous primary may have used
   * some.
   */
  sequencesSkipped: 1_000,
  /** A session without dialogs, alarms or timed values expires this long after its last use. */
  sessionIdleMs: 7_200_000,
  /**
   * If only calls have stored the values of a session, it expires this long after its last call instead, so that a later
   * meeting in the same room starts afresh.
   */
  sessionAfterCallMs: 1_800_000,
  /** The time for which the outputs of code that has outlasted its handler wait for what it has read. */
  seenMs: 10_000,
  /** For between one and two times this long, a second run of an INVITE cannot write to a database. */
  repeatedInviteMs: 64_000,
  /** The pause before `ended` or `resumed` runs again, because the database was down. */
  rerunMs: 500,
  /** The time for which a digest nonce is accepted. A client with an older one is challenged again with `stale=true`. */
  nonceMs: 300_000,
  /** The number of most recently used nonces whose count an instance is guaranteed to remember, to detect replays. */
  noncesRemembered: 65_536,
  /**
   * The number of recently ended dialogs that one session records for its replica. The oldest record makes room, so that
   * short calls with one routing key cannot fill the session.
   */
  endedPerSessionMax: 256,
  /** The number of recently ended dialogs that an instance remembers. Above it, the oldest is forgotten. */
  endedMax: 262_144,
  /** The size of the BYE headers and body that are replicated. After a failover, a larger BYE is resent without them. */
  storedEndingCharactersMax: 4_096,
  /** The total size of the names and values of `dialog.set` in one dialog, as JSON. Above it, `set` throws. */
  dialogValueCharactersMax: 8_192,
  /**
   * The total size of the remote SDP that is replicated for the calls of one session, so that it leaves room for calls and
   * values. Above it, the `remoteSdp` of further calls does not survive a failover.
   */
  replicatedSdpCharactersMax: 131_072,
  /** The time in which `dialog.join` needs the answer to the other call's offer. That party hangs up after 32 s without an ACK. */
  joinAnswerMs: 20_000,
  /** The time after a takeover in which the 2xx responses of an interrupted `dialog.join` arrive. They are repeated at least every 4 s. */
  joinRecoveryMs: 5_000,
  /** The longest time that a message waits for the module's `relaySdp`. After it, the request fails with 500. */
  relaySdpMs: 5_000,
  /**
   * The number of early dialogs that one outgoing INVITE may have, and of its provisional responses that may wait for
   * `relaySdp` or for a PRACK. Further provisional responses are dropped.
   */
  earlyResponsesMax: 32,
  /** The number of relayed digest challenges that an instance remembers. Above it, the oldest is forgotten. */
  relayedChallengesMax: 16_384,
  /** The time in which a caller that has logged in across a bridge must get its BYE accepted. The peer then hangs up itself. */
  relayedByeMs: 8_000,
  /** The longest time for which the BYE of a replaced leg waits for the final NOTIFY of that leg's REFER. */
  transferResultMs: 5_000,
  /** The number of registered contacts in one session whose address of record is the default To. The oldest is forgotten. */
  registeredContactsMax: 64,
  /** The number of bindings that the module registers whose Call-ID is kept. Above it, the least recently used is forgotten. */
  ownRegistrationsMax: 65_536,
  /** The number of REFER requests in one leg whose NOTIFY requests are translated. Above it, the oldest is forgotten. */
  relayedRefersMax: 8,
  /** The interval between checks for expired subscriptions and sessions. */
  sessionSweepMs: 5_000,
  /** The number of alarms in one session. Above it, `setAlarm` throws. */
  alarmsPerSessionMax: 1_024,
  /** The number of due alarms, or of requests of `context.fetch`, in one turn of the event loop. */
  startsPerTurn: 32,
  /** The share of one streamed body in a turn of the event loop. */
  bodyShareMs: 2,
  /** The number of chunks that also ends the share of a body that the module produces. */
  bodyShareChunks: 256,
  /** The time in each turn for all bodies that have used an earlier share. */
  bodyQueueMs: 10,
  /** The time by which other instances delay the alarms of one that may be cut off. It covers a commit and the clocks' skew. */
  alarmHeadStartMs: 1_000,
  /** The delay after which an alarm is repeated if its handler has failed. It doubles with each failure, up to the maximum. */
  alarmRetryMs: 1_000,
  alarmRetryMsMax: 300_000,
  /** The time after which the handler of an alarm counts as failed. It is long enough to let several phones ring in turn. */
  alarmHandlerMs: 900_000,
  /** The number of open requests of `context.fetch` at one instance. Further ones are rejected. */
  internalRequestsMax: 4_096,
  /** The time for which `context.fetch` keeps rejecting after it has reached that limit, so that a loop dies out. */
  internalBarMs: 3_000,
  /** The largest request body for `context.fetch`. */
  internalBodyBytesMax: 1_048_576,
  /** The time for which `context.fetch` waits for the response headers, and for the module to read a long body. */
  internalResponseMs: 30_000,
  /** The largest body of a SIP message from the module. Above it, `respond` throws. */
  sipBodyBytesMax: 65_536,
  /** The maximum number of HTTP requests that the module serves at a time, whatever their source. */
  httpExchangesMax: 10_000,
  /** The number of further HTTP requests, which a `SourceQuota` shares among sources. Beyond that, requests get 503. */
  httpSpareExchanges: 4_096,
  /** The unread request body bytes above which the peer stops reading from the client. */
  httpBodyPauseBytes: 65_536,
  /**
   * The unread request body chunks above which the peer stops reading from the client, because each chunk costs memory.
   */
  httpBodyPausePieces: 1_024,
  /** The unread request body bytes above which the HTTP request is reset. */
  httpBodyBytesMax: 4_194_304,
  /** The largest message that a module's WebSocket accepts. A larger one closes the connection with 1009. */
  webSocketMessageBytesMax: 16_777_216,
  /** A longer WebSocket message counts as large, and is sent in fragments of this size. */
  webSocketFragmentBytes: 65_536,
  /** The memory for the large messages of all WebSockets, in both directions. Above it, the oldest message's connection is dropped. */
  webSocketLargeBytesMax: 268_435_456,
  /** The unsent bytes of small messages in one WebSocket above which the next `send` drops the connection. */
  webSocketUnsentBytesMax: 4_194_304,
  /** The same limit for large messages. */
  webSocketUnsentLargeBytesMax: 67_108_864,
  /** The interval at which a WebSocket is checked for silence. The next two limits are multiples of it. */
  webSocketCheckMs: 15_000,
  /** A client that has sent nothing for at most this long gets a ping. */
  webSocketPingMs: 30_000,
  /** A client that has sent nothing, not even a pong, for at most this long is dropped. */
  webSocketSilenceMs: 90_000,
  /** The time that a client gets to complete the closing handshake of a WebSocket. */
  webSocketCloseMs: 3_000,
  /** The part of that time for which the move of a session waits. `onClose` then runs without the client's reply. */
  webSocketLeaveMs: 250,
  /** The number of reasons of `context.count` that get their own series. Further ones are counted as `reason-limit`. */
  eventReasonsMax: 100,
  /** A longer reason of `context.count` is cut to this length. */
  eventReasonCharactersMax: 64,
  /** Log lines per window for each source of module errors: handlers, the rule plug-in, uncaught errors. Further errors are only counted. */
  errorLogLinesMax: 10,
  /** Length of the window in which `errorLogLinesMax` applies. */
  errorLogWindowMs: 10_000,
} as const;
