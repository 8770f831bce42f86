import type { ClusterRules } from '../../cluster/state/index.ts';
import type { ApiBody } from './openapi/shapes.ts';
import { json, type AdminRequest, type Answer, type AuditLog, type Route } from './route.ts';
import { changeAnswer, type ChangeOutcome, type StateVersion } from './state-change.ts';
import type { RulesStatus } from './status.ts';

/** The rules in the cluster state, which override the rule files of all peers. */
export interface SharedRulesSource {
  readonly status: StateVersion;
  /** The cluster-wide rules, or undefined if each peer uses its own rule file. */
  readonly rules: ClusterRules | undefined;
  /** Sets the cluster-wide rules, or removes them if `rules` is undefined. */
  setRules(rules: ClusterRules | undefined): Promise<ChangeOutcome>;
}

/** The rules that this peer runs. */
export interface RunningRulesSource {
  status(): RulesStatus;
  /** The source text of the rules, or undefined if the peer has none. */
  readonly text: string | undefined;
  readonly file?: ApiBody<'Rules'>['file'];
  /**
   * Validates a rule file and returns one line per error.
   *
   * @param name the file name to use in error messages
   */
  check(text: string, name: string): readonly string[];
}

/** Returns a warning for each pool that the active rules name and that has no instance. */
type PoolWarnings = (fileName: string) => readonly string[];

/**
 * Returns the routes of `/rules`. `PUT` distributes an XML rule file to all peers, but only if it loads on this peer.
 * After `DELETE`, each peer uses its own rule file again.
 */
export function rulesPages(
  shared: SharedRulesSource,
  running: RunningRulesSource,
  audit: AuditLog,
  poolWarnings: PoolWarnings = () => [],
): readonly Route[] {
  const path = '/rules';
  return [
    {
      method: 'GET',
      path,
      serve: () =>
        json(200, {
          ...running.status(),
          text: shared.rules?.text ?? null,
          running: running.text ?? null,
          file: running.file,
        }),
    },
    { method: 'PUT', path, serve: (request) => put(shared, running, audit, poolWarnings, request) },
    {
      method: 'DELETE',
      path,
      serve: async ({ by }) => {
        audit(`admin: cluster rules cleared by ${by}`);
        const outcome = await shared.setRules(undefined);
        return changeAnswer(outcome, shared.status, { rules: running.status().digest });
      },
    },
  ];
}

async function put(
  shared: SharedRulesSource,
  running: RunningRulesSource,
  audit: AuditLog,
  poolWarnings: PoolWarnings,
  request: AdminRequest,
): Promise<Answer> {
  const text = await request.body();
  const name = fileName(request.query.get('file'));
  const faults = running.check(text, name);
  if (faults.length > 0) {
    audit(`admin: rules from ${request.by} rejected with ${faults.length} errors`);
    const error = 'the rules are invalid and were not applied to any peer';
    return json(422, { error, faults });
  }
  audit(`admin: cluster rules set by ${request.by}`);
  const outcome = await shared.setRules({ format: 'xml', text });
  const warnings = poolWarnings(name);
  return changeAnswer(outcome, shared.status, {
    rules: running.status().digest,
    ...(warnings.length === 0 ? {} : { warnings }),
  });
}

/** Returns the rule file's name as the client gave it, or `rules` if that name is missing or unsafe to print. */
function fileName(requested: string | undefined): string {
  return requested !== undefined && /^[\x20-\x7e]{1,255}$/u.test(requested) ? requested : 'rules';
}
