import { type Command, Option } from 'commander';
import { cliLimits } from '../limits.ts';
import type { CliOutput, Done } from '../output.ts';
import { leave } from '../start/process-output.ts';
import { wholeNumber } from '../whole-number.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { basePortMax } from './cluster-ports.ts';

export function addCluster(program: Command, out: CliOutput, done: Done): void {
  program
    .command('cluster')
    .summary('run the demo or your module on this machine')
    .description(
      'Runs several peers with the demo or your module on 127.0.0.1, behind a sprayer (L4 load balancer). Ctrl-C stops all of them, SIGUSR2 restarts them one at a time, and SIGHUP reloads their rules and settings.',
    )
    .option('--application <file>', 'application module for all peers (default: the demo)')
    .option('--dcr <file>', 'rule file (default: the conference example)')
    .addOption(new Option('--rules <file>', 'another name for --dcr').conflicts('dcr'))
    .option('--settings <file>', 'configuration keys, such as trunks, as for "sailring init"')
    .option('--env-file <file>', "variables for the module's process.env, such as .env")
    .option(
      '--store <store>',
      'SQLite file, PostgreSQL URL or memory (default: a file in your state folder that outlasts the cluster; memory for the demo)',
    )
    .addOption(
      new Option(
        '--watch',
        'restart the peers when the module, its imports, the rules or the settings change',
      ).implies({ peers: 1 }),
    )
    .addOption(
      new Option('--inspect [port]', "open Node's inspector at each peer, from this port upwards")
        .preset(String(cliLimits.inspectorPort))
        .argParser((text) => wholeNumber(text, 1, 65_536 - cliLimits.clusterPeersMax))
        .implies({ peers: 1 }),
    )
    .option(
      '--peers <n>',
      `number of peers, 1 to ${cliLimits.clusterPeersMax}; without it, --watch and --inspect run one`,
      (text: string) => wholeNumber(text, 1, cliLimits.clusterPeersMax),
      cliLimits.clusterPeersDefault,
    )
    .option(
      '--base-port <n>',
      'first port of the range to use (default: SIP 5060, HTTP 8080, peers from 7110)',
      (text: string) => wholeNumber(text, 1, basePortMax(1)),
    )
    .addOption(
      new Option(
        '--sprayer <mode>',
        'send each datagram to the next peer, or keep each client on one peer',
      )
        .choices(['per-packet', 'flow'])
        .default('per-packet'),
    )
    .option('--json', 'print the addresses as one JSON line when ready')
    .addHelpText(
      'after',
      `
Ports with --base-port B: sprayer SIP B, HTTP B+1; peer number n has a block from B+10n:
SIP, internal SIP, HTTP, admin, gossip, link.

Examples:
  sailring cluster
  sailring cluster --peers 5 --base-port 21000 --sprayer flow
  sailring cluster --application docs/examples/click-to-dial.mjs
  sailring cluster --application main.ts --rules rules.xml --env-file .env --watch --inspect
  kill -USR2 <pid of sailring cluster>`,
    )
    .action(async (options: ClusterOptions, command: Command) => {
      const { peers, basePort = 0 } = options;
      if (basePort > basePortMax(peers))
        command.error(
          `error: --base-port ${basePort} leaves no room for ${peers} peers; use ${basePortMax(peers)} or less`,
        );
      const { cluster } = await import('./cluster.ts');
      await leave(await cluster(options, out), done);
    });
}
