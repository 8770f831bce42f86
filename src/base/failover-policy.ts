/** The conditions under which a request goes to the next server or gateway. `config/sections/failover.ts` has the keys. */
export interface FailoverPolicy {
  /** The final responses after which the next destination is tried. */
  readonly statuses: readonly number[];
  /** The wait for the first response to a new call; 0 for no limit. */
  readonly responseMs: number;
  /** The wait after 100 Trying for any further response to a new call; 0 for no limit. */
  readonly progressMs: number;
  /** The number of destinations that get one request, including the first; undefined for all. */
  readonly attemptsMax?: number;
}

/** The policy for the DNS targets of an outgoing request (RFC 3263 section 4.3), and the default of a trunk. */
export const targetFailover: FailoverPolicy = { statuses: [503], responseMs: 2_000, progressMs: 0 };
