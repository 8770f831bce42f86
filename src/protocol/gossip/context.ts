import type { GossipProfile } from './limits.ts';
import type { Endpoint, Seed } from './address.ts';
import type { Outbox, StreamId } from './effect.ts';
import type { Health } from './health.ts';
import type { BroadcastQueue } from './broadcast-queue.ts';
import type { Roster } from './roster.ts';
import type { Tags } from './wire/tags.ts';
import type { Timers } from './timers.ts';

/** This peer's identity and gossip settings. */
export interface SwimOptions {
  readonly name: string;
  /**
   * This peer's initial incarnation, the version number of its gossip state. It must exceed that of any earlier process
   * with this name; see `firstIncarnation`.
   */
  readonly incarnation: number;
  /** The advertised address at which other members reach this peer over UDP and TCP. */
  readonly endpoint: Endpoint;
  /** The cluster name that prefixes every gossip packet and stream. With an empty string, they have no prefix. */
  readonly label: string;
  /** The addresses through which to join. Only the first 256 are used, and the list may include this peer. */
  readonly seeds: readonly Seed[];
  readonly profile: GossipProfile;
  readonly tags: Tags;
  /** The number of bytes that encryption adds to a packet. The default is 0. */
  readonly packetOverheadBytes?: number;
  /** Returns whether a member may have this address. By default all addresses are allowed. */
  readonly isAllowed?: (address: string) => boolean;
  /** Returns whether a member that fails a probe may be reported as suspect. By default any may. */
  readonly maySuspect?: ((name: string) => boolean) | undefined;
  /** Returns a uniform random number in [0, 1). */
  readonly random: () => number;
}

/**
 * The state that the components of one SWIM state machine share. Each component changes only the parts that it owns.
 */
export interface SwimContext {
  readonly options: SwimOptions;
  /** The encoded cluster name that prefixes every gossip packet and stream. */
  readonly header: Uint8Array;
  readonly roster: Roster;
  readonly timers: Timers;
  readonly outbox: Outbox;
  readonly broadcasts: BroadcastQueue;
  readonly health: Health;
  /** The monotonic time in ms at which the state machine received the input that it is handling. */
  now: number;
  /**
   * True once this peer has announced that it is leaving. It then no longer reports other members as suspect or dead,
   * and no longer refutes such reports about itself.
   */
  isLeaving: boolean;
  /** Allocates the next id for an outgoing stream, which is always even. */
  nextStream(): StreamId;
}
