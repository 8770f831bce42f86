import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import { worstOf, type Extent, type Health, type Unavailability } from '../../base/health.ts';
import type { ClusterView } from '../view/index.ts';
import { healthLimits } from './limits.ts';
import type { AvailabilitySource } from './source.ts';

/*
 * Answers one question: may this instance get a new session, and if not, why?
 *
 * A peer judges the instances that it delivers to directly: its own instance and the remote servers. Each reason to
 * withhold new sessions is an `AvailabilitySource`, and `localSources` lists them all. The peer announces the worst
 * state of its own instance by gossip, and puts that of a remote server into its own cluster view. The view adds the
 * two causes that no local source can see: gossip suspects the peer, or the instance has just returned a request. SIP
 * and HTTP routing read only the view, through `acceptsNewSessions`, so a message never waits for a source.
 *
 * An `avoided` instance keeps its sessions and its position on the ring; the sessions of a `gone` instance fail over.
 * If every instance is unavailable, new sessions are routed as if none were.
 *
 * To add a cause, write a class in this folder that implements `AvailabilitySource` (source.ts), and add it to
 * `localSources`. Routing, gossip and the view need no change.
 */

/** The inputs of the availability sources: the checks that can withhold new sessions from an instance. */
export interface AvailabilityOptions {
  /** The name of this peer's own instance. */
  readonly instance: string;
  /**
   * Returns why an instance's SIP server should get no new sessions according to its `ServerHealth`, if there is a
   * reason.
   */
  readonly checkSipServer: AvailabilitySource['check'];
  /**
   * Whether an instance's HTTP server is ejected, that is, taken out of service after repeated failures (see
   * `Ejection`).
   */
  readonly isHttpEjected: (instance: string) => boolean;
  /** Whether an instance's HTTP server responds to its probes with one of `health.drainStatuses`. */
  readonly isHttpDraining: (instance: string) => boolean;
  /** Whether `FullInstances` lists the instance because it has reached `callsMax`. */
  readonly isFull: (instance: string) => boolean;
  /** Whether this peer's configuration differs from the cluster's in a way that would break sessions. */
  readonly hasHarmfulDifference: () => boolean;
  readonly view: () => ClusterView;
  /**
   * Publishes the new health of an instance. An availability source must call this whenever the result of its check
   * changes.
   */
  readonly changed: (instance: string) => void;
  readonly clock: Clock;
}

/** Lists every reason for which this peer withholds new sessions from an instance that it delivers to. */
function localSources(options: AvailabilityOptions): readonly AvailabilitySource[] {
  const isOwn = (instance: string): boolean => instance === options.instance;
  return [
    { check: options.checkSipServer },
    avoidWhile('http-ejected', options.isHttpEjected),
    avoidWhile('calls-max', options.isFull),
    avoidWhile('config-differs', (instance) => isOwn(instance) && options.hasHarmfulDifference()),
    avoidWhile('http-draining', options.isHttpDraining),
  ];
}

const extentOf: Readonly<Record<string, Extent>> = {
  'sip-silent': 'suspicion',
  'http-ejected': 'http',
  'http-draining': 'http',
};

function avoidWhile(cause: string, applies: (instance: string) => boolean): AvailabilitySource {
  return { check: (instance) => (applies(instance) ? { health: 'avoided', cause } : undefined) };
}

/**
 * Decides whether an instance gets new sessions, by combining all of this peer's availability sources (health and load
 * checks).
 */
export class Availability {
  readonly #sources: readonly AvailabilitySource[];
  readonly #view: () => ClusterView;
  readonly #timer: Timer;

  constructor(options: AvailabilityOptions, sources = localSources(options)) {
    const { now } = options.clock;
    this.#sources = sources;
    this.#view = options.view;
    this.#timer = new Timer(options.clock, () => {
      this.#timer.set(now() + healthLimits.tickMs);
      for (const source of sources) source.tick?.(now());
    });
    if (sources.some((source) => source.tick !== undefined)) this.#timer.set(now());
  }

  /** Returns the state to publish for an instance: the worst one that a local source reports. */
  localHealth(instance: string): Health {
    return worstOf(...this.#sources.map((source) => source.check(instance)?.health));
  }

  /** Returns the {@link Extent} to publish for an instance that local sources avoid. */
  localExtent(instance: string): Extent | undefined {
    const found = this.#sources.flatMap((source) => source.check(instance) ?? []);
    const extents = found.map(({ health, cause }) => health === 'avoided' && extentOf[cause]);
    if (extents.length === 0 || !extents.every(Boolean)) return undefined;
    return extents.includes('http') ? 'http' : 'suspicion';
  }

  /**
   * Returns why an instance gets no new sessions, or undefined if it gets them. If there are several causes, the one
   * with the worst health is returned. In a tie a locally observed cause is preferred, because gossip carries the
   * health but not its cause.
   */
  check(instance: string): Unavailability | undefined {
    const local = this.#sources.map((source) => source.check(instance));
    const seen = this.#view().unavailable.get(instance);
    const all = [...local, seen && { health: seen.health, cause: seen.cause }];
    return all.find((each) => each?.health === 'gone') ?? all.find((each) => each !== undefined);
  }

  stop(): void {
    this.#timer.stop();
  }
}
