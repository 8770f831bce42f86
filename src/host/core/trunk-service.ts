import { LimitedLog } from '../../base/limited-log.ts';
import { trunkVerdictAnswer } from '../../cluster/messages/index.ts';
import type { GatewayHealthReport } from '../../cluster/messages/messages.ts';
import type { FeatureStates, StateAge } from '../../observability/status/check.ts';
import { overviewLimits } from '../../observability/status/limits.ts';
import type { PeerReport } from '../../observability/status/report.ts';
import { hash64 } from '../../protocol/sip/index.ts';
import type { SipNames } from '../../proxy/sip-proxy/arrival.ts';
import type { SipEvents } from '../../proxy/sip-proxy/events.ts';
import { trunkLimits } from '../../proxy/sip-proxy/limits.ts';
import { listenerFor } from '../../proxy/sip-proxy/outgoing/next-hop.ts';
import type { Pipeline } from '../../proxy/sip-proxy/pipeline.ts';
import type { PipelineOptions, StageServices } from '../../proxy/sip-proxy/ports.ts';
import { addOwnNames } from '../../proxy/sip-proxy/trunks/advertised-names.ts';
import { GatewayPauses } from '../../proxy/sip-proxy/trunks/gateway-pauses.ts';
import { GatewayProbes } from '../../proxy/sip-proxy/trunks/gateway-probes.ts';
import { TrunkLimiter } from '../../proxy/sip-proxy/trunks/limits/limiter.ts';
import type { TrunkUsage } from '../../proxy/sip-proxy/trunks/limits/settings.ts';
import { SourceNames } from '../../proxy/sip-proxy/trunks/source-names.ts';
import { TrunkMonitor, type TrunkStatus } from '../../proxy/sip-proxy/trunks/trunk-monitor.ts';
import { Trunks, type GatewayHealth } from '../../proxy/sip-proxy/trunks/trunks.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { Feature } from '../features/feature.ts';
import { Accounts } from './trunk-accounts.ts';
import { borderSummary } from '../../proxy/sip-proxy/trunks/border/summary.ts';

/** Connects the named trunks to the rest of the peer: to the configuration, the clock and the other worker processes. */
export class TrunkService implements Feature {
  readonly table: Trunks;
  readonly sources: SourceNames;
  readonly accounts: Accounts;
  readonly monitor: TrunkMonitor;
  readonly services: StageServices;
  readonly observers: readonly Partial<SipEvents>[];
  readonly #node: ClusterNode;
  /** The gateway probes; undefined unless they are running. */
  #probes: GatewayProbes | undefined;
  #names: SipNames | undefined;
  /** The counts of the trunks during the overview's window, the oldest first. */
  #samples: readonly { readonly atMs: number; readonly trunks: readonly TrunkStatus[] }[];

