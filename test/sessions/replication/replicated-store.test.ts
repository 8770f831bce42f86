import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { HeldSession } from '../../../src/sessions/replication/store.ts';
import { FalseCluster, type FalseInstance } from './false-cluster.ts';

const names = ['a', 'b', 'c', 'd', 'e'];
const keys = ['one', 'two', 'three', 'four'];
const busyMs = 40_000;
const quietMs = 25_000;
/** So long after something went wrong, another fault may hit what is not safe again. */
const calmMs = 9_000;

/** Applications that write into sessions while instances die, return, stand still and lose each other. */
class Story {
  readonly cluster: FalseCluster;
  /** Names of entries whose copies were there, by session. */
  readonly kept = new Map<string, Set<string>>(keys.map((key) => [key, new Set()]));
  /** The same of entries that were removed. */
  readonly removed = new Map<string, Set<string>>(keys.map((key) => [key, new Set()]));
  readonly faults: string[] = [];
  /** Entries that a death might have taken, had there been no copies. */
  atStake = 0;
  /** What instances that had stood still heard of their sessions. */
  readonly asked = { sure: 0, lost: 0 };
  #written = 0;
  #disturbedMs = -Infinity;

  constructor(seed: number, isForgetful: boolean) {
    this.cluster = new FalseCluster(seed, names.slice(0, 3 + (seed % 3)));
    this.cluster.isForgetful = isForgetful;
    // Sessions whose holders die one after another are ended, which is another story.
    this.cluster.isOrderly = true;
  }

  run(): this {
    const { clock, random } = this.cluster;
    for (let at = 0; at < 60; at++) clock.after(random() * busyMs, () => this.#write());
    for (let at = 0; at < 4; at++) clock.after(random() * busyMs, () => this.#disturb());
    clock.run(busyMs);
    this.cluster.divide(() => 0);
    for (const instance of this.cluster.living) {
      if (instance.isStill) this.#goOn(instance);
    }
    clock.run(quietMs);
    this.#check();
    return this;
  }

  #write(): void {
    const { random } = this.cluster;
    const key = keys[Math.floor(random() * keys.length)]!;
    const kept = this.kept.get(key)!;
    const [former] = kept;
    const name = `entry-${this.#written++}`;
    this.cluster.request(key, (instance, session) => {
      if (former !== undefined && session.get(former) !== undefined && random() < 0.3) {
        kept.delete(former);
        session.set(former, undefined);
        instance.keeper.whenReplicated(session, () => this.removed.get(key)!.add(former));
      }
      session.set(name, `"${instance.name}"`);
      instance.keeper.whenReplicated(session, () => kept.add(name));
    });
  }

  /** Whoever stood still asks before it does anything. */
  #goOn(instance: FalseInstance): void {
    const held = instance.held.filter(({ isHeld }) => isHeld);
    this.cluster.goOn(instance);
    for (const session of held) {
      instance.keeper.whenSure(session, (isHeld) => {
        const others = this.cluster.living.filter(
          (other) => other !== instance && instance.believed.get(other.name) === other.epoch,
        );
        // Nobody can know of what was begun twice out of each other's sight, and had no copies yet.
        const isTwice = others.some((other) => hasTakenUp(other, session));
        if (isHeld && isTwice) this.faults.push(`${instance.name} is sure of ${session.key}`);
        this.asked[isHeld ? 'sure' : 'lost']++;
      });
    }
  }

