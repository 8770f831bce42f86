import type { Command } from 'commander';
import type { ApiBody } from '../../admin/index.ts';
import { durationText } from '../../base/time-text.ts';
import { probeLimits } from '../../calls/limits.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import { cliLimits } from '../limits.ts';
import { printError, type CliOutput, type Done } from '../output.ts';
import { counted, ownClock } from '../status/drain-wait.ts';
import { table } from '../table.ts';

interface CallsOptions extends AdminOptions {
  readonly instance?: string;
  readonly trunk?: string;
  readonly key?: string;
  readonly callId?: string;
}

type Calls = ApiBody<'Calls'>;

/** Adds `sailring calls`, which lists the calls that the cluster counts, and corrects them. */
export function addCalls(program: Command, out: CliOutput, done: Done): void {
  const calls = program
    .command('calls')
    .summary('list, check and forget the calls that the cluster counts')
    .description(
      'Shows the calls that drains wait for and that limits count. No subcommand ends a call.',
    );
  const add = (name: string, summary: string, description: string, example: string): Command =>
    withAdminOptions(
      calls
        .command(name, { isDefault: name === 'list' })
        .summary(summary)
        .description(description)
        .option('--instance <name>', 'only the calls of this instance')
        .option('--trunk <name>', 'only the calls on this trunk')
        .option('--key <key>', 'only the calls with this routing key')
        .option('--call-id <id>', 'only the call with this Call-ID')
        .addHelpText('after', `\nExample:\n  sailring calls ${name} ${example}`),
    );
  add(
    'list',
    'list the oldest calls',
    'Lists the oldest calls, with the time since a message or a probe last confirmed each.',
    '--trunk acme',
  ).action(async (options: CallsOptions) =>
    done(await new AdminClient(options, out).show(`/calls${queryOf(options)}`, listText)),
  );
  add(
    'check',
    'ask the servers whether they still have the calls',
    'Sends a probe for each answered call, waits for the responses, and lists the calls that remain.',
    '--instance peer-2',
  ).action(async (options: CallsOptions) => done(await check(options, out)));
  add(
    'forget',
    'stop counting calls',
    'Removes calls from the counts without asking their server. It needs a filter. A live call goes on, but no drain waits for it and it no longer keeps its routing key.',
    '--call-id 4f2a9c@203.0.113.7',
  ).action(async (options: CallsOptions) => {
    const call = { method: 'DELETE', path: `/calls${queryOf(options)}` } as const;
    const text = (body: unknown): string =>
      withSilentPeers(body as Calls, [`forgot ${counted((body as Calls).count, 'call')}`]);
    done(await new AdminClient(options, out).send(call, text));
  });
}

function queryOf({ instance, trunk, key, callId }: CallsOptions): string {
  const given = Object.entries({ instance, trunk, key, 'call-id': callId });
  const parts = given.flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}

/** The probes are paced, and only the oldest calls are listed, so a long list is waited for by its length. */
async function check(options: CallsOptions, out: CliOutput): Promise<number> {
  const client = new AdminClient(options, out);
  const startMs = ownClock.now();
  const before = (await client.request('POST', `/calls/check${queryOf(options)}`))?.body;
  if (before === undefined) return 1;
  const { count } = before as Calls;
  const sendingMs = (count / probeLimits.probesPerStep) * probeLimits.stepMs;
  for (;;) {
    await ownClock.wait(cliLimits.pollMs);
    const answer = await client.request('GET', `/calls${queryOf(options)}`);
    if (answer === undefined) return 1;
    const { calls, count: left } = answer.body as Calls;
    const elapsedMs = ownClock.now() - startMs;
    const open = calls.filter((call) => !call.isRinging && call.silentMs > elapsedMs);
    const isWaiting = open.some(({ canBeAsked }) => canBeAsked);
    if (elapsedMs < sendingMs + (isWaiting ? probeLimits.retryMs : 0)) continue;
    const summary = `checked ${counted(count, 'call')}; the cluster now counts ${left}`;
    client.print(answer, (body) => `${summary}\n${listText(body)}`);
    if (open.length === 0) return 0;
    printError(
      out,
      `${counted(open.length, 'call')} could not be checked, because the server does not respond or cannot be asked; see "sailring status", and use "sailring calls forget" for calls that you know to be over`,
    );
    return 1;
  }
}

function listText(body: unknown): string {
  const { count, calls } = body as Calls;
  const rows = calls.map(({ instance, ageMs, isRinging, silentMs, canBeAsked, trunks, callId }) => [
    instance,
    durationText(ageMs),
    isRinging ? 'ringing' : `answered${canBeAsked ? '' : ', cannot be asked'}`,
    `${durationText(silentMs)} ago`,
    trunks.join(', ') || '-',
    callId || '-',
  ]);
  const header = ['instance', 'age', 'state', 'confirmed', 'trunk', 'Call-ID'];
  const rest = count > calls.length ? [`and ${count - calls.length} newer calls`] : [];
  return withSilentPeers(
    body as Calls,
    count === 0 ? ['no calls'] : [...table(header, rows), ...rest],
  );
}

function withSilentPeers({ silentPeers }: Calls, lines: readonly string[]): string {
  const note = `Calls may be missing, because there is no reply from ${silentPeers.join(', ')}.`;
  return [...lines, ...(silentPeers.length > 0 ? [note] : [])].join('\n');
}
