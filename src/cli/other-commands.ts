import type { Command } from 'commander';
import { addCluster } from './local-cluster/cluster-command.ts';
import type { ExplainOptions } from './dcr/dcr-explain.ts';
import type { TestOptions } from './dcr/dcr-test.ts';
import { addTry } from './dcr/try/try-command.ts';
import { addBan } from './commands/ban-command.ts';
import { addCalls } from './commands/calls-command.ts';
import { addCompletion } from './commands/completion-command.ts';
import { addExplain } from './explain/explain-command.ts';
import { addConfig } from './commands/config-command.ts';
import { addImport } from './commands/import-command.ts';
import { addInit } from './commands/init-command.ts';
import { addKeys } from './commands/keys-command.ts';
import { addLog } from './commands/log-command.ts';
import type { CliOutput, Done } from './output.ts';
import { addPin } from './commands/pin-command.ts';
import { addPolicy } from './commands/policy-command.ts';
import { addInstance } from './commands/instance-command.ts';
import { addDoctor } from './commands/doctor-command.ts';
import { addEngine } from './commands/engine-command.ts';
import { addHandover } from './commands/handover-command.ts';
import { addReload } from './commands/reload-command.ts';
import { addRules } from './commands/rules-command.ts';
import { addSessions } from './sessions/sessions-command.ts';
import { addSpray } from './commands/spray-command.ts';
import { addStatus } from './commands/status-command.ts';
import { addTrace } from './commands/trace-command.ts';

/** Adds all commands that follow `start` in the help, under their headings. */
export function addOtherCommands(program: Command, out: CliOutput, done: Done): void {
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
  addSessions(program, out, done);
  addBan(program, out, done);
  addKeys(program, out, done);
  program.commandsGroup('Other:');
  addCompletion(program, out);
  program.helpCommand('help [command]', 'print the help of a command');
}

function addCheck(program: Command, out: CliOutput, done: Done): void {
  program
    .command('check')
    .summary('check a configuration file')
    .description(
      'Validates a configuration file with its rules, routing script, TLS files and application module. The exit code is 0 if it is valid.',
    )
    .requiredOption('-c, --config <file>', 'configuration file (YAML)')
    .option('--application <file>', 'check this module in place of the configured one')
    .showHelpAfterError(
      'Use "sailring check -c peer.yaml", or "sailring dcr check rules.xml" for a rule file.',
    )
    .addHelpText('after', '\nExample:\n  sailring check -c peer.yaml && systemctl restart sailring')
    .action(async (options: { config: string; application?: string }) => {
      const { check } = await import('./commands/check.ts');
      done(await check(options.config, out, options));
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
      const { configJsonSchema, configReference } = await import('../host/config/index.ts');
      const schema = JSON.stringify(configJsonSchema(), undefined, 2);
      out.out(`${options.table === true ? configReference() : schema}\n`);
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
    .argument('[message]', 'URL, SIP URI or file with a request; - reads standard input', '-')
    .option('--json', 'print one JSON object')
    .option('--remote <host:port>', 'client address, for client.host and the HTTP fallback key')
    .option('--listener <name>', 'name of the listener at which the request arrives')
    .option('--merge-similar-keys', 'derive routing keys as with rules.mergeSimilarKeys')
    .option('--enum-suffix <domain>', 'resolve telephone numbers with ENUM in this zone')
    .option('--enum-servers <list>', 'name servers as ip:port, separated by commas')
    .addHelpText(
      'after',
      `
Examples:
  sailring dcr explain rules.xml sip:42@example.com
  sailring dcr explain rules.xml 'https://example.com/conference?room=42'
  sailring dcr explain rules.xml invite.sip`,
    )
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
    .argument('<file...>', 'rule files, routing scripts or their test cases files')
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
        - sip: sip:42@example.com
        - http: https://example.com/conference?room=42

Cases of a routing script:
  cases:
    - sip: sip:42@example.com
      client: 198.51.100.7
      decision: { status: 403 }   # or null to expect none

Example:
  sailring dcr test rules/*.xml`,
    )
    .action(async (files: string[], options: TestOptions) => {
      const { dcrTest } = await import('./dcr/dcr-test.ts');
      done(await dcrTest(files, options, out));
    });
  addTry(dcr, out, done);
}
