import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { isTestedNode } from './tested-versions.ts';
import { memoryLimits } from './limits.ts';

/**
 * Forces a minor garbage collection after a fixed volume of HTTP body bytes. On its own, V8 lets tens of megabytes of
 * unused buffers accumulate. By the time it frees them, their memory has left the CPU cache and may be returned to the
 * system. Streaming a body then needs those tens of megabytes and twice the CPU time.
 */
export class BufferCollector {
  readonly #collect: () => void;
  #bytes = 0;

  constructor(collect: () => void = minorCollection()) {
    this.#collect = collect;
  }

  /** Records that body bytes have passed through this process. */
  readonly passed = (bytes: number): void => {
    this.#bytes += bytes;
    if (this.#bytes < memoryLimits.bytesPerCollection) return;
    this.#bytes = 0;
    this.#collect();
  };
}

/**
 * Returns a function that collects V8's young generation, which takes well under 1 ms. It does nothing if that is
 * unavailable.
 */
export function minorCollection(): () => void {
  if (!isTestedNode) return () => undefined;
  setFlagsFromString('--expose-gc');
  // The `gc` function appears only in contexts that are created after the flag is set.
  const collect: unknown = runInNewContext('globalThis.gc');
  setFlagsFromString('--no-expose-gc');
  if (typeof collect !== 'function') return () => undefined;
  const collectGarbage = collect as NodeJS.GCFunction;
  return () => collectGarbage({ type: 'minor' });
}
