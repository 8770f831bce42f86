import { randomBytes } from 'node:crypto';
import type { Counters } from '../../../base/counters.ts';
import { NetworkSet, parseAddress } from '../../../base/network.ts';
import { gossipLimits } from '../../../protocol/gossip/limits.ts';
import { Keyring, Seal, type StreamDecoder } from '../../../protocol/gossip/index.ts';
import { SourceBuckets } from '../../../base/source-buckets.ts';

const nonceBytes = 12;

export interface PacketFilterOptions {
  /** The cluster name that prefixes each gossip packet and stream. With an empty string, there is no prefix. */
  readonly label: string;
  /**
   * The gossip encryption keys. The first key encrypts and any key decrypts. With an empty list, gossip is not
   * encrypted.
   */
  readonly keys: readonly Uint8Array[];
  /** The addresses and networks that may send gossip. An empty list allows all. */
  readonly allow: readonly string[];
  readonly counters: Counters;
}

/**
 * Guards all gossip traffic. It checks the allow list and the rate limits before any input is parsed, and it encrypts
 * and decrypts. Every rejection is counted in `gossip_drops`.
 */
export class PacketFilter {
  /** The keyring, which can be changed at runtime. Undefined if gossip is not encrypted. */
  readonly keyring: Keyring | undefined;
  readonly #counters: Counters;
  readonly #seal: Seal;
  readonly #allowed: NetworkSet | undefined;
  readonly #packets: SourceBuckets;
  readonly #streams: SourceBuckets;
  /** A single token bucket for the streams of all sources. */
  readonly #allStreams: SourceBuckets;

  /** Throws if a key does not have 16, 24 or 32 bytes, or if an allowed network is malformed. */
  constructor({ label, keys, allow, counters }: PacketFilterOptions) {
    this.keyring = keys.length === 0 ? undefined : new Keyring(keys);
    this.#counters = counters;
    this.#seal = new Seal(label, this.keyring, () => randomBytes(nonceBytes));
    this.#allowed = allow.length === 0 ? undefined : new NetworkSet(allow);
    const { packetsPerSecond, packetsBurst, streamsPerSecond, streamsBurst } = gossipLimits;
    const { allStreamsPerSecond, allStreamsBurst } = gossipLimits;
    this.#packets = buckets(packetsPerSecond, packetsBurst);
    this.#streams = buckets(streamsPerSecond, streamsBurst);
    this.#allStreams = buckets(allStreamsPerSecond, allStreamsBurst);
  }

  /** The number of bytes that encryption adds to a packet. */
  get packetOverheadBytes(): number {
    return this.#seal.packetOverheadBytes;
  }

  /** Returns whether the allow list permits this address. */
  isAllowed(address: string): boolean {
    if (this.#allowed === undefined) return true;
    const groups = parseAddress(address);
    return groups !== undefined && this.#allowed.has(groups);
  }

  sealPacket(packet: Uint8Array): Uint8Array {
    return this.#seal.sealPacket(packet);
  }

  /** Checks and decrypts a received packet. Returns undefined if the packet is dropped. */
  openPacket(packet: Uint8Array, address: string): Uint8Array | undefined {
    if (!this.#admits(address, this.#packets, 'packet-rate')) return undefined;
    const opened = this.#seal.openPacket(packet);
    if (opened.ok) return opened.value;
    this.#drop(opened.errorCode);
    return undefined;
  }

  /**
   * Returns whether to accept a TCP stream. Live members are exempt from the rate limit that all sources share, so that
   * non-members cannot lock them out.
   */
  admitsStream(address: string, isMember: (address: string) => boolean): boolean {
    if (!this.#admits(address, this.#streams, 'stream-rate')) return false;
    if (this.#allStreams.take('', performance.now()) || isMember(address)) return true;
    this.#drop('all-streams-rate');
    return false;
  }

  sealStream(bytes: Uint8Array, side: 'opened' | 'accepted'): Uint8Array {
    return this.#seal.sealStream(bytes, side);
  }

  streamDecoder(side: 'opened' | 'accepted'): StreamDecoder {
    return this.#seal.streamDecoder(side);
  }

  #admits(address: string, rates: SourceBuckets, reason: string): boolean {
    if (!this.isAllowed(address)) {
      this.#drop('not-allowed');
      return false;
    }
    if (rates.take(address, performance.now())) return true;
    this.#drop(reason);
    return false;
  }

  #drop(reason: string): void {
    this.#counters.count('gossip_drops', reason);
  }
}

function buckets(requestsPerSecond: number, burst: number): SourceBuckets {
  return new SourceBuckets({ requestsPerSecond, burst, allow: [] }, gossipLimits.sourcesRemembered);
}
