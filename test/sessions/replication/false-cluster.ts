import { Counters } from '../../../src/base/counters.ts';
import type {
  ReplicationMessage,
  ReplicationReply,
} from '../../../src/sessions/replication/messages.ts';
import { ReplicatedStore } from '../../../src/sessions/replication/replicated-store.ts';
import type { HeldSession } from '../../../src/sessions/replication/store.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { seededRandom } from '../../../src/testing/seeded-random.ts';
import { silentLog } from '../../support/silent-log.ts';

/** A connection that is held up for so long breaks. */
const silenceMs = 2_000;
/** Gossip is sure of a death after so long. */
const deathMs = { min: 2_500, max: 4_000 };
const newsMs = { min: 20, max: 400 };

/** One instance as a process: it may stand still, or die. */
export class FalseInstance {
  readonly name: string;
  readonly epoch: number;
  readonly keeper: ReplicatedStore;
  /** All sessions that it has ever held. */
  readonly held: HeldSession[] = [];
  readonly counters: Counters = new Counters();
  /** Start of the process of each instance that it believes to live. */
  believed: ReadonlyMap<string, number> = new Map();
  isDead = false;
  /** What is to happen when it goes on; undefined while it runs. */
  #backlog: (() => void)[] | undefined;

  constructor(name: string, epoch: number, cluster: FalseCluster) {
    this.name = name;
    this.epoch = epoch;
    const { clock } = cluster;
    this.keeper = new ReplicatedStore({
      self: name,
      epoch,
      counters: this.counters,
      placesOf: (key, homes, without) => placesOf(key, homes, without, [...this.believed.keys()]),
      seen: (other) => {
        const started = this.believed.get(other);
        const isLinked = cluster.isLinked(this, other);
        return started === undefined ? undefined : { epoch: started, isServing: true, isLinked };
      },
      log: silentLog,
      detourTo: () => 'none',
      hasLeft: () => cluster.isOrderly,
      send: (to, keeps, answered) => cluster.send(this, to, { from: name, epoch, keeps }, answered),
      now: () => clock.nowMs,
      originMs: 1_700_000_000_000,
      after: (delayMs, callback) => {
        const appointment = clock.after(delayMs, () => this.run(callback));
        return () => appointment.cancel();
      },
    });
    this.keeper.roles.start();
    this.keeper.attach({
      resumed: (session) => this.held.push(session),
      lost: () => undefined,
      merged: () => undefined,
      hasCall: () => false,
      isInUse: () => false,
    });
  }

  get isStill(): boolean {
    return this.#backlog !== undefined;
  }

  /** Does something in this process, when it can. */
  run(action: () => void): void {
    if (this.isDead) return;
    if (this.#backlog === undefined) action();
    else this.#backlog.push(action);
  }

  standStill(): void {
    this.#backlog = [];
  }

  goOn(): void {
    const backlog = this.#backlog ?? [];
    this.#backlog = undefined;
    for (const action of backlog) this.run(action);
  }
}

/** Messages from one instance to another: in order, and all that are under way are lost together. */
interface Lane {
  lastMs: number;
  readonly underWay: Set<() => void>;
}

/** Instances on a false network in virtual time. */
export class FalseCluster {
  readonly clock: Clock = new Clock();
  readonly random: () => number;
  readonly instances: Map<string, FalseInstance> = new Map<string, FalseInstance>();
  /** Holders that go have left, and not died. */
  isOrderly = false;
  /** Copies are acknowledged, but nobody keeps them. */
  isForgetful = false;
  /** Instances of another number are out of reach. */
  #sideOf: (name: string) => number = () => 0;
  readonly #lanes = new Map<string, Lane>();
  #epoch = 1;

  constructor(seed: number, names: readonly string[]) {
    this.random = seededRandom(seed);
    for (const name of names) this.start(name, false);
    for (const instance of this.living) this.#believe(instance);
  }

  get living(): readonly FalseInstance[] {
    return [...this.instances.values()].filter(({ isDead }) => !isDead);
  }

