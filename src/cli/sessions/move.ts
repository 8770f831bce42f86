import { defaultPool } from '../../base/pool.ts';
import type { MoveStep, Obstacle } from '../../sessions/catalog/pool-move.ts';
import { counted } from '../dcr/try/report-layout.ts';
import type { CliOutput } from '../output.ts';
import { report, titleOf } from './report.ts';
import { withStore, type StoreOptions } from './store.ts';

export interface MoveOptions extends StoreOptions {
  readonly from: string;
  readonly to: string;
}

/** Moves all stored sessions of a pool to another one, and names each that stays. */
export async function move(options: MoveOptions, out: CliOutput): Promise<void> {
  const { from, to } = options;
  if (from === to) throw new Error('--from and --to name the same pool; correct one of them');
  const counts = { moved: 0, left: 0 };
  let cookies = 0;
  await withStore('existing', options, out, async (store) => {
    let step: MoveStep | undefined;
    do {
      step = await store.move({ from, to, after: step?.next }).catch((error: unknown) => {
        throw new Error(`${(error as Error).message}; the move has stopped, and can be repeated`);
      });
      counts.moved += step.moved;
      counts.left += step.left.length;
      cookies += step.cookies;
      for (const { session, reason } of step.left)
        out.err(`not moved: ${titleOf(session)}: ${explanations(to)[reason]}\n`);
      out.progress?.(`moved ${counted(counts.moved, 'session')}`);
    } while (step.next !== undefined);
  });
  const text =
    counts.moved + counts.left === 0
      ? `the pool ${from} has no sessions`
      : `moved ${counted(counts.moved, 'session')} from the pool ${from} to ${to}`;
  report(counts, text, options, out);
  if (cookies > 0 && from !== defaultPool)
    out.err(
      `sailring: warning: the visitors of ${counted(cookies, 'session')} may have to log in again, because the pool ${to} does not read the cookies that ${from} has issued\n`,
    );
  if (counts.left > 0)
    throw new Error(
      `the pool ${from} still has ${counted(counts.left, 'session')}, whose alarms fire only if an instance serves that pool; follow the lines above, and repeat the move`,
    );
}

function explanations(to: string): Record<Obstacle, string> {
  return {
    conflict: `the pool ${to} has other data for it; to replace that data, delete it with "sailring sessions delete"`,
    busy: `it was changed during the move, so the pool ${to} may have an older copy; stop its traffic, and delete that copy`,
    unnamed: `its routing key is unknown until its next request, and the pool ${to} needs it; move it to a named pool`,
  };
}
