import type { Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import { FileTooLargeError, readBoundedFile } from '../../host/config/bounded-file.ts';
import { configLimits } from '../../host/config/limits.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import { printError, type CliOutput, type Done } from '../output.ts';

type KeyList = ApiBody<'GossipKeys'>;
type ChangeResult = ApiBody<'GossipKeyChanged'>;

interface ChangeOptions extends AdminOptions {
  readonly force?: boolean;
}

/** Adds `sailring keys`, which rotates the gossip encryption keys of all members through any peer. */
export function addKeys(program: Command, out: CliOutput, done: Done): void {
  const keys = program
    .command('keys')
    .summary('rotate the gossip encryption keys')
    .description(
      'Lists and changes the gossip encryption keys of all members, through any peer. The id of a key is the first 8 digits of its SHA-256 hash.',
    )
    .addHelpText(
      'after',
      `
To rotate the key of a running cluster:
  openssl rand -base64 32 > new.key
  sailring keys install new.key
  sailring keys use <id>
  sailring keys remove <old id>
Also put the new key in gossip.keys on every peer. A peer that loses its data folder has only those keys.`,
    );

  const listCommand = keys
    .command('list')
    .summary('list the keys of each member')
    .description('Lists the keys of each member. A member encrypts with its first key.');
  withAdminOptions(listCommand).action(async (options: AdminOptions) => {
    const client = new AdminClient(options, out);
    done(await client.show('/gossip/keys', (body) => listText(body as KeyList)));
  });

  const installCommand = keys
    .command('install')
    .summary('install a new key for decryption')
    .description(
      'Installs a key on all members. They accept it for decryption, but do not encrypt with it yet.',
    )
    .argument('<file>', 'file with the key: 16, 24 or 32 bytes in base64; - reads standard input');
  withAdminOptions(installCommand).action(async (file: string, options: AdminOptions) => {
    const { lenientText } = await import('../../base/file-text.ts');
    let key: string;
    try {
      key = lenientText(
        file === '-'
          ? await out.readStdin()
          : await readBoundedFile(file, configLimits.secretFileBytesMax),
      ).trim();
    } catch (error) {
      printError(
        out,
        error instanceof FileTooLargeError
          ? error.message
          : `cannot read ${file}: ${(error as Error).message}`,
      );
      done(1);
      return;
    }
    done(await changed(options, out, { change: 'install', key }));
  });

  addChange(keys, 'use', 'encrypt with an installed key', out, done);
  addChange(keys, 'remove', 'remove a key that is no longer used for encryption', out, done);
}

function addChange(
  keys: Command,
  change: 'use' | 'remove',
  summary: string,
  out: CliOutput,
  done: Done,
): void {
  const command = keys
    .command(change)
    .summary(summary)
    .description(
      `Makes all members ${summary}. The change is rejected if it would cut a member off.`,
    )
    .argument('<id>', 'id of the key, as `sailring keys list` shows it')
    .option('--force', 'apply the change even if it cuts a member off');
  withAdminOptions(command).action(async (id: string, options: ChangeOptions) => {
    done(await changed(options, out, { change, id, force: options.force === true }));
  });
}

async function changed(options: AdminOptions, out: CliOutput, request: object): Promise<number> {
  const client = new AdminClient(options, out);
  const answer = await client.request('POST', '/gossip/keys', JSON.stringify(request));
  if (answer === undefined) return 1;
  client.print(answer, (body) => changeText(body as ChangeResult));
  return (answer.body as ChangeResult).isDone ? 0 : 1;
}

function listText({ keys, members, silent }: KeyList): string {
  const bits = new Map(keys.map((key) => [key.id, key.bits]));
  const shown = (id: string): string => (bits.has(id) ? `${id} (${bits.get(id)} bits)` : id);
  const lines = members.map(({ member, keys: ids, fault }) =>
    fault === undefined ? `${member}: ${ids.map(shown).join(', ')}` : `${member}: ${fault}`,
  );
  return [...lines, ...silentText(silent)].join('\n');
}

function changeText({ change, id, members, silent }: ChangeResult): string {
  if (members.length === 0) return `${change} ${id}: no member has this key any more`;
  const count = members.filter(({ isDone }) => isDone).length;
  const faults = members.flatMap(({ member, fault }) =>
    fault === undefined ? [] : [`${member}: ${fault}`],
  );
  return [
    `${change} ${id}: applied on ${count} ${count === 1 ? 'member' : 'members'}`,
    ...faults,
    ...silentText(silent),
  ].join('\n');
}

function silentText(silent: number): readonly string[] {
  return silent <= 0 ? [] : [`no response from ${silent} more`];
}
