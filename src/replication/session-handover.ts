import { sessionLimits } from './limits.ts';
import type { SessionRecord } from './record.ts';
import type { SessionActivity } from './store.ts';

/*
 * Moves the sessions of a draining instance to their replicas, so that the drain need not wait for calls to end.
 *
 * The primary asks one replica to promote itself. The new primary then replicates the session back, which demotes the
 * old one, and from then on the draining instance forwards the session's requests (`session-router.ts`).
 *
 * The timers of a module are not replicated, so only the sessions of a module that can restart them are moved. Even a
 * session without calls may have a timer. The other sessions stay until the instance is disabled or stops, and then
 * fail over.
 *
 * Ringing calls and requests in progress are not replicated, so a session moves when it has none. A session that always
 * has some, such as a busy queue, moves once those from the start of the drain have ended. A call that is answered at
 * the old primary after that takes the session back, and the session is handed over again.
 */

export interface SessionHandoverParts {
  readonly records: ReadonlyMap<string, SessionRecord>;
  readonly now: () => number;
  /** Asks a replica to take a session over. Returns false if no replica can. */
  readonly offer: (record: SessionRecord) => boolean;
}

/** The handover of one drain. */
export class SessionHandover {
  readonly #parts: SessionHandoverParts;
  readonly #beganMs: number;
  /** The work that was in progress when the first sessions were offered. */
  #earlyWork: WeakSet<object> | undefined;
  #hasBegun = false;

  constructor(parts: SessionHandoverParts) {
    this.#parts = parts;
    this.#beganMs = parts.now();
  }

  /** Offers the next batch of sessions. */
  step(activity: SessionActivity): void {
    const { records, now, offer } = this.#parts;
    const elapsedMs = now() - this.#beganMs;
    if (elapsedMs < sessionLimits.handoverDelayMs) return;
    if (!this.#hasBegun) activity.drainBegan();
    this.#hasBegun = true;
    if (!activity.canResume) return;
    const work = [...activity.work()];
    const early = (this.#earlyWork ??= new WeakSet(work.map(([, each]) => each)));
    const isPatient = elapsedMs < sessionLimits.handoverPatienceMs;
    const busy = new Set(work.flatMap(([key, each]) => (isPatient || early.has(each) ? key : [])));
    let left: number = sessionLimits.handoverBatchSessions;
    for (const record of records.values()) {
      const isFree = record.held !== undefined && record.waits.length === 0;
      if (isFree && !busy.has(record.key) && offer(record) && --left === 0) return;
    }
  }
}
