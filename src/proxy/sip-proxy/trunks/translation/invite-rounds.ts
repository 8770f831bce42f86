import {
  globalShard,
  type SharedTable,
  type SharedTables,
} from '../../../../cluster/tables/index.ts';
import { BoundedCache } from '../../../../base/bounded-cache.ts';
import type { Counters } from '../../../../base/counters.ts';
import { hash64, type SipMessage } from '../../../../protocol/sip/index.ts';
import { forwardingLimits } from '../../limits.ts';
import { accountLimits } from '../account/limits.ts';

/** The number of challenges that each recent INVITE or REFER has answered, and the bases of sequences.ts. Most calls have no entry. */
export class InviteRounds {
  readonly #table: SharedTable<number>;
  readonly #bases: SharedTable<number>;
  readonly #responded = new BoundedCache<number>(forwardingLimits.callsRemembered);

  constructor(tables: SharedTables, counters: Counters) {
    this.#table = tables.define<number>({
      name: 'trunk-reinvites',
      entriesMax: accountLimits.reinvitesMax,
      onEvicted: () => counters.count('trunk_logins', 'reinvites-full'),
      lifeMs: () => accountLimits.reinviteMs,
      merge: Math.max,
    });
    this.#bases = tables.define<number>({
      name: 'trunk-sequences',
      entriesMax: accountLimits.reinvitesMax,
      onEvicted: () => counters.count('trunk_logins', 'reinvites-full'),
      lifeMs: () => accountLimits.lifetimeMaxMs,
      merge: Math.min,
    });
  }

  baseOf(callId: string, serverTag = ''): number | undefined {
    if (this.#bases.sizeOf(globalShard) === 0) return undefined;
    return this.#bases.get(globalShard, hash64(`${callId} ${serverTag}`));
  }

  setBase(callId: string, serverTag = '', base: number): void {
    this.#bases.merge(globalShard, hash64(`${callId} ${serverTag}`), base);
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

  /** Shares the round of a request that answers a challenge, if a later request may name it. */
  record(request: SipMessage, round: number): void {
    if ((request.method === 'INVITE' || request.method === 'REFER') && request.toTag !== undefined)
      this.#table.merge(globalShard, keyOf(request, request.cseqNumber), round);
  }
}

function keyOf({ callId, fromTag, toTag }: SipMessage, sequence: number): string {
  return hash64(`${callId} ${fromTag} ${toTag} ${sequence}`);
}
