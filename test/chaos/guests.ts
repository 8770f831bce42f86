import type { Row } from '../scenarios/options.ts';
import { collidingKeys } from '../sim/own-sessions/site.ts';

/*
 * Some seeds run their module in a named pool, with pairs of routing keys that have one digest there. The second routing
 * key of a pair to arrive is the guest (`src/sessions/module/collisions/session-keys.ts`).
 */

/** The remainders leave out the seeds that tests name for a rare race, because further traffic would shift their timing. */
export const hasGuestsIn = (seed: number): boolean => seed % 7 === 2 || seed % 7 === 5;
export const hasLoginsIn = (seed: number): boolean => seed % 7 === 5 || seed % 7 === 6;

/** The routing keys that replace the first ones of a workload. */
export const keysWithGuests: readonly string[] = collidingKeys.flat();

export function rowWithGuests(row: Row, hasGuests: boolean): Row {
  return { ...row, pool: hasGuests ? 'named' : 'default' };
}
