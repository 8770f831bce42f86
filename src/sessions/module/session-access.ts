import type { KeyDigest } from '../../base/key-digest.ts';
import type { SessionEntries, SessionLabel } from './session-entries.ts';

/** The way to an instance's sessions for code other than the module's. */
export interface SessionAccess {
  /** The number of sessions whose writes or `ended` handlers wait for the database, and would be lost with this process. */
  readonly unsaved: number;
  /**
   * Runs `use` as one step of a handler would run: after the session has been loaded, and with a result that waits until
   * its writes are committed. The caller must have routed the request to this instance.
   *
   * @throws {SessionStoreError} if the database is down, or another instance has changed or taken the session
   * @throws {RangeError} if a limit of the session or of the instance is reached
   */
  edit<Result>(
    key: KeyDigest,
    label: SessionLabel,
    use: (entries: SessionEntries) => Result,
  ): Promise<Result>;
  /** Lists the sessions whose values this instance holds in replicated memory as their primary. */
  held(): Iterable<{ readonly label: SessionLabel; readonly entries: SessionEntries }>;
}
