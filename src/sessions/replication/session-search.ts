import type { Counters } from '../../base/counters.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { defaultPool } from '../../base/pool.ts';
import { ownerOf } from '../../cluster/affinity/key-overrides.ts';
import { linkLimits } from '../../cluster/limits.ts';
import type { Messenger } from '../../cluster/messages/index.ts';
import type { Detours, RelayLinks } from '../../cluster/routing/detours.ts';
import type { Envelope } from '../../cluster/routing/envelope.ts';
import { viewOfPool } from '../../cluster/view/index.ts';
import { shortDigest } from '../../protocol/ring/index.ts';
import { sessionLimits } from './limits.ts';
import type { ReplicationItem, ReplicationMessage } from './messages.ts';
import type { SessionTime } from './ports.ts';
import type { ReplicatedStore } from './replicated-store.ts';
import type { SessionCluster, SessionPeers } from './session-peers.ts';

interface SessionSearchParts {
  readonly time: SessionTime;
  readonly counters: Counters;
  readonly cluster: SessionCluster;
  readonly links: () => Pick<RelayLinks, 'isUp'>;
  readonly detours: Pick<Detours, 'isSearching'>;
  readonly messenger: Messenger;
  readonly peers: SessionPeers;
  readonly store: ReplicatedStore;
}

/** The reasons for which a request may reach an instance that its routing key's place on the ring does not lead to. */
const reasonsBesideRing = new Set<Envelope['reason']>(['claim', 'stamp', 'stamp-key', 'addressed']);

/** Decides whether another peer may have a session that is unknown here, and queries the other peers for its primary. */
export class SessionSearch {
  readonly #parts: SessionSearchParts;
  readonly #startedMs: number;
  /** The time until which other peers may have sessions of this peer's previous process that it does not know yet. */
  #restoredAtMs = Infinity;
  #joinedUnixMs = 0;

  constructor(parts: SessionSearchParts) {
    this.#parts = parts;
    this.#startedMs = parts.time.now();
  }

  /** Whether other peers may still have sessions of this peer's previous process that it does not know yet. */
  get isRestoring(): boolean {
    return this.#parts.time.now() < this.#restoredAtMs;
  }

