import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { Log } from '../../base/log.ts';
import type { ReplicationItem, ReplicationReply } from './messages.ts';

/** The state of another instance according to gossip and its link. */
export interface SeenInstance {
  /** The start time of the instance's process in seconds. A restarted process has a higher one. */
  readonly epoch: number;
  /** Whether the instance is not disabled. */
  readonly isServing: boolean;
  /** Whether the link to the instance is up, so that a message would be sent at once. */
  readonly isLinked: boolean;
  /** Whether the instance is ready for new sessions, so that it can take sessions over. */
  readonly takesOver?: boolean;
}

/** The services that the session store needs from the rest of the peer. */
export interface SessionPorts {
  /** The name of this instance, and the start time of its process (`epoch`). */
  readonly self: string;
  readonly epoch: number;
  readonly counters: Pick<Counters, 'count'>;
  readonly log: Log<'info' | 'warn' | 'error'>;
  /**
   * Returns the instances that should hold replicas, starting with the failover target. These are the instances that
   * the session's next request would reach, now or after the instances in `without` have failed.
   *
   * @param homes The instances that the stamps in the session's dialogs and cookies may name.
   * @param without The instances to treat as failed. They are never returned.
   */
  placesOf(key: KeyDigest, homes: readonly string[], without: readonly string[]): readonly string[];
  /** Returns the state of an instance, or undefined if gossip knows no live member of this name. */
  seen(instance: string): SeenInstance | undefined;
  /** Returns whether requests reach a live instance without a link through a third peer, or whether that is being found out. */
  detourTo(instance: string): 'open' | 'searching' | 'none';
  /** Returns whether an instance has left or is leaving on purpose, as opposed to having failed. */
  hasLeft(instance: string): boolean;
  /** Returns whether the ring maps a routing key to another instance that is unavailable. */
  standsIn?(key: KeyDigest): boolean;
  /** Returns the owner of a routing key, provided that the ring is stable and that instance accepts new sessions. */
  homeOf?(key: KeyDigest): string | undefined;
  /**
   * Sends updates to another instance. Messages to one instance arrive in order or not at all.
   *
   * @param answered Called exactly once, possibly synchronously, with one reply for each item or undefined on failure.
   */
  send(
    instance: string,
    items: readonly ReplicationItem[],
    answered: (answers: readonly ReplicationReply[] | undefined) => void,
  ): void;
  /** Returns monotonic time in ms. */
  now(): number;
  /** The Unix time in ms at which `now` was 0. */
  readonly originMs: number;
  /**
   * Starts a timer that calls back once and never synchronously, and returns a function that cancels it. A delay of 0
   * means the end of this event loop turn.
   */
  after(delayMs: number, callback: () => void): () => void;
}

/** The clock that replication runs on. */
export type SessionTime = Pick<SessionPorts, 'originMs' | 'after'> & { readonly now: () => number };
