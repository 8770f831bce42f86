import type { Unavailability } from '../../base/health.ts';
import type { Steps } from '../../base/steps.ts';
import type { PeerReport, ProbeReport, ShardReport, TrafficRow } from './report.ts';
import type { Traffic } from './shape.ts';
import { requestKinds, Tally } from './tally.ts';

/** The sum of all reports for one instance, or for several. */
export class Load {
  readonly tallies: Readonly<Record<TrafficRow[1], Tally>> = {
    calls: new Tally(),
    sip: new Tally(),
    http: new Tally(),
    'earlier-calls': new Tally(),
  };
  requestsPerSecond = 0;
  calls = 0;
  connections = 0;
  failingForMs: number | undefined;
  slowForMs: number | undefined;
  isThrottled = false;
  /** The failed checks of the instance's servers, by the process that made them. */
  readonly unavailable: Map<string, Unavailability> = new Map<string, Unavailability>();
  /** The copies of the instance's shard, by the process that keeps them. */
  readonly shards: Map<string, ShardReport> = new Map<string, ShardReport>();
  /** The processes that have entries of that shard which no keeper has acknowledged. */
  readonly unacknowledgedAt: string[] = [];
  /** The latest probe of any process, by protocol. */
  readonly probes: Map<ProbeReport['protocol'], ProbeReport> = new Map<
    ProbeReport['protocol'],
    ProbeReport
  >();
  readonly registers: NonNullable<PeerReport['registers']>[number][] = [];
  /** The failed calls that rejected hops explain; see `checks/hops.ts`. */
  explained = { calls: 0, 'earlier-calls': 0 };

  /** Adds up the traffic of several instances. */
  static sum(loads: Iterable<Load>): Load {
    const sum = new Load();
    for (const load of loads) {
      for (const kind of [...requestKinds, 'earlier-calls'] as const)
        sum.tallies[kind].add(load.tallies[kind]);
      sum.requestsPerSecond += load.requestsPerSecond;
      sum.calls += load.calls;
      for (const kind of ['calls', 'earlier-calls'] as const)
        sum.explained[kind] += load.explained[kind];
      sum.connections += load.connections;
    }
    return sum;
  }

  get traffic(): Traffic {
    const { calls, sip, http } = this.tallies;
    const requests = calls.requests + sip.requests + http.requests;
    const errors = requestKinds.reduce((sum, kind) => sum + this.tallies[kind].errors(kind), 0);
    const timed = sip.timed + http.timed;
    return {
      calls: this.calls,
      connections: this.connections,
      requestsPerSecond: this.requestsPerSecond,
      errorRatio: requests === 0 ? null : errors / requests,
      responseMs: timed === 0 ? null : (sip.totalMs + http.totalMs) / timed,
    };
  }

  shareOf(whole: Load): number | null {
    const { requestsPerSecond } = whole;
    return requestsPerSecond === 0 ? null : Math.min(1, this.requestsPerSecond / requestsPerSecond);
  }
}

/** The reports of all processes. Each is added when it arrives, so that a large cluster does not stall the peer. */
export class Reports {
  /** The reports by process name, without their traffic, which is in {@link loads}. */
  readonly byProcess: Map<string, PeerReport> = new Map<string, PeerReport>();
  /** The load of each instance. `none` stands for the requests to which peers responded themselves. */
  readonly loads: Map<string, Load> = new Map<string, Load>();
  /** The calls that servers have sent to each trunk. */
  readonly trunkLoads: Map<string, Load> = new Map<string, Load>();
  /** The number of traffic rows that were added. */
  rows = 0;

  *add(process: string, report: PeerReport): Steps<void> {
    this.byProcess.set(process, { ...report, traffic: [] });
    yield* this.#addTraffic(report);
    yield* this.#addResponses(report);
    for (const [instance, calls] of report.calls) {
      this.of(instance).calls += calls;
      yield;
    }
    for (const [instance, count] of report.connections) this.of(instance).connections += count;
    for (const [instance, why] of report.unavailable)
      this.of(instance).unavailable.set(process, why);
    for (const shard of report.shards) this.of(shard.instance).shards.set(process, shard);
    for (const instance of report.unacknowledged) this.of(instance).unacknowledgedAt.push(process);
    for (const instance of report.throttled) this.of(instance).isThrottled = true;
    for (const member of ['failingForMs', 'slowForMs'] as const) {
      for (const [instance, ms] of report[member])
        this.of(instance)[member] = Math.max(this.of(instance)[member] ?? 0, ms);
    }
  }

  of(instance: string): Load {
    return this.loads.getOrInsertComputed(instance, () => new Load());
  }

  *#addResponses({ probes = [], registers = [] }: PeerReport): Steps<void> {
    for (const each of registers) this.of(each.instance).registers.push(each);
    for (const probe of probes) {
      const latest = this.of(probe.instance).probes;
      if (probe.ageMs < (latest.get(probe.protocol)?.ageMs ?? Infinity))
        latest.set(probe.protocol, probe);
      yield;
    }
  }

  *#addTraffic({ traffic, trunkTraffic, spanMs }: PeerReport): Steps<void> {
    for (const [trunk, kind, row, own] of trunkTraffic) {
      const load = this.trunkLoads.getOrInsertComputed(trunk, () => new Load());
      load.tallies[kind].add(Tally.ofRow(row, own));
    }
    this.rows += traffic.length;
    for (const [instance, kind, row, own] of traffic) {
      const load = this.of(instance);
      load.tallies[kind].add(Tally.ofRow(row, own));
      if (kind !== 'earlier-calls') load.requestsPerSecond += (row[0]! * 1_000) / spanMs;
      yield;
    }
  }
}
