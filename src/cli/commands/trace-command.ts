import { Option, type Command } from 'commander';
import { adminUrl } from '../admin-address.ts';
import { withAdminOptions } from '../admin-client.ts';
import type { CliOutput, Done } from '../output.ts';
import type { TraceOptions } from './trace.ts';

/** Adds `sailring trace`, which shows where recent requests were routed and why. */
export function addTrace(program: Command, out: CliOutput, done: Done): void {
  const command = program
    .command('trace')
    .summary('show where recent calls and HTTP requests were routed')
    .description(
      'Shows where the peers routed recent requests, why, and with which response. Each peer keeps a limited trace buffer in memory. With --follow, new requests are shown as they arrive.',
    )
    .argument(
      '[text]',
      'a Call-ID, user, client address, URL, path or routing key (default: the latest calls)',
    )
    .option('--call-id <id>', 'the call with this Call-ID')
    .option('--caller <user>', 'calls from this user; the last digits of a number are enough')
    .option('--callee <user>', 'calls to this user')
    .option('--from <address>', 'requests from this host or host:port')
    .option('--path <path>', 'HTTP requests whose path starts with this prefix')
    .option('--key <key>', 'SIP and HTTP requests with this routing key or key digest')
    .option('--pool <name>', 'requests that were routed in this pool')
    .option('--status <list>', 'requests with a final status such as 403 or 5xx, or "failed" calls')
    .option('--trunk <name>', 'requests from or to this trunk')
    .option(
      '--since <time>',
      'requests since an age such as 1h, or a time such as 2026-03-02T09:00Z',
    )
    .option('--until <time>', 'requests until this age or time')
    .option('-f, --follow', 'keep printing new requests')
    .addOption(new Option('--peer <address>', 'alias of --admin').argParser(adminUrl));
  withAdminOptions(command)
    .addHelpText(
      'after',
      `
The peer queries all other peers. If one request of a call matches, the whole call is shown.
Query strings, cookies, bodies and passwords are never recorded.

Examples:
  sailring trace --call-id 4711@192.0.2.7 --peer 192.0.2.11:7948
  sailring trace --callee 493012345 --follow
  sailring trace --status failed --trunk acme --since 1h
  sailring trace --path /conference`,
    )
    .action(async (text: string | undefined, options: TraceOptions) => {
      const { trace } = await import('./trace.ts');
      done(await trace(text, options, out));
    });
}
