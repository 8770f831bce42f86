import { leaseLimits } from '../../../cluster/affinity/limits.ts';
import type { Registration } from '../../../cluster/affinity/registrations.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { KeyMoveQuery } from '../../../cluster/messages/index.ts';
import { peersOf, processesOf } from '../../../cluster/view/index.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import type { Searcher } from '../directory/search.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';

/*
 * With `sip.failover.failFast`, a call with a routing key fails over if nothing else uses that key. The key moves with the
 * call, because the first two callers of a conference must meet even if its instance rejects one and accepts the other.
 *
 * 1. The ingress peer asks all peers whether they know of a use. A call that waits for a silent instance does not count.
 * 2. It asks again, and names the next instance. From then on, a peer that does not object sends the key's new calls
 *    there, and moves its waiting calls there when the former instance responds to them.
 * 3. If a call has rung between the two queries, its ingress peer objects, and the move is withdrawn. It is also
 *    withdrawn if the moved call fails, or if the key's phone registers at another instance.
 *
 * A call that has left a silent instance returns there with its routing key if all other instances reject it, or if that
 * instance responds before the next one rings. A call cannot follow the routing key to an instance that it has tried,
 * because a server would take that INVITE for a retransmission. The peers therefore object to a return while another call
 * is away, and to a departure after a return.
 */

/** The wish to take a routing key away from an instance. */
export type KeyMove = Omit<KeyMoveQuery, 'kind' | 'to'>;

interface Rung {
  readonly instance: string;
  readonly atMs: number;
  readonly isRinging: () => boolean;
}

interface Moved {
  readonly call: string;
  /** The silent instance that the routing key has left in this move or a recent one. */
  readonly origin: string | undefined;
  readonly from: string;
  readonly to: string;
  readonly atMs: number;
}

export class KeyMoves {
  readonly #options: PipelineOptions;
  readonly #searcher: Searcher;
  /** The calls that have rung through this peer, by routing key. The call table does not tell them from silent ones. */
  readonly #rung = new BoundedCache<readonly Rung[]>(forwardingLimits.callsRemembered);
  /** The time at which a call last followed each routing key through this peer. */
  readonly #followedAtMs = new BoundedCache<number>(forwardingLimits.callsRemembered);
  /** The latest moves of each routing key. A withdrawal names one call and one instance, so it leaves the earlier moves of that call. */
  readonly #moved = new BoundedCache<readonly Moved[]>(forwardingLimits.callsRemembered);

  constructor(options: PipelineOptions, searcher: Searcher) {
    this.#options = options;
    this.#searcher = searcher;
  }

  /** Records that an instance has accepted a call. */
  rang(digest: KeyDigest, instance: string, isRinging: () => boolean): void {
    const earlier = this.#ringingOf(digest).slice(1 - leaseLimits.ringingCallsMax);
    this.#rung.set(digest, [...earlier, { instance, isRinging, atMs: this.#options.now() }]);
  }

  /** Records that a call has followed its routing key. It cannot go back, so it prevents a return until it is published. */
  followed(digest: KeyDigest): void {
    this.#followedAtMs.set(digest, this.#options.now());
  }

  /**
   * Returns the instance to which a routing key has just moved. The call there is soon published, but the unanswered
   * INVITE at a silent instance is older, and would take precedence over it.
   */
  homeOf(digest: KeyDigest): string | undefined {
    const moved = this.#moved.peek(digest)?.at(-1);
    if (moved === undefined) return undefined;
    const { now, presence, keyOverrides, view } = this.#options;
    if (keyOverrides.pinnedTo(digest, view()) !== undefined) return undefined;
    const isValid = now() - moved.atMs < this.#lifeMsOf(moved, digest);
    return isValid && presence.silenceOf(moved.to) !== 'down' ? moved.to : undefined;
  }

