import assert from 'node:assert/strict';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape, type Overview } from '../../src/observability/status/shape.ts';
import { overviewLimits } from '../../src/observability/status/limits.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Call, Dialog, StrictAgent } from './site/strict-agent.ts';
import type { TextMessage } from './site/text-message.ts';

/** Both ends of an answered call. */
export interface Ends {
  readonly caller: Dialog;
  readonly callee: Dialog;
}

/** Three peers whose servers answer every call, for the tests of the call counts. By default there is one remote server, with probes. */
export class CallSite {
  readonly site: Site;
  readonly phone: StrictAgent;
  /** A party that answers the calls of servers. */
  readonly callee: StrictAgent;
  /** The probes that the servers have received. */
  readonly probes: { atMs: number; message: TextMessage }[] = [];

  constructor(options: Partial<Omit<SiteOptions, 'config'>> & { config?: ConfigKeys } = {}) {
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 1, serverTransport: 'UDP' },
      ...{ publicSpread: 'random', serverSpread: 'random', ...options },
      config: { health: { probeCalls: true }, ...options.config },
    });
    this.phone = this.site.client('ann', 'UDP');
    this.callee = this.site.client('bob', 'UDP');
    for (const agent of [this.callee, ...this.site.servers.values()])
      agent.behaviour = () => ({ ringMs: 50 });
    for (const server of this.site.servers.values()) {
      server.admits = (message) => {
        if (message.status === 0 && message.cseq === 0)
          this.probes.push({ atMs: this.site.cluster.clock.nowMs, message });
        return true;
      };
    }
    // The peers doubt all calls for a while after they have met.
    this.run(60_000);
  }

  get server(): StrictAgent {
    return this.site.servers.values().next().value!;
  }

  /** The sum of `sailring_instance_calls` over all processes. */
  get counted(): number {
    const counts = this.site.cluster.running.flatMap(({ core }) => core.monitor.calls());
    return counts.reduce((sum, [, calls]) => sum + calls, 0);
  }

  /** Returns the sum of a counter over all processes. */
  counter(name: string, reason: string): number {
    const { running } = this.site.cluster;
    return running.reduce((sum, { core }) => sum + core.world.counters.get(name, reason), 0);
  }

  run(ms: number): void {
    this.site.cluster.clock.run(ms);
  }

  /** Places calls, and waits until they are answered. */
  place(count: number, dial = (): Call => this.phone.call('sip:room@example.com')): Ends[] {
    const calls = Array.from({ length: count }, dial);
    this.run(1_000);
    const agents = [this.callee, ...this.site.servers.values()];
    const callees = new Map(
      agents.flatMap(({ received }) => received).map((it) => [it.callId, it]),
    );
    return calls.map(({ callId, status, dialogs }) => {
      assert.equal(status, 200);
      return { caller: dialogs.values().next().value!, callee: callees.get(callId)! };
    });
  }

  /** The simulator does not spread the cluster state, so each peer gets it. */
  drain(instance: string): void {
    for (const { core } of this.site.cluster.running)
      void core.state.setInstance(instance, { status: 'draining' });
  }

  /** Ends a server's process, so that its port is closed until the server starts again. */
  crash(server = this.server): void {
    server.crash();
    this.site.wire.close('UDP', server.address);
  }

  async overview(): Promise<Overview> {
    const { world, monitor } = this.site.cluster.running[0]!.core;
    const { clock, counters, links } = world;
    const gathered = overviewSource({ clock, counters, links, monitor })({ hasHistory: false });
    this.run(overviewLimits.reportTimeoutMs);
    return shape.parse(await gathered);
  }
}

/** Makes both parties drop their calls without a BYE. */
export function vanish(calls: readonly Ends[]): void {
  for (const { caller, callee } of calls) caller.state = callee.state = 'ended';
}
