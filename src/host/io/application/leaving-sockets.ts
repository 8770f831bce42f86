import type { KeyDigest } from '../../../base/key-digest.ts';
import { applicationLimits } from '../../../sessions/module/limits.ts';
import { sessionLimits } from '../../../sessions/replication/limits.ts';
import type { WebSocketTunnel } from './embedded-web-socket.ts';

interface Awaited {
  readonly key: KeyDigest;
  readonly sinceMs: number;
}

/** Closes WebSockets before their sessions move, so that their last listeners still run at the primary. */
export class LeavingSockets {
  readonly #closing = new Map<WebSocketTunnel, Awaited>();
  /** The running listeners of all WebSockets, oldest first. They may outlast their connections. */
  readonly #listeners = new Set<Awaited>();

  watch(result: Promise<unknown>, key: KeyDigest, nowMs: number): void {
    const listener = { key, sinceMs: nowMs };
    const ended = (): void => void this.#listeners.delete(listener);
    this.#forgetSlowListeners(nowMs);
    this.#listeners.add(listener);
    result.then(ended, ended);
  }

  close(tunnel: WebSocketTunnel, key: KeyDigest, nowMs: number): void {
    if (this.#closing.has(tunnel)) return;
    this.#closing.set(tunnel, { key, sinceMs: nowMs });
    tunnel.leave();
  }

  /** Returns the keys of the sessions that must still wait. They wait only briefly for a client to confirm the close. */
  poll(nowMs: number): ReadonlySet<KeyDigest> {
    for (const [tunnel, { sinceMs }] of this.#closing) {
      if (nowMs - sinceMs >= applicationLimits.webSocketLeaveMs) tunnel.release();
      if (tunnel.isReleased) this.#closing.delete(tunnel);
    }
    this.#forgetSlowListeners(nowMs);
    return new Set([...this.#closing.values(), ...this.#listeners].map(({ key }) => key));
  }

  #forgetSlowListeners(nowMs: number): void {
    for (const listener of this.#listeners) {
      if (nowMs - listener.sinceMs < sessionLimits.handlersMs) return;
      this.#listeners.delete(listener);
    }
  }
}