  #disturb(): void {
    const { living, random, clock } = this.cluster;
    const running = living.filter(({ isStill }) => !isStill);
    const instance = running[Math.floor(random() * running.length)]!;
    const chance = random();
    if (chance < 0.5 && running.length > 1) this.#kill(instance);
    else if (chance < 0.7 && running.length > 1) {
      this.cluster.standStill(instance);
      clock.after(random() * 10_000, () => {
        if (instance.isStill && !instance.isDead) this.#goOn(instance);
      });
    } else if (chance < 0.85) {
      this.cluster.divide((name) => (name < instance.name ? 1 : 0));
      clock.after(random() * 12_000, () => this.cluster.divide(() => 0));
      this.#disturbedMs = clock.nowMs + 12_000;
    } else {
      this.cluster.breakLink(instance.name, running[0]!.name);
    }
    this.#disturbedMs = Math.max(this.#disturbedMs, clock.nowMs);
  }

  #kill(instance: FalseInstance): void {
    const { clock, living, random } = this.cluster;
    const isCalm =
      clock.nowMs - this.#disturbedMs > calmMs &&
      living.every(({ keeper }) => keeper.status.uncopied === 0);
    this.cluster.kill(instance);
    if (!isCalm) for (const removed of this.removed.values()) removed.clear();
    for (const [key, kept] of this.kept) {
      for (const name of kept) {
        if (instance.held.some((held) => held.isHeld && held.get(name) !== undefined))
          this.atStake++;
        if (this.cluster.living.some((other) => hasEntry(other, key, name))) continue;
        if (isCalm) this.faults.push(`${instance.name} alone had ${name} of ${key}`);
        kept.delete(name);
      }
    }
    if (random() < 0.7) {
      clock.after(random() * 8_000, () => {
        if (instance.isDead) this.cluster.start(instance.name);
      });
    }
  }

  #check(): void {
    const { living } = this.cluster;
    for (const [key, kept] of this.kept) {
      const held = living.flatMap((each) =>
        each.held.filter((one) => one.isHeld && one.key === key),
      );
      const [session] = held;
      if (held.length > 1) this.faults.push(`${held.length} instances hold ${key}`);
      if (session === undefined && kept.size > 0) this.faults.push(`nobody holds ${key}`);
      const lost = [...kept].filter((name) => session?.get(name) === undefined);
      if (session !== undefined && lost.length > 0) this.faults.push(`${key} lacks ${lost.join()}`);
      const back = [...this.removed.get(key)!].filter((name) => session?.get(name) !== undefined);
      if (back.length > 0) this.faults.push(`${key} has ${back.join()} again`);
    }
    for (const { name, keeper } of living) {
      const { uncopied } = keeper.status;
      for (const key of keys) {
        const holder = living.find(({ held }) => held.some((one) => one.isHeld && one.key === key));
        const isStray = (keeper.whereIs(key) ?? holder?.name) !== holder?.name;
        if (isStray) this.faults.push(`${name} has an old copy of ${key}`);
      }
      if (uncopied > 0 && living.length > 1) this.faults.push(`${name} has ${uncopied} uncopied`);
    }
  }
}

function hasTakenUp({ held }: FalseInstance, session: HeldSession): boolean {
  const names = [...session.names()];
  return held.some(
    (other) =>
      other.isHeld &&
      other.key === session.key &&
      names.some((name) => other.get(name) !== undefined),
  );
}

/** Whether anything of an entry is there, in a session or a copy. */
function hasEntry({ keeper }: FalseInstance, key: string, name: string): boolean {
  return keeper.peek(key)?.includes(name) === true;
}

const only = Number(process.env['SAILRING_SEED'] ?? 0);
const seeds = only > 0 ? [only] : Array.from({ length: 1_000 }, (_, at) => at + 1);

describe('sessions of instances that die, return, stand still and lose each other', () => {
  it('are held by one instance each, with all that had its copies', (t) => {
    let atStake = 0;
    const asked = { sure: 0, lost: 0 };
    for (const seed of seeds) {
      const story = new Story(seed, false).run();
      assert.deepEqual(story.faults, [], `SAILRING_SEED=${seed}`);
      atStake += story.atStake;
      asked.sure += story.asked.sure;
      asked.lost += story.asked.lost;
    }
    t.diagnostic(`${atStake} entries survived the death of their holder`);
    t.diagnostic(`${asked.sure} sessions outlived a stand-still, ${asked.lost} went elsewhere`);
    assert.ok(only > 0 || Math.min(atStake, asked.sure, asked.lost) > 100);
  });

  it('are lost where nobody keeps the copies', () => {
    const stories = seeds.slice(0, 50).map((seed) => new Story(seed, true).run());
    assert.ok(stories.some(({ faults }) => faults.some((fault) => fault.includes('alone had'))));
  });
});
