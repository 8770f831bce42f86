import type { Clock } from '../../../base/clock.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import { Timer } from '../../../base/timer.ts';
import { TransactionTimers, type Timed } from '../../../protocol/sip/transaction-timers.ts';
import { applicationLimits } from '../limits.ts';

export interface AlarmClock extends Clock {
  readonly unixMs: () => number;
}

interface Queued extends Timed {
  readonly key: KeyDigest;
  readonly name: string;
}

/** Orders the alarms of an instance by their Unix times, and reports each when it is due. */
export class AlarmQueue {
  readonly #clock: AlarmClock;
  readonly #onDue: (key: KeyDigest, name: string) => void;
  readonly #bySession = new Map<KeyDigest, Map<string, Queued>>();
  readonly #byTime = new TransactionTimers<Queued>();
  readonly #timer: Timer;

  constructor(clock: AlarmClock, onDue: (key: KeyDigest, name: string) => void) {
    this.#clock = clock;
    this.#onDue = onDue;
    this.#timer = new Timer(clock, () => this.#reportDue());
  }

  set(key: KeyDigest, name: string, atUnixMs: number): void {
    const ofSession = this.#bySession.get(key) ?? new Map<string, Queued>();
    const queued = ofSession.get(name) ?? { key, name, dueAt: atUnixMs, queueIndex: -1 };
    this.#bySession.set(key, ofSession.set(name, queued));
    this.#byTime.schedule(queued, atUnixMs);
    this.#schedule();
  }

  delete(key: KeyDigest, name: string): void {
    const ofSession = this.#bySession.get(key);
    const queued = ofSession?.get(name);
    if (ofSession === undefined || queued === undefined) return;
    this.#byTime.remove(queued);
    ofSession.delete(name);
    if (ofSession.size === 0) this.#bySession.delete(key);
  }

  deleteSession(key: KeyDigest): void {
    for (const name of this.#bySession.get(key)?.keys() ?? []) this.delete(key, name);
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Thousands are overdue after a takeover, so the peer handles its messages between two batches. */
  #reportDue(): void {
    const unixMs = this.#clock.unixMs();
    for (let count = 0; count < applicationLimits.startsPerTurn; count++) {
      const due = this.#byTime.takeDue(unixMs);
      if (due === undefined) break;
      this.delete(due.key, due.name);
      this.#onDue(due.key, due.name);
    }
    this.#schedule();
  }

  /** The timer runs on the monotonic clock, so it wakes at intervals to notice a step of the system time. */
  #schedule(): void {
    if (this.#byTime.size === 0) return;
    const { now, unixMs } = this.#clock;
    const waitMs = Math.max(1, this.#byTime.nextDueAt - unixMs());
    this.#timer.noLaterThan(now() + Math.min(waitMs, applicationLimits.sessionSweepMs));
  }
}
