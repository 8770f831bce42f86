import { sessionLimits } from './limits.ts';
import type { SessionPorts } from './ports.ts';
import type { SessionRecord } from './record.ts';

/** The callbacks of a {@link SessionScanner}. */
export interface ScannerEvents {
  /** Called when a scan begins. */
  begun(): void;
  check(record: SessionRecord): void;
  /** Returns whether the replication queues have a backlog, in which case the scan pauses. */
  isBehind(): boolean;
}

/**
 * Checks the replication state of sessions in batches, so that the event loop is never blocked for long. It scans all
 * sessions after a change of the cluster, and periodically rescans the sessions whose replicas still need work.
 */
export class SessionScanner {
  readonly #ports: Pick<SessionPorts, 'after' | 'now'>;
  readonly #all: ReadonlyMap<string, SessionRecord>;
  readonly #events: ScannerEvents;
  readonly #pending = new Set<SessionRecord>();
  #round: Iterator<SessionRecord> | undefined;
  /** Whether a scan of all sessions has been requested and has not begun. */
  #isDue = false;
  #isRescanDue = false;
  #left = 0;
  #dueMs = Infinity;
  #cancel: (() => void) | undefined;

  constructor(
    ports: Pick<SessionPorts, 'after' | 'now'>,
    all: ReadonlyMap<string, SessionRecord>,
    events: ScannerEvents,
  ) {
    this.#ports = ports;
    this.#all = all;
    this.#events = events;
  }

  /** The number of sessions that have not been checked since the cluster last changed. */
  get left(): number {
    return this.#isDue ? this.#all.size : this.#left;
  }

  /** Requests a full scan. A running scan finishes first, so that frequent changes cannot starve any session. */
  scanAll(): void {
    this.#isDue = true;
    this.#wake(0);
  }

  /** Brings the next periodic rescan forward. */
  rescan(): void {
    this.#isRescanDue = true;
    this.#wake(0);
  }

  /**
   * Adds a session to the periodic rescans, or removes it from them if its replicas need no further work (`isSettled`).
   */
  track(record: SessionRecord, isSettled: boolean): void {
    if (isSettled) {
      this.#pending.delete(record);
      return;
    }
    this.#pending.add(record);
    this.#wake(sessionLimits.retryMs);
  }

  #wake(delayMs: number): void {
    const dueMs = this.#ports.now() + delayMs;
    if (dueMs >= this.#dueMs) return;
    this.#cancel?.();
    this.#dueMs = dueMs;
    this.#cancel = this.#ports.after(delayMs, () => {
      this.#dueMs = Infinity;
      this.#cancel = undefined;
      this.#step();
    });
  }

  #step(): void {
    if (this.#events.isBehind()) return this.#wake(sessionLimits.batchPauseMs);
    this.#round ??= this.#begin();
    for (let scanned = 0; scanned < sessionLimits.batchSessions; scanned++) {
      const next = this.#round.next();
      if (next.done === true) return this.#end();
      this.#left = Math.max(0, this.#left - 1);
      this.#events.check(next.value);
    }
    this.#wake(sessionLimits.batchPauseMs);
  }

  #begin(): Iterator<SessionRecord> {
    this.#isRescanDue = false;
    this.#events.begun();
    if (!this.#isDue) return [...this.#pending].values();
    this.#isDue = false;
    this.#left = this.#all.size;
    return this.#all.values();
  }

  #end(): void {
    this.#round = undefined;
    this.#left = 0;
    if (this.#isDue || this.#isRescanDue) this.#wake(0);
    else if (this.#pending.size > 0) this.#wake(sessionLimits.retryMs);
  }
}
