import { digestOf } from '../../../cluster/routing/routing-key.ts';
import { createRing, digestInPool, type Ring } from '../../../protocol/ring/index.ts';
import { tryLimits } from './limits.ts';
import { shortened } from './shortened.ts';

export interface SpreadSummary {
  readonly instances: number;
  readonly evenShare: number;
  /** The pools in descending order of requests. `busiestShare` is a fraction of the pool's requests. */
  readonly pools: readonly { pool: string; requests: number; busiestShare: number }[];
  /** The requests whose pool first occurred after `poolsMax` others. */
  readonly uncountedRequests: number;
}

interface PoolLoad {
  /** The position of the pool in the order of first occurrence, from 1. */
  readonly number: number;
  requests: number;
  withoutDigest: number;
  readonly byInstance: Uint32Array;
}

/** Counts the requests that the ring gives to each instance of each pool. */
export class Spread {
  readonly #ring: Ring;
  readonly #indexes: ReadonlyMap<string, number>;
  readonly #pools = new Map<string, PoolLoad>();
  /** The pool and the instance of the last request of each routing key, by the key's number. They save two SHA-256 hashes. */
  readonly #lastPools = new Uint16Array(tryLimits.keysMax + 1);
  readonly #lastInstances = new Uint16Array(tryLimits.keysMax + 1);
  #uncountedRequests = 0;

  constructor(instances: number) {
    const names = Array.from({ length: instances }, (_, at) => `peer-${at + 1}`);
    this.#ring = createRing(names.map((name) => ({ name, weight: 1 })));
    this.#indexes = new Map(names.map((name, at) => [name, at]));
  }

  /**
   * @param key undefined if the request's fallback key is unknown; such requests count as evenly spread
   * @param keyNumber the number that `KeyCounts` has given to the routing key, if any
   */
  add(pool: string, key: string | undefined, keyNumber?: number): void {
    const name = shortened(pool);
    const load = this.#pools.get(name) ?? this.#addPool(name);
    if (load === undefined) {
      this.#uncountedRequests += 1;
      return;
    }
    load.requests += 1;
    if (key === undefined) load.withoutDigest += 1;
    else if (keyNumber === undefined) load.byInstance[this.#instanceOf(name, key)]! += 1;
    else {
      if (this.#lastPools[keyNumber] !== load.number) {
        this.#lastPools[keyNumber] = load.number;
        this.#lastInstances[keyNumber] = this.#instanceOf(name, key);
      }
      load.byInstance[this.#lastInstances[keyNumber]!]! += 1;
    }
  }

  summary(): SpreadSummary {
    const instances = this.#indexes.size;
    const pools = [...this.#pools]
      .map(([pool, { requests, withoutDigest, byInstance }]) => ({
        pool,
        requests,
        busiestShare: (Math.max(...byInstance) + withoutDigest / instances) / requests,
      }))
      .toSorted((one, other) => other.requests - one.requests);
    return {
      instances,
      evenShare: 1 / instances,
      pools,
      uncountedRequests: this.#uncountedRequests,
    };
  }

  #instanceOf(pool: string, key: string): number {
    return this.#indexes.get(this.#ring.owner(digestInPool(digestOf(key), pool))!)!;
  }

  #addPool(name: string): PoolLoad | undefined {
    if (this.#pools.size >= tryLimits.poolsMax) return undefined;
    const load = {
      number: this.#pools.size + 1,
      requests: 0,
      withoutDigest: 0,
      byInstance: new Uint32Array(this.#indexes.size),
    };
    this.#pools.set(name, load);
    return load;
  }
}