  constructor(node: ClusterNode) {
    const { config, world, tables, dispatcher } = node;
    this.#node = node;
    const pauses = new GatewayPauses({ tables, counters: world.counters });
    this.table = new Trunks(config.trunks, pauses);
    const admission = new TrunkLimiter({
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
    const { sources, accounts } = this;
    this.monitor = new TrunkMonitor(this.table, log, { admission, sources, accounts });
    this.#samples = [{ atMs: clock.now(), trunks: [] }];
    this.observers = [this.monitor, node.trunkCalls];
    this.services = {
      trunkAdmission: admission,
      takesProbeResponse: (response, arrival) =>
        this.#probes?.requests.takeResponse(response) === true ||
        accounts.registrant.takeResponse(response, arrival),
    };
    dispatcher.on('gateway-health', (report) => this.#receiveHealth(report));
    dispatcher.answer('admit-trunk-call', (query) => trunkVerdictAnswer(admission.decide(query)));
  }

  /** Starts the gateway probes, which send through the pipeline's ports. */
  startProbes({ names, ports }: Pick<PipelineOptions, 'names' | 'ports'>): void {
    const { config, world, messenger, stamper, view } = this.#node;
    const others = (config.others ?? []).map(({ name }) => name);
    // Of the worker processes that are running, the one whose name sorts first probes for all of them.
    const earlier = others.filter((name) => name < config.name);
    // A process that has just started has no links yet, and would wrongly conclude that the earlier ones are gone.
    const mayTakeOverMs =
      world.clock.now() + (earlier.length > 0 ? trunkLimits.takeOverDelayMs : 0);
    this.#probes = new GatewayProbes({
      names,
      ports,
      stamper,
      view,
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
    this.#probes.start();
  }

  stopProbes(): void {
    this.#probes?.stop();
    this.#probes = undefined;
  }

  start({ options }: Pipeline): void {
    this.#names = options.names;
    addOwnNames(options.names, this.table.all);
    this.accounts.start(options);
  }

  reload(keys: readonly string[]): void {
    if (!keys.includes('trunks')) return;
    const before = this.table.all;
    this.table.remember(this.#node.world.clock.now());
    this.table.replace(this.#node.config.trunks);
    this.sources.reload(before);
    this.#probes?.start();
    this.accounts.registrant.check();
    if (this.#names !== undefined) addOwnNames(this.#names, this.table.all);
  }

  stop(): void {
    for (const each of [this.sources, this.accounts.registrant, this.#node.trunkCalls]) each.stop();
  }

  borderOf(name: string): string {
    const trunk = this.table.named(name);
    return trunk === undefined ? '' : borderSummary(trunk);
  }

  get pending(): number {
    return this.accounts.registrant.pending;
  }

  get states(): FeatureStates {
    const known = this.table.all.flatMap((trunk) =>
      this.table
        .healthOf(trunk)
        .filter(({ state }) => state !== 'unknown')
        .map((gateway) => [gatewayName(trunk.name, gateway), gateway.state] as const),
    );
    return { subject: 'gateway', byName: new Map(known) };
  }

  sample(nowMs: number): void {
    const recent = this.#samples.filter(({ atMs }) => nowMs - atMs < overviewLimits.windowMs);
    this.#samples = [...recent, { atMs: nowMs, trunks: this.monitor.status }];
  }

  report(nowMs: number, forMs: StateAge): Pick<PeerReport, 'trunks'> {
    const oldest = this.#samples[0]!;
    const earlier = new Map(oldest.trunks.map((trunk) => [trunk.name, trunk]));
    const seconds = Math.max(overviewLimits.tickMs, nowMs - oldest.atMs) / 1_000;
    const trunks = this.monitor.status.map(
      ({ name, requestsIn, requestsOut, gateways, ...usage }) => {
        const { registration, loginFailure, numbers, sourceNames } = usage;
        const unresolvedSources = sourceNames
          ?.filter(({ addresses, failure }) => addresses.length === 0 && failure !== undefined)
          .map((source) => source.name);
        const before = earlier.get(name);
        return {
          name,
          inPerSecond: (requestsIn - (before?.requestsIn ?? 0)) / seconds,
          outPerSecond: (requestsOut - (before?.requestsOut ?? 0)) / seconds,
          incoming: usageSince(usage.incoming, before?.incoming),
          outgoing: usageSince(usage.outgoing, before?.outgoing),
          border: usage.border,
          ...{ registration, loginFailure, numbers, unresolvedSources },
          gateways: gateways.map((it) => ({
            ...it,
            forMs: forMs('gateway', gatewayName(name, it)),
          })),
        };
      },
    );
    return { trunks };
  }

  /** Records the result of a probe that another worker process has sent. */
  #receiveHealth({ trunk: hash, address, isUp }: GatewayHealthReport): void {
    const trunk = this.table.all.find(({ name }) => hash64(name) === hash);
    if (trunk !== undefined) this.table.setState(trunk, address, isUp ? 'up' : 'down');
  }
}

function usageSince(usage?: TrunkUsage, before?: TrunkUsage): TrunkUsage | undefined {
  if (usage === undefined || before === undefined) return usage;
  const since = (limit: keyof TrunkUsage['rejected']): number =>
    usage.rejected[limit] - before.rejected[limit];
  const rejected = { callsMax: since('callsMax'), callsPerSecond: since('callsPerSecond') };
  return { ...usage, rejected };
}

function gatewayName(trunk: string, { gateway, address }: GatewayHealth): string {
  return `${trunk} (gateway ${address ?? gateway})`;
}
