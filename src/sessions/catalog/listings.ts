import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import { catalogLimits } from './limits.ts';
import type { SessionData } from './session-data.ts';

export type Page = readonly SessionData[];

export interface Selection {
  /** The start of the routing keys. A session without a name matches only the empty prefix. */
  readonly prefix: string;
  /** Whether values and alarms are read too. */
  readonly hasData: boolean;
  /** Whether data is read from replicated memory even though a peer has failed. */
  readonly force?: boolean | undefined;
}

/** One page of a listing, which may be empty. The listing is complete when `next` is missing. */
export interface Listed {
  readonly sessions: Page;
  readonly next?: string;
}

/** A failure that an operator can act on. Its status is that of the admin API's response. */
export class CatalogError extends Error {
  readonly status: 400 | 404 | 409 | 422 | 503;

  constructor(status: CatalogError['status'], message: string) {
    super(message);
    this.status = status;
  }
}

/** Divides sessions into pages of a bounded size. An undefined session counts but is left out, which bounds a search. */
export function* inPages(sessions: Iterable<SessionData | undefined>): Generator<Page> {
  let [page, count, characters] = [[] as SessionData[], 0, 0];
  for (const session of sessions) {
    if (session !== undefined) {
      page.push(session);
      characters += JSON.stringify(session).length;
    }
    if (++count < catalogLimits.pageSessions && characters < catalogLimits.pageCharacters) continue;
    yield page;
    [page, count, characters] = [[], 0, 0];
  }
  if (page.length > 0) yield page;
}

type Pages = Iterator<Page> | AsyncIterator<Page>;

/** The unfinished listings that others read from this peer. A cursor works once, so a lost page cannot go unnoticed. */
export class Listings {
  readonly #world: { clock: Clock; counters: Counters; random: () => number };
  readonly #open = new Map<string, { readonly pages: Pages; readonly cancel: () => void }>();

  constructor(world: { clock: Clock; counters: Counters; random: () => number }) {
    this.#world = world;
  }

  /** Returns the page at a cursor, or the first page of `begin` if there is no cursor. */
  async read(cursor: string | undefined, begin: () => Pages): Promise<Listed> {
    const { clock, random } = this.#world;
    const pages = cursor === undefined ? begin() : this.#take(cursor);
    if (pages === undefined)
      throw new CatalogError(409, 'the listing has expired, or a peer has restarted; start again');
    const page = await pages.next();
    if (page.done === true) return { sessions: [] };
    if (this.#open.size >= catalogLimits.listingsMax) this.#drop(this.#open.keys().next().value!);
    const next = random().toString(36).slice(2) + random().toString(36).slice(2);
    const untilMs = clock.now() + catalogLimits.listingIdleMs;
    this.#open.set(next, { pages, cancel: clock.schedule(untilMs, () => this.#drop(next)) });
    return { sessions: page.value, next };
  }

  stop(): void {
    for (const cursor of this.#open.keys()) this.#take(cursor);
  }

  #take(cursor: string): Pages | undefined {
    const open = this.#open.get(cursor);
    this.#open.delete(cursor);
    open?.cancel();
    return open?.pages;
  }

  #drop(cursor: string): void {
    this.#take(cursor);
    this.#world.counters.count('sessions', 'listing-dropped');
  }
}
