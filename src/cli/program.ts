import { Command, CommanderError } from 'commander';
import { printable, type CliOutput, type Done } from './output.ts';
import { packageVersion } from '../host/package.ts';
import { processOutput } from './start/process-output.ts';
import { addStart } from './start/start-command.ts';

/*
 * The `sailring` command line. This file builds the command tree with commander and maps each run to an exit code.
 *
 * Commands fall into three kinds: `start`, `cluster` and `spray` serve traffic; `check`, `init`, `import` and `dcr`
 * work on files; the rest call the admin server of a running peer through `AdminClient`. Commands import their
 * implementation only when they run, so that `--help` and admin commands start quickly. `test/cli/loaded-code.test.ts`
 * bounds the number of modules that they load.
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
  const done: Done = (code) => {
    exitCode = code;
  };
  const escaped = printable(out);
  const program = createProgram(escaped, done);
  // A peer would keep the code of the other commands in memory for as long as it runs.
  if (args[0] !== 'start') {
    const { addOtherCommands } = await import('./other-commands.ts');
    addOtherCommands(program, escaped, done);
  }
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
  return program;
}
