import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Candidates } from '../../../src/cluster/routing/candidates.ts';
import { locateFailover, locateNew, locateStamped } from '../../../src/cluster/routing/locate.ts';
import { announcedMember, announcementTags, ownLevel } from '../../../src/cluster/view/index.ts';
import type { Announcement, ClusterView } from '../../../src/cluster/view/index.ts';
import { viewOf } from '../../../src/cluster/view/build-view.ts';
import { roundRobinAt } from '../../support/pipeline-parts.ts';

type Traits = Partial<Pick<Announcement, 'health' | 'priority' | 'group' | 'heir' | 'weight'>>;

/** A view as gossip brings it. Names that begin with `dead` are members that are gone. */
function given(traits: Readonly<Record<string, Traits>>): ClusterView {
  const members = Object.entries(traits).map(([name, own]) => {
    const announcement: Announcement = {
      ...{ level: ownLevel, epoch: 1, status: 'ready', weight: 1, link: '127.0.0.1:1' },
      ...{ sipInternal: '127.0.0.1:2', sipTransport: 'UDP', applications: [] },
      ...own,
    };
    return announcedMember({
      ...{ name, address: '127.0.0.1', port: 7946, incarnation: 0 },
      state: name.startsWith('dead') ? 'dead' : 'alive',
      tags: announcementTags(announcement),
    });
  });
  return viewOf('a', members, 0);
}

const digests = Array.from({ length: 200 }, (_, number) => `digest-${number}`);

/** Who gets what begins with a key, and what begins without one, by SIP and by HTTP. */
function newcomersOf(view: ClusterView): readonly string[] {
  const turn = { next: 0 };
  const candidates = new Candidates(3);
  const names = digests.flatMap((digest, at) => [
    locateNew({ kind: 'key', digest, reason: 'rule' }, view).instance,
    roundRobinAt(view, at),
    candidates.byKey(view, digest)[0],
    candidates.next(view, turn)[0],
  ]);
  return [...new Set(names)].sort() as string[];
}

function failoverTargetsOf(beroute: string, view: ClusterView): readonly string[] {
  const targets = digests.map((bekey) => locateFailover({ bekey, beroute }, view, false).instance);
  return [...new Set(targets)].sort() as string[];
}

const choices: readonly [string, Readonly<Record<string, Traits>>, readonly string[]][] = [
  ['all that are up', { a: {}, b: {}, c: {} }, ['a', 'b', 'c']],
  ['nobody that wants no more', { a: { health: 'avoided' }, b: {}, c: {} }, ['b', 'c']],
  ['nobody whose application is gone', { a: {}, b: { health: 'gone' }, c: {} }, ['a', 'c']],
  ['the best priority', { a: {}, b: { priority: 2 }, c: { priority: 3 } }, ['a']],
  ['a standby when the best ones are down', { a: { health: 'gone' }, b: { priority: 2 } }, ['b']],
  [
    'the next priority, not the last',
    { a: { health: 'gone' }, b: { priority: 3 }, c: { priority: 2 } },
    ['c'],
  ],
  ['somebody when all are down', { a: { health: 'gone' } }, ['a']],
];

describe('what is new', () => {
  for (const [who, traits, expected] of choices) {
    it(`goes to ${who}`, () => {
      assert.deepEqual(newcomersOf(given(traits)), expected);
    });
  }
});

describe('the sessions of an instance', () => {
  it('stay with one that only wants no more, and leave one that is gone', () => {
    const view = given({ a: { health: 'avoided' }, b: { health: 'gone' }, c: {} });
    assert.equal(locateStamped({ bekey: 'x', beroute: 'a' }, view)?.instance, 'a');
    assert.equal(locateStamped({ bekey: 'x', beroute: 'b' }, view), undefined);
    assert.deepEqual(failoverTargetsOf('b', view), ['a', 'c']);
  });

  it('go to its failover target, then to its group, then to all others', () => {
    const v1 = { group: 'v1' };
    const traits = { a: {}, b: v1, c: v1, d: {}, deadOne: { ...v1, heir: 'd' }, deadTwo: v1 };
    const view = given(traits);
    assert.deepEqual(failoverTargetsOf('deadOne', view), ['d']);
    assert.deepEqual(failoverTargetsOf('deadTwo', view), ['b', 'c']);
    assert.deepEqual(failoverTargetsOf('unknown', view), ['a', 'b', 'c', 'd']);
    const fewer = given({ ...traits, b: { ...v1, health: 'gone' }, c: { ...v1, health: 'gone' } });
    assert.deepEqual(failoverTargetsOf('deadTwo', fewer), ['a', 'd']);
  });
});
