import type { Socket } from 'node:net';
import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { HttpTimeouts } from '../../../proxy/http-proxy/exchange/ports.ts';
import { acknowledgedBytes } from './acknowledged-bytes.ts';
import { readProgressBytes } from './limits.ts';
import type { ListenerContext } from './listener-context.ts';

/** The states in which a client connection can wait. Each state has its own timeout. */
export type Activity = 'idle' | 'head' | 'body' | 'response' | 'write' | 'tunnel' | 'linger';

/** The current deadline of a connection. The listener's sweep checks it, so setting it needs no timer. */
export class ConnectionClock {
  /** The timeouts of the current request's context root; undefined if those of the listener apply. */
  rootTimeouts: HttpTimeouts | undefined;
  readonly #context: ListenerContext;
  #activity: Activity | undefined;
  #begunMs = 0;
  #deadlineMs = 0;
  #writableBytes = 0;
  #readSteps = 0;

  constructor(context: ListenerContext) {
    this.#context = context;
  }

  /**
   * Sets the state in which the connection waits; undefined means no timeout. Setting the same state again keeps the
   * deadline, except that new data (`isNew`) extends it in the states `body`, `tunnel` and `linger`.
   *
   * @param newBytes the number of body bytes received. They extend the deadline at the minimum data rate, up to one
   *   full timeout from now, so that a body that trickles in also times out.
   */
  set(
    activity: Activity | undefined,
    isNew = false,
    newBytes: number = Number.MAX_SAFE_INTEGER,
  ): void {
    if (activity !== this.#activity) {
      this.#activity = activity;
      this.#begunMs = this.#context.nowMs;
      if (activity !== undefined) this.#start(activity);
    } else if (isNew && activity === 'body') {
      const earnedMs = (newBytes * 1_000) / httpLimits.bodyBytesPerSecondMin;
      const latestMs = this.#context.nowMs + this.#timeoutMs(activity);
      this.#deadlineMs = Math.min(latestMs, this.#deadlineMs + earnedMs);
    } else if (isNew && activity === 'tunnel') {
      this.#start(activity);
    } else if (isNew && activity === 'linger') {
      this.#start(activity);
      const latestMs = this.#begunMs + this.#context.timeouts.lingerMaxMs;
      this.#deadlineMs = Math.min(latestMs, this.#deadlineMs);
    }
  }

  /** Restarts the current wait with the timeouts of a request's context root, and returns them. */
  restartFor(request: ReceivedRequest): HttpTimeouts {
    this.rootTimeouts = this.#context.timeoutsOf?.(request);
    if (this.#activity !== undefined) this.#start(this.#activity);
    return this.rootTimeouts ?? this.#context.timeouts;
  }

  /**
   * Returns the state whose deadline has passed, if any.
   * @param writableBytes the number of unsent bytes. While it changes, the client is reading and the write timeout
   *   restarts.
   * @param socket a connection whose acknowledged bytes restart the write timeout too
   */
  expired(writableBytes: number, socket?: Socket): Activity | undefined {
    const activity = this.#activity;
    if (activity === undefined || this.#context.nowMs < this.#deadlineMs) return undefined;
    if (activity === 'write' && this.#hasRead(writableBytes, socket)) {
      this.#start(activity);
      return undefined;
    }
    this.#activity = undefined;
    return activity;
  }

  /**
   * Returns whether the client has read since the last call. Linux reports room only when a third of a send buffer of
   * up to 4 MiB is free, which takes a slow reader minutes, so the unsent bytes alone do not show that.
   */
  #hasRead(writableBytes: number, socket: Socket | undefined): boolean {
    const readSteps = socket ? Math.floor(acknowledgedBytes(socket) / readProgressBytes) : 0;
    const hasRead = writableBytes !== this.#writableBytes || readSteps > this.#readSteps;
    this.#writableBytes = writableBytes;
    this.#readSteps = readSteps;
    return hasRead;
  }

  #start(activity: Activity): void {
    this.#deadlineMs = this.#context.nowMs + this.#timeoutMs(activity);
  }

  #timeoutMs(activity: Activity): number {
    const timeouts = this.rootTimeouts ?? this.#context.timeouts;
    switch (activity) {
      case 'idle':
        return timeouts.idleMs;
      case 'head':
        return timeouts.headMs;
      case 'body':
        return timeouts.bodyMs;
      case 'response':
        return timeouts.responseMs;
      case 'write':
        return timeouts.writeMs;
      case 'tunnel':
        return timeouts.tunnelIdleMs === 0 ? Infinity : timeouts.tunnelIdleMs;
      case 'linger':
        return timeouts.lingerMs;
    }
  }
}
