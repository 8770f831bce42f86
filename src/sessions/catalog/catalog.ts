import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { PeerRequest, type RequestLinks } from '../../cluster/messages/index.ts';
import { poolOfInstance } from '../../cluster/routing/instance-pool.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { isDigestOfCall, shortDigest, tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import type { SessionAccess } from '../module/session-access.ts';
import type { SessionLabel } from '../module/session-entries.ts';
import type { SessionRouter } from '../replication/session-router.ts';
import { SessionStoreError } from '../store/store-error.ts';
import type { BackupChange, DatabaseCatalog } from './database-catalog.ts';
import { catalogLimits } from './limits.ts';
import {
  CatalogError,
  inPages,
  Listings,
  type Listed,
  type Page,
  type Selection,
} from './listings.ts';
import type { MoveOrder, MoveStep } from './pool-move.ts';
import { applyChange, type SessionChange } from './session-change.ts';
import { dataOf, hasData, summaryOf, type Outcome, type SessionData } from './session-data.ts';

/*
 * Lets operators and modules list the sessions of a cluster, and lets operators read, change and import them.
 *
 * A change runs at the session's instance, like a step of a handler. A listing reads the database, or else asks one peer
 * after the other for the sessions that it holds. A session could move from a later peer to an earlier one meanwhile, so
 * the peers' counts of promotions are compared before and after, and the listing fails if they differ.
 */

type Order =
  | { readonly kind: 'state' }
  | { readonly kind: 'page'; readonly selection: Selection; readonly cursor: string | undefined }
  | {
      readonly kind: 'edit';
      readonly key: KeyDigest;
      readonly label: SessionLabel;
      readonly change: SessionChange;
    };

interface Results {
  /** `peers` describes the instances with a module, as the replying peer sees them. */
  readonly state: { readonly peers: string; readonly moves: string; readonly hasOrphans: boolean };
  readonly page: Listed;
  /** `moved` means that the replying peer cannot act for the session now. */
  readonly edit: SessionData | Outcome | 'moved';
}

type Reply =
  | { readonly result: Results[keyof Results] }
  | { readonly status: CatalogError['status']; readonly error: string };

export const catalogRequest: PeerRequest<Order, Reply> = new PeerRequest<Order, Reply>(
  'POST',
  '/catalog',
  catalogLimits.messageBytesMax,
);

export interface CatalogOptions {
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly random: () => number;
  readonly epoch: number;
  readonly view: () => ClusterView;
  readonly links: () => RequestLinks;
  readonly isInMinority: () => boolean;
  /** Lists the peers with a module that gossip has declared dead. */
  readonly failedPeers: () => readonly string[];
  readonly router: Pick<SessionRouter, 'locate' | 'store'>;
  /** Returns undefined until the module has started. */
  readonly access: () => SessionAccess | undefined;
  /** Undefined if values stay in replicated memory. */
  readonly database: DatabaseCatalog | undefined;
}

/** Each operation rejects with a {@link CatalogError}, or with the `StoreFault` of the database. */
export class SessionCatalog {
  readonly listings: Listings;
  readonly #options: CatalogOptions;

  constructor(options: CatalogOptions) {
    this.#options = options;
    this.listings = new Listings(options);
  }

  /** Lists the routing keys of the sessions in this instance's pool. */
  async *names(prefix: string): AsyncGenerator<string> {
    const view = this.#options.view();
    const tag = tagOfPool(poolOfInstance(view, view.instance));
    for await (const page of this.pages({ prefix, hasData: false }))
      for (const { digest, name } of page)
        if (name !== undefined && tagOfDigest(digest) === tag) yield name;
  }

  /** Lists the sessions in this peer's store, whatever their pools are. */
  pages(selection: Selection): AsyncGenerator<Page> {
    const { database } = this.#options;
    return database === undefined ? this.#pagesOfPeers(selection) : database.pages(selection);
  }

