import { readClusterRules } from '../../cluster/state/cluster-rules.ts';
import type { Entry } from '../../cluster/state/index.ts';
import { json, type Route } from './route.ts';
import type { StateVersion } from './state-change.ts';

/** This peer's replica of the cluster state. */
export interface StateSource {
  readonly status: StateVersion;
  entries(): readonly Entry[];
}

/** Returns the route `GET /state`, which lists the key and version of each cluster state entry, without its value. */
export function statePages(source: StateSource): readonly Route[] {
  return [
    {
      method: 'GET',
      path: '/state',
      serve: () => json(200, { ...source.status, entries: source.entries().map(described) }),
    },
  ];
}

function described({ key, version, value }: Entry): Readonly<Record<string, unknown>> {
  // The entry of cleared rules still holds the previous ones.
  const inForce = key === 'rules' ? readClusterRules(value) : value;
  return { key, ...version, isRemoved: inForce === undefined };
}
