import { featureLevels } from '../../../cluster/features.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../../cluster/tables/index.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { Counters } from '../../../base/counters.ts';
import { hash64, type SipMessage } from '../../../sip/index.ts';
import { forwardingLimits } from '../../limits.ts';
import { accountLimits } from '../account/limits.ts';

/** The number of challenges that each recent INVITE has answered. Unchallenged ones have no entry. */
export class InviteRounds {
  readonly #table: SharedTable<number>;
  readonly #responded = new BoundedCache<number>(forwardingLimits.callsRemembered);

  constructor(tables: SharedTables, counters: Counters) {
    this.#table = tables.define<number>({
      name: 'trunk-reinvites',
      level: featureLevels.sharedTables,
      entriesMax: accountLimits.reinvitesMax,
      onEvicted: () => counters.count('trunk_logins', 'reinvites-full'),
      lifeMs: () => accountLimits.reinviteMs,
      merge: Math.max,
    });
  }

  /** @param request any request of the server in the INVITE's dialog */
  of(request: SipMessage, sequence: number): number {
    const key = keyOf(request, sequence);
    return this.#responded.peek(key) ?? this.#table.get(globalShard, key) ?? 0;
  }

  /** @param response a response to an INVITE, with the server's CSeq */
  responded(response: SipMessage, round: number): void {
    this.#responded.set(keyOf(response, response.cseqNumber), round);
  }

  /** Shares the round of a request that answers a challenge, if it is a re-INVITE. */
  record(request: SipMessage, round: number): void {
    if (request.method === 'INVITE' && request.toTag !== undefined)
      this.#table.merge(globalShard, keyOf(request, request.cseqNumber), round);
  }
}

function keyOf({ callId, fromTag, toTag }: SipMessage, sequence: number): string {
  return hash64(`${callId} ${fromTag} ${toTag} ${sequence}`);
}
