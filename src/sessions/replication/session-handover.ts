import type { KeyDigest } from '../../base/key-digest.ts';
import { sessionLimits } from './limits.ts';
import { recallOf } from './messages.ts';
import type { PrimaryRole, SessionRecord } from './record.ts';
import { SessionReturns, type SessionHandoverParts } from './session-returns.ts';

/*
 * Moves sessions to other instances without failing a request, so that a drain need not wait for calls to end.
 *
 * A move has three steps. The primary closes the session's gate (`session-gate.ts`), waits for the handlers that still
 * run, and then asks one replica to promote itself. The new primary replicates the session back, which demotes the old
 * one, and from then on the draining instance forwards the session's requests (`session-router.ts`).
 *
 * The timers of a module are not replicated, so a drain moves only the sessions of a module that can restart them. The
 * other sessions move just before the instance is disabled.
 *
 * A drain first moves the sessions that are idle, which delays no request. A session that is never idle, such as a busy
 * queue, moves once the work from the start of the drain has ended, preferably while no call rings. Ringing calls stay
 * behind. If one is answered, the former primary recalls the session, which comes back in the same three steps.
 *
 * Outside a drain, sessions return to their owners (`session-returns.ts`). Such a move is given up rather than forced.
 */

/** `ending` means that the instance is about to be disabled, so that all its sessions must move. */
export type DrainStage = 'none' | 'draining' | 'ending';

interface Drain {
  readonly beganMs: number;
  /** The work that was in progress when the first sessions were offered. */
  earlyWork?: WeakSet<object>;
  /** Whether a session stays for as long as one of its callers waits for an answer. */
  sparesRinging?: boolean;
  isEnding?: boolean;
  /** The sessions that wait for their timers, each with the time at which it last had such a timer or any work. */
  readonly timed: Map<KeyDigest, number>;
  /** The rest of the current batch, whose gates stay open until there is room for further offers. */
  batch: PrimaryRole[];
}

interface Closing {
  /** The instance that has recalled the session, if one has. */
  readonly to: string | undefined;
  readonly isReturning?: boolean;
  /** The time since which somebody waits for the move. Until then, the handlers may take as long as they need. */
  awaitedSinceMs: number;
}

export class SessionHandover {
  /** Undefined if all values are in replicated memory. */
  readonly returns: SessionReturns | undefined;
  readonly #parts: SessionHandoverParts;
  /** The sessions that wait for their handlers. */
  readonly #closing = new Map<SessionRecord, Closing>();
  /** The sessions that this instance has asked back, each with the callers that wait for it. */
  readonly #recalled = new Map<KeyDigest, (() => void)[]>();
  /** The sessions whose offer may still be open. */
  #offered: PrimaryRole[] = [];
  #isPolling = false;
  #drain: Drain | undefined;

  constructor(parts: SessionHandoverParts) {
    const { stored } = parts.activity;
    this.#parts = parts;
    this.returns = stored && new SessionReturns(parts, stored);
  }

  get isDraining(): boolean {
    return this.#drain !== undefined;
  }

