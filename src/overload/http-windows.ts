import { acceptsNewSessions, type ClusterView } from '../cluster/view/index.ts';
import type { Ring } from '../ring/index.ts';
import { httpWindowLimits as limits } from './limits.ts';
import { HttpWindow } from './http-window.ts';

/** A decision to reject a new session with 503, because its instance is overloaded and no other one can take it. */
export interface HttpOverloaded {
  readonly kind: 'overloaded';
  readonly instance: string;
  readonly waiting: number;
  readonly size: number;
}

/** A decision to start a new session at another instance than the chosen one, which is slow or has a full window. */
export interface HttpSpill {
  readonly kind: 'slow' | 'full';
  readonly instance: string;
}

/** The gauges of one instance's window. `size` is `Infinity` unless the window is tight. */
export interface HttpWindowStatus {
  readonly instance: string;
  readonly waiting: number;
  readonly size: number;
}

/**
 * Keeps a window for each instance, and decides from them where a new HTTP session may start. Spilling over costs
 * nothing if it is a mistake, so it begins as soon as an instance is clearly slower than another. A rejection needs a
 * full window.
 */
export class HttpWindows {
  readonly now: () => number;
  readonly #view: () => ClusterView;
  readonly #windows = new Map<string, HttpWindow>();

  /** @param now returns monotonic time in ms */
  constructor(now: () => number, view: () => ClusterView) {
    this.now = now;
    this.#view = view;
  }

  /** Returns the window of an instance. Creating one also deletes those of instances that have left. */
  of(instance: string): HttpWindow {
    let window = this.#windows.get(instance);
    if (window === undefined) {
      const { instances } = this.#view();
      for (const name of this.#windows.keys()) if (!instances.has(name)) this.#windows.delete(name);
      window = new HttpWindow();
      this.#windows.set(instance, window);
    }
    return window;
  }

  status(): HttpWindowStatus[] {
    const nowMs = this.now();
    return [...this.#view().instances.keys()].map((instance) => {
      const window = this.of(instance);
      return { instance, waiting: window.waiting, size: window.size(nowMs) };
    });
  }

  /** Returns whether so few requests wait at an instance that it is neither slow nor full. This needs no clock. */
  isIdle(instance: string): boolean {
    return (this.#windows.get(instance)?.waiting ?? 0) < limits.spareRequests;
  }

  /**
   * Checks a new session that only one instance may serve. It may fill the window twice over, because the sessions that
   * could go elsewhere would otherwise take all the room.
   */
  admitKeyed(instance: string): HttpOverloaded | undefined {
    const window = this.of(instance);
    if (!window.isTight) return undefined;
    const nowMs = this.now();
    return window.isFull(nowMs, 2) ? this.#overloaded(instance, nowMs) : undefined;
  }

  /** Checks a new session that any instance may serve. Returns undefined if it stays with the chosen instance. */
  admitMovable(instance: string, view: ClusterView): HttpSpill | HttpOverloaded | undefined {
    const nowMs = this.now();
    const window = this.of(instance);
    const rings = view.priorities ?? [view.ring];
    if (window.isFull(nowMs)) {
      for (const ring of rings) {
        const other = this.#leastLoaded(ring, view, (it) => !it.isFull(nowMs));
        if (other !== undefined) return { kind: 'full', instance: other };
      }
      return this.#overloaded(instance, nowMs);
    }
    const fasterMs = (window.lagMs(nowMs) - limits.targetDelayMs) / 2;
    if (fasterMs <= 0 || nowMs - window.sentAtMs >= limits.probeMs) return undefined;
    // Slowness alone does not bring a standby instance into use, so only the same priority is searched.
    const ring = rings.find(({ members }) => members.some(({ name }) => name === instance));
    const isFaster = (it: HttpWindow): boolean =>
      it.waiting < window.waiting && it.lagMs(nowMs) < fasterMs && !it.isFull(nowMs);
    const other = ring && this.#leastLoaded(ring, view, isFaster);
    return other === undefined ? undefined : { kind: 'slow', instance: other };
  }

  #overloaded(instance: string, nowMs: number): HttpOverloaded {
    const window = this.of(instance);
    return { kind: 'overloaded', instance, waiting: window.waiting, size: window.size(nowMs) };
  }

  /** Returns the suitable instance with the fewest waiting requests. Of equals, the least recently used one wins. */
  #leastLoaded(
    ring: Ring,
    view: ClusterView,
    isSuitable: (window: HttpWindow) => boolean,
  ): string | undefined {
    let best: { readonly name: string; readonly window: HttpWindow } | undefined;
    for (const { name } of ring.members) {
      if (view.instances.get(name)?.status !== 'ready' || !acceptsNewSessions(view, name)) continue;
      const window = this.of(name);
      if (window.isFailing || !isSuitable(window)) continue;
      if (best === undefined || isLessLoaded(window, best.window)) best = { name, window };
    }
    return best?.name;
  }
}

function isLessLoaded(one: HttpWindow, other: HttpWindow): boolean {
  return one.waiting === other.waiting
    ? one.sentAtMs < other.sentAtMs
    : one.waiting < other.waiting;
}
