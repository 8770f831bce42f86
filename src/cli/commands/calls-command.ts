import { Argument, type Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import { durationText } from '../../base/time-text.ts';
import { probeLimits } from '../../cluster/calls/limits.ts';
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

const actions = { list, check, forget };

/** Adds `sailring calls`, which lists the calls that the cluster counts, and corrects them. */
export function addCalls(program: Command, out: CliOutput, done: Done): void {
  const action = new Argument('[action]', 'what to do with the calls').choices(
    Object.keys(actions),
  );
  const command = program
    .command('calls')
    .summary('list, check and forget the calls that the cluster counts')
    .description(
      'Lists the oldest of the calls that drains wait for and that limits count. "check" first asks the servers whether they still have the calls, if they get probes (health.probeCalls). "forget" stops counting them without asking, and needs a filter. No action ends a call, but no drain waits for a forgotten one, and its routing key may move.',
    )
    .addArgument(action.default('list'))
    .option('--instance <name>', 'only the calls of this instance')
    .option('--trunk <name>', 'only the calls on this trunk')
    .option('--key <key>', 'only the calls with this routing key')
    .option('--call-id <id>', 'only the call with this Call-ID')
    .addHelpText(
      'after',
      '\nExamples:\n  sailring calls --trunk acme\n  sailring calls check --instance peer-2\n  sailring calls forget --call-id 4f2a9c@203.0.113.7',
    );
  withAdminOptions(command).action(async (name: keyof typeof actions, options: CallsOptions) =>
    done(await actions[name](new AdminClient(options, out), queryOf(options), out)),
  );
}

function queryOf({ instance, trunk, key, callId }: CallsOptions): string {
  const given = Object.entries({ instance, trunk, key, 'call-id': callId });
  const parts = given.flatMap(([name, value]) =>
    value === undefined ? [] : `${name}=${encodeURIComponent(value)}`,
  );
  return parts.length === 0 ? '' : `?${parts.join('&')}`;
}

function list(client: AdminClient, query: string): Promise<number> {
  return client.show(`/calls${query}`, listText);
}

/** The probes are paced, and only the oldest calls are listed, so a long list is waited for by its length. */
async function check(client: AdminClient, query: string, out: CliOutput): Promise<number> {
  const startMs = ownClock.now();
  const before = (await client.request('POST', `/calls/check${query}`))?.body as Calls | undefined;
  if (before === undefined) return 1;
  const sendingMs = (before.count / probeLimits.probesPerStep) * probeLimits.stepMs;
  if (sendingMs > probeLimits.retryMs)
    out.err(`asking about ${before.count} calls takes at least ${durationText(sendingMs)}\n`);
  for (;;) {
    await ownClock.wait(cliLimits.pollMs);
    const answer = await client.request('GET', `/calls${query}`);
    if (answer === undefined) return 1;
    const { calls, count } = answer.body as Calls;
    const elapsedMs = ownClock.now() - startMs;
    const open = calls.filter((call) => !call.isRinging && call.silentMs > elapsedMs);
    const isWaiting = open.some(({ canBeAsked }) => canBeAsked);
    if (elapsedMs < (isWaiting ? 2 * sendingMs + probeLimits.retryMs : sendingMs)) continue;
    const summary = `the cluster counted ${counted(before.count, 'call')}, and now counts ${count}`;
    client.print(answer, (body) => `${summary}\n${listText(body)}`);
    if (open.length === 0) return 0;
    const cause = isWaiting
      ? 'does not respond with 481 or 500'
      : 'cannot be asked (see health.probeCalls)';
    printError(
      out,
      `${counted(open.length, 'answered call')} could not be checked, because the server ${cause}; look at the server, and use "sailring calls forget" for the calls that are over`,
    );
    return 1;
  }
}

async function forget(client: AdminClient, query: string, out: CliOutput): Promise<number> {
  if (query === '') {
    printError(out, 'select the calls to forget with --instance, --trunk, --key or --call-id');
    return 1;
  }
  const answer = await client.request('DELETE', `/calls${query}`);
  if (answer === undefined) return 1;
  const found = answer.body as Calls;
  client.print(answer, () => withSilentPeers(found, [`forgot ${counted(found.count, 'call')}`]));
  if (found.count > 0) return 0;
  printError(out, 'no counted call matches; "sailring calls" lists them');
  return 1;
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
