import type { Endpoint, Seed } from '../../../protocol/gossip/index.ts';

/** The details that a peer registers with a discovery engine. */
export interface RendezvousPeer {
  readonly name: string;
  /** The start time of the peer's process, in Unix seconds. */
  readonly epoch: number;
  /** The peer's advertised gossip address. */
  readonly endpoint: Endpoint;
}

/**
 * A discovery engine, through which peers find each other. It only supplies addresses to try. Gossip alone decides
 * which members are alive, so an outage or a wrong or empty list never removes a member.
 */
export interface Rendezvous {
  /**
   * Registers this peer and keeps the registration alive until `withdraw`. It returns immediately, and retries an
   * unreachable engine indefinitely. It is called at most once, before `discover`.
   */
  register(): void;
  /**
   * Yields the currently listed peers: at most 256, possibly including this one. Each list replaces the previous one,
   * and no list is yielded during an outage. The iteration ends when `signal` aborts, or sooner if the engine's list
   * never changes. It throws only because of a bug.
   */
  discover(signal: AbortSignal): AsyncIterable<readonly Seed[]>;
  /** Deregisters this peer within 1 s. If the engine is unreachable, the registration is left to expire. */
  withdraw(): Promise<void>;
}

/** The result of a lookup, or an error text for the log with a remedy if one is known. */
export type Outcome<Value> =
  | { readonly ok: true; readonly value: Value }
  | { readonly ok: false; readonly fault: string; readonly remedy?: string };
