import { featureLevels } from '../../cluster/features.ts';
import type { Engine } from '../../proxy/media/engine.ts';
import { packetsFrom } from '../../proxy/media/quality.ts';
import { findAt, type Found } from '../../proxy/media/queries.ts';
import { checkForStall } from '../../proxy/media/stalled-session.ts';
import { hasReturned, leavingOf } from './former-engine.ts';
import { recoveryLimits } from './limits.ts';
import { sessionOf, type Anchored, type MediaParts } from './media-session.ts';
import type { Poll } from './poll.ts';
import type { Call } from './saved-calls.ts';

/**
 * Finds the calls of one instance whose media engine has lost their session. It queries each engine about one call at
 * each check, which also reveals a quick restart, and about each call now and then. A lost session leads to a round
 * through all calls of its engine. So does the end of an engine's silence, which may have been a pause.
 * The calls of a twin count as those of its real engine.
 */
export class EngineWatch {
  /** The latest time at which an engine was still receiving audio from the server, which is then alive whatever the peers find. */
  flowingAtMs = -Infinity;
  readonly #instance: string;
  readonly #parts: MediaParts;
  readonly #poll: Poll;
  /** One call at each engine, and the number of packets that its server had sent at the latest query. */
  readonly #samples = new Map<Engine, { readonly key: string; serverPackets?: number }>();
  readonly #rounds = new Map<Engine, Iterator<Call, undefined>>();
  /** The engines that were down at the latest check, and the rounds through the calls of those that have returned. */
  #down: readonly Engine[] = [];
  readonly #stallRounds = new Map<Engine, Iterator<Call, undefined>>();
  readonly #queried = new Set<string>();
  /** The time of each call's next query. */
  readonly #dueMs = new Map<string, number>();
  readonly #movedAtMs = new Map<string, number>();
  #pacedAtMs = 0;

  constructor(instance: string, parts: MediaParts, poll: Poll) {
    this.#instance = instance;
    this.#parts = parts;
    this.#poll = poll;
  }

