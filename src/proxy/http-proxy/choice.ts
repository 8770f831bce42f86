import type { KeyLookups } from '../../cluster/affinity/key-lookups.ts';
import type { HttpAlgorithm } from '../../base/algorithm.ts';
import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { KeyOverrides } from '../../cluster/affinity/key-overrides.ts';
import type { RoutingReason } from '../../cluster/routing/envelope.ts';
import type { KeyName } from '../../cluster/routing/key-text.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { Turn } from '../../cluster/routing/candidates.ts';
import type { ContextRoot } from './context-root.ts';
import type { IssuedIds } from './issuers/issued-ids.ts';
import type { HttpWindows } from '../overload/http-windows.ts';
import type { HttpRouting } from './routing.ts';

/** The reason for the choice of an instance, which is the label of the `http_routed` metric. */
export type HttpBasis =
  /** A session ID ends in the jvmRoute of a living instance. */
  | 'jvm-route'
  /** The request carries a session ID that the chosen instance issued. */
  | 'issuer'
  /** The routing key is the value of a URL parameter that is listed in `http.affinityKeys`, or of a `jsonKey`. */
  | 'affinity-key'
  /** The routing key only keeps a cache warm, and the instance is the first on the ring that is below its bound. */
  | 'bounded-load'
  /** The client has no stamps, and its hint cookie names the instance, or the hash of a WebSocket's cookies does. */
  | 'hint'
  | 'rule'
  | 'plugin'
  /** An affinity lease or a pin holds the routing key at an instance other than its owner. */
  | 'claim'
  /** The `BEROUTE` cookie names a living instance. */
  | 'stamp'
  /** The instance named in the `BEROUTE` cookie is gone, so the routing key digest in the `BEKEY` cookie was hashed. */
  | 'stamp-key'
  /** The request's session ID names no live instance, so the ID itself was hashed as the routing key. */
  | 'session-id'
  /** The request has no other routing key, so the client's address, with or without its port, was hashed. */
  | 'fallback'
  /** The client's connection has logged in at the instance with NTLM or Negotiate. */
  | 'login'
  /** The request has no affinity, and the instance has the fewest open requests for its weight. */
  | 'least-connections'
  /** The request has no affinity. */
  | 'round-robin';

/**
 * Converts the reason for choosing an HTTP instance to a `RoutingReason`, the type that envelopes use for both SIP and
 * HTTP.
 */
export function routingReasonOf(basis: HttpBasis): RoutingReason {
  switch (basis) {
    case 'jvm-route':
    case 'issuer':
    case 'login':
      return 'addressed';
    case 'affinity-key':
    case 'bounded-load':
      return 'rule';
    case 'least-connections':
      return 'least-calls';
    case 'session-id':
      return 'fallback';
    case 'hint':
      return 'round-robin';
    default:
      return basis;
  }
}

/** Returns whether a request shows no sign of an existing session, so that overload control may reject it. */
export function startsSession({ basis, home, isRestamped }: HttpChoice): boolean {
  return home === undefined && !isRestamped && basis !== 'login';
}

/** A living instance that has the client's session. */
export interface SessionHome {
  readonly instance: string;
  /**
   * How the session's instance was found: by the jvmRoute of a session ID, as the issuer of a session ID, or by the
   * `BEROUTE` cookie. A session ID takes precedence if it names an instance.
   */
  readonly by: 'jvm-route' | 'issuer' | 'stamp';
}

/**
 * A routing decision that must wait, because another peer may know which instance issued the request's session ID. The
 * caller queries the peers and then decides again.
 */
export interface PendingIssuer {
  readonly kind: 'asking';
  readonly question: KeyDigest;
  /** Set if the question is instead whether the routing key with that digest is active at this instance. */
  readonly activeAt?: string;
  /** The client's IP address, whose share of the rate limit the queries use. */
  readonly client: string;
}

export interface HttpChoice {
  /** Set if the request follows a stamp that was issued for the routing key which the request itself carries. */
  readonly isStampForOwnKey?: true;
  readonly basis: HttpBasis;
  /** The digest of the routing key; empty if the request needed none. */
  readonly keyDigest: KeyDigest;
  /** The routing key itself, if the pool has a module. */
  readonly keyName?: KeyName | undefined;
  /** Names the client, if the request has no routing key of its own and its server may store values for it. */
  readonly visitor?: string | undefined;
  /** The instances to try, the chosen one first. The list may be empty. */
  readonly candidates: readonly string[];
  /**
   * Whether an existing session needs new stamp cookies. It does if the client's stamps are missing or incomplete, or
   * if they name an instance that is gone.
   */
  readonly isRestamped: boolean;
  /** The instance that has the client's session, if known. A routing key may still send the request elsewhere. */
  readonly home: SessionHome | undefined;
}

/** The inputs of the load-balancing algorithms. */
export interface HttpBalancing {
  readonly turn: Turn;
  readonly windows: HttpWindows;
  /** Returns the runtime override of the algorithm, if there is one. */
  readonly algorithm?: () => HttpAlgorithm | undefined;
  /** Returns the configured algorithm of a pool, if it has one. */
  readonly poolAlgorithm?: (pool: string) => ContextRoot['balance'];
}

export interface HttpChooserParts {
  /** The pool whose requests the chooser routes. Every view that it receives must be narrowed to that pool. */
  readonly pool: string;
  readonly routing: HttpRouting;
  readonly keys: () => KeyDeriver;
  readonly balancing: HttpBalancing;
  readonly counters: Counters;
  /** The routing keys that are held at an instance other than their owner. */
  readonly keyOverrides: KeyOverrides;
  readonly keyLookups?: Pick<KeyLookups, 'dueFor'> | undefined;
  readonly issuedIds: IssuedIds;
  /** Returns a name that no other client has. */
  readonly newVisitor: () => string;
}
