import { seededFraction, weightedRank } from '../../../base/weighted-order.ts';

/** An SRV record (RFC 2782). */
export interface SrvRecord {
  readonly priority: number;
  readonly weight: number;
  readonly port: number;
  /** The host in lower case without a trailing dot. An empty target declares the service unavailable. */
  readonly target: string;
}

/** Weight 0 "should have a very small chance of being selected" (RFC 2782). */
const leastWeight = 0.01;

/**
 * Sorts SRV records by priority, and within a priority by weight. A seed replaces randomness, because a stateless proxy
 * must choose the same target for all messages of a transaction (RFC 3263 section 4.4). Across many seeds, the shares
 * match the weights.
 */
export function orderServers(records: readonly SrvRecord[], seed: string): readonly SrvRecord[] {
  const ranked = records.map((record) => ({
    record,
    rank: weightedRank(
      seed,
      `${record.target}:${record.port}`,
      Math.max(record.weight, leastWeight),
    ),
  }));
  ranked.sort((a, b) => a.record.priority - b.record.priority || a.rank - b.rank);
  return ranked.map(({ record }) => record);
}

/**
 * Sorts the addresses of a name in an order that depends only on `seed`, because name servers rotate the order between
 * responses.
 */
export function orderAddresses(addresses: readonly string[], seed: string): readonly string[] {
  if (addresses.length < 2) return addresses;
  return addresses
    .map((address) => ({ address, rank: seededFraction(seed, address) }))
    .sort((a, b) => a.rank - b.rank)
    .map(({ address }) => address);
}
