import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KeyOverrides, locateLeased } from '../../../src/cluster/affinity/key-overrides.ts';
import { digestOf, type Key } from '../../../src/cluster/routing/routing-key.ts';
import {
  locateFailover,
  locateNew,
  locateStamped,
  successorsOf,
  type Located,
} from '../../../src/cluster/routing/locate.ts';
import { ReplicaPlacement } from '../../../src/sessions/replication/replica-placement.ts';
import type {
  AnnouncedMember,
  Announcement,
  ClusterView,
} from '../../../src/cluster/view/index.ts';
import { viewOf } from '../../../src/cluster/view/build-view.ts';
import { moduleMember } from '../../support/module-members.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';

const names = ['a', 'b', 'c', 'd', 'e', 'f'];

/** The instances differ in nothing, in groups and failover targets, or in priorities. */
const kinds: readonly ((name: string) => Partial<Announcement>)[] = [
  () => ({}),
  (name) => (name < 'd' ? { group: 'old', heir: 'f' } : { group: 'new' }),
  (name) => (name > 'd' ? { priority: 2 } : {}),
];

/** Sessions through a history of joins, deaths and returns, each with the stamps that its dialogs have got. */
class History {
  readonly #random: () => number;
  readonly #kind: (name: string) => Partial<Announcement>;
  readonly #there = new Set(['a', 'b', 'c']);
  readonly #leases = new KeyOverrides();
  readonly #places = new ReplicaPlacement(() => this.#view, this.#leases);
  #view: ClusterView;
  deaths = 0;
  places = 0;

  constructor(seed: number) {
    this.#random = seededRandom(seed);
    this.#kind = kinds[seed % kinds.length]!;
    this.#view = viewOf('a', this.#members(), 0);
  }

  run(): void {
    const sessions = Array.from({ length: 20 }, (_, at) => {
      const key = digestOf(`session ${at} ${this.#random()}`);
      const holder = this.#begun(key).instance!;
      return { key, holder, homes: [holder] };
    });
    for (let step = 0; step < 12; step++) {
      const name = names[Math.floor(this.#random() * names.length)]!;
      const isDeath = this.#there.has(name);
      if (isDeath && this.#there.size === 2) continue;
      const before = this.#view;
      const copies = new Map(
        sessions.map(({ key, holder, homes }) => [key, this.#places.of(key, homes, [holder])]),
      );
      if (isDeath) this.#there.delete(name);
      else this.#there.add(name);
      this.#view = viewOf('a', this.#members(), step, before);
      for (const session of sessions) {
        if (session.holder !== name) continue;
        const { key, homes } = session;
        this.deaths++;
        const placed = copies.get(key)!;
        this.places += placed.length;
        const unsure = this.#requests(key, homes, before).map((located) =>
          located.instance === name ? successorsOf(located, before)[0] : located.instance,
        );
        const sure = this.#requests(key, homes, this.#view).map(({ instance }) => instance);
        for (const next of [...unsure, ...sure]) {
          assert.ok(placed.includes(next!), `${next} has no copy, but ${placed.join()}`);
        }
        // Whichever request comes next says who holds it from now on.
        session.holder = sure[Math.floor(this.#random() * sure.length)]!;
        session.homes = [...new Set([...homes, session.holder])];
      }
    }
  }

  /** The next request of a session, by its key and by any stamp, as the pipeline locates it. */
  #requests(key: string, homes: readonly string[], view: ClusterView): readonly Located[] {
    const stamped = homes.map((beroute) => {
      const stamp = { bekey: key, beroute };
      return locateStamped(stamp, view) ?? locateFailover(stamp, view, false);
    });
    return [this.#begun(key, view), ...stamped];
  }

  #begun(key: string, view: ClusterView = this.#view): Located {
    const given: Key = { kind: 'key', digest: key, reason: 'rule' };
    return locateLeased(given, this.#leases.homeOf(key, view), view) ?? locateNew(given, view);
  }

  #members(): readonly AnnouncedMember[] {
    return names.map((name) =>
      moduleMember(name, this.#kind(name), this.#there.has(name) ? 'alive' : 'dead'),
    );
  }
}

describe('the next request of a session whose holder has died', () => {
  it('meets a copy, by its key and by any stamp, before all know of the death and after', (t) => {
    let [deaths, places] = [0, 0];
    for (let seed = 0; seed < 60; seed++) {
      const history = new History(seed);
      history.run();
      deaths += history.deaths;
      if (seed % kinds.length === 0) places += history.places / history.deaths;
    }
    t.diagnostic(
      `${deaths} deaths; ${(places / 20).toFixed(2)} copies each where instances are alike`,
    );
    assert.ok(deaths > 1_000);
  });

  it('finds who holds a key that was pinned or claimed elsewhere', () => {
    const members = names.map((name) => moduleMember(name));
    const view = viewOf('a', members, 0);
    const leases = new KeyOverrides();
    const key = digestOf('a room');
    const owner = view.ring.owner(key)!;
    const [pinned, holder] = names.filter((name) => name !== owner) as [string, string];
    leases.pin(new Map([[key, pinned]]));
    const places = new ReplicaPlacement(() => view, leases).of(key, [holder], [holder]);
    assert.ok(places.includes(pinned));
  });
});
