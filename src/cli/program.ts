import { Command, CommanderError, InvalidArgumentError, Option } from 'commander';
import { cliLimits } from './limits.ts';
import { processLimits } from '../config/limits.ts';
import type { ClusterOptions } from './local-cluster/cluster.ts';
import type { ExplainOptions } from './dcr/dcr-explain.ts';
import type { TestOptions } from './dcr/dcr-test.ts';
import { basePortMax } from './local-cluster/cluster-ports.ts';
import { addBan } from './commands/ban-command.ts';
import { addCalls } from './commands/calls-command.ts';
import { addCompletion } from './commands/completion-command.ts';
import { addExplain } from './explain/explain-command.ts';
import { addConfig } from './commands/config-command.ts';
import { addImport } from './commands/import-command.ts';
import { addInit } from './commands/init-command.ts';
import { addKeys } from './commands/keys-command.ts';
import { addLog } from './commands/log-command.ts';
import { printError, printable, type CliOutput, type Done } from './output.ts';
import { packageVersion } from './package.ts';
import { addPin } from './commands/pin-command.ts';
import { addPolicy } from './commands/policy-command.ts';
import { exitProcess, processOutput } from './start/process-output.ts';
import type { StartOptions } from './start/start.ts';
import { addInstance } from './commands/instance-command.ts';
import { addDoctor } from './commands/doctor-command.ts';
import { addEngine } from './commands/engine-command.ts';
import { addHandover } from './commands/handover-command.ts';
import { addReload } from './commands/reload-command.ts';
import { addRules } from './commands/rules-command.ts';
import { addSpray } from './commands/spray-command.ts';
import { addStatus } from './commands/status-command.ts';
import { addTrace } from './commands/trace-command.ts';

/*
 * The `sailring` command line. This file defines the command tree with commander and maps each run to an exit code.
 *
 * Commands fall into three kinds: `start`, `cluster` and `spray` serve traffic; `check`, `init`, `import` and `dcr`
 * work on files; the rest call the admin server of a running peer through `AdminClient`. Commands import their
 * implementation only when they run, so that `--help` and admin commands start quickly.
 *
 * All output passes through `CliOutput`, which escapes control characters and which tests replace. Results go to
 * standard output. A command that fails prints the cause and the remedy on standard error and exits with code 1.
 */

/**
 * Runs the command line.
 *
 * @param args the arguments after the program's name
 * @returns the exit code: 0, or 1 after an error was printed
 */
