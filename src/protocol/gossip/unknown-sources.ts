import { gossipLimits } from './limits.ts';
import { canonicalAddress, endpointText, type Endpoint } from './address.ts';

/**
 * The reason why gossip with a reachable node fails.
 *
 * - `other-cluster`: the node prefixes its gossip with a different cluster name.
 * - `other-key`: the node encrypts with a gossip key that this peer lacks, or only one side encrypts.
 * - `turned-away`: the node accepts this peer's connections and closes them without a response.
 */
export type UnknownSourceKind = 'other-cluster' | 'other-key' | 'turned-away';

export interface UnknownSource {
  readonly kind: UnknownSourceKind;
  /** The `host:port` that this peer connected to, or the source address of an incoming connection. */
  readonly address: string;
}

/** The decoding errors that indicate a misconfigured gossip node. A port scan does not cause them by accident. */
const kinds: ReadonlyMap<string, UnknownSourceKind> = new Map([
  ['label-wrong', 'other-cluster'],
  ['label-unexpected', 'other-cluster'],
  ['wrong-key', 'other-key'],
  ['encrypted', 'other-key'],
  ['not-encrypted', 'other-key'],
]);

interface Sighting extends UnknownSource {
  readonly atMs: number;
}

/**
 * Tracks reachable gossip nodes that cannot become members, for diagnostics. Only TCP streams count as evidence,
 * because the source address of a UDP packet can be forged.
 */
export class UnknownSources {
  readonly #changed: () => void;
  readonly #seen = new Map<string, Sighting>();

  /**
   * @param changed called when a node is added, when the reason for its failure changes, or when a later connection
   *   attempt clears its entry
   */
  constructor(changed: () => void) {
    this.#changed = changed;
  }

  /**
   * Returns whether a node recently closed this peer's connection without a response. A peer without other live members
   * retries all its seeds continually, so only current seeds have recent entries. The entry of a former seed, such as
   * an old address of a DNS name, is soon too old to count.
   */
  isTurnedAway(nowMs: number): boolean {
    return [...this.#seen.values()].some(
      ({ kind, atMs }) => kind === 'turned-away' && nowMs - atMs < gossipLimits.unknownSourceMs,
    );
  }

  /**
   * Returns the recently seen nodes. A `turned-away` entry is omitted if another entry for its address gives the
   * reason.
   */
  list(nowMs: number): readonly UnknownSource[] {
    for (const [address, { kind, atMs }] of this.#seen) {
      // `turned-away` entries live longer, because a peer that knows other members retries a seed only occasionally.
      const lifeMs =
        kind === 'turned-away' ? gossipLimits.forgetFailedMs : gossipLimits.unknownSourceMs;
      if (nowMs - atMs >= lifeMs) this.#seen.delete(address);
    }
    const isExplained = (address: string): boolean =>
      this.#seen.has(address.slice(0, address.lastIndexOf(':')).replace(/^\[|\]$/g, ''));
    return [...this.#seen.values()]
      .filter(({ kind, address }) => kind !== 'turned-away' || !isExplained(address))
      .map(({ kind, address }) => ({ kind, address }));
  }

  /** Records that an incoming stream from this address could not be decoded. */
  incomingFailed(from: string, errorCode: string, nowMs: number): void {
    const kind = kinds.get(errorCode);
    if (kind !== undefined) this.#track(canonicalAddress(from) ?? from, kind, nowMs);
  }

  /**
   * Records the outcome of an outgoing stream.
   *
   * @param errorCode undefined if a response arrived, `unreachable` if the connection failed or timed out, otherwise the
   *   error
   */
  outgoingEnded(to: Endpoint, errorCode: string | undefined, nowMs: number): void {
    const address = endpointText(to);
    if (errorCode !== undefined && errorCode !== 'unreachable') {
      this.#track(address, kinds.get(errorCode) ?? 'turned-away', nowMs);
    } else if (this.#seen.delete(address)) this.#changed();
  }

  #track(address: string, kind: UnknownSourceKind, atMs: number): void {
    const isNew = this.#seen.get(address)?.kind !== kind;
    if (isNew && this.#seen.size >= gossipLimits.unknownSourcesMax) return;
    this.#seen.set(address, { kind, address, atMs });
    if (isNew) this.#changed();
  }
}
