import { AssertionError } from 'node:assert';
import { setTimeout as pause } from 'node:timers/promises';

/** Polling takes the processor from the peers that the test waits for, so a costly poll is repeated less often. */
const pollPauseMs = { min: 20, max: 150, perBusyMs: 4 };

/**
 * Polls until a condition holds. At the deadline it fails with the source of the condition. The deadline is measured by
 * `process.uptime`, because tests may replace `performance.now` and `Date`.
 */
export async function asked(
  holds: () => boolean | Promise<boolean>,
  deadlineMs = 100_000,
): Promise<void> {
  const endSeconds = process.uptime() + deadlineMs / 1_000;
  for (;;) {
    const startMs = performance.now();
    const isLastPoll = process.uptime() >= endSeconds;
    if (await holds()) return;
    if (isLastPoll)
      throw new Error(`this condition did not hold within ${deadlineMs} ms: ${String(holds)}`);
    const { min, max, perBusyMs } = pollPauseMs;
    await pause(Math.min(Math.max(min, perBusyMs * (performance.now() - startMs)), max));
  }
}

/** Waits for things that others cause: `look` is called whenever something happened. */
export class Waiting {
  readonly #waits = new Set<() => void>();

  /** Something happened: looks again at all that is waited for. */
  look(): void {
    for (const wait of [...this.#waits]) wait();
  }

  /**
   * Settles once `done` is true; rejects with `word` and what `seen` tells when `deadlineMs` have
   * passed without it.
   */
  async until(
    done: () => boolean | Promise<boolean>,
    deadlineMs: number,
    word: string,
    seen: () => string = () => '',
  ): Promise<void> {
    const { promise, resolve, reject } = Promise.withResolvers<undefined>();
    let isLooking = false;
    let isNews = false;
    // One look at a time: it may be a command that takes longer than the next thing to happen.
    const look = (): void => {
      isNews = isLooking;
      if (isLooking) return;
      isLooking = true;
      void Promise.resolve()
        .then(done)
        .then((isDone) => {
          isLooking = false;
          if (isDone) resolve(undefined);
          else if (isNews) look();
        }, reject);
    };
    const deadline = setTimeout(() => {
      reject(new AssertionError({ message: `not within ${deadlineMs} ms: ${word}\n${seen()}` }));
    }, deadlineMs);
    this.#waits.add(look);
    look();
    try {
      await promise;
    } finally {
      clearTimeout(deadline);
      this.#waits.delete(look);
    }
  }
}
