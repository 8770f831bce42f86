import { InvalidArgumentError, Option, type Command } from 'commander';
import { formatHostPort } from '../../base/network.ts';
import { isPoolName } from '../../base/pool.ts';
import { parseHostPort } from '../../host/config/address.ts';
import { adminUrl } from '../admin-address.ts';
import { withAdminOptions } from '../admin-client.ts';
import type { OfflineMember } from './offline-peer.ts';
import type { ExplainOptions, LocateOptions } from './explain-options.ts';
import type { CliOutput, Done } from '../output.ts';

/**
 * Adds `sailring explain` and `sailring locate`, which show where a request or a routing key would be routed and why.
 */
export function addExplain(program: Command, out: CliOutput, done: Done): void {
  const explain = program
    .command('explain')
    .summary('show where a SIP or HTTP request would be routed, and why')
    .description(
      'Shows where a request would be routed and why, without sending it. A running peer uses its live state. With --config, the route is computed offline from the file and --members.',
    )
    .argument('[message]', 'URL, SIP URI or file with the request; - reads standard input', '-')
    .option(
      '--from <host:port>',
      'client address (default: taken from the capture or request)',
      from,
    )
    .option('--listener <name>', 'name of the listener at which the request arrives');
  withPeerOptions(explain)
    .option(
      '--run-script',
      'with --config, run the routing script for the request, with its side effects',
    )
    .addHelpText(
      'after',
      `
The request may have any line ends and may be indented or quoted. It may also be the output of Wireshark,
tshark -V, ngrep, sngrep, tcpdump -A or curl -v, a log of Asterisk, FreeSWITCH or Kamailio, or the copy that
an application received. The first request in the text is explained.

Examples:
  sailring explain invite.sip --peer 192.0.2.11:7948
  tcpdump -nA -c 9 udp port 5060 | sailring explain
  sailring explain invite.sip -c peer.yaml --members peer-1,peer-2,peer-3=0.5`,
    )
    .action(async (file: string, options: ExplainOptions) => {
      if (options.runScript === true && options.config === undefined)
        explain.error(
          'error: --run-script runs the script in this process, and needs --config FILE',
        );
      const { explainFile } = await import('./explain.ts');
      done(await explainFile(file, options, out));
    });
  const locate = program
    .command('locate')
    .summary('show which instance serves a routing key')
    .description(
      'Shows the digest of a routing key, its owner on the ring and the successors. A running peer also shows where the key is pinned or in use.',
    )
    .argument('<key>', 'the routing key, as "sailring explain" shows it')
    .option(
      '--pool <name>',
      'the pool in which to look the routing key up (default: default)',
      poolName,
    );
  withPeerOptions(locate)
    .addHelpText(
      'after',
      '\nExamples:\n  sailring locate room-7\n  sailring locate room-7 --pool berlin',
    )
    .action(async (key: string, options: LocateOptions) => {
      const { locateKey } = await import('./explain.ts');
      done(await locateKey(key, options, out));
    });
}

/** Adds the options that choose whether a running peer or a configuration file is used to explain the routing. */
function withPeerOptions(command: Command): Command {
  const peer = new Option('--peer <address>', 'alias of --admin');
  const config = new Option(
    '-c, --config <file>',
    'use this configuration file instead of a running peer',
  );
  return withAdminOptions(
    command.addOption(peer.argParser(adminUrl)).addOption(config.conflicts('peer')),
  ).option(
    '--members <list>',
    'with --config: all instances of the cluster, as peer-1,peer-2=0.5,peer-3@berlin (name=weight@pool)',
    members,
  );
}

function from(text: string): string {
  const parsed = parseHostPort(text);
  if (parsed !== undefined) return formatHostPort(parsed.host, parsed.port);
  throw new InvalidArgumentError('Use host:port, as 198.51.100.7:5060 or [2001:db8::7]:5060.');
}

function poolName(text: string): string {
  if (isPoolName(text.toLowerCase())) return text.toLowerCase();
  throw new InvalidArgumentError(
    'A pool name has up to 128 letters, digits, dots, hyphens and underscores.',
  );
}

function members(text: string): readonly OfflineMember[] {
  return text.split(',').map((entry) => {
    const [, name = '', weight = '1', pool] =
      /^\s*([\w.-]{1,128})(?:=(\d+(?:\.\d+)?))?(?:@(\S+))?\s*$/.exec(entry) ?? [];
    if (name !== '') return { name, weight: Number(weight), pool: pool && poolName(pool) };
    throw new InvalidArgumentError('Use a comma-separated list, such as peer-1,peer-2=0.5.');
  });
}
