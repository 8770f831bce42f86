import type { Counters } from '../../../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../../cluster/tables/index.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { trunkLimits } from '../limits.ts';

export interface GatewayPausesParts {
  readonly tables: Pick<SharedTables, 'define'>;
  readonly counters: Counters;
}

/**
 * The gateways that have asked for a pause with Retry-After (RFC 3261 section 21.5.4). All peers share this table,
 * because a retransmission or the response to a challenge must find the same order of gateways at every peer.
 */
export class GatewayPauses {
  readonly #parts: GatewayPausesParts;
  /** The length of each pause in ms, by the name of the trunk and the `ip:port` of the gateway. */
  readonly #pauses: SharedTable<number>;

  constructor(parts: GatewayPausesParts) {
    this.#parts = parts;
    this.#pauses = parts.tables.define<number>({
      name: 'gateway-pauses',
      entriesMax: trunkLimits.pausesMax,
      onEvicted: () => parts.counters.count('sip_gateway_pauses', 'full'),
      lifeMs: (pauseMs) => pauseMs,
    });
  }

  has(trunk: string, address: string): boolean {
    const key = `${trunk} ${address}`;
    return this.#pauses.ageMs(globalShard, key) < (this.#pauses.get(globalShard, key) ?? 0);
  }

  /**
   * Observes a response that has caused a failover. In a 4xx, Retry-After is about the callee (RFC 3261 section 20.33),
   * and for a REGISTER about the account. A running pause is not extended, so that calls cause few writes.
   */
  rejected(trunk: string, address: string, response: SipMessage): void {
    if (response.status < 500 || response.cseqMethod !== 'INVITE') return;
    const askedMs = 1_000 * Number.parseInt(response.header('retry-after') ?? '', 10);
    const { counters } = this.#parts;
    if (!(askedMs > 0) || this.has(trunk, address)) return;
    const { pauseMsMax } = trunkLimits;
    counters.count('sip_gateway_pauses', askedMs > pauseMsMax ? 'shortened' : 'begun');
    this.#pauses.set(globalShard, `${trunk} ${address}`, Math.min(askedMs, pauseMsMax));
  }
}
