/** Limits of application sessions and of their replicas on other instances. */
export const sessionLimits = {
  /** The maximum length of the name of a session entry, including its prefix of two characters. */
  nameCharactersMax: 256,
  /** The maximum length of an entry's text. An entry can hold an SDP answer, and those for browsers are long. */
  textCharactersMax: 16_384,
  /** The maximum number of a module's values in one session, and of the entries of each other kind. */
  entriesMax: 4_096,
  /** The maximum total length of the names and texts in one session. */
  sessionCharactersMax: 1_048_576,
  /**
   * The maximum length of the `proxy-keep` values in one session. They are returned in one header field, and web
   * servers commonly accept 8 KiB.
   */
  fieldCharactersMax: 8_000,
  /**
   * The number of SIP requests whose routing key is cached, so that the server's response to a request can be matched
   * to its session, or whose forwarding to a primary or report to a witness is cached, and the number of cached session
   * cookies that have come back. Each cache holds up to twice this number.
   */
  requestsRemembered: 16_384,
  /** The time for which a witness keeps a running request. Its client retransmits for that long (RFC 3261 section 17.1). */
  runningRequestMs: 32_000,
  /**
   * The maximum number of tombstones in one session, which keep another primary from reviving removed entries. Above
   * it, the oldest is discarded.
   */
  removedMax: 256,
  /**
   * The maximum length of a session's list of the instances that have served it and may still receive its requests.
   * When the list is full, the oldest instance is removed.
   */
  homesMax: 8,
  /**
   * The number of sessions and replicas, and their total size in characters, at which an instance is full and starts no
   * new session.
   */
  sessionsMax: 262_144,
  charactersMax: 268_435_456,
  /**
   * The shares of those limits up to which a full instance still accepts writes to existing sessions, then only the
   * values of calls, and then only the dialogs of calls.
   */
  growthReserve: 1 / 32,
  callReserve: 1 / 8,
  dialogReserve: 1 / 4,
  /**
   * The multiples of those limits up to which an instance accepts further replicas, and then only those of calls and of a
   * stopping instance. The first lets two full instances take the replicas of all sessions that a third can still begin.
   */
  replicaFactor: 1.5,
  urgentReplicaFactor: 1.75,
  /** The time that a client has to come back with a new cookie before its session may be dropped for room. */
  newCookieMs: 10_000,
  /** The time after a write of a call for which its session counts as having a call, although it may have no dialog yet. */
  callWriteMs: 3_000,
  /** The share of the sessions that may be dropped for room that is dropped at a time. */
  droppedShare: 1 / 512,
  /**
   * The time after rejecting a replica for which an instance queries the others before it starts a session. A primary
   * offers a rejected replica again every `retryMs`.
   */
  rejectedReplicaMs: 60_000,
  /**
   * The maximum number of tombstones (markers) of ended sessions. A tombstone keeps an instance that was unreachable
   * from reviving the session. At the limit, the oldest tombstone is discarded.
   */
  tombstonesMax: 16_384,
  /**
   * The longest time for which a response waits until its session's changes are replicated, except just after a stall.
   * An instance that takes longer to acknowledge them is skipped, and another one stands in for it.
   */
  keptMs: 100,
  /**
   * The time after joining for which a peer queries the others before it starts a session for a request. By then
   * it has received the replicas of the sessions that it had before a restart.
   */
  restoreMs: 10_000,
  /** With many sessions, that time lasts until no replica of a session from before the join has arrived for this long. */
  restoreQuietMs: 5_000,
  /**
   * The time for which a request waits for the replicas after a promotion, while a link is down, or if its session has
   * begun here during such a query. Such a query is also repeated for this time while a linked peer is slow to reply.
   */
  mergeMs: 1_000,
  /** The interval at which a primary checks whether its process has stalled. */
  stallCheckMs: 250,
  /** The shortest pause in which gossip can suspect the process, so that its new sessions begin at other instances. */
  suspectedMs: 500,
  /** The shortest pause that counts as a stall, in which replicas may be promoted. */
  stillMs: 1_500,
  /**
   * The time for which an instance that may have stalled waits for confirmation that it is still a session's primary.
   */
  sureMs: 10_000,
  /** The time in which links and replicas catch up with a stall or the move of a session. */
  resumeMs: 3_000,
  /** The number of requests that wait at one instance for their sessions to move or to be confirmed. */
  gatedRequestsMax: 16_384,
  /** The interval at which those requests, and the handlers that a move waits for, are checked. */
  gatePollMs: 20,
  /** The longest time for which a request waits because a move waits for the running handlers of its session. */
  handlersMs: 3_000,
  /**
   * The interval at which a primary checks again for replicas that are not on their intended instances, and probes
   * unresponsive instances.
   */
  retryMs: 1_000,
  /**
   * When a primary fails, the first live replica promotes itself at once. Each further replica waits this much longer
   * than the one before it.
   */
  promotionDelayMs: 1_000,
  /**
   * A session is suspected of crashing its peers after `crashesMax` of its primaries have failed, each within `crashesMs`
   * of resuming it, or after one has failed within `trialMs` of resuming it.
   */
  crashesMax: 3,
  crashesMs: 60_000,
  trialMs: 1_000,
  /**
   * The alarms and the `resumed` handler of a suspected session wait for between one and two times this delay. Each
   * further crash multiplies it by the factor, up to the maximum.
   */
  postponedMs: 8_000,
  postponedFactor: 6,
  postponedMsMax: 43_200_000,
  /** The further time for which they wait while no other instance can hold the session's replica. */
  suspectAloneMs: 300_000,
  /** The number of sessions that are scanned without a pause, and the length of the pause between two batches. */
  batchSessions: 500,
  batchPauseMs: 5,
  /** The time from the start of a drain to the first handover, in which the other peers learn of the drain. */
  handoverDelayMs: 1_000,
  /** The time for which a drain waits for a session to be idle, before it holds the session's requests back. */
  handoverPatienceMs: 10_000,
  /** The time for which a drain waits for a session to have no caller who waits for an answer. */
  ringingPatienceMs: 60_000,
  /** A drain waits for the timers of a session that are due within this time after its start. */
  handoverTimersMs: 60_000,
  /** The number of sessions that begin to return to their owners at a time, four times a second. */
  returnBatchSessions: 25,
  /** The time for which such a session waits for its running handlers, and the time after which it then tries again. */
  returnWaitMs: 250,
  returnRetryMs: 30_000,
  /** The time for which a session's requests wait for its replica to take over. The handover is then tried again. */
  handoverMs: 1_000,
  /** The number of sessions that are selected for a handover at a time, four times a second. */
  handoverBatchSessions: 2_500,
  /**
   * The number of those sessions that are offered and not yet taken over. A busy instance must be able to take them all
   * well within `handoverMs`.
   */
  offersMax: 512,
  /** The size above which no further session update is added to a replication message. */
  messageCharactersMax: 262_144,
  /**
   * The maximum number of session updates in a replication message. A busy instance must be able to apply all messages in
   * flight well within `keptMs`, or it would be skipped as unresponsive.
   */
  messageSessionsMax: 128,
  /**
   * The maximum number of unacknowledged replication messages to one instance. Changes in the meantime go into the next
   * message.
   */
  messagesMax: 4,
  /** The maximum size of a received replication message or reply. */
  messageBytesMax: 8_388_608,
} as const;
