import type { ResetCode } from '../../../protocol/http/index.ts';
import type { SipTransport } from '../../../proxy/sip-proxy/arrival.ts';
import type { RoutingReason } from '../../../cluster/routing/envelope.ts';

/**
 * The action that the ingress peer took on a request.
 *
 * - `given`: the peer delivered the request to an instance.
 * - `answered`: the peer responded itself.
 * - `dropped`: the peer discarded the request without a response.
 * - `sent`: the request came from an application and went to a client or another host.
 */
export type HopKind = 'given' | 'answered' | 'dropped' | 'sent';

/**
 * Why an attempt to deliver an HTTP request failed: the exchange was reset, the instance was unreachable, or the client
 * disconnected.
 */
export type HopFailure = Exclude<ResetCode, 'unrelayed'> | 'unreached' | 'client-gone';

/**
 * The kinds of trace record. To save space, a `HopTable` stores a value's index in this list, or in the lists below,
 * instead of the value.
 */
export const kinds: readonly HopKind[] = ['given', 'answered', 'dropped', 'sent'];

export const transports: readonly (SipTransport | 'HTTP' | 'HTTPS')[] = [
  'UDP',
  'TCP',
  'TLS',
  'WS',
  'WSS',
  'HTTP',
  'HTTPS',
];

/** The reasons why an instance is chosen. `issuer` means that it issued the request's HTTP session ID. */
export const reasons: readonly (RoutingReason | 'issuer')[] = [
  'rule',
  'stamp',
  'fallback',
  'memory',
  'plugin',
  'round-robin',
  'least-calls',
  'addressed',
  'claim',
  'stamp-key',
  'flow',
  'issuer',
];

export const failures: readonly HopFailure[] = [
  'refused',
  'broken',
  'timeout',
  'cancelled',
  'limit',
  'unreached',
  'client-gone',
];

/** The order of the text fields in a trace record. Later fields are truncated first when the record's space is full. */
export const fields = {
  taker: 0,
  name: 1,
  keyDigest: 2,
  from: 3,
  to: 4,
  method: 5,
  source: 6,
  instead: 7,
} as const;
