import { noDigest, type KeyDigest } from '../../base/key-digest.ts';

/**
 * The reason why a request was routed to its instance, in the order in which the pipeline checks them.
 *
 * - `flow`: a flow token named the connection (RFC 5626)
 * - `stamp`: `beroute` named a living instance
 * - `stamp-key`: the stamped instance is gone, so `bekey` selected another one on the ring
 * - `addressed`: the Route or Request-URI named a living instance
 * - `memory`: the transaction memory or the directory knew the transaction
 * - `claim`: an affinity lease or an operator's pin holds the routing key at an instance other than its owner
 * - `rule`, `plugin`: the Data Centric Rules produced the routing key
 * - `fallback`: the routing key is the Call-ID (SIP), or the remote host and port (HTTP)
 * - `round-robin`: `sip.algorithm` says so, or the HTTP request has no session
 * - `least-calls`: the instance had the fewest calls per weight, as `sip.algorithm` requires, or the fewest HTTP
 *   connections per weight
 */
export type RoutingReason =
  | 'flow'
  | 'stamp'
  | 'stamp-key'
  | 'addressed'
  | 'memory'
  | 'claim'
  | 'rule'
  | 'plugin'
  | 'fallback'
  | 'round-robin'
  | 'least-calls';

/**
 * Whether the instance was chosen without regard to the routing key, so that another peer may route the same request
 * elsewhere.
 */
export function isFreeChoice(reason: RoutingReason): boolean {
  return reason === 'round-robin' || reason === 'least-calls';
}

/** The routing decision of the ingress peer. It is sent over the link next to the message, never inside it. */
export interface Envelope {
  /** The 22-character digest of the routing key; empty for an HTTP request that needed none. */
  readonly keyDigest: KeyDigest;
  /**
   * The routing key whose digest, in its pool, is `keyDigest`. It is set only for an instance that runs a module, which
   * stores it as the session's name. It is never a fallback key (`key-text.ts` has further exceptions), and must not be logged.
   */
  readonly keyText?: string;
  /** The plain hash of a routing key that has no `keyText`. It tells the key from others with the same digest in a named pool. */
  readonly keyHash?: string;
  /** The name of the instance that serves the message. */
  readonly instance: string;
  readonly reason: RoutingReason;
  /** The version of the ring that the ingress peer used. */
  readonly ringVersion: string;
  /** The peer that received the message from outside and holds the client's flow. */
  readonly ingressPeer: string;
  /** The number of links crossed so far: 0 at the ingress peer, and 2 for two or more. */
  readonly hop: 0 | 1 | 2;
  /** The {@link assignmentKey} for the receiving peer's directory; empty if the request was routed by its stamp. */
  readonly transaction: string;
  /**
   * HTTP only: no other instance is left to try, so the request is sent even to a server that was ejected for failures.
   */
  readonly isLastAttempt?: boolean;
  /**
   * HTTP only: identifies the client ({@link ConnectionLogin.client}) if its connection has authenticated with NTLM or
   * Negotiate.
   */
  readonly client?: string;
  /** HTTP only: the pool that the rules selected; omitted for the default pool. */
  readonly pool?: string;
  /**
   * HTTP only: the host and path of the request's context root, or `/` if it has none. It is set only if the request
   * target does not show the context root, because that has a host or the path prefix was replaced.
   */
  readonly contextRoot?: string;
  /** HTTP only: set if a module has sent the request. It is no header, so that a client cannot forge it. */
  readonly isInternal?: boolean;
  /** HTTP only: names the client, if the request has no routing key of its own and its server may store values for it. */
  readonly visitor?: string;
  /** HTTP only: the client's IP address, if the pool runs a module. Only the ingress peer knows which proxies it trusts. */
  readonly clientAddress?: string;
  /** SIP only: the token of the client's new flow, if the client has reconnected during the call. */
  readonly flow?: string;
}

/**
 * The envelope of a request that carries no routing information. It is used for requests that the peer itself makes,
 * and for requests to a server outside the cluster.
 */
export const emptyEnvelope: Envelope = {
  keyDigest: noDigest,
  instance: '',
  reason: 'round-robin',
  ringVersion: '',
  ingressPeer: '',
  hop: 0,
  transaction: '',
};

/**
 * Builds the envelope that returns an undelivered request to its ingress peer, which recognises its own name in it.
 *
 * @param instance the instance that did not accept the request
 */
export function returnedEnvelope(instance: string, ingressPeer: string): Envelope {
  const unused = {
    keyDigest: noDigest,
    reason: 'memory',
    ringVersion: '',
    transaction: '',
  } as const;
  return { ...unused, instance, ingressPeer, hop: 2 };
}

/**
 * Whether an envelope marks a request that came back undelivered ({@link returnedEnvelope}). A request that is relayed
 * normally can also reach its own ingress peer, but its envelope has a routing key digest.
 */
export function isReturned({ ingressPeer, keyDigest }: Envelope, self: string): boolean {
  return ingressPeer === self && keyDigest === '';
}

/**
 * Returns the digest of an HTTP routing key that the client's next request will have too, or an empty string. The
 * fallback key does not qualify, because the address and port may soon belong to another client.
 */
export function lastingKey({
  keyDigest,
  reason,
}: Pick<Envelope, 'keyDigest' | 'reason'>): KeyDigest {
  return reason === 'fallback' || isFreeChoice(reason) ? noDigest : keyDigest;
}
