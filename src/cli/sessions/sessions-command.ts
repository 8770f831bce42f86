import { InvalidArgumentError, Option, type Command } from 'commander';
import { isPoolName } from '../../base/pool.ts';
import { parseDurationMs } from '../../host/config/duration.ts';
import { withAdminOptions } from '../admin-client.ts';
import { printError, type CliOutput, type Done } from '../output.ts';
import type * as Actions from './actions.ts';
import { parseExactly } from './json-text.ts';
import type { MoveOptions } from './move.ts';
import type { StoreOptions } from './store.ts';

interface Options extends Actions.SessionOptions, StoreOptions {
  readonly life?: number;
  readonly create?: boolean;
  readonly alarm?: string;
  readonly overwrite?: boolean;
  readonly force?: boolean;
}

/** Adds `sailring sessions`, which reads, corrects and copies the values and alarms of a module. */
export function addSessions(program: Command, out: CliOutput, done: Done): void {
  const sessions = program
    .command('sessions')
    .summary("list, correct, export, import and move a module's sessions")
    .description(
      "Reads and changes the values and alarms that an embedded module keeps in its sessions, through any peer that runs the module. These are users' data, so even reading needs the admin token.",
    )
    .addHelpText(
      'after',
      `\nExamples:\n  sailring sessions list alice\n  sailring sessions set alice balance 250\n  sailring sessions set alice plan '"gold"' --life 30d\n  sailring sessions export sessions.jsonl\n  sailring sessions import sessions.jsonl --offline -c peer.yaml`,
    );
  const add = (name: string, summary: string, description: string): Command =>
    sessions.command(name).summary(summary).description(description);
  const run = (
    command: Command,
    action: (actions: typeof Actions, words: readonly string[], options: Options) => Promise<void>,
  ): void =>
    void withAdminOptions(command).action(async () => {
      try {
        await action(await import('./actions.ts'), command.args, command.opts());
      } catch (error) {
        out.progress?.('');
        printError(out, (error as Error).message);
        done(1);
      }
    });

  run(
    withOffline(
      add(
        'list',
        'list the sessions that have values or alarms',
        'Prints one line for each session, with its digest and its routing key. A session of a cookie or of a Call-ID has no routing key.',
      ),
    )
      .argument('[prefix]', 'only the routing keys that start with this text')
      .option('--pool <name>', 'only the sessions of this pool'),
    ({ list }, [prefix = ''], options) => list(prefix, options, out),
  );
  run(
    withKey(
      add(
        'get',
        'show the values and alarms of a session',
        'Shows the values of a session with their expiry times, and its alarms.',
      ),
    ),
    ({ edit }, [key], options) => edit('get', key!, {}, options, out),
  );
  run(
    withKey(
      add(
        'set',
        'set one value of a session',
        "Sets a value at the session's instance, and returns once it is stored.",
      ),
    )
      .argument('<name>', 'name of the value')
      .argument('<value>', `the value as JSON, such as 250, true or '"gold"'`)
      .option(
        '--life <duration>',
        'such as 30m or 7d (default: the value keeps its expiry time)',
        lifeMs,
      )
      .option('--create', 'allow a session that has no values or alarms yet'),
    ({ edit }, [key, name, text], options) => {
      const value = parseExactly(
        text!,
        `write a text in double quotes, and protect those from the shell, as in '"gold"'`,
      );
      return edit(
        'set',
        key!,
        { name, value, lifeMs: options.life, create: options.create },
        options,
        out,
      );
    },
  );
  run(
    withKey(
      add(
        'delete',
        'delete a value, an alarm or all of them',
        'Deletes one value or alarm. Without a name, it deletes all values and alarms of the session. Its calls keep running.',
      ),
    )
      .argument('[name]', 'name of the value')
      .option('--alarm <name>', 'name of the alarm'),
    ({ edit }, [key, name], options) =>
      edit('delete', key!, { name, alarm: options.alarm }, options, out),
  );
  run(
    withOffline(
      add(
        'export',
        'write all sessions to a file',
        'Writes the values and alarms of all sessions to a new file of JSON lines, which only you can read.',
      ),
    )
      .argument('<file>', 'the file to create')
      .option('--force', 'export from memory even though a peer has failed'),
    ({ exportTo }, [file], options) => exportTo(file!, options, out),
  );
  run(
    withOffline(
      add(
        'import',
        'store the sessions of an export file',
        'Checks a whole export file, and then stores its sessions. An import that was interrupted can be repeated.',
      ),
    )
      .argument('<file>', 'a file of "sailring sessions export"')
      .option('--overwrite', 'replace the data of sessions that have other values or alarms'),
    ({ importFrom }, [file], options) => importFrom(file!, options, out),
  );
  run(
    withOffline(
      add(
        'move',
        'move the stored sessions of a pool to another pool',
        'Moves the values and alarms of a pool within a database, for a module whose pool has changed. It overwrites nothing, and a move that was interrupted can be repeated.',
      ),
    )
      .requiredOption(
        '--from <pool>',
        'the former pool, which is "default" if none was set',
        poolName,
      )
      .requiredOption('--to <pool>', 'the new pool', poolName),
    ({ move }, _, options) => move(options as Options & MoveOptions, out),
  );
}

function withKey(command: Command): Command {
  return command
    .argument('<key>', 'the routing key of the session')
    .showHelpAfterError('(put -- before a key or a digest that begins with a hyphen)')
    .option('--pool <name>', "the pool of the routing key (default: the peer's pool)")
    .addOption(
      new Option('--digest', 'the key is a digest, as "sailring sessions list" shows it').conflicts(
        'pool',
      ),
    );
}

function withOffline(command: Command): Command {
  return command.option('--offline', 'open the database of the configuration file, without a peer');
}

function poolName(text: string): string {
  if (isPoolName(text.toLowerCase())) return text.toLowerCase();
  throw new InvalidArgumentError('Write the name of a pool, such as default or billing.');
}

function lifeMs(text: string): number {
  const ms = parseDurationMs(text);
  if (ms !== undefined && ms >= 1) return Math.round(ms);
  throw new InvalidArgumentError('Write a duration with its unit, such as 30m or 7d.');
}
