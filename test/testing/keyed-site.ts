import type { CreateApplication } from '../../src/sessions/module/interface.ts';
import { SimulatedBrowser } from '../../src/testing/browser.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';

/** Starts a module whose routing key is the URL parameter `key`. Unlike `simulate`, it shows the metrics and the log. */
export async function keyedSite(module: CreateApplication, { peers = 3, http = {} } = {}) {
  const logs: string[] = [];
  const config = () => ({ ...moduleConfig(), http: { affinityKeys: ['key'], ...http } });
  const cluster = new SimulatedCluster<HostedModule>(
    { seed: 1, sprayer: 'per-packet', peers, config },
    hostModule(module, (_instance, _level, line) => logs.push(line)),
  );
  const time = new VirtualTime(cluster.clock);
  await time.run(100);
  const count = (name: string, reason: string) =>
    cluster.running.reduce((sum, { counters }) => sum + counters.get(name, reason), 0);
  return { cluster, time, logs, count, browser: new SimulatedBrowser(cluster, time, true) };
}
