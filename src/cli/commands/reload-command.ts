import type { Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';

/** Adds `sailring reload`, which makes one peer reload its configuration file. */
export function addReload(program: Command, out: CliOutput, done: Done): void {
  const command = program
    .command('reload')
    .summary('reload the configuration file of a peer')
    .description(
      'Makes one running peer reload its configuration file and the files that it refers to. If any of them is invalid, nothing changes and the exit code is 1. It is 1 too if a runtime override keeps an edit out. Changed keys that need a restart are listed. SIGHUP does the same, but reports only to the log.',
    );
  withAdminOptions(command)
    .option('--force', 'remove a stamp key even if calls or sessions may need it')
    .addHelpText(
      'after',
      '\nExamples:\n  sailring reload\n  sailring reload -c peer.yaml\n  sailring reload --admin 192.0.2.11:7948 --token-file token',
    )
    .action(async (options: AdminOptions & { force?: true }) => {
      const client = new AdminClient(options, out);
      const answer = await client.request('POST', options.force ? '/reload?force=true' : '/reload');
      if (answer === undefined) return done(1);
      const reloaded = answer.body as ApiBody<'Reloaded'>;
      client.print(answer, () => reloadedText(reloaded));
      done(reloaded.overruled.length === 0 ? 0 : 1);
    });
}

/** The command that removes the runtime override of a configuration key. */
const clearCommands: Readonly<Record<string, string>> = {
  'rules.file': 'rules clear',
  'sip.algorithm': 'policy clear',
  weight: 'instance weight NAME default',
};

function reloadedText({ changed, needsRestart, overruled, warnings }: ApiBody<'Reloaded'>): string {
  const inForce = changed.filter((key) => !overruled.includes(key));
  const lines = [
    ...(inForce.length === 0 ? [] : [`applied: ${inForce.join(', ')}`]),
    ...overruled.map(
      (key) =>
        `not applied: ${key} has a runtime override; to remove it, run: sailring ${clearCommands[key] ?? 'instance forget NAME'}`,
    ),
    ...(needsRestart.length === 0 ? [] : [`needs a restart: ${needsRestart.join(', ')}`]),
  ];
  if (lines.length === 0) lines.push('nothing has changed');
  return [...lines, ...warnings].join('\n');
}
