/*
 * A peer with a module replaces some globals for the whole process, and this file installs all of them. Tracing agents and
 * fake timers replace the same names, so `docs/reference/modules.md` lists them too. A test compares both lists with a
 * running peer.
 */
import { timerFired, timerStarted } from '../../../sessions/module/pending-timers.ts';
import { trackChangedBodies } from '../../../sessions/module/web/body-headers.ts';
import { useLazyGlobals } from '../../../sessions/module/web/lazy/lazy-globals.ts';
import { watchTimers } from '../node-internals/timer-watch.ts';
import type { BodyPacer } from './body-pacer.ts';
import { paceHiddenProducers } from './hidden-producers.ts';

export { useStandardGlobals } from '../../../sessions/module/web/lazy/lazy-globals.ts';

/** Replaces the globals that concern the event loop of a real peer. A simulated peer has virtual time instead. */
export function replaceSchedulingGlobals(pacer: BodyPacer, hasDatabase: boolean): void {
  // `WritableStreamDefaultWriter.prototype.write` and `CompressionStream.prototype.writable` pace the producers of bodies.
  paceHiddenProducers(pacer);
  // `setTimeout`, `setInterval`, `timers.setTimeout`, `timers.setInterval` and `timers/promises.setTimeout` keep a session
  // in memory while it has a pending timer.
  if (hasDatabase) watchTimers(timerStarted, timerFired);
}

/** Replaces the globals that concern web messages. Call it before the module is imported, because a library may keep one. */
export function replaceWebGlobals(hasLazyMessages: boolean): void {
  // `Response.prototype.headers`, `Response.prototype.clone`, `TransformStream.prototype.readable` and
  // `ReadableStream.prototype.pipeThrough` record that a body no longer has the encoding or the length in its headers.
  trackChangedBodies();
  // `Request`, `Response` and `fetch` create and accept lazy messages. `Request.prototype.constructor` and
  // `Response.prototype.constructor` point to the replacements.
  if (hasLazyMessages) useLazyGlobals();
}
