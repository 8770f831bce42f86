import type { KeyDigest } from '../../base/key-digest.ts';

/*
 * What the protocol in this folder needs from a database. A driver only moves rows. It never retries an operation, but it
 * connects again when the next one begins, and it rejects an operation that gets no reply.
 */

/** A token that no other state of any session has had. A counter would repeat itself after a backup is restored. */
export type Version = string;

/** The version of a session that has no row. */
export const noVersion: Version = '';

/** A value, an alarm or an expiry time. The name may be any text, and the text is the output of `JSON.stringify`. */
export type StoredEntry = readonly [name: string, text: string];

/** A session as the database had it at one moment. */
export interface Snapshot {
  readonly version: Version;
  /** The session's routing key, if a commit has carried it. */
  readonly name: string | undefined;
  readonly entries: readonly StoredEntry[];
}

export interface Load {
  readonly key: KeyDigest;
  /** The version that the caller has, if any. */
  readonly known: Version | undefined;
  /** The receipts to look for. */
  readonly receipts: readonly string[];
}

export interface Loaded {
  /** Undefined if the session still has the known version. */
  readonly snapshot: Snapshot | undefined;
  /** Those of the requested receipts that existed at the moment of the snapshot. */
  readonly receipts: readonly string[];
}

/** The times by which scans find a session. At most one of them is set. */
export interface ScanTimes {
  /** The time of the next alarm, or of an expiry that does not depend on `application.idleMs`. */
  readonly wakeUnixMs: number | undefined;
  /** The recorded use of a session that `application.idleMs` applies to, whether or not that is set. */
  readonly idleSinceUnixMs?: number | undefined;
}

/** One atomic change of a session. It succeeds if the row has the version `from` or `to`, so it can be sent again unchanged. */
export interface Commit extends ScanTimes {
  readonly key: KeyDigest;
  /** Undefined keeps the stored name. */
  readonly name: string | undefined;
  readonly from: Version;
  readonly to: Version;
  /** A null text deletes the entry. */
  readonly changes: readonly (readonly [name: string, text: string | null])[];
  /**
   * The receipts to store. A receipt proves that a step of a module has been committed. If one of them exists already, the
   * commit fails as if it had met another version, so that no step counts twice.
   */
  readonly receipts: readonly string[];
  /** Whether the session has no entry after this commit. */
  readonly isEmpty: boolean;
  /** The time from which the receipts and an emptied row age. */
  readonly atUnixMs: number;
}

export interface DueSession {
  readonly key: KeyDigest;
  readonly wakeUnixMs: number;
}

export interface IdleSession {
  readonly key: KeyDigest;
  readonly sinceUnixMs: number;
}

export interface StoredPool {
  readonly tag: string;
  /** Undefined until the pool has been recorded. */
  readonly name: string | undefined;
  /** Whether no other pool has been recorded since this one. */
  readonly isLatest: boolean;
}

export interface NamedSession {
  readonly key: KeyDigest;
  readonly name: string | undefined;
}

/**
 * Each operation rejects with a {@link StoreFault}. The reply to a batch ends once it has `replyCharactersMax`, so it may
 * have results for only the first items. The others have not been applied.
 */
export interface StoreDriver {
  /**
   * Reads sessions without locking them.
   * @param writer the name of a peer that will report what it reads, which must then be as durable as a commit
   */
  load(batch: readonly Load[], writer?: string): Promise<readonly Loaded[]>;
  /**
   * Applies commits durably, and increments the count of their writer. They are sorted by key, so that two batches cannot
   * deadlock. Returns undefined for each commit that has succeeded, and the present state of the session for each one that
   * has met another version. An empty batch fails if no commit at all could succeed.
   */
  commit(batch: readonly Commit[], writer?: string): Promise<readonly (Snapshot | undefined)[]>;
  /** Returns the number of batches that have been committed under the name of a writer. */
  countOf(writer: string): Promise<number>;
  /** Returns one page of the sessions with a pool's tag that have been idle since a time, ordered by their times and keys. */
  idle(
    tag: string,
    byUnixMs: number,
    after: IdleSession | undefined,
    size: number,
  ): Promise<readonly IdleSession[]>;
  /** Returns one page of the sessions that must wake by a time, ordered by their wake times and then by their keys. */
  due(
    byUnixMs: number,
    after: DueSession | undefined,
    size: number,
  ): Promise<readonly DueSession[]>;
  /** Returns one page of the sessions that have entries and whose names have a prefix, ordered by name and then by key. */
  list(
    prefix: string,
    after: NamedSession | undefined,
    size: number,
  ): Promise<readonly NamedSession[]>;
  /** Deletes up to `size` receipts and as many emptied rows from before a time, and returns how many it has deleted. */
  prune(beforeUnixMs: number, size: number): Promise<number>;
  /** Stores the tokens that this peer sees in its row, and returns the rows of all peers by name. */
  register(peer: string, token: string): Promise<ReadonlyMap<string, string>>;
  /**
   * Returns the pools that have sessions.
   * @param used a pool to record, because a peer has begun to serve it or sessions move there
   */
  pools(used?: string): Promise<readonly StoredPool[]>;
  close(): Promise<void>;
}

/**
 * - `unreachable`: the operation may have been applied or not, and may succeed if it is repeated.
 * - `full`: the same, because the database has no room.
 * - `unfit`: the database cannot be used until an operator acts. It has a newer format, for example, or is a standby.
 * - `data`: the database has rejected something in the batch, and has applied none of it.
 */
export type StoreFaultKind = 'unreachable' | 'full' | 'unfit' | 'data';

/** The failure of an operation. Its message is for operators, and never has a password or a module's data. */
export class StoreFault extends Error {
  readonly kind: StoreFaultKind;

  constructor(kind: StoreFaultKind, message: string) {
    super(message);
    this.kind = kind;
  }
}