  async *#pagesOfPeers(selection: Selection): AsyncGenerator<Page> {
    let peers: readonly string[] = [];
    const before = await this.#whenStill(() => this.#movesAt((peers = this.#peers()), selection));
    for (const peer of peers) {
      let cursor: string | undefined;
      do {
        const listed = await this.#ask(peer, { kind: 'page', selection, cursor });
        if (listed.sessions.length > 0) yield listed.sessions;
        cursor = listed.next;
      } while (cursor !== undefined);
    }
    if ((await this.#movesAt(peers, selection)) !== before) throw moving();
  }

  /** Applies a change at the session's instance, and resolves once it is committed or replicated. */
  async edit(
    key: KeyDigest,
    label: SessionLabel,
    change: SessionChange,
  ): Promise<SessionData | Outcome> {
    if (!isDigestOfCall(key) || change.kind === 'import')
      return this.#editAtInstance(key, label, change);
    if (change.kind === 'set')
      throw new CatalogError(
        409,
        `the session ${key} belongs to a Call-ID, so only its module can set values; use "get" or "delete", or give the call a routing key`,
      );
    return this.#editOfCall(key, change);
  }

  /**
   * The session of a Call-ID lives in memory, where a change also updates its backup. The database may have a backup that no
   * instance has restored, so it gets the change too.
   */
  async #editOfCall(key: KeyDigest, change: BackupChange): Promise<SessionData | Outcome> {
    const inMemory = (): Promise<SessionData | Outcome | CatalogError> =>
      this.#editAtInstance(key, {}, change).catch((error: unknown) => {
        if (error instanceof CatalogError && error.status === 404) return error;
        throw error;
      });
    const held = await inMemory();
    const backup = await this.#options.database?.edit(key, change);
    // An instance may have restored the backup between the two steps.
    if (backup !== undefined && change.kind === 'delete') await inMemory();
    const result = held instanceof CatalogError ? (backup ?? held) : held;
    if (result instanceof CatalogError) throw result;
    return result;
  }

  #editAtInstance(
    key: KeyDigest,
    label: SessionLabel,
    change: SessionChange,
  ): Promise<SessionData | Outcome> {
    return this.#whenStill(async () => {
      const peer = await new Promise<string | undefined>((resolve) =>
        this.#options.router.locate(shortDigest(key), resolve),
      );
      if (peer === undefined)
        throw new CatalogError(
          503,
          `no instance accepts the session ${key}; enable one in its pool with "sailring instance enable"`,
        );
      const instance = this.#options.view().instances.get(peer);
      // The ring is rebuilt with a delay, so it may still name an instance that is gone.
      if (instance === undefined) return undefined;
      if (instance.sessions !== 'module')
        throw new CatalogError(409, `the session ${key} belongs to ${peer}, which runs no module`);
      const result = await this.#ask(peer, { kind: 'edit', key, label, change });
      return result === 'moved' ? undefined : result;
    });
  }

  /** Returns the outcome for each session. */
  async import(sessions: Page, mayOverwrite: boolean): Promise<readonly Outcome[]> {
    const { database } = this.#options;
    if (database !== undefined) return database.import(sessions, mayOverwrite);
    const put = async (data: SessionData): Promise<Outcome> => {
      const label = { name: data.name, isCookie: data.isCookie };
      return (await this.edit(data.digest, label, {
        kind: 'import',
        data,
        mayOverwrite,
      })) as Outcome;
    };
    const outcomes: Outcome[] = [];
    while (outcomes.length < sessions.length) {
      const part = sessions.slice(
        outcomes.length,
        outcomes.length + catalogLimits.parallelSessions,
      );
      outcomes.push(...(await Promise.all(part.map(put))));
    }
    return outcomes;
  }

  /** Moves some stored sessions to another pool. */
  async move(order: MoveOrder): Promise<MoveStep> {
    const { database } = this.#options;
    if (database !== undefined) return database.move(order);
    throw new CatalogError(
      409,
      'only the sessions of a database can be moved, and this peer keeps them in memory; change application.store first',
    );
  }

  /** Serves the request of a peer, which may be this one. */
  async serve(order: Order): Promise<Reply> {
    try {
      return { result: await this.#resultOf(order) };
    } catch (error) {
      if (error instanceof CatalogError) return { status: error.status, error: error.message };
      if (error instanceof RangeError) return { status: 422, error: error.message };
      if (!(error instanceof SessionStoreError)) throw error;
      if (error.reason === 'conflict') return { result: 'moved' };
      return {
        status: 503,
        error:
          'the database is not available, and a change may or may not be stored; see "sailring status"',
      };
    }
  }

  async #resultOf(order: Order): Promise<Results[keyof Results]> {
    const {
      counters,
      epoch,
      router: { store },
    } = this.#options;
    const access = this.#options.access();
    if (order.kind === 'page')
      return this.listings.read(order.cursor, () => inPages(this.#held(order.selection)));
    if (order.kind === 'edit')
      return access === undefined || store.holderOf(shortDigest(order.key)) !== undefined
        ? 'moved'
        : this.#editHere(access, order);
    const moves = `${epoch}.${counters.get('sessions', 'resumed')}`;
    const hasOrphans = store.hasOrphans || (access === undefined && store.status.held > 0);
    return { peers: this.#peersText(), moves, hasOrphans };
  }

  /** A refusal waits for the gate too, because it tells of a state that may not be the session's. */
  async #editHere(
    access: SessionAccess,
    { key, label, change }: Order & { kind: 'edit' },
  ): Promise<Results['edit']> {
    const result = await access.edit(key, label, (entries) =>
      applyChange(entries, change, this.#options.clock.unixMs()),
    );
    if (result instanceof CatalogError) throw result;
    return result;
  }

  *#held(selection: Selection): Generator<SessionData | undefined> {
    for (const { label, entries } of this.#options.access()?.held() ?? []) {
      const isWanted =
        !isDigestOfCall(entries.key) && (label.name ?? '').startsWith(selection.prefix);
      const data = isWanted ? dataOf(entries, label, this.#options.clock.unixMs()) : undefined;
      if (data === undefined || !hasData(data)) yield undefined;
      else yield selection.hasData ? data : summaryOf(entries.key, label);
    }
  }

  #peers(): string[] {
    const instances = [...this.#options.view().instances.values()];
    return instances.flatMap(({ name, sessions }) => (sessions === 'module' ? name : [])).sort();
  }

  /**
   * Names the instances with a module, and marks those that get no requests from this peer. A disabled instance serves
   * the requests of any peer that has not learnt of that yet, so an export waits until all peers agree.
   */
  #peersText(): string {
    const { self, instances, ring } = this.#options.view();
    const textOf = (name: string): string => {
      if (instances.get(name)!.status !== 'disabled') return name;
      return ring.members.some((it) => it.name === name)
        ? `${name}:on ring of ${self}`
        : `${name}:off`;
    };
    return this.#peers().map(textOf).join();
  }

  /** Returns a text that changes with each move of a session, or undefined while some session may have no primary. */
  async #movesAt(peers: readonly string[], selection: Selection): Promise<string | undefined> {
    // A failed peer may be alive, and have the only copies of sessions: a cluster that drains keeps no replicas.
    const failed = this.#options.failedPeers();
    const isStrict = selection.hasData ? selection.force !== true : this.#options.isInMinority();
    if (isStrict && failed.length > 0)
      throw new CatalogError(
        503,
        `sessions may be missing, because the cluster has lost ${failed.join(', ')}; try again when all peers run, or export without them with --force`,
      );
    const seen = this.#peersText();
    const states = await Promise.all(peers.map((peer) => this.#ask(peer, { kind: 'state' })));
    const isStill = states.every((state) => state.peers === seen && !state.hasOrphans);
    return isStill ? states.map(({ moves }) => moves).join() : undefined;
  }

  /** Repeats an attempt for as long as it returns undefined, which means that sessions are moving. */
  async #whenStill<Result>(attempt: () => Promise<Result | undefined>): Promise<Result> {
    const { clock } = this.#options;
    const untilMs = clock.now() + catalogLimits.moveMs;
    for (;;) {
      const result = await attempt();
      if (result !== undefined) return result;
      if (clock.now() >= untilMs) throw moving();
      await new Promise<void>((resolve) => {
        clock.schedule(clock.now() + catalogLimits.movePollMs, resolve);
      });
    }
  }

  async #ask<Kind extends Order['kind']>(
    peer: string,
    order: Order & { kind: Kind },
  ): Promise<Results[Kind]> {
    const { clock, links, view } = this.#options;
    const reply = await (peer === view().self
      ? this.serve(order)
      : catalogRequest.ask(links(), clock, peer, order, catalogLimits.replyMs));
    if (reply === undefined) {
      const effect =
        order.kind === 'edit' ? 'a change may or may not be stored' : 'sessions would be missing';
      throw new CatalogError(
        503,
        `${peer} does not reply, so ${effect}; see "sailring status", and try again`,
      );
    }
    if ('error' in reply) throw new CatalogError(reply.status, reply.error);
    return reply.result as Results[Kind];
  }
}

function moving(): CatalogError {
  return new CatalogError(
    503,
    'sessions have been moving between instances, so the result is incomplete; try again when no peer starts, drains or fails',
  );
}
