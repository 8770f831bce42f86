/** Limits and timeouts for peer discovery through DNS and etcd. */
export const discoveryLimits = {
  /** The maximum number of seeds taken from one lookup, and from all discovery engines (DNS, etcd) together. */
  seedsMax: 256,
  /** A seed is still tried for this long after DNS or etcd stops listing it. */
  seedRememberedMs: 120_000,
  /** The first delay after a lookup that failed or found no other peer. The delay doubles up to the poll interval. */
  backoffMinMs: 500,
  /** The number of DNS names that can be configured for discovery. */
  dnsNamesMax: 16,
  /** The timeout of one query to one name server. Each server is tried `dnsTries` times. */
  dnsTimeoutMs: 1_500,
  dnsTries: 2,
  /** The timeout of a whole DNS lookup, including the address queries for all SRV targets. */
  dnsLookMs: 10_000,
  /** The number of SRV targets that are resolved concurrently. */
  dnsTargetsAtOnce: 16,
  /** The number of etcd endpoints that can be configured. */
  etcdEndpointsMax: 8,
  /** The timeout of one request to one etcd endpoint, including connecting. */
  etcdRequestMs: 2_000,
  /** The largest accepted etcd response. */
  etcdAnswerBytesMax: 1_048_576,
  /** The largest accepted etcd entry of a peer. */
  etcdEntryBytesMax: 512,
  /** The number of times that the etcd lease is renewed within its TTL. */
  etcdRenewalsPerTtl: 3,
  /**
   * The longest time that a stopping peer spends on deregistering from etcd. After it, the registration is left to
   * expire.
   */
  withdrawMs: 1_000,
} as const;

/** The thresholds for DNS responses that hold only some of a name's records. `record-set.ts` explains their use. */
export const recordSetLimits = {
  /** The least and the greatest number of queries for the name in one lookup. The next lookup continues the work. */
  queriesMin: 3,
  queriesMax: 256,
  /** The number of consecutive equal responses that end a lookup after a change. */
  repeatsMin: 8,
  /** The number of responses with a returning record after which responses count as partial. */
  returnsMin: 3,
  /** The accepted probability of overlooking a record, or of removing one that still exists. */
  chanceMax: 1e-9,
  /** A response counts as complete when it has not changed for this time and for `stableTtls` times its TTL. */
  stableMsMin: 15_000,
  stableTtls: 3,
  /** The number of records that are remembered for one name. */
  recordsMax: 4_096,
} as const;
