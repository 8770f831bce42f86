import { hash } from 'node:crypto';
import type { ClusterRules, PreviousRules } from '../../cluster/state/index.ts';
import type { ApiBody } from './openapi/shapes.ts';
import { json, type Answer, type AuditLog, type Route } from './route.ts';
import { changeAnswer, type ChangeOutcome, type StateVersion } from './state-change.ts';
import type { RulesStatus } from './status.ts';

/** The rules in the cluster state, which override the rule files of all peers. */
export interface SharedRulesSource {
  readonly status: StateVersion;
  /** The cluster-wide rules, or undefined if each peer uses its own rule file. */
  readonly rules: ClusterRules | undefined;
  readonly previousRules: PreviousRules | undefined;
  readonly fileRevision: string | undefined;
  /** Sets the cluster-wide rules, or removes them if `rules` is undefined. */
  setRules(rules: ClusterRules | undefined, fileRevision?: string): Promise<ChangeOutcome>;
}

/** The rules that this peer runs. */
export interface RunningRulesSource {
  status(): RulesStatus;
  /** The source text of the rules, or undefined if the peer has none. */
  readonly text: string | undefined;
  /** The source text of the peer's rule file, even if it is not in force. */
  readonly configuredText?: string | undefined;
  readonly file?: ApiBody<'Rules'>['file'];
  /**
   * Validates a rule file and returns one line per error.
   *
   * @param name the file name to use in error messages
   */
  check(text: string, name: string): readonly string[];
}

/** What the other members of the cluster mean for the rules. */
interface RulesInCluster {
  peers(): ApiBody<'Rules'>['peers'];
  /** Returns a warning for each pool that the active rules name and that has no instance. */
  poolWarnings(fileName: string): readonly string[];
}

/**
 * Returns the routes of `/rules`. `PUT` distributes an XML rule file to all peers, but only if it loads on this peer.
 * After `DELETE`, each peer uses its own rule file again. A rollback is one of these two, so a second one undoes it.
 */
export function rulesPages(
  shared: SharedRulesSource,
  running: RunningRulesSource,
  audit: AuditLog,
  cluster: RulesInCluster,
): readonly Route[] {
  const fileRevision = (): string => hash('sha256', running.configuredText ?? '', 'base64url');

  /** After an edit of the rule file, a rollback would activate a file that was never in force, or revive discarded rules. */
  const hasFileChanged = (): boolean =>
    shared.fileRevision !== undefined && shared.fileRevision !== fileRevision();

  const show = (): Answer => {
    const { rules } = shared;
    const previous = hasFileChanged() ? undefined : shared.previousRules;
    return json(200, {
      ...running.status(),
      text: rules?.text ?? null,
      running: running.text ?? null,
      file: running.file,
      configured: running.configuredText,
      previous: previous && { text: previous === 'files' ? null : previous.text },
      peers: cluster.peers(),
    });
  };

  const set = async (text: string, name: string, by: string): Promise<Answer> => {
    const faults = running.check(text, name);
    if (faults.length > 0) {
      audit(`admin: rules from ${by} rejected with ${faults.length} errors`);
      const error = 'the rules are invalid and were not applied to any peer';
      return json(422, { error, faults });
    }
    audit(`admin: cluster rules set by ${by}`);
    const outcome = await shared.setRules({ format: 'xml', text }, fileRevision());
    const warnings = cluster.poolWarnings(name);
    return changeAnswer(outcome, shared.status, {
      rules: running.status().digest,
      ...(warnings.length === 0 ? {} : { warnings }),
    });
  };

  const clear = async (by: string): Promise<Answer> => {
    audit(`admin: cluster rules cleared by ${by}`);
    const outcome = await shared.setRules(undefined, fileRevision());
    return changeAnswer(outcome, shared.status, { rules: running.status().digest });
  };

  const rollBack = async (by: string): Promise<Answer> => {
    const previous = shared.previousRules;
    if (previous === undefined) return json(409, { error: noPreviousRules });
    if (hasFileChanged())
      return json(409, { error: previous === 'files' ? fileWasNotInForce : fileHasChanged });
    return previous === 'files' ? clear(by) : set(previous.text, 'previous rules', by);
  };

  const path = '/rules';
  return [
    { method: 'GET', path, serve: show },
    {
      method: 'PUT',
      path,
      serve: async ({ body, query, by }) => set(await body(), fileName(query.get('file')), by),
    },
    { method: 'DELETE', path, serve: ({ by }) => clear(by) },
    { method: 'POST', path: '/rules/rollback', serve: ({ by }) => rollBack(by) },
  ];
}

const noPreviousRules =
  'the cluster has stored no previous rules; apply a file with "sailring rules set", or return to the rule files with "sailring rules clear"';

const fileWasNotInForce =
  'the rule file of this peer differs from the one that "sailring rules set" replaced, so a rollback would activate other rules; restore that file and run "sailring reload" on each peer, or activate the edited files with "sailring rules clear"';

const fileHasChanged =
  'the rule file of this peer differs from the one to which the cluster returned, and a rollback cannot undo an edit; restore that file and run "sailring reload" on each peer';

/** Returns the rule file's name as the client gave it, or `rules` if that name is missing or unsafe to print. */
function fileName(requested: string | undefined): string {
  return requested !== undefined && /^[\x20-\x7e]{1,255}$/u.test(requested) ? requested : 'rules';
}
