import { idleMsOf, lastUseEntry, wakeTimeOf, type LastUse } from '../module/session-entries.ts';
import {
  noVersion,
  type Commit,
  type NamedSession,
  type Snapshot,
  type StoreDriver,
  type Version,
} from '../store/driver.ts';
import { catalogLimits } from './limits.ts';
import { inPages, type Page, type Selection } from './listings.ts';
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
    const { pageSessions, parallelSessions } = catalogLimits;
    const size = needsData ? parallelSessions : pageSessions;
    let rows: readonly NamedSession[] = [];
    do {
      rows = await this.#options.driver.list(prefix, rows.at(-1), size);
      yield* inPages(needsData ? await this.#load(rows) : rows.map((it) => summaryOf(it.key, it)));
    } while (rows.length === size);
  }

  /** Returns the outcome for each session. */
  async import(sessions: Page, mayOverwrite: boolean): Promise<readonly Outcome[]> {
    const outcomes = sessions.map((): Outcome => 'conflict');
    let open = sessions
      .map((data, at) => ({ data, at, stored: absent }))
      .sort((one, next) => (one.data.digest < next.data.digest ? -1 : 1));
    for (let round = 0; round < commitsPerSessionMax && open.length > 0; round++) {
      const changed = open.flatMap((each) => {
        const commit = this.#commitOf(each.data, each.stored, mayOverwrite);
        if (typeof commit !== 'string') return [{ ...each, commit }];
        outcomes[each.at] = commit;
        return [];
      });
      if (changed.length === 0) break;
      const found = await this.#options.driver.commit(changed.map(({ commit }) => commit));
      open = changed.flatMap((each, at) => {
        const stored = found[at];
        if (stored === undefined) outcomes[each.at] = 'changed';
        return stored === undefined ? [] : [{ ...each, stored }];
      });
    }
    return outcomes;
  }

  async #load(rows: readonly NamedSession[]): Promise<Page> {
    if (rows.length === 0) return [];
    const { driver, unixMs } = this.#options;
    const loaded = await driver.load(
      rows.map(({ key }) => ({ key, known: undefined, receipts: [] })),
    );
    return loaded
      .map(({ snapshot = absent }, at) =>
        dataOf(new DetachedEntries(rows[at]!.key, snapshot.entries), snapshot, unixMs()),
      )
      .filter(hasData);
  }

  #commitOf(data: SessionData, stored: Snapshot, mayOverwrite: boolean): Commit | Outcome {
    const { idleMs } = this.#options;
    const atUnixMs = Math.floor(this.#options.unixMs());
    const { digest: key, name, isCookie = false, usedUnixMs = atUnixMs } = data;
    const entries = new DetachedEntries(key, stored.entries);
    const outcome = importData(entries, data, mayOverwrite, atUnixMs);
    if (outcome !== 'changed') return outcome;
    const isEmpty = entries.all.names().every((entry) => entry === lastUseEntry);
    const lastUse: LastUse = [usedUnixMs, isCookie];
    const expires = !isEmpty && idleMsOf(isCookie, idleMs) !== undefined;
    entries.all.set(lastUseEntry, expires ? JSON.stringify(lastUse) : undefined, 0);
    const names = new Set([...stored.entries.map(([entry]) => entry), ...entries.all.names()]);
    return {
      ...{ key, name, isEmpty, atUnixMs, receipts: [] },
      from: stored.version,
      to: this.#newVersion(),
      changes: Array.from(names, (entry) => [entry, entries.get(entry) ?? null]),
      wakeUnixMs: wakeTimeOf(entries, idleMs),
    };
  }

  #newVersion(): Version {
    const word = (): string => Math.floor(this.#options.random() * 2 ** 48).toString(36);
    return `${word()}.${word()}`;
  }
}
