import { LimitedLog } from '../base/limited-log.ts';
import { featureLevels } from '../cluster/features.ts';
import type { GatewayHealthReport } from '../cluster/messages/messages.ts';
import { hash64 } from '../sip/index.ts';
import { trunkLimits } from '../sip-proxy/limits.ts';
import { listenerFor } from '../sip-proxy/outgoing/next-hop.ts';
import type { PipelineOptions } from '../sip-proxy/ports.ts';
import { GatewayPauses } from '../sip-proxy/trunks/gateway-pauses.ts';
import { GatewayProbes } from '../sip-proxy/trunks/gateway-probes.ts';
import { TrunkLimiter } from '../sip-proxy/trunks/limits/limiter.ts';
import { SourceNames } from '../sip-proxy/trunks/source-names.ts';
import { TrunkMonitor } from '../sip-proxy/trunks/trunk-monitor.ts';
import { Trunks } from '../sip-proxy/trunks/trunks.ts';
import type { ClusterNode } from './cluster-node.ts';
import { Accounts } from './trunk-accounts.ts';

/** Connects the named trunks to the rest of the peer: to the configuration, the clock and the other worker processes. */
export class TrunkService {
  readonly table: Trunks;
  readonly limiter: TrunkLimiter;
  readonly sources: SourceNames;
  readonly accounts: Accounts;
  readonly monitor: TrunkMonitor;
  /** The gateway probes; undefined unless they are running. */
  probes: GatewayProbes | undefined;
  readonly #node: ClusterNode;

  constructor(node: ClusterNode) {
    const { config, world, tables } = node;
    this.#node = node;
    const isShared = (): boolean => node.view().level >= featureLevels.gatewayPauses;
    const pauses = new GatewayPauses({ tables, counters: world.counters, isShared });
    this.table = new Trunks(config.trunks, pauses);
    this.limiter = new TrunkLimiter({
      self: config.name,
      trunks: this.table,
      calls: node.trunkCalls,
      tables,
      messenger: node.messenger,
      clock: world.clock,
      counters: world.counters,
    });
    const { clock, counters } = world;
    this.sources = new SourceNames({ trunks: this.table, tables, clock, counters, log: world.log });
    const log = new LimitedLog(world.log, world.clock.now);
    this.accounts = new Accounts(node, this.table);
    const { limiter: admission, sources, accounts } = this;
    this.monitor = new TrunkMonitor(this.table, log, { admission, sources, accounts });
  }

  /** Starts the gateway probes, which send through the pipeline's ports. */
  startProbes({ names, ports }: Pick<PipelineOptions, 'names' | 'ports'>): void {
    const { config, world, messenger } = this.#node;
    const others = (config.others ?? []).map(({ name }) => name);
    // Of the worker processes that are running, the one whose name sorts first probes for all of them.
    const earlier = others.filter((name) => name < config.name);
    // A process that has just started has no links yet, and would wrongly conclude that the earlier ones are gone.
    const mayTakeOverMs =
      world.clock.now() + (earlier.length > 0 ? trunkLimits.takeOverDelayMs : 0);
    this.probes = new GatewayProbes({
      names,
      ports,
      trunks: this.table,
      clock: world.clock,
      random: world.random,
      log: world.log,
      listenerFor: (target) => listenerFor(target, names),
      isProber: () =>
        world.clock.now() >= mayTakeOverMs && !earlier.some((name) => world.links.isUp(name)),
      share: (trunk, address, isUp) => {
        const report = { kind: 'gateway-health', trunk: hash64(trunk), address, isUp } as const;
        for (const name of others) messenger.notify(name, report);
      },
    });
    this.probes.start();
  }

  stopProbes(): void {
    this.probes?.stop();
    this.probes = undefined;
  }

  /** Records the result of a probe that another worker process has sent. */
  receiveHealth({ trunk: hash, address, isUp }: GatewayHealthReport): void {
    const trunk = this.table.all.find(({ name }) => hash64(name) === hash);
    if (trunk !== undefined) this.table.setState(trunk, address, isUp ? 'up' : 'down');
  }

  /** Applies a reloaded `trunks` section. */
  reload(): void {
    const before = this.table.all;
    this.table.replace(this.#node.config.trunks);
    this.sources.reload(before);
    this.probes?.start();
    this.accounts.registrant.check();
  }
}