  #lifeMsOf({ origin, from, to }: Moved, digest: KeyDigest): number {
    const { presence, tracked } = this.#options;
    // Another peer may have found the silence, so the move also lasts while the moved call does.
    if (presence.silenceOf(from) !== 'none' || tracked.keyStateAt(to, digest) === 'active')
      return transactionLimits.timeoutMs;
    const isUsedAt = (instance: string): boolean =>
      (tracked.settledKeyStateAt(instance, digest) ?? 'unused') !== 'unused';
    // HTTP requests do not follow a move, so a browser may have opened the room after the moved call has ended.
    if (isUsedAt(from) && !isUsedAt(to)) return 0;
    return to === origin ? transactionLimits.timeoutMs : leaseLimits.offeredMs;
  }

  /** Returns the silent instance that a routing key has recently left, until that instance responds or is declared down. */
  silentOriginOf(digest: KeyDigest): string | undefined {
    const origin = this.#recentMovesOf(digest).at(-1)?.origin;
    const silence = origin === undefined ? 'none' : this.#options.presence.silenceOf(origin);
    return silence === 'short' || silence === 'long' ? origin : undefined;
  }

  /** Withdraws the moves that would lead a phone's calls past the instance at which it has just registered. */
  registered({ digest, instance, expiresSeconds }: Registration): void {
    // Other peers may still follow a move that this peer already disregards.
    const moves = this.#moved.peek(digest) ?? [];
    if (expiresSeconds === 0 || moves.at(-1)?.to === instance) return;
    for (const { call, from } of moves)
      this.#withdraw({ digest, instance: from, call, isSilent: false });
  }

  /** Withdraws the move of a call that has failed at its new instance, so that it leads no further call there. */
  failed(digest: KeyDigest, call: string, instance: string): void {
    const moves = this.#moved.peek(digest)?.filter((it) => it.call === call) ?? [];
    const moved = moves.at(-1);
    if (moved?.to !== instance || this.#options.presence.silenceOf(moved.from) !== 'none') return;
    // A further call may have followed the move, and its lease may not be published yet.
    const wish = { digest, instance, call, isSilent: false };
    this.#ask({ ...wish, kind: 'move-key', to: '' }, (isUnused) => {
      if (isUnused) for (const { from } of moves) this.#withdraw({ ...wish, instance: from });
    });
  }

  /** Whether this peer knows of a use that keeps a routing key at its instance. */
  #isInUse({ digest, instance, call, isSilent, home }: KeyMove): boolean {
    const { tracked, keyOverrides, view } = this.#options;
    if (keyOverrides.pinnedTo(digest, view()) === instance) return true;
    if (this.ringsAt(instance, digest)) return true;
    if (home !== undefined && this.#mayHaveFollower(home, digest, call)) return true;
    const state = tracked.settledKeyStateAt(instance, digest);
    if (state === undefined) return tracked.keepersOf(instance).includes(view().self);
    return state !== 'unused' || (!isSilent && tracked.hasOtherCall(instance, digest, call));
  }

  /** Whether another call waits at a resumed instance, or has just left it to follow the routing key. */
  #mayHaveFollower(home: string, digest: KeyDigest, call: string): boolean {
    const { tracked, now } = this.#options;
    const followedMs = now() - (this.#followedAtMs.peek(digest) ?? -Infinity);
    return followedMs < leaseLimits.reviewDelayMs || tracked.hasOtherCall(home, digest, call);
  }

  /** Whether a move would part a call from another one, because only one of them would wait for their silent instance. */
  #wouldSplit({ digest, call, to }: KeyMoveQuery): boolean {
    const origin = this.silentOriginOf(digest);
    if (origin === undefined) return false;
    // A call that came to the instance before its silence was known has not returned there, and can still leave.
    const moves = this.#recentMovesOf(digest).filter((it) => it.origin !== undefined);
    const places = new Map(moves.map((it) => [it.call, it.to]));
    places.delete(call);
    return [...places.values()].some((it) => (it === origin) !== (to === origin));
  }

  #recentMovesOf(digest: KeyDigest): readonly Moved[] {
    const sinceMs = this.#options.now() - transactionLimits.timeoutMs;
    return this.#moved.peek(digest)?.filter((it) => it.atMs > sinceMs) ?? [];
  }

  /** Whether a call with a routing key rings at an instance through this peer. */
  ringsAt(instance: string, digest: KeyDigest): boolean {
    return this.#ringingOf(digest).some((it) => it.instance === instance);
  }

  /** A call that was answered at once counts until the call table has its answer. */
  #ringingOf(digest: KeyDigest): readonly Rung[] {
    const recentMs = this.#options.now() - leaseLimits.reviewDelayMs;
    return this.#rung.peek(digest)?.filter((it) => it.atMs > recentMs || it.isRinging()) ?? [];
  }

  /** Tries to move a routing key, and calls `done`, possibly synchronously, with whether it has moved. */
  move(wish: KeyMove, to: string, done: (isMoved: boolean) => void): void {
    const { schedule, now, tracked } = this.#options;
    this.#tryMove(wish, to, (isMoved) => {
      const state = tracked.settledKeyStateAt(wish.instance, wish.digest) ?? 'unused';
      if (isMoved || wish.isSilent || state !== 'unused') return done(isMoved);
      // The other use may be a call that the instance is rejecting at the same moment.
      schedule(now() + leaseLimits.moveRetryMs, () => this.#tryMove(wish, to, done));
    });
  }

  #tryMove(wish: KeyMove, to: string, done: (isMoved: boolean) => void): void {
    this.#ask({ ...wish, kind: 'move-key', to: '' }, (isUnused) => {
      if (!isUnused) return done(false);
      this.#ask({ ...wish, kind: 'move-key', to }, (isMoved) => {
        if (!isMoved) this.#withdraw(wish);
        done(isMoved);
      });
    });
  }

  #withdraw(move: KeyMove): void {
    this.#ask({ ...move, kind: 'move-key', to: move.instance }, () => undefined);
  }

  /** Handles a query of any peer, and returns whether this one objects. */
  objects(query: KeyMoveQuery): boolean {
    const { digest, instance: from, to, call } = query;
    if (to !== from && this.#isInUse(query)) return true;
    if (to === '') return false;
    if (to !== from && this.#wouldSplit(query)) return true;
    const others =
      this.#moved.peek(digest)?.filter((it) => it.call !== call || it.from !== from) ?? [];
    const origin = this.silentOriginOf(digest) ?? (query.isSilent ? from : undefined);
    const added = to === from ? [] : [{ call, origin, from, to, atMs: this.#options.now() }];
    this.#moved.set(digest, [...others, ...added].slice(-leaseLimits.ringingCallsMax));
    return false;
  }

  /** Calls back with true if no peer objects, and one that keeps the instance's calls has replied. */
  #ask(query: KeyMoveQuery, done: (isAgreed: boolean) => void): void {
    const { view, ports, tracked } = this.#options;
    if (this.objects(query)) return done(false);
    const others = peersOf(view()).filter((name) => name !== view().self);
    if (others.length === 0) return done(!this.#lacksPeers(query, []));
    if (query.to === '' && !this.#searcher.maySearch(others.length, query.kind)) return done(false);
    ports.query(others, query, (objection, silent = []) =>
      done(
        objection === undefined &&
          !this.#lacksPeers(query, silent) &&
          tracked.keepersOf(query.instance).some((it) => !silent.includes(it)),
      ),
    );
  }

  /**
   * Whether a silent instance may have responded to a peer that is out of reach. A call can be ringing through that peer,
   * so only the instance's own peer and those that the majority has declared dead may be missing.
   */
  #lacksPeers({ instance, isSilent }: KeyMove, silentPeers: readonly string[]): boolean {
    const { view, presence } = this.#options;
    if (!isSilent) return false;
    const unlinked = presence.awayPeers().filter((it) => peersOf(view()).includes(it));
    const ownPeers = processesOf(view(), instance);
    return (
      presence.isInMinority() || [...silentPeers, ...unlinked].some((it) => !ownPeers.includes(it))
    );
  }
}
