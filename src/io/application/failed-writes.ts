import type { BodyPacer } from './body-pacer.ts';

/** There is one pacer per process, so if tests start several peers in one process, that of the latest peer applies. */
let current: BodyPacer | undefined;

/**
 * Makes each failed write to a `WritableStream` in this process reject in a later turn of the event loop.
 *
 * The peer cancels a response body when its client disconnects, and every later write of the producer then fails at once.
 * Hono's `stream` and `streamSSE` ignore these failures, so their loop would hold the event loop until it has computed the
 * whole body. The peer sees only the readable end of that stream, so it can pace the producer only through the prototype.
 */
export function paceFailedWrites(pacer: BodyPacer): void {
  if (current === undefined) {
    const { prototype } = WritableStreamDefaultWriter;
    const write = Reflect.get(prototype, 'write');
    prototype.write = function (chunk: unknown): Promise<void> {
      return write.call(this, chunk).catch(rejectLater);
    };
  }
  current = pacer;
}

async function rejectLater(error: unknown): Promise<never> {
  await current?.wait();
  throw error;
}