  /** Whether the peers must be polled, and the watch needs its steps. */
  get isBusy(): boolean {
    const hasRounds = this.#rounds.size + this.#stallRounds.size > 0;
    return hasRounds || [...this.#samples.keys()].some(({ state }) => state === 'down');
  }

  /** Takes a call as the sample of its engine if that has none, or else queries it if that is due. */
  consider(call: Call): void {
    const { engines, movesMedia } = this.#parts;
    const isDue = movesMedia() && this.#takeDue(call);
    const isWanted = isDue || this.#samples.size < engines.all.length;
    const anchored = isWanted ? this.#anchoredOf(call) : undefined;
    if (anchored === undefined) return;
    const { real } = anchored.engine;
    if (!this.#samples.has(real)) this.#samples.set(real, { key: call.key });
    else if (isDue) this.#queryInTurn(call, anchored);
  }

  /** Watches a call again as soon as its move has proved to work, because its engine may die once more. */
  verifyMove(call: Call): void {
    const anchored = sessionOf(call, this.#parts);
    if (anchored === undefined) return;
    const { engine, callId, session } = anchored;
    findAt(engine, { callId, session }, recoveryLimits.queryMs, (found) => {
      if (typeof found !== 'string') this.#movedAtMs.delete(`${call.key} ${engine.name}`);
    });
  }

  /** Removes the entries of calls that have ended. */
  prune(): void {
    for (const key of this.#dueMs.keys())
      if (this.#parts.calls.get(this.#instance, key) === undefined) this.#dueMs.delete(key);
  }

  check(): void {
    const { calls, clock, engines, movesMedia } = this.#parts;
    for (const engine of this.#down)
      if (engine.state === 'up' && movesMedia())
        this.#stallRounds.set(engine, calls.of(this.#instance));
    this.#down = engines.all.filter(({ state }) => state === 'down');
    for (const [key, atMs] of this.#movedAtMs)
      if (clock.now() - atMs > recoveryLimits.moveAgainMs) this.#movedAtMs.delete(key);
    for (const [engine, { key }] of this.#samples) {
      const call = calls.get(this.#instance, key);
      const anchored = call && this.#anchoredOf(call);
      if (call === undefined || anchored?.engine.real !== engine) this.#samples.delete(engine);
      else this.#query(call, anchored);
    }
  }

  step(): void {
    this.#advance(this.#rounds, (call, anchored) => this.#query(call, anchored));
    this.#advance(this.#stallRounds, (call, anchored) => {
      const { engine, callId, session } = anchored;
      const stalled = (): void => this.#leaveStalled(call.key, anchored);
      checkForStall(engine, { callId, session }, this.#parts.clock, stalled);
      return true;
    });
  }

  /** @param query returns whether it has sent a query */
  #advance(
    rounds: Map<Engine, Iterator<Call, undefined>>,
    query: (call: Call, anchored: Anchored) => boolean,
  ): void {
    for (const [engine, round] of rounds) {
      for (let sent = 0, seen = 0; sent < recoveryLimits.probesPerStep; seen++) {
        const call = seen < recoveryLimits.callsPerCheck ? round.next().value : null;
        if (call === undefined) rounds.delete(engine);
        if (!call) break;
        const anchored = this.#anchoredOf(call);
        if (anchored?.engine.real === engine && query(call, anchored)) sent++;
      }
    }
  }

  /** A new call is due soon, because its engine may have restarted while it rang. The engine must get the SDP of the 2xx first. */
  #takeDue({ key }: Call): boolean {
    const nowMs = this.#parts.clock.now();
    const dueMs = this.#dueMs.get(key) ?? nowMs + recoveryLimits.checkMs;
    this.#dueMs.set(key, dueMs <= nowMs ? nowMs + recoveryLimits.moveAgainMs : dueMs);
    return dueMs <= nowMs;
  }

  /** Spreads the queries over one check, because all calls are due together at a new owner, and each reply is large. */
  #queryInTurn(call: Call, anchored: Anchored): void {
    const { clock } = this.#parts;
    const gapMs = recoveryLimits.checkMs / recoveryLimits.callsPerCheck;
    this.#pacedAtMs = Math.max(this.#pacedAtMs + gapMs, clock.now());
    clock.schedule(this.#pacedAtMs, () => void this.#query(call, anchored));
  }

  /** Returns the session of a call, unless a repair is under way or has just failed. */
  #anchoredOf(call: Call): Anchored | undefined {
    const anchored =
      call.byes !== undefined || call.task ? undefined : sessionOf(call, this.#parts);
    return this.#movedAtMs.has(`${call.key} ${anchored?.engine.name}`) ? undefined : anchored;
  }

  /** Returns whether it has sent a query. */
  #query({ key }: Call, anchored: Anchored): boolean {
    const { calls, clock, engines, movesMedia } = this.#parts;
    const { engine, callId, session } = anchored;
    if (this.#queried.has(key)) return false;
    this.#queried.add(key);
    findAt(engine, { callId, session }, recoveryLimits.queryMs, (found) => {
      this.#queried.delete(key);
      if (typeof found !== 'string') return this.#found(key, found);
      // A silent engine may only be out of this peer's reach.
      const isDown = this.#parts.isEngineLost(engine) && this.#poll.isEngineDown(engine.real.name);
      if (!movesMedia() || (found !== 'absent' && !isDown)) return;
      if (engines.ranked(callId).every(({ state }) => state === 'down')) return;
      const dueMs = this.#dueMs.get(key);
      // The session of a call that has just ended is absent too.
      clock.schedule(clock.now() + (isDown ? 0 : recoveryLimits.deniedMs), () => {
        const call = calls.get(this.#instance, key);
        if (call === undefined || this.#anchoredOf(call)?.engine !== engine) return;
        if (found !== 'absent' && hasReturned(call)) return;
        // Another query has moved the call meanwhile, or is about to.
        if (dueMs !== undefined && dueMs !== this.#dueMs.get(key)) return;
        if (!this.#rounds.has(engine.real)) this.#rounds.set(engine.real, calls.of(this.#instance));
        this.#move(call, engine, found !== 'absent');
      });
    });
    return true;
  }

  /** Moves a call to another engine, or else to the twin of its own. The call must be able to return. */
  #leaveStalled(key: string, anchored: Anchored): void {
    const { calls, engines, changes, view } = this.#parts;
    const { engine, callId } = anchored;
    const call = calls.get(this.#instance, key);
    const other = engines
      .ranked(callId)
      .find((it) => it.address !== engine.address && it.state === 'up');
    const next = other ?? (view().level >= featureLevels.twinEngines ? engine.twin : undefined);
    if (next === undefined || !call?.partySdp || call.relayedSdp === undefined) return;
    if (this.#anchoredOf(call)?.engine !== engine) return;
    changes.add(anchored, { engine: next.name });
    this.#move(call, engine, true);
  }

  #move(call: Call, { name }: Engine, mayStillRelay: boolean): void {
    const { calls, clock } = this.#parts;
    const { key, partySdp } = call;
    this.#movedAtMs.set(`${key} ${name}`, clock.now());
    // The next query must find that pause over.
    this.#dueMs.set(key, clock.now() + recoveryLimits.moveAgainMs + recoveryLimits.checkMs);
    const leaving = mayStillRelay ? leavingOf(call, name) : null;
    if (partySdp)
      calls.update(this.#instance, key, { leaving, task: { cause: 'engine', step: 0 } });
  }

  /** An engine that reports a call has ended its false alarm, so its next failure may move the call again. */
  #found(key: string, found: Found): void {
    const { calls } = this.#parts;
    const call = calls.get(this.#instance, key);
    if (call && hasReturned(call)) calls.update(this.#instance, key, { leaving: null });
    this.#countPackets(key, found);
  }

  #countPackets(key: string, found: Found): void {
    const [sample, packets] = [this.#samples.get(found.engine.real), packetsFrom(found, 'inside')];
    if (sample?.key !== key) return;
    if (packets > (sample.serverPackets ?? Infinity)) this.flowingAtMs = this.#parts.clock.now();
    sample.serverPackets = packets;
  }
}
