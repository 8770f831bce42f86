/** Limits of media anchoring. */
export const mediaLimits = {
  enginesMax: 64,
  weightMax: 1_000,
  flagsMax: 64,
  /** The size of an SDP that is relayed. The engine's reply is larger, and must fit in one datagram. */
  sdpBytesMax: 32_768,
  /** The number of commands that may wait for one engine. A further one fails as if the engine were silent. */
  commandsMax: 8_192,
  /** The resolution of the timeouts, and the time after which a command is first sent again. */
  tickMs: 100,
  /** The time after which a new call moves to the next engine. */
  nextEngineMs: 500,
  /** The number of silent engines that one SDP waits for. Any number of engines may reject it. */
  attemptsMax: 3,
  /** The wait for the last engine that may take an offer, and for the engine of a running call before the call moves. */
  offerMs: 2_000,
  /** The wait for an answer, which no other engine can take. */
  answerMs: 4_000,
  /** The time for which a silent engine is asked to release a session. */
  releaseMs: 32_000,
  /** The time for which a session outlasts a challenge or a CANCEL, in seconds. */
  lingerSeconds: 3,
  /** The number of times that a UDP caller sends one INVITE (RFC 3261 section 17.1.1.2). */
  copiesMax: 7,
  /** The interval of the pings, which is also their timeout. */
  pingMs: 1_000,
  /** The silence of an engine whose host responds, up to which an SDP waits if no other engine can take it. */
  pauseMsMax: 16_000,
  /** The interval at which an engine is queried for its sessions and interfaces. */
  statisticsMs: 2_000,
  /** The number of these queries in a row that an engine which answers pings must miss to show that fragments are lost. */
  lostStatisticsMin: 3,
  /** The interval of the trial calls. An error brings the next one forward. */
  trialMs: 10_000,
  /** The bound of the number that is added to the version of a call's first SDP. */
  versionStepMax: 4_096,
  /** The number of calls that have moved or changed their transport, and the time for which that is remembered. */
  changesMax: 65_536,
  changeMs: 86_400_000,
  /** The time for which the address of an engine stays known after the last peer has removed it. */
  publishedMs: 86_400_000,
  /** The time for which a drain by command lasts. */
  drainMs: 365 * 86_400_000,
  /** The time without a reply after which the name of an engine is resolved again. */
  reconnectMs: 10_000,
  /** The SIP messages that may wait for the engines: their number, their size, and their number in one call. */
  waitingMax: 8_192,
  waitingBytesMax: 32 * 2 ** 20,
  waitingPerCallMax: 256,
  /** The time after which the session of a request without any response is released. It exceeds Timer B. */
  unansweredMs: 34_000,
  /** The number of such requests that a peer watches. Further sessions are left to the engine's timeouts. */
  unansweredMax: 65_536,
  /** The number and the size of the SDP bodies that a peer remembers for forked calls. */
  forkBodiesMax: 4_096,
  forkBodyBytesMax: 8_192,
  /** The time without an RTP packet after which a call is offered new ports, if its engine has just been silent. */
  stalledMs: 2_000,
  /** The same time for an encrypted call, whose audio a move can lose. It exceeds the interval of RTCP (RFC 3550 section 6.2). */
  stalledEncryptedMs: 10_000,
  /** The time without a failure after which an engine's next one begins a new series. The checks for stalled calls end within it. */
  steadyMs: 60_000,
} as const;
