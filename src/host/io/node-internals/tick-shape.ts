import { createHook } from 'node:async_hooks';
import { isTestedNode } from './tested-versions.ts';

const retained: object[] = [];

/**
 * Keeps one of the objects alive that `process.nextTick` queues. A full garbage collection otherwise frees their hidden
 * class, after which V8 builds each of them on a slow path for the rest of the process. That makes `nextTick` several
 * times as costly, and the streams of a link call it several times for each batch.
 *
 * @returns whether an object is retained
 */
export function retainTickShape(): boolean {
  if (isTestedNode && retained.length === 0) {
    const hook = createHook({
      init: (_id, _type, _trigger, tick) => retained.push(tick),
      trackPromises: false,
    });
    hook.enable();
    process.nextTick(() => undefined);
    hook.disable();
  }
  return retained.length > 0;
}
