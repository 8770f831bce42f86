import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  basePortMax,
  clusterPorts,
  wantedPorts,
} from '../../../src/cli/local-cluster/cluster-ports.ts';

describe('the ports of a cluster', () => {
  it('are the usual ones without a base port', () => {
    assert.deepEqual(clusterPorts(2, undefined), {
      sip: 5060,
      http: 8080,
      peers: [
        {
          name: 'peer-1',
          sip: 7110,
          internal: 7111,
          http: 7112,
          admin: 7113,
          gossip: 7114,
          link: 7115,
        },
        {
          name: 'peer-2',
          sip: 7120,
          internal: 7121,
          http: 7122,
          admin: 7123,
          gossip: 7124,
          link: 7125,
        },
      ],
    });
  });

  it('all count from a base port', () => {
    assert.deepEqual(clusterPorts(1, 20_000), {
      sip: 20_000,
      http: 20_001,
      peers: [
        {
          name: 'peer-1',
          sip: 20_010,
          internal: 20_011,
          http: 20_012,
          admin: 20_013,
          gossip: 20_014,
          link: 20_015,
        },
      ],
    });
  });

  for (const [count, base] of [
    [32, undefined],
    [32, 1],
    [32, basePortMax(32)],
    [1, basePortMax(1)],
  ] as const)
    it(`are all different and possible: ${count} peers from ${String(base)}`, () => {
      const ports = wantedPorts(clusterPorts(count, base)).map((wanted) => wanted.port);
      assert.equal(ports.length, 2 + 6 * count);
      assert.equal(new Set(ports).size, ports.length);
      assert.ok(ports.every((port) => port >= 1 && port <= 65_535));
    });
});
