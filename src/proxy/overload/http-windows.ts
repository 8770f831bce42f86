import { acceptsNewSessions, type ClusterView } from '../../cluster/view/index.ts';
import type { Ring } from '../../protocol/ring/index.ts';
import { httpSteeringLimits as limits } from './http-limits.ts';
import { HttpWindow } from './http-window.ts';

/** The concurrency limit of a server to which this peer connects. */
export interface HttpLimit {
  /** `Infinity` unless the server is overloaded. */
  readonly size: number;
  /** The number of requests that wait at this peer for the limit. */
  readonly waiting: number;
}

export interface HttpSteering {
  /** Whether new sessions avoid slow and overloaded instances. */
  readonly isSteering: boolean;
  readonly limitOf: (instance: string) => HttpLimit | undefined;
}

/** A decision to start a new session at another instance than the chosen one, which is slow or at its limit. */
export interface HttpSpill {
  readonly kind: 'slow' | 'full';
  readonly instance: string;
}

/** The gauges of one instance's window. `size` is `Infinity` unless the instance has a concurrency limit. */
export interface HttpWindowStatus {
  readonly instance: string;
  readonly waiting: number;
  readonly size: number;
}

/**
 * Keeps a window for each instance, and decides from them where a new HTTP session may start. Spilling over
 * begins as soon as an instance is clearly slower than another that sends no more errors.
 */
export class HttpWindows {
  readonly now: () => number;
  readonly #view: () => ClusterView;
  readonly #steering: HttpSteering;
  readonly #windows = new Map<string, HttpWindow>();

  /** @param now returns monotonic time in ms */
  constructor(
    now: () => number,
    view: () => ClusterView,
    steering: HttpSteering = { isSteering: true, limitOf: () => undefined },
  ) {
    this.now = now;
    this.#view = view;
    this.#steering = steering;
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
    return [...this.#view().instances.keys()].map((instance) => {
      const limit = this.#steering.limitOf(instance);
      const waiting = Math.max(this.of(instance).waiting, limit?.waiting ?? 0);
      return { instance, waiting, size: limit?.size ?? Infinity };
    });
  }

  /** Checks a new session that any instance may serve. Returns undefined if it stays with the chosen instance. */
  spill(instance: string, view: ClusterView): HttpSpill | undefined {
    if (!this.#steering.isSteering) return undefined;
    const rings = view.priorities ?? [view.ring];
    if (this.#isFull(instance)) {
      for (const ring of rings) {
        const other = this.#leastLoaded(ring, view, (it) =>
          it.takesExcessOf(this.of(instance), this.now()),
        );
        if (other !== undefined) return { kind: 'full', instance: other };
      }
      return undefined;
    }
    const window = this.#windows.get(instance);
    if (window === undefined || window.waiting < limits.waitingMin) return undefined;
    const nowMs = this.now();
    const fasterMs = (window.lagMs(nowMs) - limits.toleranceMs) / 2;
    if (fasterMs <= 0 || nowMs - window.sentAtMs >= limits.probeMs) return undefined;
    // Slowness alone does not bring a standby instance into use, so only the same priority is searched.
    const ring = rings.find(({ members }) => members.some(({ name }) => name === instance));
    const isFaster = (it: HttpWindow): boolean =>
      it.waiting < window.waiting &&
      it.lagMs(nowMs) < fasterMs &&
      !it.isFailing &&
      !it.hasMoreErrorsThan(window);
    const other = ring && this.#leastLoaded(ring, view, isFaster);
    return other === undefined ? undefined : { kind: 'slow', instance: other };
  }

  #isFull(instance: string): boolean {
    return (this.#steering.limitOf(instance)?.waiting ?? 0) > 0;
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
      if (!isSuitable(window) || this.#isFull(name)) continue;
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
