/** Limits and timeouts for the sessions whose values are in a database. */
export const storeLimits = {
  /** The time without a reply after which the database counts as down, and waiting requests fail. */
  downMs: 2_000,
  /** That time is counted in steps of this length, so that a pause of this process does not look like an outage. */
  downStepMs: 250,
  /** The pause before a failed batch is sent again. */
  retryMs: 100,
  /** The size above which no further session is added to a batch. */
  batchCharactersMax: 4_194_304,
  /** The sizes that are assumed for a session that must be loaded, and for one whose version is only checked. */
  loadCharacters: 65_536,
  checkCharacters: 4_096,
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
  /** The most by which the stored time of a session's last use is rounded up. */
  lastUseStepMs: 600_000,
} as const;
