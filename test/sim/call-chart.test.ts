import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import type { Overview } from '../../src/observability/status/shape.ts';
import type { SimulatedPeer } from '../../src/testing/peer.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { CallSite } from './call-site.ts';
import { RoomSite } from './room-site.ts';

const { historyStepMs: stepMs, reportTimeoutMs } = overviewLimits;

/** Three peers that record their history, and the calls that have really been placed. */
class Chart {
  readonly cluster: SimulatedCluster<unknown>;
  readonly time: VirtualTime;
  readonly #call: () => unknown;
  readonly #placedAtUnixMs: number[] = [];
  readonly #startUnixMs: number;

  constructor(cluster: SimulatedCluster<unknown>, time: VirtualTime, call: () => unknown) {
    this.cluster = cluster;
    this.time = time;
    this.#call = call;
    this.#startUnixMs = this.#unixMs;
    cluster.running.forEach(record);
  }

  get #unixMs(): number {
    return this.cluster.running[0]!.core.world.clock.unixMs();
  }

  /** The peer that counts the calls. */
  get counter(): string {
    return this.cluster.running.find(({ core }) => core.monitor.calls().some(([, it]) => it > 0))!
      .name;
  }

  /** Runs until the next step of the chart has lasted for the given time. */
  async runInto(offsetMs: number): Promise<void> {
    await this.time.run(stepMs - (this.#unixMs % stepMs) + offsetMs);
  }

  /** Places two calls, and runs until the chart has them. */
  async place(): Promise<void> {
    await this.runInto(1_000);
    for (let count = 0; count < 2; count++) {
      this.#placedAtUnixMs.push(this.#unixMs);
      await this.#call();
    }
    await this.runInto(0);
  }

  async overview(at = this.cluster.running[0]!): Promise<Overview> {
    const { world, monitor } = at.core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: true });
    await this.time.run(reportTimeoutMs);
    return gathered;
  }

  /** Asserts that the figure is right, unless an instance has no count, for which the dashboard marks it. */
  async assertFigure(): Promise<void> {
    const { totals, instances } = await this.overview();
    if (instances.every(({ calls }) => calls !== null))
      assert.equal(totals.calls, this.#placedAtUnixMs.length);
  }

  /** Asserts that every peer charts every step since the start, with the calls that were active at its end. */
  async assertChart(): Promise<void> {
    await this.runInto(1_500);
    const real: [number, number][] = [];
    const firstMs = (Math.floor(this.#startUnixMs / stepMs) + 1) * stepMs;
    for (let atMs = firstMs; atMs < this.#unixMs; atMs += stepMs)
      real.push([atMs, this.#placedAtUnixMs.filter((placedMs) => placedMs < atMs).length]);
    for (const peer of this.cluster.running) {
      const { points } = (await this.overview(peer)).history!;
      assert.deepEqual(
        points.map(({ atUnixMs, calls }) => [atUnixMs, calls]),
        real,
      );
    }
  }
}

function record({ core }: SimulatedPeer<unknown>): void {
  core.monitor.start({ version: '1.2.3', notices: () => [] });
}

const layouts = {
  async 'a module'(): Promise<Chart> {
    const site = await RoomSite.start();
    return new Chart(site.cluster, site.time, () => site.call('42'));
  },
  'remote servers'(): Chart {
    const rig = new CallSite();
    const { cluster } = rig.site;
    return new Chart(cluster, new VirtualTime(cluster.clock), () => {
      rig.site.checkHealth();
      rig.place(1);
    });
  },
};

for (const [layout, start] of Object.entries(layouts)) {
  describe(`the chart of calls with ${layout}`, () => {
    it('equals the real calls if a process, and then a host, dies at any second of a step', async () => {
      for (let second = 0; second < stepMs / 1_000; second++) {
        const chart = await start();
        for (const death of ['process', 'host'] as const) {
          await chart.place();
          await chart.time.run(second * 1_000 + 200);
          chart.cluster.kill(chart.counter, death, death === 'host' ? 6_000 : 2_000);
          for (let look = 0; look < 5; look++) await chart.assertFigure();
        }
        await chart.assertChart();
      }
    });

    it('equals the real calls, and keeps its past, through a rolling restart', async () => {
      const chart = await start();
      for (const [name, offsetMs] of Object.entries({ p1: 8_500, p2: 5_200, p3: 200 })) {
        await chart.place();
        await chart.runInto(offsetMs);
        void chart.cluster.terminate(name, 20_000);
        while (chart.cluster.peer(name).isRunning) await chart.time.run(1_000);
        await chart.runInto(offsetMs);
        record(chart.cluster.join(name));
      }
      await chart.place();
      await chart.assertChart();
    });

    it('equals the real calls if a peer is paused across the end of a step', async () => {
      const chart = await start();
      await chart.place();
      await chart.runInto(6_000);
      chart.cluster.standStill(chart.counter, 12_000, 3_000);
      await chart.time.run(30_000);
      await chart.assertChart();
    });
  });
}
