import { Timer } from '../../base/timer.ts';
import { weightedRank } from '../../base/weighted-order.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import type { Engine } from './engine.ts';
import { mediaLimits } from './limits.ts';
import { RealEngine, type EngineParts } from './real-engine.ts';
import type { MediaSettings } from './settings.ts';
import { twinSuffix } from './twin-engine.ts';

/** One engine as this process sees it. */
export interface EngineStatus {
  readonly name: string;
  readonly address: string;
  readonly weight: number;
  readonly state: Engine['state'];
  /** The reason why the engine is down. */
  readonly cause?: string;
  /** Set if the engine is down because it rejects calls, although it replies. */
  readonly isRejecting?: true;
  /** Set if its large replies do not arrive. */
  readonly losesFragments?: true;
  /** Omitted until a trial call has succeeded. */
  readonly canBundle?: boolean;
  /** Whether the engine gets no new calls, by command or because its weight is 0. */
  readonly isDraining: boolean;
  /** The engine's own counts, which include the calls of all peers. */
  readonly calls?: number;
  readonly freePorts?: number;
  /** The names in `media.interfaces` and `mediaOptions` that the engine does not have. It uses its first interface instead. */
  readonly missingInterfaces?: readonly string[];
}

export interface EnginesParts extends Omit<EngineParts, 'send'> {
  readonly tables: Pick<SharedTables, 'define'>;
  readonly send: (address: string, datagram: Buffer) => void;
  /** Called when a peer has announced an engine. */
  readonly published: () => void;
}

/** What a peer needs to serve a call on an engine that its own configuration does not have yet. */
type Published = Omit<MediaSettings, 'engines'> & { readonly address: string };

/** The configured engines: their health checks, their drains, and the order in which a call tries them. */
export class Engines {
  /** The latest configuration that had engines. */
  settings: MediaSettings = { engines: [] };
  readonly #parts: EnginesParts;
  /** The engines by name. One that a reload has removed stays, because its calls go on. */
  readonly #byName = new Map<string, RealEngine>();
  readonly #drains: SharedTable<true>;
  readonly #published: SharedTable<Published>;
  readonly #timer: Timer;
  #configured: MediaSettings['engines'] = [];
  #furtherInterfaces: readonly string[] = [];

