/** Limits of the access log and the call records. */
export const recordLimits = {
  /** The most calls, and the most SIP transactions, that one peer collects. Above it, the oldest is written early. */
  entriesMax: 262_144,
  /** The most reports that wait for one other peer. Further reports are dropped. */
  queuedReportsMax: 65_536,
  /** The most characters of one text field in a line. A longer text is cut and ends in an ellipsis. */
  textCharactersMax: 256,
  /** The most INVITE, CANCEL and BYE transactions that are kept for one call. Above it, the oldest failed one is evicted. */
  transactionsPerCallMax: 32,
  /** The most destinations, and the most final responses, that are kept for one transaction. */
  branchesMax: 16,
  /** The most reports in one request to another peer. */
  batchReportsMax: 500,
  /** The size limit of such a request. It exceeds a full batch of the largest reports. */
  batchBytesMax: 16_777_216,
  /** The interval at which reports are sent and finished records are written. */
  tickMs: 100,
  /** A peer that has not accepted reports for this time is left out for the same time. */
  unreachableMs: 5_000,
  /** The longest time that a stopping peer takes to hand its unfinished records over. */
  handoverMs: 2_000,
  /** The time after a BYE in which the reports of other peers can still complete the record. */
  settleMs: 500,
  /** That time for an anchored call whose figures are missing. After a move, a peer first waits for the former engine. */
  mediaMs: 2_000,
  /** The time after a rejection in which another INVITE belongs to the same call, as after a redirect. */
  retryMs: 4_000,
  /** The time after which a ringing call counts as timed out. A queue may play early media for much longer than Timer C. */
  ringingMs: 3_600_000,
} as const;
