import { durationText } from '../../../base/time-text.ts';
import type { Check, JudgedPeer, Recorder, Sources } from '../check.ts';
import { overviewLimits } from '../limits.ts';
import { RecentCounts } from '../recent-counts.ts';
import type { Problem } from '../shape.ts';
import { namesText } from '../words.ts';

declare module '../report.ts' {
  interface PeerReport {
    /** The recent errors of the module, by kind. Omitted if there are none. */
    readonly moduleErrors?: Readonly<Record<string, number>>;
  }
}

/** Warns of a module's recent errors. Few of them fail a request, so the error ratios do not show them. */
export const moduleErrorCheck: Check = {
  record: errorRecorder,
  judge: ({ peers }) => ({ problems: errorProblems(peers) }),
};

/** For each kind of error, the names and reasons of its counters, and the text by which the log shows it. */
const kinds = {
  thrown: {
    logged: '"the application failed"',
    counters: [
      ['application_sip', 'handler-error'],
      ['application_http', 'handler-error'],
      ['module_alarms', 'handler-error'],
    ],
  },
  reported: { logged: '"the application reported"', counters: [['module_errors', 'reported']] },
  uncaught: {
    logged: '"probably in the application module"',
    counters: [
      ['module_errors', 'uncaught-exception'],
      ['module_errors', 'unhandled-rejection'],
    ],
  },
} as const;

type Kind = keyof typeof kinds;
const kindNames = Object.keys(kinds) as Kind[];

function errorRecorder({ counters, clock }: Sources): Recorder {
  const read = (kind: Kind): number =>
    kinds[kind].counters.reduce((sum, [name, reason]) => sum + counters.get(name, reason), 0);
  const counts = new RecentCounts(kindNames, read, clock.now());
  return {
    sample: (nowMs) => counts.sample(nowMs),
    report: () => {
      const moduleErrors = counts.increases();
      return Object.keys(moduleErrors).length === 0 ? {} : { moduleErrors };
    },
  };
}

function errorProblems(peers: readonly JudgedPeer[]): Problem[] {
  // The uncaught errors of a peer with a server, or without an instance, come from a script or a plug-in.
  const all = peers.flatMap(({ row: { name }, reports }) =>
    reports.flatMap(({ moduleErrors: errors, application }) =>
      errors && application && !(application.sip ?? application.http) ? [{ name, errors }] : [],
    ),
  );
  const countOf = (kind: Kind): number =>
    all.reduce((sum, { errors }) => sum + (errors[kind] ?? 0), 0);
  const found = kindNames.filter((kind) => countOf(kind) > 0);
  if (found.length === 0) return [];
  const names = namesText(all.map(({ name }) => name));
  const period = durationText(overviewLimits.longWindowMs);
  const counts = found.map((kind) => `${countOf(kind)} ${kind}`).join(', ');
  const texts = found.map((kind) => kinds[kind].logged).join(' and ');
  return [
    {
      severity: 'warning',
      kind: 'other',
      subject: all[0]!.name,
      text: `the application module had errors at ${names} in the last ${period}: ${counts}`,
      advice: `Search the log of ${names} for ${texts}. The lines name the call or the session.`,
    },
  ];
}
