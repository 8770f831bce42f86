import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  moduleNotes,
  type ModuleVersions,
} from '../../../../src/observability/status/checks/modules.ts';
import { overviewSource } from '../../../../src/observability/status/cluster-overview.ts';
import { overviewLimits } from '../../../../src/observability/status/limits.ts';
import { Site } from '../../../sim/site/site.ts';

const first = { pool: 'default', running: 'a', installed: 'a' };
const second = { pool: 'default', running: 'b', installed: 'b' };

const cases: readonly [string, ModuleVersions | undefined, RegExp][] = [
  ['the same version', first, /^$/u],
  ['no version', undefined, /^$/u],
  ['another pool', { ...second, pool: 'queues' }, /^$/u],
  ['another version', second, /version a runs at p1; version b runs at p2$/u],
  ['a new version on disk', { ...first, installed: 'b' }, /has changed on disk at p2,/u],
];

describe('The comparison of modules raises no alarm', () => {
  for (const [name, other, expected] of cases)
    it(`for a peer with ${name}`, async () => {
      const { cluster } = new Site({
        ...{ seed: 1, peers: 2, workers: 1, remoteServers: 0, serverTransport: 'UDP' },
        ...{ publicSpread: 'floating', serverSpread: 'fixed' },
      });
      const facts = { version: '1.2.3', notices: () => [] };
      const { world, monitor } = cluster.peer('p1').core;
      monitor.start({ ...facts, module: () => first });
      cluster.peer('p2').core.monitor.start({ ...facts, module: () => other });
      const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
      cluster.clock.run(overviewLimits.reportTimeoutMs);
      const overview = await gathered;
      assert.match(
        moduleNotes(overview)
          .map(({ text }) => text)
          .join(),
        expected,
      );
      assert.deepEqual(overview.problems, []);
    });
});