  constructor(parts: EnginesParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#probe());
    this.#drains = parts.tables.define<true>({
      name: 'media-drains',
      entriesMax: 2 * mediaLimits.enginesMax,
      onEvicted: () => parts.counters.count('media_limits', 'drains'),
      lifeMs: () => mediaLimits.drainMs,
    });
    this.#published = parts.tables.define<Published>({
      name: 'media-engines',
      entriesMax: 2 * mediaLimits.enginesMax,
      onEvicted: () => parts.counters.count('media_limits', 'engines'),
      lifeMs: () => mediaLimits.publishedMs,
      onChange: parts.published,
    });
  }

  /** Whether new calls are anchored. */
  get isConfigured(): boolean {
    return this.#configured.length > 0;
  }

  /** Whether a call may be anchored, by this peer or by another one. */
  get isInUse(): boolean {
    return this.isConfigured || this.#published.sizeOf(globalShard) > 0;
  }

  /** All engines that may have a call. */
  get all(): RealEngine[] {
    return [...this.#byName.values()];
  }

  /** All engines and their twins. */
  get withTwins(): Engine[] {
    return this.all.flatMap((engine) => [engine, engine.twin]);
  }

  get status(): EngineStatus[] {
    return this.#configured.map(({ name, address, weight }) => {
      const engine = this.#byName.get(name)!;
      const { calls, freePorts, interfaces = [] } = engine.statistics ?? {};
      const wanted = [...Object.values(this.settings.interfaces ?? {}), ...this.#furtherInterfaces];
      const missing = missingInterfaces(wanted, interfaces);
      return {
        ...{ name, address, weight, isDraining: weight === 0 || this.#isDrained(name) },
        ...healthOf(engine),
        ...(calls !== undefined && { calls }),
        ...(freePorts !== undefined && { freePorts }),
        ...(missing.length > 0 && { missingInterfaces: missing }),
      };
    });
  }

  /**
   * Applies the configuration, at the start and after a reload.
   * @param furtherInterfaces those in the `mediaOptions` of trunks and listeners
   */
  configure(settings: MediaSettings = { engines: [] }, furtherInterfaces: string[] = []): void {
    const { engines } = settings;
    this.#configured = engines;
    this.#furtherInterfaces = furtherInterfaces;
    if (engines.length > 0) this.settings = settings;
    for (const { name, address } of engines) {
      this.#add(name, address);
      this.#publish(name, address);
    }
  }

  /** Returns an engine that a call names. Another peer may have got it first, during a reload of one peer after the other. */
  named(name: string): Engine | undefined {
    const published = this.#byName.has(name) ? undefined : this.#published.get(globalShard, name);
    if (published !== undefined) this.#add(name, published.address);
    if (published !== undefined && !this.isConfigured)
      this.settings = { ...published, engines: [] };
    const isTwin = !this.#byName.has(name) && name.endsWith(twinSuffix);
    return isTwin ? this.named(name.slice(0, -twinSuffix.length))?.twin : this.#byName.get(name);
  }

  /**
   * Lists the engines that may get a new session, in an order on which all peers agree while they see the same health.
   * Engines that reject calls or are down come last, because a health check may be wrong.
   */
  ranked(callId: string): RealEngine[] {
    const faultOf = ({ state, rejection }: RealEngine): number =>
      state === 'down' ? 2 : Number(rejection !== undefined);
    return this.#configured
      .filter(({ name, weight }) => weight > 0 && !this.#isDrained(name))
      .map(({ name, weight }) => ({
        engine: this.#byName.get(name)!,
        rank: weightedRank(callId, name, weight),
      }))
      .sort((one, other) => faultOf(one.engine) - faultOf(other.engine) || one.rank - other.rank)
      .map(({ engine }) => engine);
  }

  /** Stops or resumes the new calls of an engine, for the whole cluster. */
  setDraining(name: string, isDraining: boolean): void {
    this.#drains.set(globalShard, name, isDraining || null);
  }

  receive(address: string, datagram: Buffer): void {
    for (const engine of this.#byName.values())
      if (engine.address === address) engine.client.receive(datagram);
  }

  /** Handles a transport error, such as an ICMP message about a closed port. */
  refused(address: string): void {
    for (const engine of this.all) if (engine.address === address) engine.client.refused();
  }

  stop(): void {
    this.#timer.stop();
    for (const { client } of this.#byName.values()) client.stop();
  }

  #add(name: string, address: string): void {
    const known = this.#byName.get(name);
    const send = (datagram: Buffer): void => this.#parts.send(address, datagram);
    // The engines that were removed first come first.
    this.#byName.delete(name);
    this.#byName.set(
      name,
      known?.address === address ? known : new RealEngine(name, address, { ...this.#parts, send }),
    );
    for (const oldest of this.all.slice(0, -2 * mediaLimits.enginesMax))
      this.#byName.delete(oldest.name);
    this.#timer.noLaterThan(this.#parts.clock.now());
  }

  #publish(name: string, address: string): void {
    const { interfaces, followSource = false } = this.settings;
    const value = { address, followSource, ...(interfaces && { interfaces }) };
    this.#published.set(globalShard, name, value);
  }

  #isDrained(name: string): boolean {
    return this.#drains.get(globalShard, name) === true;
  }

  /** A removed engine is probed until it is down. */
  #probe(): void {
    this.#timer.set(this.#parts.clock.now() + mediaLimits.pingMs);
    for (const { name, address } of this.#configured)
      if (this.#published.get(globalShard, name) === undefined) this.#publish(name, address);
    for (const engine of this.#byName.values()) {
      const weight = this.#configured.find(({ name }) => name === engine.name)?.weight;
      if (weight === undefined && engine.state === 'down') continue;
      const takesCalls = (weight ?? 0) > 0 && !this.#isDrained(engine.name);
      engine.probe(takesCalls ? this.settings : undefined);
    }
  }
}

function healthOf(
  engine: RealEngine,
): Pick<EngineStatus, 'state' | 'cause' | 'isRejecting' | 'losesFragments' | 'canBundle'> {
  const { state, cause, rejection, losesFragments, canBundle } = engine;
  if (rejection !== undefined) return { state: 'down', cause: rejection, isRejecting: true };
  return {
    state,
    ...(cause !== undefined && { cause }),
    ...(losesFragments && { losesFragments }),
    ...(canBundle !== undefined && { canBundle }),
  };
}

/** The interface `public` also stands for a round-robin group such as `public:1` and `public:2`. */
export function missingInterfaces(
  wanted: readonly string[],
  reported: readonly string[],
): string[] {
  if (reported.length === 0) return [];
  const known = new Set(reported.flatMap((name) => [name, name.split(':')[0]]));
  return [...new Set(wanted)].filter((name) => !known.has(name));
}
