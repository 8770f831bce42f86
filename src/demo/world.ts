import { randomUUID } from 'node:crypto';

/** The clock, timers and random ids that the demo uses. Tests supply their own implementation. */
export interface DemoWorld {
  /** Returns Unix time in ms. */
  now(): number;
  /** Starts a one-shot timer and returns a function that cancels it. */
  schedule(delayMs: number, callback: () => void): () => void;
  /** Returns a random UUID. */
  newId(): string;
  /** The URL of this peer's dashboard. Only `sailring cluster` provides it, because the demo's pages are public. */
  readonly dashboardUrl?: string | undefined;
}

/** The implementation on the system clock. Its timers do not keep the process alive. */
export const realWorld: DemoWorld = {
  now: () => Date.now(),
  schedule: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs).unref();
    return () => clearTimeout(timer);
  },
  newId: () => randomUUID(),
  dashboardUrl: process.env['SAILRING_DEMO_DASHBOARD'],
};
