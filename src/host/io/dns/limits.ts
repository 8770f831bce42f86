/** ENUM lookups (RFC 6116). */
export const enumLimits = {
  /** The default DNS zone in which numbers are looked up. */
  suffix: 'e164.arpa',
  /** The time after which a lookup counts as unanswered. */
  timeoutMs: 500,
  /** The number of cached answers. The oldest is evicted first. */
  answersRemembered: 10_000,
  /** The maximum number of concurrent ENUM lookups. Above it, a phone number is used unchanged, without a lookup. */
  lookupsRunningMax: 256,
  /** The longest time for which an answer is cached, regardless of its TTL. */
  ttlSecondsMax: 86_400,
  /** The shortest time for which an answer is cached, so that the routing key is stable during a transaction. */
  ttlSecondsMin: 32,
  /** The time for which a negative answer or a failed lookup is cached. */
  negativeSeconds: 60,
  /** The number of digits in an E.164 number. Longer numbers are not looked up. */
  digitsMax: 15,
  /** The number of NAPTR records that are considered in one answer. */
  recordsMax: 32,
  /** The longest URI that a NAPTR substitution may produce. */
  uriCharactersMax: 1_024,
} as const;

/** DNS resolution of the targets of the application's outgoing SIP requests (RFC 3263). */
export const sipDnsLimits = {
  /** The maximum number of resolved targets that one SIP request tries in sequence. */
  targetsMax: 16,
  /** The number of records that are considered in one answer. */
  recordsMax: 32,
  /** The maximum number of CNAMEs that one lookup follows. */
  aliasesMax: 8,
  /** The maximum number of DNS lookups for one SIP request. */
  lookupsPerRequestMax: 48,
  /** The maximum number of concurrent DNS lookups. At the limit, a further name is treated as having no records. */
  lookupsRunningMax: 256,
  /** The maximum number of SIP requests that wait for DNS lookups. Further requests resolve to no targets. */
  requestsWaitingMax: 4_096,
  /** The number of cached answers. The oldest is evicted first. */
  answersRemembered: 10_000,
  /** The shortest time for which an answer is cached, so that a transaction keeps its target (64 times T1). */
  ttlSecondsMin: 32,
  /** The longest time for which an answer is cached, regardless of its TTL. */
  ttlSecondsMax: 3_600,
  /**
   * The minimum and maximum time for which a DNS answer without records is cached. Within these bounds, the zone's SOA
   * record sets the time.
   */
  negativeSecondsMin: 5,
  negativeSecondsMax: 60,
  /** The time for which a failed lookup is cached. */
  failureSeconds: 5,
} as const;

/** Reading `/etc/resolv.conf`, which lists the system's name servers. */
export const resolvConfLimits = {
  /** The shortest interval between two reads of the file. */
  refreshMs: 5_000,
  /** The maximum number of name servers that are taken from resolv.conf. */
  serversMax: 3,
  /** The number of `search` domains that are tried. */
  searchDomainsMax: 32,
  /**
   * The highest accepted value of the `ndots` option in resolv.conf. A host name with at least `ndots` dots is first
   * tried without a search domain.
   */
  ndotsMax: 15,
} as const;
