import type { RequestReceiver } from './exchange.ts';

/** Discards the body of a request that was rejected. */
export const discardBody: RequestReceiver = {
  data: () => undefined,
  end: () => undefined,
  reset: () => undefined,
  pause: () => undefined,
  resume: () => undefined,
};
