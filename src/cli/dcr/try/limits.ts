/** The limits that keep the memory of `dcr try` independent of its input. The report says when input exceeds one. */
export const tryLimits = {
  /** A longer line is counted as unreadable. */
  lineCharactersMax: 262_144,
  /** The most text that is kept from the start of a message. A message with longer headers is unreadable. */
  messageCharactersMax: 262_144,
  /** The lines above a message that are searched for its source address. Wireshark's packet details need this many. */
  bannerLinesMax: 150,
  /** Only the start of such a line is kept. */
  bannerCharactersMax: 300,
  /** The number of distinct routing keys that are counted. Each takes 28 bytes. */
  keysMax: 2_000_000,
  /** The number of distinct pools whose instances are counted. */
  poolsMax: 1_000,
  /** A retransmission is recognized if its original is among this many preceding initial requests. */
  recentRequestsMax: 50_000,
  /** The length of each list of keys, changes and causes in the report. */
  listedMax: 10,
  /** The middle of a longer request line, routing key or pool name is left out of the report. */
  shownCharactersMax: 200,
  /** The same limit for a cell of a table. */
  cellCharactersMax: 60,
  instancesDefault: 3,
  instancesMax: 1_000,
  progressMs: 200,
} as const;
