import type { KeyLookups } from '../../cluster/affinity/key-lookups.ts';
import type { KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import type { Counters } from '../../base/counters.ts';
import { defaultPool } from '../../base/pool.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import type { Turn } from '../../cluster/routing/candidates.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import type { HttpBalancing, HttpChooserParts } from './choice.ts';
import { HttpChooser } from './chooser.ts';
import { idRulesOf, isSessionName } from './issuers/id-rules.ts';
import { IssuedIds } from './issuers/issued-ids.ts';
import { ContextRoots } from './context-root.ts';
import { PoolPaths } from './path-prefix.ts';
import type { HttpRouting } from './routing.ts';
import { SessionStamps } from './session-stamps.ts';
import { StampCookies } from './stamp-cookies.ts';

/** The dependencies that the routers of all pools share. */
export interface PoolRouterParts extends HttpBalancing {
  readonly view: () => ClusterView;
  readonly keys: () => KeyDeriver;
  readonly stamper: Stamper;
  readonly counters: Counters;
  readonly routing: HttpRouting;
  /** The routing keys that are held at an instance other than their owner. */
  readonly keyOverrides: KeyOverrides;
  readonly keyLookups?: Pick<KeyLookups, 'dueFor'>;
  /** Returns the HTTP settings of a pool. They are read when its router is created. */
  readonly poolHttp?: (pool: string) => PoolHttpSettings | undefined;
}

interface PoolHttpSettings {
  readonly hashBalanceFactor?: number;
  readonly replacePrefixes?: Readonly<Record<string, string>>;
}

/** Routes and stamps the requests of one pool. */
export interface PoolRouter {
  readonly chooser: HttpChooser;
  readonly cookies: StampCookies;
  readonly stamps: SessionStamps;
  readonly paths: PoolPaths;
}

/** Creates a router for each pool that gets requests, so that each has its own round robin and its own cookies. */
export class PoolRouters {
  /** One table serves all pools, because the digest of a session ID names its pool. */
  readonly issuedIds: IssuedIds;
  readonly roots: ContextRoots;
  readonly #parts: PoolRouterParts;
  readonly #newVisitor: HttpChooserParts['newVisitor'];
  readonly #default: PoolRouter;
  readonly #others = new Map<string, PoolRouter>();

  /** @param issuedIds the table of the routers that these replace */
  constructor(
    parts: PoolRouterParts,
    newVisitor: HttpChooserParts['newVisitor'],
    issuedIds?: IssuedIds,
  ) {
    this.#newVisitor = newVisitor;
    const { routing, counters, turn } = parts;
    const rules = idRulesOf(routing.sessionIds, routing.affinityKeys.filter(isSessionName));
    this.#parts = parts;
    this.roots = new ContextRoots(routing.contextRoots);
    this.issuedIds = issuedIds ?? new IssuedIds(rules, counters);
    this.#default = this.#create(defaultPool, turn);
  }

  /** Returns the router of a pool. Creating one also deletes those of pools that no longer exist. */
  of(pool: string): PoolRouter {
    if (pool === defaultPool) return this.#default;
    const known = this.#others.get(pool);
    if (known !== undefined) return known;
    const turns = (this.#parts.turn.ofPools ??= new Map<string, Turn>());
    const { pools } = this.#parts.view();
    for (const name of this.#others.keys()) {
      if (pools?.has(tagOfPool(name)) === true) continue;
      this.#others.delete(name);
      turns.delete(name);
    }
    const turn = turns.get(pool) ?? { next: 0 };
    const router = this.#create(pool, turn);
    turns.set(pool, turn);
    this.#others.set(pool, router);
    return router;
  }

  #create(pool: string, turn: Turn): PoolRouter {
    const { routing, keys, stamper, counters, keyOverrides, keyLookups } = this.#parts;
    const { issuedIds } = this;
    const { hashBalanceFactor = routing.hashBalanceFactor, replacePrefixes } =
      this.#parts.poolHttp?.(pool) ?? {};
    const balancing = { ...this.#parts, turn };
    const cookies = new StampCookies(routing, stamper, counters, pool);
    return {
      chooser: new HttpChooser({
        pool,
        routing: { ...routing, hashBalanceFactor },
        keys,
        balancing,
        counters,
        keyOverrides,
        keyLookups,
        issuedIds,
        newVisitor: this.#newVisitor,
      }),
      cookies,
      stamps: new SessionStamps(routing, cookies, this.#newVisitor),
      paths: new PoolPaths(this.roots, replacePrefixes),
    };
  }
}
