import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import { defaultPool } from '../../../base/pool.ts';
import type { PoolResult, Rules, Trace, TraceStep } from '../../../protocol/dcr/index.ts';
import { digestInPool, endOfDigest, placeOfDigest } from '../../../protocol/ring/index.ts';
import { KeyDeriver } from '../../../cluster/routing/routing-key.ts';
import type { Outcome } from './explanation.ts';

/** The result of one dry run of a request through the pipeline. */
export interface TracedRun {
  readonly outcome: Outcome;
  /** The digest of the routing key, or an empty string if none was needed. */
  readonly digest: KeyDigest;
  readonly keys: TracedKeys;
  /** The peers that would have been queried if the request had really been routed. */
  readonly queried: readonly string[];
}

/** The last evaluation of the pool rules. */
interface PoolTrace {
  steps: TraceStep[];
  name?: string | undefined;
}

/** A KeyDeriver that uses the same rules as another, and records the rule steps and the text of each routing key. */
export class TracedKeys extends KeyDeriver {
  readonly #steps: TraceStep[];
  readonly #pool: PoolTrace;
  readonly #texts = new Map<KeyDigest, string>();

  /** @param fixedPool the pool of a context root, which takes the place of the pool rules */
  constructor({ rules }: KeyDeriver, fixedPool?: string) {
    const steps: TraceStep[] = [];
    const pool: PoolTrace = { steps: [], ...(fixedPool !== undefined && { name: fixedPool }) };
    super(rules && traced(rules, steps, pool));
    this.#steps = steps;
    this.#pool = pool;
  }

  /** The pool that the rules selected, or undefined if no pool rules have been evaluated. */
  get pool(): string | undefined {
    return this.#pool.name;
  }

  get poolSteps(): readonly TraceStep[] {
    return this.#pool.steps;
  }

  /** The steps of the last rule evaluation. The list is empty if the rules have not been evaluated. */
  get steps(): readonly TraceStep[] {
    return this.#steps;
  }

  /** The digest of the last routing key, in the selected pool. */
  get lastDigest(): KeyDigest {
    return digestInPool([...this.#texts.keys()].at(-1) ?? noDigest, this.pool ?? defaultPool);
  }

  /** Returns the routing key behind a digest, or undefined if this object did not compute the digest. */
  textOf(digest: KeyDigest): string | undefined {
    const rest = endOfDigest(placeOfDigest(digest));
    return [...this.#texts].find(([plain]) => endOfDigest(plain) === rest)?.[1];
  }

  override digest(key: string): KeyDigest {
    return this.#record(key, super.digest(key));
  }

  override fallbackDigest(key: string): KeyDigest {
    return this.#record(key, super.fallbackDigest(key));
  }

  #record(key: string, digest: KeyDigest): KeyDigest {
    this.#texts.set(digest, key);
    return digest;
  }
}

/**
 * Wraps rules to record their steps. They are evaluated again after a number lookup, and only the last evaluation is
 * kept.
 */
function traced(rules: Rules, steps: TraceStep[], pool: PoolTrace): Rules {
  const trace = (step: TraceStep): void => void steps.push(step);
  return {
    kind: rules.kind,
    sipPool: rules.sipPool && tracedPool(rules.sipPool, pool),
    httpPool: rules.httpPool && tracedPool(rules.httpPool, pool),
    selectsOnlyPools: rules.selectsOnlyPools,
    sipReadings: rules.sipReadings,
    httpReadings: rules.httpReadings,
    normalizedKey: (key) => rules.normalizedKey?.(key) ?? key,
    offlineKey: (key) => rules.offlineKey?.(key) ?? key,
    sipKey: (subject) => {
      steps.length = 0;
      return rules.sipKey(subject, trace);
    },
    httpKey: (subject) => {
      steps.length = 0;
      return rules.httpKey(subject, trace);
    },
  };
}

function tracedPool<Subject>(
  select: (subject: Subject, trace: Trace) => PoolResult,
  pool: PoolTrace,
): (subject: Subject) => PoolResult {
  return (subject) => {
    pool.steps = [];
    const result = select(subject, (step) => void pool.steps.push(step));
    const name = result ?? defaultPool;
    pool.name = typeof name === 'string' ? name : undefined;
    return result;
  };
}
