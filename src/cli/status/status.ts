import { setTimeout as sleep } from 'node:timers/promises';
import { isatty } from 'node:tty';
import type { ApiBody } from '../../host/admin/index.ts';
import type { Overview, Severity } from '../../observability/status/shape.ts';
import { AdminClient, type AdminOptions } from '../admin-client.ts';
import { visible } from '../dcr/explanation.ts';
import { cliLimits } from '../limits.ts';
import type { CliOutput } from '../output.ts';
import { overviewTables, problemLines } from './overview-text.ts';
import { olderText, peerText } from './peer-text.ts';

export interface StatusOptions extends AdminOptions {
  readonly watch?: boolean;
  readonly check?: boolean;
  readonly verbose?: boolean;
}

interface Snapshot {
  readonly status: ApiBody<'Status'>;
  readonly overview: Overview;
}

/** The exit codes of the Nagios plug-in interface. */
const checkCodes = { ok: 0, warning: 1, critical: 2, unknown: 3 } as const;

/**
 * Runs `sailring status`.
 *
 * @returns the exit code. Without `--check` it is 0 whenever the peer has responded.
 */
export async function showStatus(
  options: StatusOptions,
  out: CliOutput,
  wait: (ms: number) => Promise<unknown> = sleep,
): Promise<number> {
  const client = new AdminClient(options, out);
  const print = (snapshot: Snapshot): void => {
    const body = { ...snapshot.status, overview: snapshot.overview };
    client.print({ status: 200, body }, () => textOf(snapshot, options));
  };
  if (options.watch === true) return watch(client, options, out, print, wait);
  const snapshot = await query(client);
  if (snapshot === undefined) {
    if (options.check !== true) return 1;
    if (options.json !== true) out.out('UNKNOWN: the peer could not be queried\n');
    return checkCodes.unknown;
  }
  print(snapshot);
  return options.check === true ? checkCodes[severityOf(snapshot)] : 0;
}

/** Goes on after a failed query, because the peer may only be restarting. */
async function watch(
  client: AdminClient,
  { json }: StatusOptions,
  out: CliOutput,
  print: (snapshot: Snapshot) => void,
  wait: (ms: number) => Promise<unknown>,
): Promise<number> {
  while (out.isRead?.() ?? true) {
    const snapshot = await query(client);
    if (snapshot !== undefined) {
      if (json !== true && isatty(1)) out.clear?.();
      print(snapshot);
      if (json !== true) out.out(`\n${new Date().toISOString()}\n\n`);
    }
    await wait(cliLimits.pollMs);
  }
  return 0;
}

async function query(client: AdminClient): Promise<Snapshot | undefined> {
  const status = await client.request('GET', '/status');
  const answer = status && (await client.request('GET', '/overview'));
  if (status === undefined || answer === undefined) return undefined;
  return { status: status.body as ApiBody<'Status'>, overview: answer.body as Overview };
}

/** Returns the overview's severity, or a warning if only the queried peer's readiness check fails. */
function severityOf({ status, overview }: Snapshot): Severity {
  const isUnready = status.state === 'ready' && status.reasons.length > 0;
  return overview.severity === 'ok' && isUnready ? 'warning' : overview.severity;
}

function textOf(snapshot: Snapshot, { check, verbose }: StatusOptions): string {
  const { status, overview } = snapshot;
  const verdict = `${severityOf(snapshot).toUpperCase()}: `;
  const problems = problemLines(overview);
  const intro = [
    visible(`${check === true ? verdict : ''}${overview.summary}`),
    ...(problems.length > 0 ? [''] : []),
    ...problems,
    ...status.reasons.map((reason) => visible(`NOT READY: ${status.name}: ${reason}`)),
  ];
  if (check === true) return intro.join('\n');
  const details = verbose === true ? ['', peerText(status)] : [];
  const upgrade = verbose === true ? [] : olderText(status);
  const name = status.sessionStore?.name;
  const store = name === undefined ? [] : ['', visible(`session store: ${name}`)];
  return [...intro, ...upgrade, ...overviewTables(overview), ...store, ...details].join('\n');
}
