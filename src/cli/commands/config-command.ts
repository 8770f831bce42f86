import { Option, type Command } from 'commander';
import type { ConfigAnswer } from '../../host/admin/index.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';

interface ConfigOptions extends AdminOptions {
  readonly config?: string;
}

/** Adds `sailring config`, which prints the effective configuration of a running peer or of a file. */
export function addConfig(program: Command, out: CliOutput, done: Done): void {
  const command = program
    .command('config')
    .summary('print the effective configuration of a peer')
    .description(
      'Prints the effective configuration of a running peer or of a file, including all defaults. Secrets are masked.',
    )
    .addOption(new Option('-c, --config <file>', 'read this file instead of querying a peer'));
  withAdminOptions(command)
    .addHelpText(
      'after',
      '\nExamples:\n  sailring config\n  sailring config -c /etc/sailring/peer.yaml',
    )
    .action(async ({ config: file, ...options }: ConfigOptions) => {
      const { stringify } = await import('yaml');
      const text = (body: unknown): string => configText(body as ConfigAnswer, stringify);
      const client = new AdminClient(options, out);
      if (file === undefined) {
        done(await client.show('/config', text));
        return;
      }
      const { readConfig } = await import('../read-config.ts');
      const config = await readConfig(file, out);
      if (config !== undefined) {
        const { effectiveConfig } = await import('../../host/config/index.ts');
        const answer = { config: effectiveConfig(config), needsRestart: [], overruled: [] };
        client.print({ status: 200, body: answer }, text);
      }
      done(config === undefined ? 1 : 0);
    });
}

function configText(
  { config, needsRestart, overruled }: ConfigAnswer,
  stringify: (value: unknown) => string,
): string {
  const remarks = [
    ...needsRestart.map((key) => `# ${key} has changed in the file; restart the peer to apply it`),
    ...overruled.map(
      (key) => `# ${key} is not in effect, because a runtime override takes precedence`,
    ),
  ];
  return [...remarks, stringify(config).trimEnd()].join('\n');
}
