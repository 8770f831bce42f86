import { weightedRank } from '../../../base/weighted-order.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { gatewayNames, type Trunk, type Trunks } from './trunks.ts';

/** A target or a probe result. The address is `ip:port`, and is missing if the gateway has not been resolved. */
interface Place {
  readonly gateway?: string | undefined;
  readonly address?: string | undefined;
}

/**
 * Sorts the addresses of a trunk's gateways into the order in which a request tries them. Gateways that have sent
 * Retry-After, and then those that are down, come last. They remain as a last resort, because a probe may be wrong.
 *
 * `balance: round-robin` hashes the Call-ID and keeps no turn, so every peer sends a CANCEL, a retransmission and the
 * response to a challenge to the gateway of the first request. A REGISTER keeps the order of the list and ignores
 * Retry-After, because its refreshes must reach one gateway even if their Call-ID changes.
 */
export function orderGateways<Item>(
  items: readonly Item[],
  placeOf: (item: Item) => Place,
  { method, callId }: SipMessage,
  trunk: Trunk,
  trunks: Trunks,
): Item[] {
  const isRegister = method === 'REGISTER';
  const ranks = trunk.balance === 'round-robin' && !isRegister ? ranksOf(trunk, callId) : undefined;
  const ranked = items.map((item) => {
    const { gateway = '', address } = placeOf(item);
    const isDown = address === undefined || trunks.isDown(trunk.name, address);
    const isPaused = !isDown && !isRegister && trunks.pauses?.has(trunk.name, address) === true;
    return { item, tier: isDown ? 2 : Number(isPaused), rank: ranks?.get(gateway) ?? 0 };
  });
  ranked.sort((one, other) => one.tier - other.tier || one.rank - other.rank);
  return ranked.map(({ item }) => item);
}

/** Gateways with weight 0 share the highest rank, so they are standbys in the order of the list. */
function ranksOf(trunk: Trunk, callId: string): Map<string, number> {
  return new Map(
    gatewayNames(trunk).map((name, at) => {
      const gateway = trunk.gateways[at]!;
      const weight = typeof gateway === 'string' ? 1 : gateway.weight;
      return [name, weight === 0 ? Number.MAX_VALUE : weightedRank(callId, name, weight)];
    }),
  );
}
