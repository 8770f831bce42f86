import type { Dialog } from '../../index.ts';

/** The error with which a call's operations end when it has lost its audio. */
export class AudioEndedError extends Error {
  override readonly name = 'AbortError';

  constructor() {
    super('The call has ended, has moved to another instance, or has been bridged');
  }
}

/** Whether a dialogue goes on at another instance, so that it must not go on here too. */
export function hasMoved({ signal }: Dialog): boolean {
  return signal.aborted && (signal.reason as Error).cause === 'moved';
}

/** Returns a signal that aborts with the first of the given ones. */
export function firstOf(...signals: (AbortSignal | undefined)[]): AbortSignal {
  return AbortSignal.any(signals.filter((signal) => signal !== undefined));
}

/** Settles as `work` does, or resolves with undefined as soon as the signal has aborted. */
export async function unlessAborted<Result>(
  signal: AbortSignal,
  work = new Promise<Result>(() => undefined),
): Promise<Result | undefined> {
  const { promise, resolve } = Promise.withResolvers<undefined>();
  const aborted = (): void => resolve(undefined);
  if (signal.aborted) aborted();
  signal.addEventListener('abort', aborted);
  try {
    return await Promise.race([promise, work]);
  } finally {
    signal.removeEventListener('abort', aborted);
  }
}

/** Resolves after a time, or when the signal aborts. The timer is unreferenced, so that no drain waits for it. */
export async function pause(durationMs: number, signal: AbortSignal): Promise<void> {
  const { promise, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
  // A timer of over 24 days would fire at once.
  const timer = setTimeout(resolve, Math.min(durationMs, 2 ** 31 - 1)).unref();
  await unlessAborted(signal, promise);
  clearTimeout(timer);
}

/** Returns a promise that may be left unawaited: its rejection counts as unhandled only if the audio has not simply ended. */
export function quietAtEnd<Result>(work: Promise<Result>): Promise<Result> {
  const result = work.catch((error: unknown) => {
    if (error instanceof AudioEndedError) result.catch(() => undefined);
    throw error;
  });
  return result;
}
