import { Timer } from '../base/timer.ts';
import { weightedRank } from '../base/weighted-order.ts';
import { featureLevels } from '../cluster/features.ts';
import { globalShard, type SharedTable, type SharedTables } from '../cluster/tables/index.ts';
import { Engine, type EngineParts } from './engine.ts';
import { mediaLimits } from './limits.ts';

/** The `media` section of the configuration. */
export interface MediaSettings {
  readonly engines: readonly {
    readonly name: string;
    readonly address: string;
    readonly weight: number;
  }[];
  readonly interfaces?: { readonly outside: string; readonly inside: string };
  readonly followSource?: boolean;
}

/** One engine as this process sees it. */
export interface EngineStatus {
  readonly name: string;
  readonly address: string;
  readonly weight: number;
  readonly state: Engine['state'];
  /** The reason why the engine is down. */
  readonly cause?: string;
  /** Whether the engine gets no new calls, by command or because its weight is 0. */
  readonly isDraining: boolean;
  /** The engine's own counts, which include the calls of all peers. */
  readonly calls?: number;
  readonly freePorts?: number;
  /** The names in `media.interfaces` that the engine does not have. It uses its first interface instead. */
  readonly missingInterfaces?: readonly string[];
}

export interface EnginesParts extends Omit<EngineParts, 'send'> {
  readonly tables: Pick<SharedTables, 'define'>;
  readonly send: (address: string, datagram: Buffer) => void;
}

/** The configured engines: their health checks, their drains, and the order in which a call tries them. */
export class Engines {
  /** The latest configuration that had engines. */
  settings: MediaSettings = { engines: [] };
  readonly #parts: EnginesParts;
  /** The engines by name. One that a reload has removed stays, because its calls go on. */
  readonly #byName = new Map<string, Engine>();
  readonly #drains: SharedTable<true>;
  readonly #timer: Timer;
  #configured: MediaSettings['engines'] = [];

  constructor(parts: EnginesParts) {
    this.#parts = parts;
    this.#timer = new Timer(parts.clock, () => this.#probe());
    this.#drains = parts.tables.define<true>({
      name: 'media-drains',
      level: featureLevels.sharedTables,
      entriesMax: 2 * mediaLimits.enginesMax,
      onEvicted: () => parts.counters.count('media_limits', 'drains'),
      lifeMs: () => mediaLimits.drainMs,
    });
  }

  /** Whether new calls are anchored. */
  get isConfigured(): boolean {
    return this.#configured.length > 0;
  }

  /** All engines that may have a call. */
  get all(): Engine[] {
    return [...this.#byName.values()];
  }

  get status(): EngineStatus[] {
    return this.#configured.map(({ name, address, weight }) => {
      const { state, cause, statistics } = this.#byName.get(name)!;
      const { calls, freePorts, interfaces = [] } = statistics ?? {};
      const missing = missingInterfaces(this.settings.interfaces, interfaces);
      return {
        ...{ name, address, weight, state, isDraining: weight === 0 || this.#isDrained(name) },
        ...(cause !== undefined && { cause }),
        ...(calls !== undefined && { calls }),
        ...(freePorts !== undefined && { freePorts }),
        ...(missing.length > 0 && { missingInterfaces: missing }),
      };
    });
  }

  /** Applies the configuration, at the start and after a reload. */
  configure(settings: MediaSettings = { engines: [] }): void {
    const { engines } = settings;
    this.#configured = engines;
    if (engines.length > 0) this.settings = settings;
    for (const { name, address } of engines) {
      const known = this.#byName.get(name);
      const send = (datagram: Buffer): void => this.#parts.send(address, datagram);
      // The engines that were removed first come first.
      this.#byName.delete(name);
      this.#byName.set(
        name,
        known?.address === address ? known : new Engine(name, address, { ...this.#parts, send }),
      );
    }
    for (const { name } of this.all.slice(0, -2 * mediaLimits.enginesMax))
      this.#byName.delete(name);
    if (this.#byName.size > 0) this.#timer.noLaterThan(this.#parts.clock.now());
  }

  named(name: string): Engine | undefined {
    return this.#byName.get(name);
  }

  /**
   * Lists the engines that may get a new session, in an order on which all peers agree while they see the same health.
   * Engines that are down come last, because a health check may be wrong.
   */
  ranked(callId: string): Engine[] {
    const isDown = ({ state }: Engine): number => Number(state === 'down');
    return this.#configured
      .filter(({ name, weight }) => weight > 0 && !this.#isDrained(name))
      .map(({ name, weight }) => ({
        engine: this.#byName.get(name)!,
        rank: weightedRank(callId, name, weight),
      }))
      .sort((one, other) => isDown(one.engine) - isDown(other.engine) || one.rank - other.rank)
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

  #isDrained(name: string): boolean {
    return this.#drains.get(globalShard, name) === true;
  }

  /** A removed engine is probed until it is down. */
  #probe(): void {
    this.#timer.set(this.#parts.clock.now() + mediaLimits.pingMs);
    for (const engine of this.#byName.values())
      if (engine.state !== 'down' || this.#configured.some(({ name }) => name === engine.name))
        engine.probe();
  }
}

/** The interface `public` also stands for a round-robin group such as `public:1` and `public:2`. */
export function missingInterfaces(
  wanted: MediaSettings['interfaces'],
  reported: readonly string[],
): string[] {
  if (wanted === undefined || reported.length === 0) return [];
  const known = new Set(reported.flatMap((name) => [name, name.split(':')[0]]));
  return [...new Set([wanted.outside, wanted.inside])].filter((name) => !known.has(name));
}
