import { type Command, Option } from 'commander';
import { processLimits } from '../../host/config/limits.ts';
import { retainTickShape } from '../../host/io/node-internals/tick-shape.ts';
import type { CliOutput, Done } from '../output.ts';
import { wholeNumber } from '../whole-number.ts';
import { leave } from './process-output.ts';
import type { StartOptions } from './start.ts';

export function addStart(program: Command, out: CliOutput, done: Done): void {
  program
    .command('start')
    .summary('run one peer')
    .description(
      'Runs one peer in the foreground. SIGTERM or SIGINT drains and stops it; a second signal ends it immediately. SIGHUP reloads the configuration. SIGUSR2 restarts the worker processes one at a time.',
    )
    .option('-c, --config <file>', 'configuration file (YAML)')
    .option('--sip-server <address>', 'without a file: a SIP server; repeat for each', collect)
    .option('--http-server <address>', 'without a file: an HTTP server; repeat for each', collect)
    .option('--rules <file>', 'without a file: the routing rules')
    .option('--address <ip>', 'without a file: address for clients (default: 127.0.0.1)')
    .option(
      '--processes <count>',
      'number of worker processes, or "auto" for one per core (default: from the configuration)',
      (text) => (text === 'auto' ? text : processNumber(text)),
    )
    .addOption(
      new Option('--process <number>', 'run only this worker process')
        .argParser(processNumber)
        .hideHelp(),
    )
    .addOption(new Option('--local-peer', 'run as a peer of "sailring cluster"').hideHelp())
    .option('--json', 'print the addresses as one JSON line when ready')
    .option('--exit-with-parent', 'stop when standard input ends')
    .addHelpText(
      'after',
      `
Examples:
  sailring start -c /etc/sailring/peer.yaml
  sailring start --sip-server 192.0.2.21 --sip-server 'sip:192.0.2.22:5080;transport=tcp'
  sailring start --http-server localhost:3001 --http-server localhost:3002`,
    )
    .action(async (options: StartOptions, command: Command) => {
      const misuse = options.localPeer === true ? undefined : startMisuse(options);
      if (misuse !== undefined) command.error(`error: ${misuse}`);
      // Loading the peer already causes full garbage collections.
      retainTickShape();
      const { start } = await import('./start.ts');
      await leave(await start(options, out), done);
    });
}

/** Returns the usage error of `start`, which takes its configuration either from a file or from options. */
function startMisuse(options: StartOptions): string | undefined {
  const { config, sipServer, httpServer, rules, address } = options;
  if (config !== undefined) {
    const [option, key] =
      (
        [
          ['--sip-server', 'instances.list', sipServer],
          ['--http-server', 'instances.list', httpServer],
          ['--rules', 'rules.file', rules],
          ['--address', 'the address of each listener', address],
        ] as const
      ).find(([, , value]) => value !== undefined) ?? [];
    return option && `${option} cannot be combined with --config; set ${key} in ${config} instead`;
  }
  if ((sipServer ?? httpServer) === undefined)
    return "required option '-c, --config <file>' not specified; to start without a file, name your servers with --sip-server or --http-server";
  if ((options.processes ?? options.process) === undefined) return undefined;
  return '--processes needs a configuration file; remove it, or start with --config';
}

function collect(value: string, earlier: readonly string[] = []): readonly string[] {
  return [...earlier, value];
}

function processNumber(text: string): number {
  return wholeNumber(text, 1, processLimits.max);
}
