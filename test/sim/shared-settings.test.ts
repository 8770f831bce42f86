import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { settingsLimits } from '../../src/observability/status/checks/settings.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { overview as shape } from '../../src/observability/status/shape.ts';
import { Site } from './site/site.ts';

/** Returns three peers, of which p3 has another `sip.sourceHeader`. */
function siteWith(versionOfP3 = '1.2.3') {
  const { cluster } = new Site({
    ...{ seed: 1, peers: 3, workers: 1, remoteServers: 0, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'fixed' },
    config: (peer) => (peer === 'p3' ? { sip: { sourceHeader: 'X-Real-IP' } } : {}),
  });
  for (const name of ['p1', 'p2', 'p3']) {
    const version = name === 'p3' ? versionOfP3 : '1.2.3';
    cluster.peer(name).core.monitor.start({ version, notices: () => [] });
  }
  const lookAfter = async (ms: number) => {
    cluster.clock.run(ms);
    const { world, monitor } = cluster.peer('p2').core;
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
    cluster.clock.run(100);
    const { problems, settings } = shape.parse(await gathered);
    return { problems: problems.map(({ severity, text }) => `${severity}: ${text}`), ...settings };
  };
  return { cluster, lookAfter };
}

describe('A shared setting that differs at one peer', () => {
  const { deploymentMs } = settingsLimits;
  const quiet = { problems: [], differingKeys: ['sip.sourceHeader'], notCompared: [] };

  it('is a warning only after a deployment would have ended', async () => {
    const { cluster, lookAfter } = siteWith();
    assert.deepEqual(await lookAfter(1_000), quiet);
    assert.deepEqual((await lookAfter(deploymentMs)).problems, [
      'warning: the settings of p3 differ from those of p1, p2: sip.sourceHeader',
    ]);
    const reload = (name: string): void => {
      const { core } = cluster.peer(name);
      Object.assign(core.config, { sip: { ...core.config.sip, sourceHeader: 'X-Real-IP' } });
      core.configChanged(['sip.sourceHeader']);
    };
    reload('p1');
    assert.deepEqual(await lookAfter(deploymentMs / 2), quiet);
    reload('p2');
    assert.deepEqual(await lookAfter(deploymentMs), { ...quiet, differingKeys: [] });
  });

  it('is not compared across releases', async () => {
    const seen = await siteWith('1.3.0').lookAfter(deploymentMs);
    assert.deepEqual(seen, { problems: [], differingKeys: [], notCompared: ['p3'] });
  });
});
