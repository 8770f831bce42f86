import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import { LimitedLog } from '../../../base/limited-log.ts';
import type { Log } from '../../../base/log.ts';
import type { Notice } from '../../../observability/status/notice.ts';
import { errorText } from '../../../sessions/module/module-error-log.ts';
import { InvalidDecision } from './decision.ts';
import { scriptLimits } from './limits.ts';

/** The causes of a failure, as the counter `script_runs` and `sailring status` name them. */
const failures = {
  exception: 'an exception',
  timeout: 'its time limit',
  invalid: 'an invalid decision',
  full: 'too many waiting requests',
} as const;

export type Failure = keyof typeof failures;

/** The request of a run, as the runner knows it. */
export interface RunSubject {
  /** Returns the members of a log line that name the request. */
  describe(): object;
  /** Whether the script has read the body, which an exception might then quote. */
  readonly isBodyRead: boolean;
  /** Aborts the request's `signal`. */
  abort(): void;
}

/** One call of the script. */
export interface Run<Result> {
  readonly subject: RunSubject;
  readonly call: () => unknown;
  /** Checks the script's decision. It throws {@link InvalidDecision}. */
  readonly read: (decision: unknown) => Result;
  readonly limitMs: number;
  /** Gets undefined if the run has failed. It is called at once if the script awaits nothing. */
  readonly done: (result: Result | undefined) => void;
}

export interface RunnerParts {
  readonly clock: Clock;
  readonly counters: Counters;
  readonly log: Log<'info' | 'warn' | 'error'>;
}

/** Calls the script within its time limit, and reports its failures. No mistake of a script escapes from here. */
export class ScriptRunner {
  /** Gets the cause of each failure in a simulation, whose peers write no log. */
  onFailure: ((problem: string) => void) | undefined;
  readonly #parts: RunnerParts;
  readonly #log: LimitedLog;
  #latest: { readonly failure: Failure; readonly atMs: number } | undefined;

  constructor(parts: RunnerParts) {
    this.#parts = parts;
    this.#log = new LimitedLog(parts.log, parts.clock.now);
  }

  /** @returns a function that abandons the run without calling `done`, or undefined if the run has ended already */
  start<Result>(run: Run<Result>): (() => void) | undefined {
    this.#parts.counters.count('script_runs', 'started');
    let result: Result | undefined;
    try {
      const returned = run.call();
      if (isThenable(returned)) return this.#await(run, returned);
      result = run.read(returned);
    } catch (error) {
      this.#caught(run.subject, error);
    }
    run.done(result);
    return undefined;
  }

  failed(subject: RunSubject, failure: Failure, problem: string): void {
    const { clock, counters } = this.#parts;
    counters.count('script_runs', failure);
    this.#latest = { failure, atMs: clock.now() };
    this.onFailure?.(problem);
    this.#log.warn({ ...subject.describe(), failure, problem }, 'the routing script has failed');
  }

  notices(): Notice[] {
    const ageMs = this.#parts.clock.now() - (this.#latest?.atMs ?? -Infinity);
    if (ageMs >= scriptLimits.noticeMs) return [];
    const text = `had a failure of the routing script, by ${failures[this.#latest!.failure]},`;
    const advice = 'The log names the request and the cause.';
    return [{ severity: 'warning', kind: 'limit', text, ageMs: Math.round(ageMs), advice }];
  }

  #await<Result>(
    { subject, read, limitMs, done }: Run<Result>,
    pending: PromiseLike<unknown>,
  ): () => void {
    const { clock } = this.#parts;
    let isOver = false;
    const abandon = (): void => {
      if (isOver) return;
      isOver = true;
      stopTimer();
      subject.abort();
    };
    const timedOut = (): void => {
      abandon();
      this.failed(subject, 'timeout', `it has not decided within ${limitMs} ms`);
      done(undefined);
    };
    const dueMs = clock.now() + limitMs;
    let stopTimer = clock.schedule(dueMs, () => {
      // After a pause of this process, timers run first, and the response that the script awaits may be unread.
      if (clock.now() - dueMs < scriptLimits.pauseMs) timedOut();
      else stopTimer = clock.schedule(clock.now() + scriptLimits.pauseMs, timedOut);
    });
    const end = (resultOf: () => Result): void => {
      if (isOver) return;
      isOver = true;
      stopTimer();
      let result: Result | undefined;
      try {
        result = resultOf();
      } catch (error) {
        this.#caught(subject, error);
      }
      done(result);
    };
    Promise.resolve(pending).then(
      (decision) => end(() => read(decision)),
      (error: unknown) =>
        end(() => {
          throw error;
        }),
    );
    return abandon;
  }

  #caught(subject: RunSubject, error: unknown): void {
    if (error instanceof InvalidDecision) return this.failed(subject, 'invalid', error.message);
    const hidden =
      'its exception is not logged, because it may quote the body that the script has read';
    this.failed(subject, 'exception', subject.isBodyRead ? hidden : errorText(error));
  }
}

/** Query builders and some database clients return their own kind of promise. */
function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as { then?: unknown } | null | undefined)?.then === 'function';
}