export async function runProgram(
  args: readonly string[],
  out: CliOutput = processOutput(),
): Promise<number> {
  let exitCode = 0;
  const program = createProgram(printable(out), (code) => {
    exitCode = code;
  });
  try {
    await program.parseAsync(args, { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    // Commander has already printed the help or the usage error.
    return error.exitCode;
  }
  return exitCode;
}

function createProgram(out: CliOutput, done: Done): Command {
  const program = new Command('sailring')
    .description('A clustered load balancer for SIP and HTTP with session affinity and failover.')
    .version(packageVersion(), '-V, --version', 'print the version')
    .helpOption('-h, --help', 'print this help')
    // List each command in the help by its name only, without its arguments, so that it fits on one line.
    .configureHelp({ subcommandTerm: (command) => command.name() })
    .configureOutput({ writeOut: (text) => out.out(text), writeErr: (text) => out.err(text) })
    .exitOverride()
    .showSuggestionAfterError()
    .addHelpText(
      'after',
      '\nRun "sailring COMMAND --help" for options and examples, or see docs/reference/cli.md.',
    );
  program.commandsGroup('Run:');
  addStart(program, out, done);
  addCluster(program, out, done);
  addSpray(program, out, done);
  program.commandsGroup('Set up:');
  addInit(program, out, done);
  addImport(program, out, done);
  addCheck(program, out, done);
  addDcr(program, out, done);
  addSchema(program, out);
  program.commandsGroup('Inspect a running cluster:');
  addStatus(program, out, done);
  addDoctor(program, out, done);
  addTrace(program, out, done);
  addExplain(program, out, done);
  addConfig(program, out, done);
  program.commandsGroup('Change one peer:');
  addReload(program, out, done);
  addHandover(program, out, done);
  addLog(program, out, done);
  program.commandsGroup('Change the whole cluster:');
  addInstance(program, out, done);
  addEngine(program, out, done);
  addRules(program, out, done);
  addPolicy(program, out, done);
  addPin(program, out, done);
  addCalls(program, out, done);
  addBan(program, out, done);
  addKeys(program, out, done);
  program.commandsGroup('Other:');
  addCompletion(program, out);
  program.helpCommand('help [command]', 'print the help of a command');
  return program;
}

function addStart(program: Command, out: CliOutput, done: Done): void {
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
      const misuse = startMisuse(options);
      if (misuse !== undefined) command.error(`error: ${misuse}`);
      const { start } = await import('./start/start.ts');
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

function addCheck(program: Command, out: CliOutput, done: Done): void {
  program
    .command('check')
    .summary('check a configuration file')
    .description(
      'Validates a configuration file with its rules and TLS files. The exit code is 0 if it is valid.',
    )
    .requiredOption('-c, --config <file>', 'configuration file (YAML)')
    .addHelpText('after', '\nExample:\n  sailring check -c peer.yaml && systemctl restart sailring')
    .action(async (options: { config: string }) => {
      const { check } = await import('./commands/check.ts');
      done(await check(options.config, out));
    });
}

function addSchema(program: Command, out: CliOutput): void {
  program
    .command('schema')
    .summary('print the JSON Schema of configuration files')
    .description('Prints the JSON Schema of configuration files, for editors.')
    .option('--table', 'print all keys as a Markdown table instead')
    .addHelpText('after', '\nExample:\n  sailring schema > sailring.schema.json')
    .action(async (options: { table?: boolean }) => {
      const { configJsonSchema, configReference } = await import('../config/index.ts');
      const schema = JSON.stringify(configJsonSchema(), undefined, 2);
      out.out(`${options.table === true ? configReference() : schema}\n`);
    });
}

function addCluster(program: Command, out: CliOutput, done: Done): void {
  program
    .command('cluster')
    .summary('run a demo cluster on this machine')
    .description(
      'Runs several peers with the demo application on 127.0.0.1, behind a sprayer (L4 load balancer). Ctrl-C stops all of them, SIGUSR2 restarts them one at a time, and SIGHUP reloads their rules.',
    )
    .option(
      '--peers <n>',
      `number of peers, 1 to ${cliLimits.clusterPeersMax}`,
      (text: string) => wholeNumber(text, 1, cliLimits.clusterPeersMax),
      cliLimits.clusterPeersDefault,
    )
    .option(
      '--base-port <n>',
      'first port of the range to use (default: SIP 5060, HTTP 8080, peers from 7110)',
      (text: string) => wholeNumber(text, 1, basePortMax(1)),
    )
    .option('--dcr <file>', 'rule file (default: the conference example)')
    .option('--application <file>', 'application module for all peers (default: the demo)')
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
  sailring cluster --dcr my-rules.xml --json
  sailring cluster --application docs/examples/click-to-dial.mjs
  kill -USR2 <pid of sailring cluster>`,
    )
    .action(async (options: ClusterOptions) => {
      const { basePort, peers } = options;
      if (basePort !== undefined && basePort > basePortMax(peers)) {
        printError(
          out,
          `--base-port ${basePort} leaves no room for ${peers} peers; use ${basePortMax(peers)} or less`,
        );
        done(1);
        return;
      }
      const { cluster } = await import('./local-cluster/cluster.ts');
      await leave(await cluster(options, out), done);
    });
}

function addDcr(program: Command, out: CliOutput, done: Done): void {
  const dcr = program
    .command('dcr')
    .summary('check, explain and test rule files offline')
    .description(
      'Checks, explains and tests routing rules (Data Centric Rules) without a running peer. To apply rules to a cluster, use "sailring rules".',
    );
  dcr
    .command('check')
    .summary('check a rule file')
    .description('Validates a rule file or plug-in module. The exit code is 0 if it is valid.')
    .argument('<file>', 'an XML rule file or a plug-in module')
    .addHelpText('after', '\nExample:\n  sailring dcr check dcr-examples/conference.xml')
    .action(async (file: string) => {
      const { dcrCheck } = await import('./dcr/dcr-check.ts');
      done(await dcrCheck(file, out));
    });
  dcr
    .command('explain')
    .summary('show the routing key that a rule file gives a request')
    .description(
      'Shows how the rules evaluate a request, and the resulting routing key and digest. To see which instance gets the request, use "sailring explain".',
    )
    .argument('<file>', 'an XML rule file or a plug-in module')
    .argument('[message]', 'file with a SIP or HTTP request; - reads standard input', '-')
    .option('--json', 'print one JSON object')
    .option('--remote <host:port>', 'client address, for client.host and the HTTP fallback key')
    .option('--merge-similar-keys', 'derive routing keys as with rules.mergeSimilarKeys')
    .option('--enum-suffix <domain>', 'resolve telephone numbers with ENUM in this zone')
    .option('--enum-servers <list>', 'name servers as ip:port, separated by commas')
    .addHelpText('after', '\nExample:\n  sailring dcr explain rules.xml invite.sip')
    .action(async (file: string, message: string, options: ExplainOptions) => {
      const { dcrExplain } = await import('./dcr/dcr-explain.ts');
      done(await dcrExplain(file, message, options, out));
    });
  dcr
    .command('test')
    .summary('run the test cases of rule files')
    .description(
      'Checks that each test request gets the expected routing key, and lists the branches of the rules that no request reaches. The cases for room.xml are in room.cases.yaml in the same folder. The exit code is 0 if all cases pass.',
    )
    .argument('<file...>', 'rule files or their test cases files')
    .option('--cases <file>', 'test cases file with another name or location')
    .option('--merge-similar-keys', 'derive routing keys as with rules.mergeSimilarKeys')
    .option('--json', 'print one JSON object for each rule file')
    .addHelpText(
      'after',
      `
Cases:
  cases:
    - name: a room in a header
      sip: |
        INVITE sip:meet@example.com SIP/2.0
        Room: 42
      key: '42'          # or null to expect no key
    - name: a call and its web page
      same:              # all must get the same key
        - sip: |
            …
        - http: |
            …

Example:
  sailring dcr test rules/*.xml`,
    )
    .action(async (files: string[], options: TestOptions) => {
      const { dcrTest } = await import('./dcr/dcr-test.ts');
      done(await dcrTest(files, options, out));
    });
}

/** Ends the process after a command whose sockets and signal handlers would keep it alive. */
async function leave(exitCode: number, done: Done): Promise<void> {
  done(exitCode);
  await exitProcess(exitCode);
}

function processNumber(text: string): number {
  return wholeNumber(text, 1, processLimits.max);
}

function wholeNumber(text: string, least: number, most: number): number {
  const value = /^\d{1,6}$/u.test(text) ? Number(text) : NaN;
  if (value >= least && value <= most) return value;
  throw new InvalidArgumentError(`Use a whole number from ${least} to ${most}.`);
}
