import type { KeyDigest } from '../../../base/key-digest.ts';
import type { EmbeddedWebSocket } from '../interface.ts';

/** The open WebSockets of an instance, by routing key. They are not replicated, because they close when their session moves. */
export class SessionSockets {
  readonly #byKey = new Map<KeyDigest, Set<EmbeddedWebSocket>>();

  of(key: KeyDigest): readonly EmbeddedWebSocket[] {
    return [...(this.#byKey.get(key) ?? [])];
  }

  /** Must be called before the module gets the socket, so that its own `onClose` no longer finds it. */
  add(key: KeyDigest, socket: EmbeddedWebSocket): void {
    const sockets = this.#byKey.get(key) ?? new Set();
    this.#byKey.set(key, sockets.add(socket));
    socket.onClose(() => {
      sockets.delete(socket);
      if (sockets.size === 0) this.#byKey.delete(key);
    });
  }
}