  /** Records when this peer has joined, because the sessions of its previous process return from then on. */
  viewChanged(): void {
    const { time, peers } = this.#parts;
    if (this.#restoredAtMs !== Infinity || peers.ownStatus === 'joining') return;
    this.#restoredAtMs = time.now() + sessionLimits.restoreMs;
    this.#joinedUnixMs = time.originMs + time.now();
  }

  /** Observes the updates from another primary. While older sessions still arrive, an unknown session may be one of them. */
  observe(message: ReplicationMessage): void {
    const nowMs = this.#parts.time.now();
    const isOlder = ({ since, clock }: ReplicationItem): boolean =>
      since === 0 && clock < this.#joinedUnixMs;
    if (nowMs < this.#restoredAtMs && message.keeps.some(isOlder))
      this.#restoredAtMs = Math.max(this.#restoredAtMs, nowMs + sessionLimits.restoreQuietMs);
  }

  /** Finds the instance that has a session, and asks the other peers if the session is unknown here. */
  find(session: KeyDigest, done: (instance: string | undefined) => void): void {
    const { store } = this.#parts;
    const key = shortDigest(session);
    const known = store.whereIs(key);
    if (known !== undefined) return done(known);
    const found = (instance: string): boolean => {
      done(instance);
      return true;
    };
    this.ask(key, found, () => done(store.whereIs(key)));
  }

  /**
   * Whether another peer may have a session that is unknown here. That is possible after this peer has restarted, stalled,
   * given the session up or rejected a replica, and after a change of the ring, while the former owner's handlers may
   * still begin it.
   */
  mayHaveLost(envelope: Envelope): boolean {
    const { keyDigest: key, ringVersion, pool = defaultPool } = envelope;
    const { store, cluster, peers, time } = this.#parts;
    // Most requests have a known session, and need not pay for the lookup on the ring below.
    if (store.whereIs(key) !== undefined) return false;
    const { view } = cluster;
    const { instances, convergingUntilMs } = view;
    const nowMs = time.now();
    const wasAway =
      nowMs < this.#restoredAtMs || store.roles.isResuming || store.leftAtMs(key) !== undefined;
    // An HTTP request carries the version of its pool's ring.
    const isSameRing = [view, viewOfPool(view, pool)].some(
      (it) => it?.ring.version === ringVersion,
    );
    const isMoving = !isSameRing || nowMs < convergingUntilMs || this.#hasMissedOwner(envelope);
    if (!wasAway && !isMoving && !store.lacksReplicas && peers.ownStatus === 'ready') return false;
    return (
      store.findPrimary({ digest: key }) === undefined &&
      [...instances.values()].some(({ name, status }) => name !== view.self && status !== 'joining')
    );
  }

  /**
   * Whether a request may have failed over, or has followed a stamp, an address or a lease from an outage. All of these
   * can lead past the session's replicas.
   */
  #hasMissedOwner({ keyDigest: key, reason }: Envelope): boolean {
    const { cluster, links } = this.#parts;
    const owner = ownerOf(key, cluster.view) ?? cluster.view.self;
    return (
      owner !== cluster.view.self &&
      (reasonsBesideRing.has(reason) || cluster.view.unavailable.has(owner) || !links().isUp(owner))
    );
  }

  /**
   * Queries other peers for the primary of a session: first the successors of its routing key, then instances that are
   * not on the ring. In most clusters that covers all peers.
   * @param pass forwards the request to an instance, and returns whether that was reachable
   * @param unknown called if no reachable instance has the session
   * @param gone a primary that was unreachable, which the other peers may not know yet
   * @param sinceMs the time of the first attempt
   */
  ask(
    key: KeyDigest,
    pass: (to: string) => boolean,
    unknown: () => void,
    gone?: string,
    sinceMs: number = this.#parts.time.now(),
  ): void {
    const { cluster, messenger, counters, detours, peers, time } = this.#parts;
    const { self, ring, instances } = cluster.view;
    const near = ring.successors(key, linkLimits.queriesPerAskMax + 1);
    // A suspect owner would make each new session wait for the timeout, and its replica knows its sessions.
    const suspect = cluster.view.unavailable.get(near[0] ?? '')?.cause === 'suspected' && near[0];
    const asked = [...new Set([...near, ...instances.keys()])].filter(
      (peer) => peer !== self && peer !== suspect && !peers.unable.includes(peer),
    );
    const query = { kind: 'find-primary', digest: key, unreachable: gone } as const;
    counters.count('sessions', 'looked-for');
    messenger.query(asked.slice(0, linkLimits.queriesPerAskMax), query, (known, slow) => {
      const to = known?.instance;
      if (to === undefined && this.#waitsFor(slow, sinceMs))
        return void time.after(sessionLimits.gatePollMs, () =>
          this.ask(key, pass, unknown, gone, sinceMs),
        );
      if (to === undefined || to === self) return unknown();
      if (pass(to)) return;
      // A process that has just started may not have its link to the primary yet.
      if (time.now() - this.#startedMs < sessionLimits.resumeMs && detours.isSearching(to))
        time.after(sessionLimits.keptMs, () => this.ask(key, pass, unknown, gone));
      else if (gone === undefined || gone === self) this.ask(key, pass, unknown, to);
      else unknown();
    });
  }

  /** Just after a join, the peers that are busy sending their replicas to this one are the most likely to have a session. */
  #waitsFor(slow: readonly string[] | undefined, sinceMs: number): boolean {
    const untilMs = Math.min(this.#restoredAtMs, sinceMs + sessionLimits.mergeMs);
    return slow !== undefined && slow.length > 0 && this.#parts.time.now() < untilMs;
  }
}
