import type { Command } from 'commander';
import type { ApiBody } from '../../host/admin/index.ts';
import { namesText } from '../../observability/status/words.ts';
import { durationText } from '../../base/time-text.ts';
import { mediaLimits } from '../../proxy/media/limits.ts';
import { AdminClient, withAdminOptions, type AdminOptions } from '../admin-client.ts';
import { cliLimits } from '../limits.ts';
import { printError, type CliOutput, type Done } from '../output.ts';
import { counted, ownClock, type DrainWait } from '../status/drain-wait.ts';
import { timeoutOf, withWait, type WaitOptions } from './instance-command.ts';

/** Adds `sailring engine`, which drains and enables media engines through any peer. */
export function addEngine(program: Command, out: CliOutput, done: Done): void {
  const engine = program
    .command('engine')
    .summary('drain or enable a media engine')
    .description(
      'Drains and enables the media engines (rtpengine) of a cluster, through any peer. "sailring status" lists them. A drain is lost if all peers stop at the same time; "weight: 0" in the configuration lasts.',
    )
    .addHelpText(
      'after',
      '\nExamples:\n  sailring engine drain rtp-1 --wait\n  sailring engine enable rtp-1',
    );

  const drain = engine
    .command('drain')
    .summary('anchor new calls at other engines; active calls stay')
    .description(
      'Anchors new calls at other engines, or rejects them if none is left. Active calls stay. After a timeout the command exits with code 1, and the engine goes on draining.',
    )
    .argument('<name>', 'name of the engine');
  withAdminOptions(withWait(drain, 'the engine has no calls')).action(
    async (name: string, options: AdminOptions & WaitOptions) => {
      const client = new AdminClient(options, out);
      const exitCode = await change(client, name, 'draining');
      const timeoutMs = timeoutOf(options);
      if (exitCode !== 0 || timeoutMs === undefined) return done(exitCode);
      done(await waitForEngine({ name, timeoutMs, isJson: options.json === true, client, out }));
    },
  );

  const enable = engine
    .command('enable')
    .summary('anchor new calls at an engine again')
    .description('Anchors new calls at an engine again.')
    .argument('<name>', 'name of the engine');
  withAdminOptions(enable).action(async (name: string, options: AdminOptions) => {
    done(await change(new AdminClient(options, out), name, 'enabled'));
  });
}

function pathOf(name: string): string {
  return `/engines/${encodeURIComponent(name)}`;
}

function change(client: AdminClient, name: string, status: string): Promise<number> {
  return client.send(
    { method: 'PUT', path: pathOf(name), body: JSON.stringify({ status }) },
    (body) =>
      (body as ApiBody<'EngineStatus'>).weight === 0
        ? `${name} stays draining, because it has weight 0 in media.engines`
        : `${name} is ${status}`,
  );
}

/**
 * Prints the progress of a drain until the engine has no calls. The engine must stay idle for the timeout of an offer,
 * because one that has begun before the drain may still arrive.
 *
 * @returns the exit code
 */
export async function waitForEngine(drain: DrainWait): Promise<number> {
  const { name, timeoutMs, client, out, clock = ownClock } = drain;
  const say = (text: string): void => out[drain.isJson ? 'err' : 'out'](`${text}\n`);
  const startMs = clock.now();
  let idleSinceMs = Infinity;
  let shown = '';
  for (;;) {
    const answer = await client.request('GET', pathOf(name));
    if (answer === undefined) return 1;
    const work = workOf(answer.body as ApiBody<'Engine'>);
    const elapsedMs = clock.now() - startMs;
    idleSinceMs = work === '' ? Math.min(idleSinceMs, elapsedMs) : Infinity;
    if (elapsedMs - idleSinceMs >= mediaLimits.offerMs) {
      say(`${name} is drained after ${durationText(elapsedMs)}: no calls`);
      return 0;
    }
    if (work !== '' && elapsedMs >= timeoutMs) {
      printError(
        out,
        `drain timed out after ${durationText(timeoutMs)}: ${name} ${work}; run the command again to wait longer`,
      );
      return 1;
    }
    if (work !== '' && work !== shown) say(`${durationText(elapsedMs)}: ${name} ${work}`);
    shown = work;
    await clock.wait(cliLimits.pollMs);
  }
}

/** Returns why the engine is not drained yet, or an empty string if it is. */
function workOf({ calls, usedBy }: ApiBody<'Engine'>): string {
  if (calls === null) return 'does not reply, so its calls are unknown';
  if (calls > 0) return `has ${counted(calls, 'call')}`;
  return usedBy.length === 0 ? '' : `may still get calls from ${namesText(usedBy)}`;
}
