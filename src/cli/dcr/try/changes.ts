import { exampleOf, type Example } from './example.ts';
import type { InitialRequest } from './initial-requests.ts';
import { tryLimits } from './limits.ts';
import { shortened } from './shortened.ts';
import type { Decision } from './tried-rules.ts';

interface Route {
  readonly key: string | null;
  readonly pool: string;
}

export interface Change extends Example {
  readonly before: Route;
  readonly after: Route;
}

export interface ChangeSummary {
  /** The requests that change their routing key, their pool or both. */
  readonly changed: number;
  readonly keyChanged: number;
  readonly poolChanged: number;
  readonly examples: readonly Change[];
}

/**
 * Counts the requests for which two rule files differ. Examples are grouped by the rules that decided, so that a
 * frequent kind of change does not hide a rare one.
 */
export class Changes {
  readonly #counts = { changed: 0, keyChanged: 0, poolChanged: 0 };
  readonly #groups = new Map<string, Change[]>();

  add(request: InitialRequest, before: Decision, after: Decision): void {
    const isKeyChanged = before.key.value !== after.key.value;
    const isPoolChanged = before.poolName !== after.poolName;
    if (!isKeyChanged && !isPoolChanged) return;
    this.#counts.changed += 1;
    if (isKeyChanged) this.#counts.keyChanged += 1;
    if (isPoolChanged) this.#counts.poolChanged += 1;

    const name = [
      request.kind,
      isKeyChanged,
      isPoolChanged,
      rulesOf(before),
      rulesOf(after),
    ].join();
    if (!this.#groups.has(name) && this.#groups.size < tryLimits.listedMax)
      this.#groups.set(name, []);
    const group = this.#groups.get(name);
    if (group === undefined || group.length >= tryLimits.listedMax) return;
    const change = { ...exampleOf(request), before: routeOf(before), after: routeOf(after) };
    if (!group.some((known) => isSameChange(known, change))) group.push(change);
  }

  summary(): ChangeSummary {
    const groups = [...this.#groups.values()];
    const examples = groups
      .flatMap((group) => group.map((change, rank) => ({ change, rank })))
      .toSorted((one, other) => one.rank - other.rank)
      .slice(0, tryLimits.listedMax)
      .map(({ change }) => change);
    return { ...this.#counts, examples: groups.flat().filter((it) => examples.includes(it)) };
  }
}

function isSameChange(one: Change, other: Change): boolean {
  return (['before', 'after'] as const).every(
    (at) => one[at].key === other[at].key && one[at].pool === other[at].pool,
  );
}

function rulesOf({ key, pool }: Decision): string {
  return [key, pool].map(({ value, last }) => value && `${last?.line}:${last?.column}`).join();
}

function routeOf({ key, poolName }: Decision): Route {
  return { key: key.value && shortened(key.value), pool: shortened(poolName) };
}
