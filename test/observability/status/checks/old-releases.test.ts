import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel, ownLevel } from '../../../../src/cluster/features.ts';
import { announcedMember } from '../../../../src/cluster/view/index.ts';
import { oldPeerInCharge } from '../../../../src/cluster/view/old-peers.ts';
import { overviewSource } from '../../../../src/observability/status/cluster-overview.ts';
import { overviewLimits } from '../../../../src/observability/status/limits.ts';
import { overview as shape } from '../../../../src/observability/status/shape.ts';
import { announceLevel } from '../../../sim/announce-level.ts';
import { Site } from '../../../sim/site/site.ts';

function given() {
  const { cluster } = new Site({
    ...{ seed: 1, peers: 2, workers: 1, remoteServers: 0, serverTransport: 'UDP' },
    ...{ publicSpread: 'floating', serverSpread: 'fixed' },
  });
  const { world, monitor } = cluster.peer('p1').core;
  const lines: string[] = [];
  world.log.warn = (...line: unknown[]) => void lines.push(String(line[1]));
  monitor.start({ version: '1.2.3', notices: () => [] });
  const look = async () => {
    cluster.clock.run(4 * overviewLimits.sampleMs);
    const gathered = overviewSource({ ...world, monitor })({ hasHistory: false });
    cluster.clock.run(overviewLimits.reportTimeoutMs);
    return shape.parse(await gathered);
  };
  const logged = () => lines.filter((line) => line.includes('too old'));
  return { cluster, look, logged };
}

describe('A peer of an older release', () => {
  it('is a critical problem, is logged once, and is neither on the ring nor linked', async () => {
    const { cluster, look, logged } = given();
    announceLevel(cluster, 'p2', oldestLevel - 1);
    const { severity, problems } = await look();
    const text = /^the release of peer p2 is too old .*; upgrade to 1\.0\.0 first/u;
    assert.equal(severity, 'critical');
    assert.match(problems.find(({ subject }) => subject === 'p2')!.text, text);
    assert.equal(logged().length, 1);
    const { view, core } = cluster.peer('p1');
    assert.deepEqual([[...view.instances.keys()], core.membership.peers], [['p1'], []]);
  });

  it('keeps a peer from starting only while no peer of this release serves', () => {
    const member = (name: string, ver: number, state = 'ready') =>
      announcedMember({
        name,
        state: 'alive',
        tags: { sip: 'udp:a:1', grpc: 'a:2', epoch: '1', weight: '1', state, ver: String(ver) },
      } as never);
    const [old, previous] = [member('old', oldestLevel - 1), member('previous', oldestLevel)];
    const starting = member('self', ownLevel, 'joining');
    const clusters = [
      [old],
      [old, previous],
      [old, member('new', ownLevel)],
      [previous, member('old', oldestLevel - 1, 'joining')],
    ];
    assert.deepEqual(
      clusters.map((others) => oldPeerInCharge([starting, ...others])),
      ['old', 'old', undefined, undefined],
    );
  });

  it('is welcome if it has the previous release, and is logged again after a rollback', async () => {
    const { cluster, look, logged } = given();
    const seen = [];
    for (const level of [oldestLevel - 1, oldestLevel, oldestLevel - 1]) {
      announceLevel(cluster, 'p2', level);
      seen.push([(await look()).severity, logged().length]);
    }
    assert.deepEqual(seen, [
      ['critical', 1],
      ['ok', 1],
      ['critical', 2],
    ]);
  });
});
