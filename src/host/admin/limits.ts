export const adminLimits = {
  /** The largest request body, which must be able to hold a rule file. */
  bodyBytesMax: 2_097_152,
  connectionsMax: 64,
  headerBytesMax: 8_192,
  /** A request must arrive completely within this time. */
  requestTimeoutMs: 5_000,
  /** An idle connection is closed after this long. */
  idleTimeoutMs: 5_000,
  /** The time after which the work on `/metrics`, `/status` and `/overview` pauses, so that traffic is served. */
  sliceMs: 2,
  /** The size from which `/metrics` begins a new piece of its response. One piece is written in each turn of the event loop. */
  pieceCharacters: 262_144,
} as const;

/** A draft of the rules is tried on the thread that routes calls, and again after each edit. */
export const trialLimits = {
  draftBytesMax: 65_536,
  samplesMax: 2,
  sampleBytesMax: 16_384,
  /** The CPU time for compiling and evaluating a draft. It is well below the 500 ms after which SIP retransmits. */
  cpuMsMax: 200,
  /** The longest routing key or pool name that a draft may produce. Nested `replace` elements multiply a text. */
  keyCharactersMax: 16_384,
  /** The share of the thread's time that all trials together may use. */
  timeShare: 0.1,
  queuedMax: 8,
} as const;
