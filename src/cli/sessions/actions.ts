import { isoText } from '../../base/time-text.ts';
import { tagOfDigest, tagOfPool } from '../../protocol/ring/index.ts';
import type { Outcome, SessionData } from '../../sessions/catalog/session-data.ts';
import type { AdminOptions } from '../admin-client.ts';
import { counted, figure } from '../dcr/try/report-layout.ts';
import type { CliOutput } from '../output.ts';
import { jsonText } from './json-text.ts';
import { report, titleOf } from './report.ts';
import { sessionRequests, withStore, type StoreOptions } from './store.ts';

/* What the subcommands of `sailring sessions` do. Each function throws an error for the operator if it fails. */

export { move } from './move.ts';

export interface SessionOptions extends AdminOptions {
  readonly pool?: string;
  readonly digest?: boolean;
}

export async function list(
  prefix: string,
  options: StoreOptions & SessionOptions,
  out: CliOutput,
): Promise<void> {
  const tag = options.pool === undefined ? undefined : tagOfPool(options.pool.toLowerCase());
  const text = options.json === true ? jsonText : titleOf;
  let count = 0;
  await withStore('existing', options, out, async (store) => {
    for await (const page of store.pages({ prefix, hasData: false })) {
      const shown = page.filter(({ digest }) => tag === undefined || tagOfDigest(digest) === tag);
      count += shown.length;
      out.out(shown.map((session) => `${text(session)}\n`).join(''));
      if (out.isRead?.() === false) return;
    }
  });
  if (count === 0 && options.json !== true) out.err('no sessions\n');
}

/** Reads or changes one session, and prints it as it is afterwards. */
export async function edit(
  action: 'get' | 'set' | 'delete',
  key: string,
  change: object,
  options: SessionOptions,
  out: CliOutput,
): Promise<void> {
  const address = { [options.digest === true ? 'digest' : 'key']: key, pool: options.pool };
  const data = (await sessionRequests(options, out)(action, {
    ...address,
    ...change,
  })) as SessionData;
  out.out(`${options.json === true ? jsonText(data) : sessionText(data)}\n`);
}

export async function exportTo(
  path: string,
  options: StoreOptions & { readonly force?: boolean },
  out: CliOutput,
): Promise<void> {
  const { writeExport } = await import('./export-file.ts');
  const progress = (count: number): void => out.progress?.(`exported ${counted(count, 'session')}`);
  const sessions = await withStore('existing', options, out, (store) =>
    writeExport(path, store.pages({ prefix: '', hasData: true, force: options.force }), progress),
  );
  report({ sessions }, `exported ${counted(sessions, 'session')} to ${path}`, options, out);
}

/** Checks the whole file first, so that nothing of a damaged one is imported. */
export async function importFrom(
  path: string,
  options: StoreOptions & { readonly overwrite?: boolean },
  out: CliOutput,
): Promise<void> {
  const { readExport } = await import('./export-reader.ts');
  let [total, count] = [0, 0];
  for await (const { lines } of readExport(path)) {
    total += lines.length;
    out.progress?.(`checked ${counted(total, 'session')}`);
  }
  const counts: Record<Outcome, number> = { changed: 0, same: 0, conflict: 0 };
  let conflictLine: number | undefined;
  await withStore('any', options, out, async (store) => {
    for await (const { sessions, lines } of readExport(path)) {
      const outcomes = await store
        .import(sessions, options.overwrite === true)
        .catch((error: unknown) => {
          throw new Error(
            `${(error as Error).message}; the import has stopped at line ${lines[0]}, and can be repeated`,
          );
        });
      for (const outcome of outcomes) counts[outcome]++;
      conflictLine ??= lines[outcomes.indexOf('conflict')];
      count += lines.length;
      out.progress?.(`imported ${figure(count)} of ${counted(total, 'session')}`);
    }
  });
  const same = counts.same === 0 ? '' : `; ${figure(counts.same)} needed no change`;
  report(counts, `imported ${counted(counts.changed, 'session')}${same}`, options, out);
  if (conflictLine === undefined) return;
  const remedy =
    options.overwrite === true
      ? 'stop the traffic, and repeat the import'
      : 'repeat the import with --overwrite to replace that data';
  throw new Error(
    `the store has other data for ${counted(counts.conflict, 'session')}, first for the one in line ${conflictLine}, and has kept it; ${remedy}`,
  );
}

function sessionText(data: SessionData): string {
  const values = (data.values ?? []).map(({ name, value, expiresUnixMs }) => {
    const expiry = expiresUnixMs === undefined ? '' : `, expires ${timeText(expiresUnixMs)}`;
    return `  value ${jsonText(name)} = ${jsonText(value)}${expiry}`;
  });
  const alarms = (data.alarms ?? []).map(({ name, atUnixMs, failures }) => {
    const failed = failures === 0 ? '' : `, after ${counted(failures, 'failure')}`;
    return `  alarm ${jsonText(name)} at ${timeText(atUnixMs)}${failed}`;
  });
  const lines = [...values, ...alarms];
  return [titleOf(data), ...(lines.length > 0 ? lines : ['  no values or alarms'])].join('\n');
}

/** A module may have set a time that no date can hold. */
function timeText(unixMs: number): string {
  return Number.isNaN(new Date(unixMs).getTime()) ? `${unixMs} ms` : isoText(unixMs);
}
