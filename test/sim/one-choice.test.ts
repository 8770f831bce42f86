import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { Server } from '../../src/base/server.ts';
import { DirectUpstreams } from '../../src/host/core/direct-upstreams.ts';
import { Candidates } from '../../src/cluster/routing/candidates.ts';
import { locateFailover, locateNew } from '../../src/cluster/routing/locate.ts';
import { announcedMember, announcementTags, ownLevel } from '../../src/cluster/view/index.ts';
import type { AnnouncedMember, ClusterView } from '../../src/cluster/view/index.ts';
import { viewOf } from '../../src/cluster/view/build-view.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';
import { roundRobinAt } from '../support/pipeline-parts.ts';

const peersCount = 30;
const serversCount = 10;

/** Peers, some of them without an application, some dead, and what each says of itself. */
function membersOf(random: () => number): AnnouncedMember[] {
  return Array.from({ length: peersCount }, (_, at) => {
    const hasNoApplication = random() < 0.3;
    const health = random() < 0.1 ? ({ health: 'gone' } as const) : {};
    const priority = random() < 0.2 ? { priority: 2 } : {};
    const tags = announcementTags({
      ...{ level: ownLevel, epoch: 1, link: '192.0.2.1:1', sipInternal: '192.0.2.1:2' },
      ...{ sipTransport: 'UDP', applications: [], weight: 0.5 + Math.round(random() * 4) },
      status: hasNoApplication ? 'disabled' : 'ready',
      ...{ ...health, ...priority, group: random() < 0.5 ? 'east' : 'west' },
    });
    const state = random() < 0.1 ? 'dead' : 'alive';
    const place = { address: '192.0.2.1', port: 7946, incarnation: 0 };
    return announcedMember({ ...place, name: `peer-${at}`, state, tags });
  });
}

function serversOf(random: () => number): Server[] {
  return Array.from({ length: serversCount }, (_, at) => ({
    name: `server-${at}`,
    weight: 1 + Math.round(random() * 3),
    group: 'east',
    sip: { host: `192.0.2.${10 + at}`, port: 5060, transport: 'udp' },
  }));
}

function shuffled<T>(items: readonly T[], random: () => number): T[] {
  return items
    .map((item) => [random(), item] as const)
    .sort(([one], [other]) => one - other)
    .map(([, item]) => item);
}

describe('30 peers and 10 registered servers', () => {
  it('are chosen alike by all peers that see the same, whatever order they heard it in', () => {
    for (let seed = 1; seed <= 2; seed++) {
      const random = seededRandom(seed);
      const [members, servers] = [membersOf(random), serversOf(random)];
      // Three stand for all: a view takes long to make.
      const views = members.slice(0, 3).map(({ name: self }): ClusterView => {
        const upstreams = new DirectUpstreams({
          longWaitMsOf: () => 32_000,
          self,
          instance: self,
          sip: () => undefined,
          isLinked: () => true,
          hasEnded: () => false,
          overrideOf: () => undefined,
          healthOf: () => 'up',
          now: () => 0,
          onCutOff: () => undefined,
        });
        upstreams.serversChanged(servers);
        return viewOf(self, upstreams.withInstances(shuffled(members, random)), 0);
      });
      for (let key = 0; key < 20; key++) {
        const digest = `key-${key}-${seed}`;
        const choices = views.map((view) => [
          locateNew({ kind: 'key', digest, reason: 'rule' }, view).instance,
          roundRobinAt(view, key),
          locateFailover({ bekey: digest, beroute: `peer-${key % peersCount}` }, view, false)
            .instance,
          // Behind all others each peer has its own instance.
          new Candidates(3).byKey(view, digest).slice(0, 3),
        ]);
        for (const choice of choices) assert.deepEqual(choice, choices[0], `seed ${seed}`);
        assert.ok(choices[0]?.every((chosen) => chosen !== undefined));
      }
    }
  });
});
