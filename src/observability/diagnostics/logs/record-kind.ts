import type { Report } from './report.ts';

/** The rules of one log for SIP: which reports make up a record, when the record is finished, and its members. */
export interface RecordKind {
  /** Returns the name that all reports of one record share. */
  readonly keyOf: (report: Report) => string;
  /** Returns how long to wait for further reports before the record is written. */
  readonly waitMs: (reports: readonly Report[]) => number;
  /**
   * Returns the record, or undefined if the reports amount to none.
   *
   * @param cutShort why the record is written before its time
   */
  readonly recordOf: (reports: readonly Report[], cutShort?: CutShort) => object | undefined;
  /** Whether a report that arrives after the record was written begins another record with the same name. */
  readonly beginsAnother: (report: Report, written: readonly Report[]) => boolean;
}

/** `shutdown`: the last peer that writes the log is stopping. `evicted`: the table of unfinished records is full. */
export type CutShort = 'shutdown' | 'evicted';
