import type { Counters } from '../../base/counters.ts';
import type { ClusterView } from '../view/index.ts';
import type { Envelope } from './envelope.ts';

/**
 * How the ring version in a relayed request compares with this peer's ring. `past` means that the ingress peer's ring
 * is outdated. `unknown` means that this peer's ring may be outdated.
 */
export type RingComparison = 'same' | 'past' | 'unknown';

/**
 * Compares the ring version of a relayed request with the local ring and counts mismatches. The request is served
 * regardless, because two peers that disagree would otherwise pass it back and forth.
 *
 * @param kind the label for the metric `misroutes_served`, which counts requests whose routing key this peer does not
 *   own on any known ring
 */
export function compareRings(
  envelope: Envelope,
  view: ClusterView,
  counters: Counters,
  kind: 'sip' | 'http',
): RingComparison {
  const { ringVersion } = envelope;
  if (ringVersion === view.ring.version) return 'same';
  const isPast = view.pastRings.some(({ ring }) => ring.version === ringVersion);
  const opinion = isPast ? 'past' : 'unknown';
  counters.count('relayed_rings', opinion);
  if (isMisrouted(envelope, view)) counters.count('misroutes_served', kind);
  return opinion;
}

/**
 * Whether a request was routed by its routing key although this peer does not own that key, either on the current ring
 * or on a recent one.
 */
function isMisrouted({ reason, keyDigest }: Envelope, view: ClusterView): boolean {
  const { self, ring, pastRings } = view;
  switch (reason) {
    case 'stamp-key':
    case 'rule':
    case 'plugin':
    case 'fallback':
      return (
        ring.owner(keyDigest) !== self &&
        pastRings.every((past) => past.ring.owner(keyDigest) !== self)
      );
    default:
      return false;
  }
}
