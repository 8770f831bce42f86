import { defaultPool } from '../../../base/pool.ts';
import { isOptionalPool, isOptionalHttpServer } from '../../../cluster/view/index.ts';
import type { Check, Evidence, Verdict } from '../check.ts';
import { Load } from '../reports.ts';
import type { InstanceOverview, PoolOverview, Problem } from '../shape.ts';
import { byName, conditionOf, findingText, type Finding } from '../words.ts';

export const poolCheck: Check = { judge: judgePools };
export const outageCheck: Check = { judge: judgeOutage };

/** Whether an instance is serving its requests, though perhaps slowly or at its limit. */
export function isServing({ state }: InstanceOverview): boolean {
  return state === 'up' || state === 'slow' || state === 'full';
}

/** Returns the sum of the known call counts, or null if none is known. */
export function callsOf(rows: readonly InstanceOverview[]): number | null {
  const isUnknown = rows.length > 0 && rows.every(({ calls }) => calls === null);
  return isUnknown ? null : rows.reduce((sum, { calls }) => sum + (calls ?? 0), 0);
}

/** Sums up the instances of each pool. Only a pool without any serving instance is a problem of its own. */
function judgePools({ known: { view }, instances, total }: Evidence): Verdict {
  const members = Map.groupBy(instances, ({ row }) => row.pool);
  const declared = new Map([...(view.pools?.values() ?? [])].map((pool) => [pool.name, pool]));
  const named = [...declared.keys()].filter((name) => name !== defaultPool);
  const serves = (pool: string): boolean =>
    members.get(pool)?.some(({ row }) => isServing(row)) === true;
  const rows = [...new Set([...members.keys(), ...named])].sort(byName).map((name) => {
    const own = members.get(name) ?? [];
    const all = own.map(({ row }) => row);
    const load = Load.sum(own.map((instance) => instance.load));
    const fallbacks = declared.get(name)?.fallbacks ?? [];
    return {
      name,
      ...conditionOf(poolFinding(all, fallbacks.find(serves), isOptionalPool(view, name))),
      instancesUp: all.filter(isServing).length,
      instancesTotal: all.length,
      fallbacks,
      ...load.traffic,
      calls: callsOf(all),
      share: load.shareOf(total),
    };
  });
  const problems = rows
    .filter(
      ({ state, severity }) => state === 'down' && severity !== 'ok' && view.pools !== undefined,
    )
    .map((row): Problem => ({
      severity: row.severity === 'critical' ? 'critical' : 'warning',
      kind: 'pool',
      subject: row.name,
      text: findingText(`pool ${row.name}`, row),
      advice: 'Add, enable or repair an instance of the pool.',
    }));
  return { pools: rows, problems };
}

function poolFinding(
  instances: readonly InstanceOverview[],
  fallback: string | undefined,
  isOptional: boolean,
): Finding<PoolOverview['state']> {
  if (!instances.some(isServing)) {
    const durations = instances.flatMap(({ forMs }) => forMs ?? []);
    const forMs = durations.length === 0 ? undefined : Math.min(...durations);
    const cause = 'none of its instances is up';
    if (isOptional)
      return { state: 'down', severity: 'ok', cause: `${cause}; the pool is optional`, forMs };
    return fallback === undefined
      ? { state: 'down', severity: 'critical', cause, forMs }
      : {
          state: 'down',
          severity: 'warning',
          cause: `${cause}; its fallback is ${fallback}`,
          forMs,
        };
  }
  const troubled = instances.filter(({ severity }) => severity !== 'ok').length;
  if (troubled === 0) return { state: 'up', severity: 'ok' };
  const cause = `${troubled} of ${instances.length} instances ${troubled === 1 ? 'has' : 'have'} a problem`;
  return { state: 'degraded', severity: 'warning', cause };
}

/** Reports a cluster that cannot serve although nothing has failed, for example because every instance is drained. */
function judgeOutage({ known, instances }: Evidence): Verdict {
  const required = instances.filter(({ row }) => !isOptionalHttpServer(known.view, row.name));
  if (required.some(({ row }) => isServing(row) || row.severity !== 'ok')) return {};
  const text = 'no instance accepts new sessions';
  const advice = 'Add an instance, or run "sailring instance enable NAME".';
  return { problems: [{ severity: 'critical', kind: 'pool', subject: '', text, advice }] };
}
