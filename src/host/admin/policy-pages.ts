import { algorithms, httpAlgorithms } from '../../base/algorithm.ts';
import { readPolicy, type Policy } from '../../cluster/state/index.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';
import { changeAnswer, objectOf, type ChangeOutcome, type StateVersion } from './state-change.ts';

/** The cluster-wide runtime override of the load-balancing algorithm. */
export interface PolicySource {
  readonly status: StateVersion;
  readonly policy: Policy;
  setPolicy(policy: Policy | undefined): Promise<ChangeOutcome>;
}

/** Returns the routes of `/policy`. After `DELETE`, each peer uses its configured algorithm again. */
export function policyPages(source: PolicySource, audit: AuditLog): readonly Route[] {
  const path = '/policy';
  return [
    { method: 'GET', path, serve: () => json(200, { policy: source.policy }) },
    { method: 'PUT', path, serve: (request) => put(source, audit, request) },
    {
      method: 'DELETE',
      path,
      serve: async ({ by }) => {
        audit(`admin: policy cleared by ${by}`);
        return changeAnswer(await source.setPolicy(undefined), source.status);
      },
    },
  ];
}

async function put(source: PolicySource, audit: AuditLog, request: AdminRequest): Promise<Answer> {
  const submitted = objectOf(await request.body());
  const change = readPolicy(submitted);
  if (change === undefined || Object.keys(submitted ?? {}).some((name) => !(name in change))) {
    const oneOf = (names: readonly string[]): string => names.map((it) => `"${it}"`).join(' or ');
    const error = `expected {"algorithm": ${oneOf(algorithms)}}, {"httpAlgorithm": ${oneOf(httpAlgorithms)}} or both, with no other members`;
    return json(400, { error });
  }
  // Setting one protocol's algorithm keeps the other's. An empty object removes both overrides.
  const policy = Object.keys(change).length === 0 ? change : { ...source.policy, ...change };
  audit(`admin: policy ${JSON.stringify(policy)} set by ${request.by}`);
  return changeAnswer(await source.setPolicy(policy), source.status, { policy });
}
