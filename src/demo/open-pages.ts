import type { EmbeddedWebSocket, Session } from '../index.ts';
import { demoLimits } from './limits.ts';
import type { DemoWorld } from './world.ts';

/** Updates the open pages of each conference over their WebSockets. */
export class OpenPages {
  readonly #world: DemoWorld;
  /** The functions that render the page of each WebSocket. */
  readonly #renderers = new WeakMap<EmbeddedWebSocket, () => string>();
  /** The functions that cancel the pending updates, by session key. */
  readonly #cancelUpdates = new Map<string, () => void>();

  constructor(world: DemoWorld) {
    this.#world = world;
  }

  add(socket: EmbeddedWebSocket, render: () => string): void {
    this.#renderers.set(socket, render);
  }

  /** Updates the pages of a conference shortly, so that a burst of calls causes one update. */
  changed(session: Session): void {
    const { key } = session;
    if (session.webSockets.length === 0 || this.#cancelUpdates.has(key)) return;
    const cancel = this.#world.schedule(demoLimits.updateDelayMs, () => {
      this.#cancelUpdates.delete(key);
      for (const socket of session.webSockets) socket.send(this.#renderers.get(socket)!());
    });
    this.#cancelUpdates.set(key, cancel);
  }

  stop(): void {
    for (const cancel of this.#cancelUpdates.values()) cancel();
  }
}
