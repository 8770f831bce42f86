import { Timer } from '../../base/timer.ts';
import { serverLimits } from '../../cluster/state/limits.ts';
import { globalShard, type SharedTable, type SharedTables } from '../../cluster/tables/index.ts';
import type { AnnouncedMember } from '../../cluster/view/index.ts';
import { RampUp, type RampUpSettings } from '../../protocol/ring/index.ts';
import { rampUpLimits } from '../../protocol/ring/limits.ts';
import type { World } from './world.ts';

interface Parts extends Pick<World, 'clock' | 'counters'> {
  readonly config: { readonly rampUp: RampUpSettings };
  readonly tables: SharedTables;
  readonly isInCluster: () => boolean;
  readonly onChange: () => void;
}

/**
 * Slow start for remote servers, which have no peer to announce their share. A peer that sees a server begin to serve
 * writes its settings to a shared table. All peers derive the share from that entry and its age, so their rings agree.
 */
export class ServerRampUp {
  readonly #parts: Parts;
  readonly #starts: SharedTable<RampUpSettings>;
  readonly timer: Timer;
  #serving: ReadonlySet<string> = new Set();
  #joinedAtMs = Infinity;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.timer = new Timer(parts.clock, parts.onChange);
    this.#starts = parts.tables.define<RampUpSettings>({
      name: 'ramp-ups',
      entriesMax: serverLimits.serversMax,
      onEvicted: () => parts.counters.count('shared_tables', 'ramp-ups-full'),
      lifeMs: ({ periodMs, loadIncreaseFactor }) => periodMs / loadIncreaseFactor,
      onChange: () => this.timer.set(parts.clock.now()),
    });
  }

  withShares(servers: readonly AnnouncedMember[]): AnnouncedMember[] {
    this.#recordStarts(servers);
    let waitMs = Infinity;
    const ramped = servers.map((server) => {
      const settings = this.#starts.get(globalShard, server.name);
      if (settings === undefined) return server;
      const ageMs = this.#starts.ageMs(globalShard, server.name);
      const rampUp = new RampUp(settings);
      rampUp.begin(0);
      waitMs = Math.min(waitMs, rampUp.nextMs(ageMs) - ageMs);
      return { ...server, announced: { ...server.announced!, share: rampUp.share(ageMs) } };
    });
    this.timer.set(this.#parts.clock.now() + Math.ceil(waitMs));
    return ramped;
  }

  #recordStarts(servers: readonly AnnouncedMember[]): void {
    const { config, clock, isInCluster } = this.#parts;
    if (config.rampUp.periodMs === 0) return;
    const before = this.#serving;
    const up = servers.filter(
      ({ announced: it }) => it?.status === 'ready' && it.health !== 'gone',
    );
    this.#serving = new Set(up.map(({ name }) => name));
    // After its own start or a partition, a peer finds servers that have been serving all along.
    this.#joinedAtMs = isInCluster() ? Math.min(this.#joinedAtMs, clock.now()) : Infinity;
    if (clock.now() - this.#joinedAtMs < rampUpLimits.togetherMs) return;
    for (const { name } of up)
      if (!before.has(name)) this.#starts.set(globalShard, name, config.rampUp);
  }
}
