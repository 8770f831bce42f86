import type { KeyDigest } from '../../base/key-digest.ts';
import {
  hashInDigest,
  isShortenedDigest,
  longDigest,
  shortDigest,
} from '../../protocol/ring/index.ts';
import {
  ageOfRow,
  entryPrefixes,
  guestMarkerOf,
  hashOf,
  lastUseEntry,
  ownsDigest,
  storedLabelOf,
  type LastUse,
} from '../module/session-entries.ts';
import { scanTimesOf } from '../module/session-times.ts';
import { batchLength, charactersOf } from '../store/batches.ts';
import {
  noVersion,
  type Commit,
  type NamedSession,
  type Snapshot,
  type StoreDriver,
  type Version,
} from '../store/driver.ts';
import { catalogLimits } from './limits.ts';
import { CatalogError, inPages, type Page, type Selection } from './listings.ts';
import { moveStep } from './pool-move.ts';
import type { HashedSession, MoveOrder, MoveParts, MoveStep } from './pool-move.ts';
import { applyChange, type SessionChange } from './session-change.ts';
import {
  dataOf,
  DetachedEntries,
  hasData,
  importData,
  summaryOf,
  type Outcome,
  type SessionData,
} from './session-data.ts';

export interface DatabaseCatalogOptions {
  readonly driver: StoreDriver;
  /** The setting `application.idleMs`. */
  readonly idleMs: number | undefined;
  readonly unixMs: () => number;
  readonly random: () => number;
}

export type BackupChange = Extract<SessionChange, { kind: 'get' | 'delete' }>;

const absent: Snapshot = { version: noVersion, name: undefined, entries: [] };

/** The first commit finds an existing row, the second replaces it, and the third follows one concurrent write. */
const commitsPerSessionMax = 3;

/** Lists and imports the sessions of a database. It needs no peer, because the versions of rows fence every writer. */
export class DatabaseCatalog {
  readonly #options: DatabaseCatalogOptions;

  constructor(options: DatabaseCatalogOptions) {
    this.#options = options;
  }

  /** Lists sessions in the order of their names. */
  async *pages({ prefix, hasData: needsData }: Selection): AsyncGenerator<Page> {
    const size = catalogLimits.pageSessions;
    let rows: readonly NamedSession[] = [];
    do {
      rows = await this.#options.driver.list(prefix, rows.at(-1), size);
      yield* needsData ? this.#load(rows) : inPages(rows.map((it) => summaryOf(it.key, it)));
    } while (rows.length === size);
  }

