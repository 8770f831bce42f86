import type { ApiBody } from '../../host/admin/index.ts';
import { moduleNotes } from '../../observability/status/checks/modules.ts';
import type { Overview, Severity } from '../../observability/status/shape.ts';
import { sharedDigests } from '../../host/config/shared-settings.ts';
import { packageVersion } from '../../host/package.ts';
import type { OwnPeer } from './cluster.ts';
import { finding, statusCheck, type Finding } from './finding.ts';
import type { Settings } from './targets.ts';

const results = { ok: 'ok', warning: 'warning', critical: 'failed' } as const;

/** Repeats the findings of `sailring status`, without judging them again. */
export function statusFindings({ status: { body: status, error }, overview }: OwnPeer): Finding[] {
  if (status?.rules === undefined) return [finding('failed', 'peer', error)];
  const peer = finding('ok', 'peer', `${status.name} is running and ${status.state}`);
  if (overview === undefined) return [peer, withoutOverview(status)];
  const reasons = status.state === 'ready' ? status.reasons : [];
  const found = [
    ...overview.problems.map((it) =>
      finding(results[it.severity], statusCheck, it.text, it.advice),
    ),
    ...reasons.map((it) => finding('warning', statusCheck, `NOT READY: ${status.name}: ${it}`)),
  ];
  if (found.length === 0) found.push(finding('ok', statusCheck, overview.summary));
  for (const { text } of moduleNotes(overview))
    found.push(
      finding('warning', 'module', text, 'deploy it with a restart of one peer at a time'),
    );
  return [peer, ...found, ...comparisonFindings(overview), ...bundleFindings(status)];
}

/** Most sites have no such browsers, so this is no warning. */
function bundleFindings({ media }: ApiBody<'Status'>): Finding[] {
  const older = media?.engines.filter(({ canBundle }) => canBundle === false) ?? [];
  if (older.length === 0) return [];
  const text = `the default bundlePolicy works; "max-bundle" needs a newer rtpengine, such as 26, at ${older.map(({ name }) => name).join(', ')}`;
  return [finding('ok', 'browsers', text)];
}

/** Judges the cluster from one peer's own status, for the case that the query for the overview has failed. */
function ownSeverity({ state, reasons, warnings, members }: ApiBody<'Status'>): Severity {
  const isUnready = state === 'ready' && reasons.length > 0;
  if (isUnready || members.some((member) => member.state === 'dead')) return 'critical';
  return warnings.length > 0 ? 'warning' : 'ok';
}

function withoutOverview(status: ApiBody<'Status'>): Finding {
  const severity = ownSeverity(status);
  const text = `${status.name} has sent no overview of the cluster`;
  return severity === 'ok'
    ? finding('skipped', statusCheck, text)
    : finding(
        results[severity],
        statusCheck,
        `${text}, but has problems`,
        'Run "sailring status".',
      );
}

/** Says how far the peers have compared their shared settings. A lasting difference is among the problems. */
function comparisonFindings({ peers, settings, problems }: Overview): Finding[] {
  if (peers.filter(({ processes }) => processes > 0).length < 2) return [];
  const skipped = (text: string): Finding[] => [finding('skipped', 'settings', text)];
  const { differingKeys, notCompared } = settings;
  if (problems.some(({ kind }) => kind === 'settings')) return [];
  if (differingKeys.length > 0)
    return skipped(
      `the peers differ in ${differingKeys.join(', ')}, but a deployment may be under way`,
    );
  if (notCompared.length > 0) return skipped(`no comparable report from ${notCompared.join(', ')}`);
  return [finding('ok', 'settings', 'all running peers have the same shared settings')];
}

/**
 * Finds edits of the files that the peer has not loaded.
 *
 * @param rulesDigest the announced digest of the rule file on disk
 */
export function unappliedFindings(
  { status: { body: status }, overview, running }: OwnPeer,
  onDisk: Settings | undefined,
  rulesDigest: string | undefined,
): Finding[] {
  if (status?.rules === undefined) return [];
  const { name, rules } = status;
  const warning = (check: string, what: string): Finding =>
    finding('warning', check, `${name} runs ${what}`, 'run "sailring reload"');
  // Another release has other defaults than those with which this command has read the file.
  const isSameRelease = overview?.peers.some(
    (it) => it.name === name && it.version === packageVersion(),
  );
  const keys = isSameRelease === true ? editedKeys(onDisk, running) : [];
  const hasOtherRules =
    rules.source !== 'cluster' && (rulesDigest ?? rules.digest) !== rules.digest;
  return [
    ...(keys.length > 0
      ? [warning(`settings ${name}`, `with other values than its file: ${keys.join(', ')}`)]
      : []),
    ...(hasOtherRules
      ? [
          warning(
            'rules',
            'other rules than those in its rule file, prefix table or routing script',
          ),
        ]
      : []),
  ];
}

function editedKeys(onDisk: Settings | undefined, running: Settings | undefined): string[] {
  if (onDisk === undefined || running === undefined) return [];
  const loaded = sharedDigests(running);
  return Object.entries(sharedDigests(onDisk))
    .filter(([key, digest]) => (loaded[key] ?? digest) !== digest)
    .map(([key]) => key);
}
