import { FullInstances } from '../availability/full-instances.ts';
import type { Algorithm } from '../../base/algorithm.ts';
import type { Clock } from '../../base/clock.ts';
import type { Counters } from '../../base/counters.ts';
import type { Server } from '../../base/server.ts';
import { Timer } from '../../base/timer.ts';
import { globalShard, type SharedTable, type SharedTables } from '../tables/index.ts';
import type { ClusterView } from '../view/index.ts';
import { CallCounts } from './call-counts.ts';
import type { CallTracker } from './call-tracker.ts';
import { callCountLimits, dialogLimits } from './limits.ts';

export interface CallLimitsOptions {
  readonly config: {
    readonly application: { readonly kind: string };
    readonly callsMax?: number;
  };
  /** The name of the local instance. */
  readonly instance: string;
  readonly clock: Clock;
  readonly counters: Counters;
  readonly view: () => ClusterView;
  readonly tables: SharedTables;
  readonly tracker: CallTracker;
  readonly algorithm: (pool?: string) => Algorithm;
  /** Called when the result of {@link CallLimits.isFull} changes for an instance. */
  readonly onChange: (instance: string) => void;
}

/**
 * Enforces `callsMax`. While a remote server's limit or `least-calls` needs it, the owner of each instance's
 * shard also publishes the number of its calls to all peers.
 */
export class CallLimits {
  readonly counts: CallCounts = new CallCounts();
  readonly #options: CallLimitsOptions;
  readonly #published: SharedTable<number>;
  readonly #full = new FullInstances();
  readonly #timer: Timer;
  /** The `callsMax` of each limited instance that this peer delivers to. */
  #limits: ReadonlyMap<string, number> = new Map();

  constructor(options: CallLimitsOptions) {
    const { clock, counters, tables } = options;
    this.#options = options;
    this.#published = tables.define<number>({
      name: 'counts',
      entriesMax: dialogLimits.historyMax,
      onEvicted: () => counters.count('census', 'full'),
      lifeMs: () => callCountLimits.sharedLifeMs,
      onChange: ({ key, value }) => {
        if (value !== undefined) this.counts.replace(key, value, clock.now());
      },
    });
    this.serversChanged([]);
    this.#timer = new Timer(clock, () => this.#step());
    this.#timer.set(clock.now() + callCountLimits.reportIntervalMs);
  }

  /** Checks whether an instance has reached its `callsMax`, after this peer has delivered a request to it. */
  delivered(instance: string): void {
    const callsMax = this.#limits.get(instance);
    if (callsMax === undefined || this.#full.has(instance)) return;
    // The change is published at once, but from a timer, so that the view does not change in the middle of a message.
    if (this.#callsOf(instance) >= callsMax) this.#timer.set(0);
  }

  /** Reads the `callsMax` limits of the remote servers and of the local instance again. */
  serversChanged(servers: readonly Server[]): void {
    const { config, instance } = this.#options;
    const limited = [...servers, { name: instance, callsMax: config.callsMax }].flatMap(
      ({ name, callsMax }) => (callsMax === undefined ? [] : [[name, callsMax] as const]),
    );
    this.#limits = new Map(limited);
  }

  /** Returns the number of calls of an instance as this peer tracks it or as others report it, if either applies. */
  readonly reported = (instance: string): number | undefined => {
    const { tables, tracker, view } = this.#options;
    const isTracked = this.#hasCalls(instance, view());
    if (isTracked && tables.isCaughtUp(instance)) return tracker.of(instance).size;
    return this.counts.callsOf(instance);
  };

  /** Whether an instance has reached its `callsMax` and must get no new calls. */
  isFull(instance: string): boolean {
    return this.#full.has(instance);
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Whether all peers need the call counts for routing. The `callsMax` of the local instance does not require that. */
  get areCountsNeeded(): boolean {
    const { instance, algorithm, view } = this.#options;
    const remoteLimits = this.#limits.size - Number(this.#limits.has(instance));
    if (remoteLimits > 0 || algorithm() === 'least-calls') return true;
    return [...(view().pools?.values() ?? [])].some(
      ({ name }) => algorithm(name) === 'least-calls',
    );
  }

  /** A peer without an application has an instance that can have no calls. */
  #hasCalls(instance: string, { instances }: ClusterView): boolean {
    const { instance: own, config } = this.#options;
    if (instance === own) return config.application.kind !== 'none';
    const { isServer = false, applications = [] } = instances.get(instance) ?? {};
    return isServer || applications.length > 0;
  }

  #step(): void {
    const { clock, view, onChange } = this.#options;
    const peers = [...view().instances.values()].filter(({ isServer }) => isServer !== true);
    this.counts.tick(Math.max(peers.length, 1), clock.now());
    if (this.areCountsNeeded) this.#publish();
    const changed = this.#full.judge(this.#limits, (instance) => this.#callsOf(instance));
    for (const instance of changed) onChange(instance);
    this.#timer.set(clock.now() + callCountLimits.reportIntervalMs);
  }

  #publish(): void {
    const { tables, tracker, clock } = this.#options;
    const view = this.#options.view();
    for (const instance of view.instances.keys()) {
      const known = this.#published.get(globalShard, instance);
      if (known !== undefined) this.counts.replace(instance, known, clock.now());
      if (!tables.owns(instance) || !this.#hasCalls(instance, view)) continue;
      const { size } = tracker.of(instance);
      if (size < (known ?? 0) && !tables.isCaughtUp(instance)) continue;
      const isOld = this.#published.ageMs(globalShard, instance) > callCountLimits.sharedLifeMs / 2;
      if (size !== known || isOld) this.#published.set(globalShard, instance, size);
    }
  }

  #callsOf(instance: string): number {
    const { instance: own, tracker } = this.#options;
    const reported = this.reported(instance) ?? 0;
    // The own call table can be ahead of the reported count.
    return instance === own ? Math.max(tracker.own.size, reported) : reported;
  }
}