  /** Returns the outcome for each session. */
  async import(sessions: Page, mayOverwrite: boolean): Promise<readonly Outcome[]> {
    const isLong = ({ digest }: SessionData): boolean => hashInDigest(digest) !== undefined;
    const outcomes = await this.#write(
      sessions.filter((it) => !isLong(it)),
      mayOverwrite,
    );
    const all: Outcome[] = [];
    for (const data of sessions)
      all.push(outcomes.get(data) ?? (await this.#writeColliding(data, mayOverwrite)));
    return all;
  }

  /** Reads or deletes in the backup of a Call-ID's session. Returns undefined if the backup lacks what the change names. */
  async edit(key: KeyDigest, change: BackupChange): Promise<SessionData | undefined> {
    const { driver, unixMs } = this.#options;
    let [{ snapshot: stored } = {}] = await driver.load([{ key, known: undefined, receipts: [] }]);
    for (let round = 0; round < commitsPerSessionMax; round++) {
      const data = applyChange(new DetachedEntries(key, stored!.entries), change, unixMs());
      if (typeof data === 'string' || data instanceof CatalogError) return undefined;
      const commit = change.kind === 'get' ? 'same' : this.#importOf(data, stored!, true);
      [stored] = typeof commit === 'string' ? [] : await driver.commit([commit]);
      if (stored === undefined) return data;
    }
    throw new CatalogError(503, `an instance keeps changing the session ${key}; try again`);
  }

  /** Moves some sessions to another pool. */
  move(order: MoveOrder): Promise<MoveStep> {
    const parts: MoveParts = {
      ...this.#options,
      import: (sessions) => this.import(sessions, false),
      commitOf: (entries, stored) => this.#commitOf(entries, stored, undefined),
      commit: (commits) => this.#commit(commits),
    };
    return moveStep(parts, order);
  }

  /** Imports a session whose digest several routing keys may have; see `module/collisions/session-keys.ts`. */
  async #writeColliding(data: SessionData, mayOverwrite: boolean): Promise<Outcome> {
    const { driver } = this.#options;
    const key = shortDigest(data.digest);
    for (let round = 0; round < commitsPerSessionMax; round++) {
      const [{ snapshot: stored = absent } = {}] = await driver.load([
        { key, known: undefined, receipts: [] },
      ]);
      const digest = rowOf(data, stored);
      if (digest === key || stored.entries.some(([name]) => name === guestMarkerOf(digest))) {
        const placed = { ...data, digest };
        return (await this.#write([placed], mayOverwrite)).get(placed) ?? 'conflict';
      }
      const entries = new DetachedEntries(key, [...stored.entries, [guestMarkerOf(digest), '1']]);
      await driver.commit([this.#commitOf(entries, stored, undefined)]);
    }
    return 'conflict';
  }

  /** Returns the outcome for each session, except those whose rows belong to other routing keys. */
  async #write(sessions: Page, mayOverwrite: boolean): Promise<ReadonlyMap<SessionData, Outcome>> {
    const outcomes = new Map(sessions.map((data): [SessionData, Outcome] => [data, 'conflict']));
    let open = sessions
      .map((data) => ({ data, stored: absent }))
      .sort((one, next) => (one.data.digest < next.data.digest ? -1 : 1));
    for (let round = 0; round < commitsPerSessionMax && open.length > 0; round++) {
      const changed = open.flatMap((each) => {
        const { data, stored } = each;
        if (isShortenedDigest(data.digest) && rowOf(data, stored) !== data.digest) {
          outcomes.delete(data);
          return [];
        }
        const commit = this.#importOf(data, stored, mayOverwrite);
        if (typeof commit !== 'string') return [{ ...each, commit }];
        outcomes.set(data, commit);
        return [];
      });
      if (changed.length === 0) break;
      const found = await this.#commit(changed.map(({ commit }) => commit));
      open = changed.flatMap((each, at) => {
        const stored = found[at];
        if (stored === undefined) outcomes.set(each.data, 'changed');
        return stored === undefined ? [] : [{ ...each, stored }];
      });
    }
    return outcomes;
  }

  async #commit(commits: readonly Commit[]): Promise<readonly (Snapshot | undefined)[]> {
    const results: (Snapshot | undefined)[] = [];
    while (results.length < commits.length) {
      const rest = commits.slice(results.length);
      const batch = rest.slice(0, batchLength(rest, charactersOf));
      results.push(...(await this.#options.driver.commit(batch)));
    }
    return results;
  }

  async *#load(rows: readonly NamedSession[]): AsyncGenerator<Page> {
    const { driver, unixMs } = this.#options;
    const rest = rows.map(({ key }) => ({ key, known: undefined, receipts: [] }));
    let size = rest.length;
    while (rest.length > 0) {
      const sessions = (await driver.load(rest.slice(0, size))).map(({ snapshot = absent }, at) =>
        dataOf(new DetachedEntries(rest[at]!.key, snapshot.entries), snapshot, unixMs()),
      );
      rest.splice(0, sessions.length);
      // Large sessions cut a reply short, and the database may have read the following ones in vain.
      size = 2 * sessions.length;
      yield* inPages(sessions.filter(hasData));
    }
  }

  #importOf(data: HashedSession, stored: Snapshot, mayOverwrite: boolean): Commit | Outcome {
    const atUnixMs = Math.floor(this.#options.unixMs());
    const { digest: key, name, hash, isCookie = false, usedUnixMs = atUnixMs } = data;
    const entries = new DetachedEntries(key, stored.entries);
    const outcome = importData(entries, data, mayOverwrite, atUnixMs);
    if (outcome !== 'changed') return outcome;
    const { value, alarm } = entryPrefixes;
    const isEmpty = entries.namesWith(value).size + entries.namesWith(alarm).size === 0;
    const lastUse: LastUse =
      hash === undefined ? [usedUnixMs, isCookie] : [usedUnixMs, isCookie, hash];
    entries.all.set(lastUseEntry, isEmpty ? undefined : JSON.stringify(lastUse), 0);
    return this.#commitOf(entries, stored, name);
  }

  #commitOf(entries: DetachedEntries, stored: Snapshot, name: string | undefined): Commit {
    const { idleMs, unixMs } = this.#options;
    const names = new Set([...stored.entries.map(([entry]) => entry), ...entries.all.names()]);
    return {
      key: entries.key,
      name,
      receipts: [],
      from: stored.version,
      to: this.#newVersion(),
      changes: Array.from(names, (entry) => [entry, entries.get(entry) ?? null]),
      ...ageOfRow(entries.all, unixMs()),
      ...scanTimesOf(entries, idleMs),
    };
  }

  #newVersion(): Version {
    const word = (): string => BigInt(Math.floor(this.#options.random() * 2 ** 48)).toString(36);
    return `${word()}.${word()}`;
  }
}

/** Returns the key of the row that a session belongs in, given the row of its short digest. */
function rowOf(data: HashedSession, stored: Snapshot): KeyDigest {
  const { digest, name, isCookie } = data;
  const key = shortDigest(digest);
  const label = {
    name,
    isCookie,
    hash: data.hash ?? hashInDigest(digest),
    wasGuest: key !== digest,
  };
  if (stored === absent && !label.wasGuest) return key;
  const hash = hashOf(label);
  if (hash === undefined) return key;
  const entries = new DetachedEntries(key, stored.entries);
  const long = longDigest(key, hash);
  const isGuest = (): boolean => entries.get(guestMarkerOf(long)) !== undefined;
  return ownsDigest(storedLabelOf(stored.name, entries), label, isGuest) ? key : long;
}
