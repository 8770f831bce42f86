/** Limits and timeouts for the sessions whose values are in a database. */
export const storeLimits = {
  /** The time without a reply after which the database counts as down, and waiting requests fail. */
  downMs: 2_000,
  /** That time is counted in steps of this length, so that a pause of this process does not look like an outage. */
  downStepMs: 250,
  /** The pause after a batch has failed. */
  retryMs: 100,
  /** The size at which no further session is added to a batch, or to its reply. */
  batchCharactersMax: 1_048_576,
  replyCharactersMax: 1_048_576,
  /** The sizes that count for each session of a batch and for each row that it writes, beside their texts. */
  sessionCharacters: 1_024,
  rowCharacters: 128,
  /** The number of sessions that wait for their first load. The handler of a further one runs without its values. */
  waitingLoadsMax: 1_024,
  /** The number of waiting loads above which the loads for alarms and takeovers give way to those for requests. */
  backgroundLoadsMax: 128,
  /** The time after a conflict, a takeover or a change of membership for which a copy is checked before each handler. */
  contendedMs: 30_000,
  /** The time after which an unused session leaves memory. */
  unloadMs: 60_000,
  /** The number of loaded sessions, and their total size, above which unused ones leave memory early. */
  loadedMax: 65_536,
  loadedCharactersMax: 134_217_728,
  /** The interval at which a peer looks for due sessions, and checks the limits on loaded ones. */
  scanMs: 1_000,
  /** The time by which a session is loaded before its alarm, so that the alarm is punctual. */
  wakeAheadMs: 2_000,
  /** The pause in a scan while the sessions that it has found are still being loaded. */
  wakePauseMs: 5,
  /** The time after which any peer wakes a due session that no instance has. */
  lateMs: 5_000,
  /** The number of rows that one query lists or deletes. */
  pageRows: 1_000,
  /** The time for which receipts and the rows of emptied sessions are kept, and the interval at which older ones are deleted. */
  receiptMs: 86_400_000,
  pruneMs: 60_000,
  /** The most by which the stored time of a session's last use is rounded up, and the same if it never expires. */
  lastUseStepMs: 600_000,
  lastingUseStepMs: 86_400_000,
  /** The interval at which a peer checks whether the database has lost confirmed commits, and the time for which it reports that. */
  rewindCheckMs: 2_000,
  rewindNoticeMs: 86_400_000,
} as const;
