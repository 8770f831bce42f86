import type { KeyDigest } from '../../base/key-digest.ts';
import { applicationLimits } from '../../module/limits.ts';
import { sessionLimits } from '../../replication/limits.ts';
import type { WebSocketTunnel } from './embedded-web-socket.ts';

/** Closes WebSockets before their sessions move, so that their last listeners still run at the primary. */
export class LeavingSockets {
  readonly #leaving = new Map<WebSocketTunnel, { key: KeyDigest; sinceMs: number }>();

  close(tunnel: WebSocketTunnel, key: KeyDigest, nowMs: number): void {
    if (this.#leaving.has(tunnel)) return;
    this.#leaving.set(tunnel, { key, sinceMs: nowMs });
    tunnel.leave();
  }

  /** Returns the keys of the sessions that must still wait. They wait only briefly for a client to confirm the close. */
  poll(nowMs: number): ReadonlySet<KeyDigest> {
    const awaited = new Set<KeyDigest>();
    for (const [tunnel, { key, sinceMs }] of this.#leaving) {
      const ageMs = nowMs - sinceMs;
      if (ageMs >= applicationLimits.webSocketLeaveMs) tunnel.release();
      if (tunnel.isFinished || ageMs >= sessionLimits.handlersMs) this.#leaving.delete(tunnel);
      else awaited.add(key);
    }
    return awaited;
  }
}