  /** Starts an instance, anew where there was one of the name. */
  start(name: string, isNews = true): FalseInstance {
    const instance = new FalseInstance(name, this.#epoch++, this);
    this.instances.set(name, instance);
    if (isNews) this.#spread(newsMs);
    return instance;
  }

  kill(instance: FalseInstance): void {
    instance.isDead = true;
    this.#breakAll(instance.name);
    this.#spread(deathMs);
  }

  standStill(instance: FalseInstance): void {
    instance.standStill();
    this.clock.after(silenceMs, () => {
      if (instance.isStill) this.#breakAll(instance.name);
    });
    this.#spread(deathMs);
  }

  goOn(instance: FalseInstance): void {
    instance.goOn();
    this.#spread(newsMs);
  }

  /** Puts instances on either side; all on side 0 are together again. */
  divide(sideOf: (name: string) => number): void {
    const isWhole = this.living.every(({ name }) => sideOf(name) === 0);
    this.#sideOf = sideOf;
    for (const { name } of this.living) if (sideOf(name) !== 0) this.#breakAll(name);
    this.#spread(isWhole ? newsMs : deathMs);
  }

  /** All that is under way between two instances is lost. */
  breakLink(one: string, other: string): void {
    for (const lane of [`${one} ${other}`, `${other} ${one}`]) {
      const { underWay } = this.#laneOf(lane);
      for (const lose of [...underWay]) lose();
    }
  }

  isLinked({ name }: FalseInstance, other: string): boolean {
    const there = this.instances.get(other);
    return there !== undefined && !there.isDead && this.#sideOf(name) === this.#sideOf(other);
  }

  send(
    from: FalseInstance,
    to: string,
    message: ReplicationMessage,
    answered: (answers: readonly ReplicationReply[] | undefined) => void,
  ): void {
    if (!this.isLinked(from, to)) return answered(undefined);
    const there = this.instances.get(to)!;
    const lane = this.#laneOf(`${from.name} ${to}`);
    const text = JSON.stringify(message);
    const settle = (answers: string | undefined): void => {
      if (!lane.underWay.delete(lose)) return;
      const parsed =
        answers === undefined ? undefined : (JSON.parse(answers) as readonly ReplicationReply[]);
      from.run(() => answered(parsed));
    };
    const lose = (): void => settle(undefined);
    lane.underWay.add(lose);
    lane.lastMs = Math.max(lane.lastMs, this.clock.nowMs + this.random() * 5);
    this.clock.at(lane.lastMs, () =>
      there.run(() => {
        // What was lost on its way does not come later.
        if (!lane.underWay.has(lose)) return;
        const received = JSON.parse(text) as ReplicationMessage;
        const answers = this.isForgetful
          ? received.keeps.map(() => ({ result: 'kept' }))
          : there.keeper.receive(received);
        const answer = JSON.stringify(answers);
        this.clock.after(this.random() * 5, () => settle(answer));
      }),
    );
  }

  /** A request of a session reaches the instance that the router of any living one chooses. */
  request(key: string, serve: (instance: FalseInstance, session: HeldSession) => void): void {
    const running = this.living.filter(({ isStill }) => !isStill);
    const ingress = running[Math.floor(this.random() * running.length)];
    if (ingress === undefined) return;
    const reached = [...ingress.believed.keys()].filter(
      (name) => name === ingress.name || this.isLinked(ingress, name),
    );
    const [to] = placesOf(key, [], [], reached);
    if (to !== undefined) this.#deliver(this.instances.get(to)!, key, 1, serve);
  }

  #deliver(
    instance: FalseInstance,
    key: string,
    hop: number,
    serve: (instance: FalseInstance, session: HeldSession) => void,
  ): void {
    instance.run(() => {
      const { keeper } = instance;
      const holder = hop < 2 ? keeper.holderOf(key) : undefined;
      if (holder !== undefined) {
        keeper.passedOn(key);
        this.clock.after(1, () => this.#deliver(this.instances.get(holder)!, key, hop + 1, serve));
        return;
      }
      const session = keeper.open(key);
      if (session === undefined) return;
      if (!instance.held.includes(session)) instance.held.push(session);
      serve(instance, session);
    });
  }

  #laneOf(name: string): Lane {
    const lane = this.#lanes.get(name) ?? { lastMs: 0, underWay: new Set() };
    this.#lanes.set(name, lane);
    return lane;
  }

  #breakAll(name: string): void {
    for (const other of this.instances.keys()) if (other !== name) this.breakLink(name, other);
  }

  /** Each instance hears at its own time how things are then. */
  #spread({ min, max }: { readonly min: number; readonly max: number }): void {
    for (const instance of this.living) {
      this.clock.after(min + this.random() * (max - min), () =>
        instance.run(() => this.#believe(instance)),
      );
    }
  }

  #believe(instance: FalseInstance): void {
    const seen = this.living.filter(
      (other) => other === instance || (!other.isStill && this.isLinked(instance, other.name)),
    );
    instance.believed = new Map(seen.map(({ name, epoch }) => [name, epoch]));
    instance.keeper.viewChanged();
  }
}

/** Where requests go by the key and by each home, now and without some of the instances. */
export function placesOf(
  key: string,
  homes: readonly string[],
  without: readonly string[],
  living: readonly string[],
): readonly string[] {
  const left = living.filter((name) => !without.includes(name)).sort(byHash(key));
  const now = [...living].sort(byHash(key));
  const places = [...left.slice(0, 1), ...now.slice(0, 1)];
  return [...new Set([...places, ...homes.filter((home) => living.includes(home))])].filter(
    (name) => !without.includes(name),
  );
}

function byHash(key: string): (one: string, other: string) => number {
  const rankOf = (name: string): number => {
    let hash = 7;
    for (const character of key + name) hash = (hash * 31 + character.charCodeAt(0)) % 65_521;
    return hash;
  };
  return (one, other) => rankOf(one) - rankOf(other);
}
