import { Option, type Command } from 'commander';
import { withAdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';
import type { StatusOptions } from '../status/status.ts';

/** Adds `sailring status`, which shows the health and traffic of the whole cluster. */
export function addStatus(program: Command, out: CliOutput, done: Done): void {
  const command = program
    .command('status')
    .summary('show the health and traffic of the whole cluster')
    .description(
      'Shows the problems of the whole cluster, and the state and traffic of each peer, pool, instance, trunk and media engine. You can run it against any peer.',
    )
    .option('--watch', 'refresh every 2 seconds, until Ctrl-C')
    .addOption(
      new Option('--check', 'print only the problems, and exit with their severity').conflicts(
        'watch',
      ),
    )
    .option('--verbose', 'add the hashes and the member list of the queried peer');
  withAdminOptions(command)
    .addHelpText(
      'after',
      `
Exit codes with --check, as Nagios and Icinga expect them:
  0 no problems, 1 warning, 2 critical, 3 the peer could not be queried

Examples:
  sailring status --admin http://127.0.0.1:7113
  sailring status --watch`,
    )
    .action(async (options: StatusOptions) => {
      const { showStatus } = await import('../status/status.ts');
      done(await showStatus(options, out));
    });
}
