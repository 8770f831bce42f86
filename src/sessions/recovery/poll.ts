import type { RequestLinks } from '../../cluster/messages/index.ts';
import type { Presence } from '../../cluster/presence/index.ts';
import { hostOf, tableLimits } from '../../cluster/tables/index.ts';
import { peersOf } from '../../cluster/view/index.ts';
import { recoveryLimits } from './limits.ts';
import type { RecoveryParts } from './parts.ts';
import type { Loss } from './repairs.ts';
import {
  testimonyRequest,
  type Question,
  type Senses,
  type Testimony,
  type Witness,
} from './witness.ts';

export interface PollParts extends RecoveryParts {
  readonly witness: Witness;
  readonly senses: Senses;
  readonly links: () => RequestLinks & { isUp(peer: string): boolean };
  readonly presence: Pick<Presence, 'awayPeers' | 'hasEnded'>;
  readonly wake: () => void;
}

/** Polls all peers about one instance, and draws conclusions from their recent replies. Each host has one vote. */
export class Poll {
  /** The latest time at which a link has come up. */
  relinkedAtMs = -Infinity;
  #linkCount = Infinity;
  readonly #instance: string;
  readonly #parts: PollParts;
  readonly #replies = new Map<string, { readonly atMs: number; readonly testimony: Testimony }>();
  /** The requests without a reply. */
  readonly #open = new Map<string, { readonly askedAtMs: number; readonly cancel: () => void }>();
  #polledAtMs = -Infinity;
  #watchedAtMs = Infinity;
  /** The latest time at which this peer was paused or had no quorum. */
  #cutOffAtMs = -Infinity;

  constructor(instance: string, parts: PollParts) {
    this.#instance = instance;
    this.#parts = parts;
  }

