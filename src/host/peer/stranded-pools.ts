import { defaultPool } from '../../base/pool.ts';
import type { ClusterView } from '../../cluster/view/index.ts';
import { plainNotice, type Notice } from '../../observability/status/notice.ts';
import { tagOfPool } from '../../protocol/ring/index.ts';
import type { StoredPool } from '../../sessions/store/driver.ts';
import type { Config } from '../config/index.ts';
import type { StoreConnection } from '../io/store/store-connection.ts';
import { peerLimits } from '../core/limits.ts';

/*
 * The key of a stored session contains its pool. A module that gets another pool therefore finds none of its sessions, and
 * their alarms never fire. This file recognises such sessions.
 */

/** Records this peer's pool in the store, and reports the stored sessions that no instance serves. */
export class StrandedPools {
  readonly #driver: StoreConnection;
  readonly #node: { readonly config: Config; view(): ClusterView };
  /** Undefined until the database has replied. */
  #stored: readonly StoredPool[] | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  constructor(driver: StoreConnection, node: { readonly config: Config; view(): ClusterView }) {
    this.#driver = driver;
    this.#node = node;
  }

  start(): void {
    void this.#watch();
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    clearTimeout(this.#timer);
    return Promise.resolve();
  }

  notices(): Notice[] {
    return this.#stranded().map((pool) =>
      plainNotice(
        `no instance serves the stored sessions of ${poolText(pool)}, so their alarms do not fire; start an instance in that pool, or run "${moveCommand(pool, 'POOL')}"`,
      ),
    );
  }

  /** Queries the database again only while there is a notice, which must end when the sessions have been moved. */
  async #watch(): Promise<void> {
    const used = this.#stored === undefined ? (this.#node.config.pool ?? defaultPool) : undefined;
    if (used !== undefined || this.#stranded().length > 0)
      this.#stored = await this.#driver.pools(used).catch(() => this.#stored);
    if (!this.#isStopped)
      this.#timer = setTimeout(() => void this.#watch(), peerLimits.strandedPoolsPollMs).unref();
  }

  #stranded(): readonly StoredPool[] {
    const pools = otherPools(this.#stored ?? [], this.#node.config);
    return pools.filter((pool) => !isServed(pool, this.#node.view()));
  }
}

/** Returns a pool whose sessions may have been this peer's, because its own pool has none. */
export function formerPool(stored: readonly StoredPool[], config: Config): StoredPool | undefined {
  const own = tagOfPool(config.pool ?? defaultPool);
  const others = stored.some(({ tag }) => tag === own) ? [] : otherPools(stored, config);
  return others.find(({ isLatest }) => isLatest) ?? others[0];
}

/** Returns the pools with sessions, except this peer's and those that may be served by another pool or by none. */
function otherPools(stored: readonly StoredPool[], config: Config): readonly StoredPool[] {
  const excused = Object.entries(config.pools ?? {})
    .filter(([, { fallback, optional }]) => fallback !== undefined || optional === true)
    .map(([name]) => name);
  const tags = [config.pool ?? defaultPool, ...excused].map(tagOfPool);
  return stored.filter(({ tag }) => !tags.includes(tag));
}

function isServed({ tag }: StoredPool, { instances }: ClusterView): boolean {
  return instances
    .values()
    .some(({ sessions, pool = defaultPool }) => sessions === 'module' && tagOfPool(pool) === tag);
}

/** Names a pool for operators. Only the tag of a pool is known until one of its peers has recorded the name. */
export function poolText(pool: StoredPool): string {
  const name = nameOf(pool);
  return name === undefined ? `a pool whose digests begin with ${pool.tag}` : `the pool ${name}`;
}

export function moveCommand(from: StoredPool, to: string): string {
  return `sailring sessions move --from ${nameOf(from) ?? 'FORMER_POOL'} --to ${to}`;
}

function nameOf({ tag, name }: StoredPool): string | undefined {
  return tag === tagOfPool(defaultPool) ? defaultPool : name;
}
