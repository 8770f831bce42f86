import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import {
  digestInPool,
  digestWithoutTag,
  hashInDigest,
  isDigestOfCall,
  isKeyDigest,
  restLength,
  shortDigest,
  tagOfDigest,
  tagOfPool,
} from '../../protocol/ring/index.ts';
import { entryPrefixes, hashOf, storedLabelOf } from '../module/session-entries.ts';
import type { Commit, NamedSession, Snapshot, StoreDriver } from '../store/driver.ts';
import { catalogLimits } from './limits.ts';
import { dataOf, DetachedEntries, hasData, summaryOf } from './session-data.ts';
import type { Outcome, SessionData } from './session-data.ts';

/*
 * Moves stored sessions to another pool. The key of a row contains the pool, so each session is imported under a new key,
 * and its former row is then emptied.
 *
 * The import overwrites nothing, and the former row is emptied only at the version that was copied. No write is therefore
 * lost, even while peers serve both pools. An interruption leaves two equal sessions, which the next run takes as copied.
 */

export interface MoveOrder {
  readonly from: string;
  readonly to: string;
  /** The `next` of the previous step. */
  readonly after?: SessionData | undefined;
}

/**
 * The reasons why a session stays in its pool:
 * - `conflict`: the other pool has other data for its routing key.
 * - `busy`: it was changed during the move. Its copy stays too, because a handler may already have read that.
 * - `unnamed`: its key in the default pool is the whole hash of a routing key or cookie, which its row does not have.
 */
export type Obstacle = 'conflict' | 'busy' | 'unnamed';

export interface MoveStep {
  readonly moved: number;
  /** The number of the moved sessions that belong to cookies. */
  readonly cookies: number;
  readonly left: readonly { readonly session: SessionData; readonly reason: Obstacle }[];
  /** Missing after the last step. */
  readonly next?: SessionData;
}

/** A session with the plain hash of its cookie or its unknown routing key, of which a named pool's digest has only a part. */
export type HashedSession = SessionData & { readonly hash?: string };

export interface MoveParts {
  readonly driver: StoreDriver;
  readonly unixMs: () => number;
  readonly import: (sessions: readonly HashedSession[]) => Promise<readonly Outcome[]>;
  /** Returns the commit that replaces the entries of a row, unless its version has changed. */
  readonly commitOf: (entries: DetachedEntries, stored: Snapshot) => Commit;
  readonly commit: (commits: readonly Commit[]) => Promise<readonly (Snapshot | undefined)[]>;
}

interface Row {
  readonly stored: Snapshot;
  readonly entries: DetachedEntries;
  readonly data: SessionData;
}

/** Moves the next few sessions. The caller repeats it until the result has no `next`. */
export async function moveStep(parts: MoveParts, order: MoveOrder): Promise<MoveStep> {
  const { from, to, after } = order;
  const { pageSessions, parallelSessions } = catalogLimits;
  if (after === undefined) await parts.driver.pools(to);
  const start = after && { key: after.digest, name: after.name };
  const listed = await parts.driver.list('', start, pageSessions);
  const wanted = listed.filter(({ key }) => tagOfDigest(key) === tagOfPool(from));
  const rows = await load(
    parts,
    wanted.slice(0, parallelSessions).map(({ key }) => key),
  );
  const last: NamedSession | undefined =
    rows.length < wanted.length ? wanted[rows.length - 1] : listed[pageSessions - 1];
  const obstacles = await move(parts, rows, to);
  const moved = rows.filter((row) => !obstacles.has(row) && hasData(row.data));
  return {
    moved: moved.length,
    cookies: moved.filter(({ data }) => data.isCookie === true).length,
    left: Array.from(obstacles, ([{ data }, reason]) => ({
      session: summaryOf(data.digest, data),
      reason,
    })),
    ...(last && { next: summaryOf(last.key, last) }),
  };
}

/** Returns the rows that stay. One whose values have all expired is emptied without a copy. */
async function move(
  parts: MoveParts,
  rows: readonly Row[],
  pool: string,
): Promise<ReadonlyMap<Row, Obstacle>> {
  const obstacles = new Map<Row, Obstacle>();
  const copies = new Map<Row, HashedSession>();
  for (const row of rows.filter(({ data }) => hasData(data))) {
    const copy = inPool(row, pool);
    if (copy === undefined) obstacles.set(row, 'unnamed');
    else copies.set(row, copy);
  }
  const outcomes = await parts.import([...copies.values()]);
  for (const [at, row] of [...copies.keys()].entries())
    if (outcomes[at] === 'conflict') obstacles.set(row, 'conflict');
  const copied = rows.filter((row) => !obstacles.has(row));
  for (const row of await empty(parts, copied)) obstacles.set(row, 'busy');
  return obstacles;
}

function inPool({ stored, entries, data }: Row, pool: string): HashedSession | undefined {
  const { digest, name } = data;
  if (isDigestOfCall(digest))
    return { ...data, digest: digestInPool(digestWithoutTag(digest), pool) };
  const hash = hashOf(storedLabelOf(stored.name, entries)) ?? plainHashIn(digest);
  if (pool === defaultPool)
    return hash !== undefined && isKeyDigest(hash) ? { ...data, digest: hash } : undefined;
  const isNeeded = name === undefined && hash !== undefined;
  return { ...data, digest: digestInPool(shortDigest(digest), pool), ...(isNeeded && { hash }) };
}

/** A digest that has come into the default pool from another one begins with filler, and is no plain hash. */
function plainHashIn(digest: KeyDigest): string | undefined {
  const text: string = digest;
  const isPlain = tagOfDigest(digest) === '' && !text.startsWith('0'.repeat(restLength));
  return isPlain ? digest : hashInDigest(digest);
}

/** Empties rows, and returns those that have got other data since they were loaded. The markers of guests stay. */
async function empty(parts: MoveParts, rows: readonly Row[]): Promise<readonly Row[]> {
  const isMarker = ([name]: readonly string[]): boolean => name!.startsWith(entryPrefixes.guest);
  const sorted = rows.toSorted((one, next) => (one.entries.key < next.entries.key ? -1 : 1));
  const found = await parts.commit(
    sorted.map(({ entries, stored }) =>
      parts.commitOf(new DetachedEntries(entries.key, stored.entries.filter(isMarker)), stored),
    ),
  );
  // A row that is empty already has been moved by a second command.
  return sorted.filter((_, at) => found[at]?.entries.every(isMarker) === false);
}

/** Loads as many of the rows as fit into one reply. */
async function load({ driver, unixMs }: MoveParts, keys: readonly KeyDigest[]): Promise<Row[]> {
  if (keys.length === 0) return [];
  const loaded = await driver.load(keys.map((key) => ({ key, known: undefined, receipts: [] })));
  return loaded.map(({ snapshot }, at) => {
    const entries = new DetachedEntries(keys[at]!, snapshot!.entries);
    return { stored: snapshot!, entries, data: dataOf(entries, snapshot!, unixMs()) };
  });
}