  /** Must be called at each check, because the tables of a peer that has been cut off lack the repairs of other owners. */
  watchLinks(): void {
    const nowMs = this.#parts.clock.now();
    const hasPaused = nowMs - this.#watchedAtMs > 2 * recoveryLimits.checkMs;
    this.#watchedAtMs = nowMs;
    const linked = this.#peers.filter((peer) => this.#isLinked(peer));
    if (linked.length > this.#linkCount) this.relinkedAtMs = nowMs;
    this.#linkCount = linked.length;
    if (hasPaused || !this.#isQuorum(linked)) this.#cutOffAtMs = nowMs;
  }

  /** Polls the peers if that is due. */
  run(doubt: Omit<Question, 'instance'>): void {
    const { clock, view, witness } = this.#parts;
    const askedAtMs = clock.now();
    if (askedAtMs - this.#polledAtMs < recoveryLimits.pollMs) return;
    this.#polledAtMs = askedAtMs;
    const question = { ...doubt, instance: this.#instance };
    this.#replies.set(view().self, { atMs: askedAtMs, testimony: witness.testify(question) });
    for (const peer of peersOf(view())) if (peer !== view().self) this.#ask(peer, question);
  }

  /** Whether a quorum takes this peer for the owner. Two keepers without a link both claim that role. */
  hasConsent(withinMs: number = recoveryLimits.freshMs): boolean {
    const { view, clock } = this.#parts;
    if (clock.now() - this.#cutOffAtMs < tableLimits.catchUpMs) return false;
    return this.#isQuorum(this.#voters(({ owner }) => owner === view().self, withinMs));
  }

  /** Whether a peer has had a response from the server within `silentMs`. */
  get isAlive(): boolean {
    return this.#votes(({ server }) => server === 'alive') > 0;
  }

  /** The loss that a closed port of the server shows. A firewall looks the same, so other hosts need a majority or the exit of its peer. */
  get closure(): Loss | undefined {
    const { senses, presence } = this.#parts;
    if (this.#votes(({ server }) => server === 'own-closed') > 0) return 'crashed';
    if (this.isAlive || !this.#isAgreed(({ server }) => server === 'closed')) return undefined;
    if (!senses.isSidecar(this.#instance)) return 'crashed';
    return presence.hasEnded(this.#instance) ? 'closed' : undefined;
  }

  /** Whether the server's host is silent for a majority. If no server at all is within reach, the peers may be the ones that are cut off. */
  get isSilent(): boolean {
    const others = [...this.#parts.view().instances.values()].filter(
      ({ name, applications }) => name !== this.#instance && applications.length > 0,
    );
    const total = hostCount(this.#peers);
    const isConnected = others.length === 0 ? total > 1 : others.some((it) => it.health !== 'gone');
    if (this.isAlive || !isConnected) return false;
    return 2 * this.#votes(({ server }) => server === 'silent') > total;
  }

  isEngineDown(engine: string): boolean {
    return this.#isAgreed(({ downEngines }) => downEngines.includes(engine));
  }

  /** Half of the hosts suffice if the others have exited. */
  #isAgreed(says: (testimony: Testimony) => boolean): boolean {
    const [votes, total] = [this.#votes(says), hostCount(this.#peers)];
    return 2 * votes > total || (2 * votes === total && votes === this.#runningHosts.length);
  }

  /**
   * A quorum has all hosts that may be running, or else most of all hosts, because a peer that has exited may have restarted
   * on the other side. Of two halves, it is the one with the first host. The same half must act on all instances, because
   * a recovery continues in the shard of the new server.
   */
  #isQuorum(peers: readonly string[]): boolean {
    const [hosts, all] = [new Set(peers.map(hostOf)), [...new Set(this.#peers.map(hostOf))]];
    if (this.#runningHosts.every((host) => hosts.has(host))) return true;
    return 2 * hosts.size === all.length ? hosts.has(all.sort()[0]!) : 2 * hosts.size > all.length;
  }

  get #runningHosts(): string[] {
    const { presence } = this.#parts;
    return [...new Set(this.#peers.filter((peer) => !presence.hasEnded(peer)).map(hostOf))];
  }

  get #peers(): string[] {
    const { view, presence } = this.#parts;
    return [view().self, ...peersOf(view()), ...presence.awayPeers()];
  }

  #votes(says: (testimony: Testimony) => boolean): number {
    return hostCount(this.#voters(says));
  }

  #voters(
    says: (testimony: Testimony) => boolean,
    withinMs: number = recoveryLimits.freshMs,
  ): string[] {
    const oldestMs = this.#parts.clock.now() - withinMs;
    // A peer that has lost its link to this one may already follow another owner.
    for (const peer of this.#replies.keys()) if (!this.#isLinked(peer)) this.#replies.delete(peer);
    return [...this.#replies].flatMap(([peer, it]) =>
      it.atMs >= oldestMs && says(it.testimony) ? peer : [],
    );
  }

  #isLinked(peer: string): boolean {
    return peer === this.#parts.view().self || this.#parts.links().isUp(peer);
  }

  #ask(peer: string, question: Question): void {
    const { clock, links, wake } = this.#parts;
    const [askedAtMs, open] = [clock.now(), this.#open.get(peer)];
    if (open !== undefined && askedAtMs - open.askedAtMs < recoveryLimits.freshMs) return;
    open?.cancel();
    this.#open.delete(peer);
    const exchange = testimonyRequest.send(links(), peer, question, (testimony) => {
      if (this.#open.get(peer)?.askedAtMs === askedAtMs) this.#open.delete(peer);
      if (testimony === undefined) return;
      // A reply may have waited while this peer was paused.
      const atMs = Math.min(clock.now(), askedAtMs + recoveryLimits.freshMs);
      this.#replies.set(peer, { atMs, testimony });
      wake();
    });
    if (exchange !== undefined)
      this.#open.set(peer, { askedAtMs, cancel: () => exchange.reset('timeout') });
  }
}

function hostCount(peers: readonly string[]): number {
  return new Set(peers.map(hostOf)).size;
}
