import type { Counters } from '../../base/counters.ts';
import type { SharedTable, SharedTables } from '../../cluster/tables/index.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import { recoveryLimits } from './limits.ts';
import type { Call } from './saved-calls.ts';

/**
 * The time at which each server has last accepted a BYE for a Call-ID. Servers differ in how closely a BYE must match
 * its dialog, so the tags and the case of the Call-ID do not count here.
 */
export class AcceptedByes {
  readonly #table: SharedTable<number>;

  constructor(tables: SharedTables, counters: Counters) {
    this.#table = tables.define<number>({
      name: 'accepted-byes',
      entriesMax: recoveryLimits.callsMax,
      onEvicted: () => counters.count('recovery_limits', 'byes-full'),
      lifeMs: () => recoveryLimits.acceptedByeMs,
    });
  }

  add(instance: string, callId: string, unixMs: number): void {
    this.#table.set(instance, hash64(callId.toLowerCase()), Math.round(unixMs), false);
  }

  /** Whether a caller may have ended its call. The margin allows for the clocks of two peers. */
  covers({ instance, answer, isIncoming }: Call): boolean {
    const unixMs = this.#table.get(instance, hash64(answer.callId.toLowerCase())) ?? 0;
    return isIncoming && unixMs > answer.unixMs - recoveryLimits.settledMs;
  }
}
