import type { ProbeResult } from '../../base/health.ts';
import { PathProber } from '../../observability/diagnostics/paths/path-prober.ts';
import { PathWatch } from '../../observability/diagnostics/paths/path-watch.ts';
import { pathRequest, type ProbedPort } from '../../observability/diagnostics/paths/ports.ts';
import type { Recorder } from '../../observability/status/check.ts';
import { SeedWatch } from '../../observability/status/checks/seeds.ts';
import { peerNames } from '../../observability/status/peer-names.ts';
import type { PeerReport, ProbeReport } from '../../observability/status/report.ts';
import type { ClusterNode } from './cluster-node.ts';
import { probedPorts } from './probed-ports.ts';

type SiteReport = Pick<PeerReport, 'probes' | 'absentSeeds' | 'paths'>;

/** Writes the part of a process's report that concerns its surroundings: the other hosts and the servers. */
export class SiteMonitor implements Recorder {
  readonly seeds: SeedWatch;
  readonly paths: PathWatch;
  readonly #node: ClusterNode;

  constructor(node: ClusterNode) {
    this.#node = node;
    this.seeds = new SeedWatch(node.tables, node.world.counters);
    const { config, world, dispatcher } = node;
    this.paths = new PathWatch({
      self: config.name,
      clock: world.clock,
      links: () => world.links,
      members: () => node.membership.members(),
      ports: (prober) => this.#ports(prober),
    });
    const prober = new PathProber((port, done) => world.probePort?.(port, done), world.clock.now);
    dispatcher.serve(pathRequest, ({ from, ports }) => prober.serve(from, ports));
  }

  watch(nowMs: number): void {
    const { config, membership } = this.#node;
    const siblings = new Set(config.others?.map(({ gossip }) => gossip));
    const seeds = config.gossip.seeds.filter((seed) => !siblings.has(seed));
    this.seeds.update(seeds, membership.members(), nowMs);
  }

  report(nowMs: number): SiteReport {
    return {
      probes: this.#probes(nowMs),
      absentSeeds: this.seeds.report(nowMs),
      paths: this.paths.report(),
    };
  }

  /** A peer that is starting or shutting down has closed some of its ports on purpose. */
  #ports(prober: string): ProbedPort[] {
    const { config, world, life, membership, instance } = this.#node;
    const members = membership.members();
    const self = members.find(({ name }) => name === config.name);
    const isServing = life.hasJoined && life.leftMs === 0 && !life.isEnding;
    if (self === undefined || !isServing || !config.cluster.probePaths || !world.probePort)
      return [];
    const isFurtherWorker = peerNames(members)(self) !== config.name;
    const isFirstReady = !isFurtherWorker && life.status === 'ready';
    const host = {
      isFurtherWorker,
      address: self.address,
      floating: world.sip.floating?.presence() ?? [],
      isProxy: world.sipServers !== undefined,
      isServerUp: isFirstReady && world.sipServers?.healthOf(instance) === 'up',
    };
    return probedPorts(config, host, prober);
  }

  #probes(nowMs: number): ProbeReport[] {
    const { world, view } = this.#node;
    const age = (atMs: number): number => Math.max(0, Math.round(nowMs - atMs));
    const reportOf = (
      instance: string,
      protocol: ProbeReport['protocol'],
      last: ProbeResult | undefined,
    ): ProbeReport[] => {
      if (last === undefined) return [];
      const { status, atMs, acceptedAtMs } = last;
      const accepted = acceptedAtMs === undefined ? {} : { acceptedAgeMs: age(acceptedAtMs) };
      return [{ instance, protocol, status, ageMs: age(atMs), ...accepted }];
    };
    return [...view().instances.keys()].flatMap((name) => [
      ...reportOf(name, 'sip', world.sipServers?.lastProbeOf(name)),
      ...reportOf(name, 'http', world.httpServers.poolOf(name)?.lastProbe),
    ]);
  }
}