  /**
   * A draining instance declines an offer that it has not asked for, because two of them would pass a session back and forth.
   * An instance that cannot reach its database takes only the sessions that have to move.
   */
  declines(key: KeyDigest, sender: string): boolean {
    const { ports, activity } = this.#parts;
    const isUnfit = activity.stored?.isDown() === true && !ports.hasLeft(sender);
    return (this.#drain !== undefined || isUnfit) && !this.#recalled.has(key);
  }

  /**
   * Asks the primary of a session to give it back, and calls `done` once this instance can act for it or has waited too long.
   * @param primary returns the other instance that has the session, if there is one
   */
  recall(key: KeyDigest, primary: () => string | undefined, done: () => void): void {
    const { ports, records } = this.#parts;
    const waiting = this.#recalled.get(key);
    if (waiting !== undefined) return void waiting.push(done);
    const callers = [done];
    const untilMs = ports.now() + sessionLimits.handlersMs + sessionLimits.handoverMs;
    let asked: string | undefined;
    const check = (): void => {
      const to = primary();
      const isLeaving = ports.now() < (records.get(key)?.primary?.offeredUntilMs ?? -Infinity);
      const isAway = to !== undefined && ports.seen(to)?.isLinked === true;
      if (isAway && to !== asked) ports.send((asked = to), [recallOf(key)], () => undefined);
      if ((isLeaving || isAway) && ports.now() < untilMs)
        return void ports.after(sessionLimits.gatePollMs, check);
      this.#recalled.delete(key);
      for (const caller of callers) caller();
    };
    this.#recalled.set(key, callers);
    check();
  }

  /** See `SessionStore.isMoving`. */
  isLeaving(primary: PrimaryRole, withinMs = 0): boolean {
    const { record, offeredUntilMs } = primary;
    if (withinMs > 0 && this.#isLastChance(primary, withinMs)) return true;
    const isReturning = this.#closing.get(record)?.isReturning === true;
    return isReturning || this.#parts.ports.now() < offeredUntilMs;
  }

  /** Whether a drain could move a session undisturbed now, and would soon move it whatever it does. */
  #isLastChance(primary: PrimaryRole, withinMs: number): boolean {
    const { ports, activity } = this.#parts;
    if (this.#drain?.sparesRinging !== true) return false;
    const leftMs = this.#drain.beganMs + sessionLimits.ringingPatienceMs - ports.now();
    if (leftMs >= withinMs || !activity.canResume()) return false;
    const spared = [...activity.ringing(), ...activity.bridging()];
    return this.#takerOf(primary) !== undefined && !spared.includes(primary.record.key);
  }

  /** Returns whether a new request must wait because its session is closing, and then starts the limit on that wait. */
  holdsBack(record: SessionRecord): boolean {
    const closing = this.#closing.get(record);
    if (closing === undefined) return false;
    closing.awaitedSinceMs = Math.min(closing.awaitedSinceMs, this.#parts.ports.now());
    return true;
  }

  /** Starts to move the next batch of sessions. Returns whether any session is still to be moved. */
  step(stage: DrainStage): boolean {
    const { ports, activity } = this.#parts;
    this.#drain =
      stage === 'none'
        ? undefined
        : (this.#drain ?? { beganMs: ports.now(), batch: [], timed: new Map() });
    const drain = this.#drain;
    if (drain === undefined) {
      this.#beginReturns();
      return false;
    }
    const elapsedMs = ports.now() - drain.beganMs;
    const isEarly = stage === 'draining';
    if (isEarly && elapsedMs < sessionLimits.handoverDelayMs) return false;
    if (drain.earlyWork === undefined) activity.drainBegan();
    drain.earlyWork ??= new WeakSet(Array.from(activity.work(), ([, each]) => each));
    drain.sparesRinging = isEarly && elapsedMs < sessionLimits.ringingPatienceMs;
    drain.isEnding = !isEarly;
    const mayMove = !isEarly || activity.canResume();
    drain.batch = mayMove ? this.#nextBatch(this.#awaited(drain)) : [];
    const isMoving = drain.batch.length > 0;
    this.#advance();
    return isMoving;
  }

  /** Returns the keys of the sessions whose work a drain awaits with an open gate. */
  #awaited(drain: Drain): ReadonlySet<KeyDigest> {
    const { beganMs, earlyWork, isEnding } = drain;
    if (isEnding === true) return new Set();
    const isPatient = this.#parts.ports.now() - beganMs < sessionLimits.handoverPatienceMs;
    const work = [...this.#parts.activity.work()].filter(
      ([, each]) => isPatient || earlyWork?.has(each) === true,
    );
    return new Set([...work.map(([key]) => key), ...this.#timed(drain)]);
  }

  /** The code that a timer begins may place a call and write later, so its session stays until it has been quiet for a while. */
  #timed(drain: Drain | undefined): Iterable<KeyDigest> {
    const { ports, activity } = this.#parts;
    if (drain === undefined || drain.isEnding === true || activity.stored === undefined) return [];
    const { beganMs, timed } = drain;
    const nowMs = ports.now();
    if (nowMs <= beganMs + sessionLimits.handoverTimersMs) {
      for (const key of activity.stored.timed(beganMs)) timed.set(key, nowMs);
      for (const [key] of activity.work()) if (timed.has(key)) timed.set(key, nowMs);
    }
    for (const [key, atMs] of timed) if (nowMs - atMs > sessionLimits.handlersMs) timed.delete(key);
    return timed.keys();
  }

  #beginReturns(): void {
    const awaitedSinceMs = this.#parts.ports.now();
    for (const { record } of this.returns?.nextBatch() ?? [])
      if (!this.#closing.has(record))
        this.#closing.set(record, { to: undefined, isReturning: true, awaitedSinceMs });
    this.#offerSettled();
  }

  /** Offers the returning sessions that have no work left. Any other one stays once its requests have waited for long enough. */
  #offerReturning(): void {
    const { ports } = this.#parts;
    const returning = [...this.#closing].filter(([, { isReturning }]) => isReturning === true);
    if (returning.length === 0) return;
    const hasWork = this.returns!.workTest();
    for (const [record, { awaitedSinceMs }] of returning) {
      const { primary } = record;
      const to = this.#drain === undefined ? primary && this.returns!.targetOf(primary) : undefined;
      const isBusy = to !== undefined && hasWork(primary!);
      const mayWait = ports.now() - awaitedSinceMs < sessionLimits.returnWaitMs;
      if (isBusy && mayWait) continue;
      this.#closing.delete(record);
      if (to !== undefined && !isBusy) this.#offer(primary!, to, true);
      else ports.counters.count('sessions', 'return-postponed');
    }
  }

  /** Moves a session to its former primary, at which a call has been answered. */
  giveBack(primary: PrimaryRole, to: string): void {
    this.#close(primary, to);
    this.#offerSettled();
  }

  /** Closes a session that has come back for a call that was left behind, so that no further call begins to ring here. */
  returned(primary: PrimaryRole): void {
    if (this.#drain?.sparesRinging !== false) return;
    this.#close(primary, undefined);
    this.#poll();
  }

  #nextBatch(busy: ReadonlySet<KeyDigest>): PrimaryRole[] {
    const batch: PrimaryRole[] = [];
    for (const { key, primary } of this.#parts.records.values()) {
      if (primary === undefined || busy.has(key) || this.#takerOf(primary) === undefined) continue;
      if (batch.push(primary) === sessionLimits.handoverBatchSessions) break;
    }
    return batch;
  }

  /** Moves further sessions of the batch at the pace of their receivers, because an offer that waits in a queue expires there. */
  #advance(): void {
    const drain = this.#drain;
    const nowMs = this.#parts.ports.now();
    this.#offered = this.#offered.filter((it) => it.isCurrent && nowMs < it.offeredUntilMs);
    if (drain !== undefined && drain.batch.length > 0) {
      const busy = this.#awaited(drain);
      const fullSize = this.#closing.size + sessionLimits.offersMax - this.#offered.length;
      while (drain.batch.length > 0 && this.#closing.size < fullSize) {
        const primary = drain.batch.shift()!;
        if (primary.isCurrent && !busy.has(primary.record.key)) this.#close(primary, undefined);
      }
    }
    this.#offerSettled();
    this.#poll();
  }

  #takerOf(primary: PrimaryRole): string | undefined {
    const { ports, replicator } = this.#parts;
    return replicator.replicasOf(primary).find((instance) => {
      const seen = ports.seen(instance);
      return seen?.takesOver === true && seen.isLinked;
    });
  }

  #close({ record, offeredUntilMs }: PrimaryRole, to: string | undefined): void {
    const nowMs = this.#parts.ports.now();
    // After an offer that was not taken, the gate stays open for a while.
    const wasOffered = offeredUntilMs > 0 && nowMs < offeredUntilMs + sessionLimits.handoverMs;
    const known = this.#closing.get(record);
    if (wasOffered || (known !== undefined && known.isReturning !== true)) return;
    this.#closing.set(record, { to, awaitedSinceMs: to === undefined ? Infinity : nowMs });
  }

  /** Offers the settled sessions once their WebSockets have closed, because `onClose` may still write. */
  #offerSettled(): void {
    if (this.#closing.size === 0) return;
    this.#offerReturning();
    const settled = this.#settled();
    const open = this.#parts.activity.closeWebSockets(new Set(settled.map(([{ key }]) => key)));
    for (const [record, closing] of settled) {
      if (open.has(record.key) && !this.#isOverdue(closing)) continue;
      this.#closing.delete(record);
      const { primary } = record;
      if (primary !== undefined) this.#offer(primary, closing.to ?? this.#takerOf(primary));
    }
    this.#poll();
  }

  /** Returns the closing sessions whose handlers have ended or are overdue, and opens those that are no longer to move. */
  #settled(): (readonly [SessionRecord, Closing])[] {
    const { activity } = this.#parts;
    const bridging = [...activity.bridging()];
    const ringing = new Set([...bridging, ...activity.ringing()]);
    const running = new Set([...activity.handlers(), ...bridging, ...this.#recalled.keys()]);
    const spared = new Set([
      ...(this.#drain?.sparesRinging === true ? ringing : []),
      ...this.#timed(this.#drain),
    ]);
    const isDrained = ({ key }: SessionRecord): boolean =>
      this.#drain !== undefined && !spared.has(key);
    for (const [record, { to, isReturning }] of this.#closing) {
      const isWanted = record.primary !== undefined && (to !== undefined || isDrained(record));
      if (!isWanted && isReturning !== true) this.#closing.delete(record);
    }
    const isBusy = ({ key, primary }: SessionRecord): boolean =>
      running.has(key) || (primary?.waits.length ?? 0) > 0;
    return [...this.#closing].filter(
      ([record, closing]) =>
        closing.isReturning !== true && (!isBusy(record) || this.#isOverdue(closing)),
    );
  }

  #isOverdue({ awaitedSinceMs }: Closing): boolean {
    return this.#parts.ports.now() - awaitedSinceMs >= sessionLimits.handlersMs;
  }

  #offer(primary: PrimaryRole, to: string | undefined, isReturning = false): void {
    const { ports, replicator } = this.#parts;
    if (to === undefined) return;
    replicator.offer(primary, to);
    this.#offered.push(primary);
    primary.isReturning = isReturning;
    primary.offeredUntilMs = ports.now() + sessionLimits.handoverMs;
  }

  #poll(): void {
    const left = this.#closing.size + this.#offered.length + (this.#drain?.batch.length ?? 0);
    if (this.#isPolling || left === 0) return;
    this.#isPolling = true;
    this.#parts.ports.after(sessionLimits.gatePollMs, () => {
      this.#isPolling = false;
      this.#advance();
    });
  }
}
