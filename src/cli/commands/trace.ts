import { setTimeout as passed } from 'node:timers/promises';
import { Ladder } from '../../host/admin/ladder.ts';
import { traceLimits } from '../../observability/diagnostics/trace/limits.ts';
import type { TracedPeer } from '../../observability/diagnostics/trace/index.ts';
import { AdminClient, type AdminOptions } from '../admin-client.ts';
import type { CliOutput } from '../output.ts';

export interface TraceOptions extends AdminOptions {
  /** The `--peer` option: the URL of a peer's admin server. It is an alias of `--admin` and takes precedence. */
  readonly peer?: string;
  readonly callId?: string;
  readonly caller?: string;
  readonly callee?: string;
  readonly from?: string;
  readonly path?: string;
  readonly key?: string;
  readonly pool?: string;
  readonly status?: string;
  readonly trunk?: string;
  readonly since?: string;
  readonly until?: string;
  readonly follow?: boolean;
}

/** The clock for `--follow`, which tests replace. */
export interface TraceClock {
  /** Returns monotonic time in milliseconds. */
  now(): number;
  wait(ms: number): Promise<void>;
}

const ownClock: TraceClock = { now: () => performance.now(), wait: (ms) => passed(ms) };

/** Successive polls overlap by this time, so that entries recorded during a poll are not missed. */
const overlapMs = 2 * traceLimits.askMs;

/**
 * Runs `sailring trace`.
 *
 * @param text a Call-ID, user, address, path or routing key to search for
 * @returns the exit code, which is 0 if the peer responded
 */
export async function trace(
  text: string | undefined,
  options: TraceOptions,
  out: CliOutput,
  clock: TraceClock = ownClock,
): Promise<number> {
  const {
    peer,
    callId,
    caller,
    callee,
    from,
    path,
    key,
    pool,
    follow = false,
    ...further
  } = options;
  const { status, trunk, since, until, ...admin } = further;
  const client = new AdminClient({ ...admin, admin: peer ?? admin.admin }, out);
  const conditions = { text, 'call-id': callId, caller, callee, from, path, key, pool };
  const outcome = { status, trunk, since, until };
  // These filters judge whole calls, so each poll needs the older entries too.
  const needsAll = Object.values(outcome).some((value) => value !== undefined);
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries({ ...conditions, ...outcome }))
    if (value !== undefined) query.set(name, value);
  const ladder = new Ladder();
  /** Fetches the trace entries of the last `lastMs` milliseconds, or all trace entries if `lastMs` is undefined. */
  const poll = async (lastMs?: number): Promise<boolean> => {
    if (lastMs !== undefined && !needsAll) query.set('last', String(lastMs));
    const answer = await client.request('GET', `/trace?${query.toString()}`);
    if (answer === undefined) return false;
    const { peers } = answer.body as { peers: readonly TracedPeer[] };
    const lines = ladder.lines(peers);
    if (lines.length > 0) client.print(answer, () => lines.join('\n'));
    return true;
  };
  if (!(await poll())) return 1;
  if (!follow) return 0;
  const endMs = clock.now() + traceLimits.followMsMax;
  let polledMs = clock.now();
  while (clock.now() < endMs) {
    await clock.wait(traceLimits.followMs);
    // Stop when the reader has closed the pipe, as `| head` does.
    if (out.isRead?.() === false) return 0;
    const beganMs = clock.now();
    if (!(await poll(Math.ceil(beganMs - polledMs) + overlapMs))) return 1;
    polledMs = beganMs;
  }
  out.err(
    `stopped following after ${traceLimits.followMsMax / 60_000} minutes; run the command again to continue\n`,
  );
  return 0;
}
