import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import type {
  ReplicationItem,
  ReplicationReply,
} from '../../../src/sessions/replication/messages.ts';
import { ReplicatedStore } from '../../../src/sessions/replication/replicated-store.ts';
import type { HeldSession, SessionOwner } from '../../../src/sessions/replication/store.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { FalseCluster, type FalseInstance } from './false-cluster.ts';
import { silentLog } from '../../support/silent-log.ts';

/** How another instance answers; undefined: not at all. */
type Answer = ((keep: ReplicationItem) => ReplicationReply) | undefined;

const kept = (): ReplicationReply => ({ result: 'kept' });

/** One keeper among others that only answer. */
class Alone {
  readonly clock = new Clock();
  readonly counters = new Counters();
  readonly keeper: ReplicatedStore;
  /** Keys of each message, and its receiver. */
  readonly sent: (readonly [to: string, keys: readonly string[]])[] = [];
  underWayMost = 0;
  /** How long it has stood still. */
  stoodMs = 0;

  constructor(others: Readonly<Record<string, Answer>>) {
    let underWay = 0;
    this.keeper = new ReplicatedStore({
      ...{ self: 'self', epoch: 1, originMs: 1_000_000, counters: this.counters },
      placesOf: (_key, _homes, without) =>
        Object.keys(others)
          .filter((name) => !without.includes(name))
          .slice(0, 1),
      seen: (name) => (name === 'gone' ? undefined : { epoch: 1, isServing: true, isLinked: true }),
      log: silentLog,
      detourTo: () => 'none',
      hasLeft: () => true,
      send: (to, keeps, answered) => {
        this.sent.push([to, keeps.map(({ key }) => key)]);
        this.underWayMost = Math.max(this.underWayMost, ++underWay);
        const answer = others[to];
        if (answer === undefined) return;
        this.clock.after(1, () => {
          underWay--;
          answered(keeps.map(answer));
        });
      },
      now: () => this.clock.nowMs + this.stoodMs,
      after: (delayMs, callback) => {
        const appointment = this.clock.after(delayMs, callback);
        return () => appointment.cancel();
      },
    });
  }

  /** How long it takes until what was set has its copies, as far as it has them at all. */
  waitedMs(session: HeldSession): number {
    const { nowMs } = this.clock;
    let keptMs = -1;
    this.keeper.whenReplicated(session, () => (keptMs = this.clock.nowMs));
    this.clock.run(1_000);
    return keptMs - nowMs;
  }
}

/** A session of another instance, as it tells it. */
function told(key: string, entries: ReplicationItem['entries'] = []): ReplicationItem {
  const none = { homes: ['gone'], copies: ['self'] };
  return { key, term: 1, ...none, since: 0, clock: 1, forgottenTo: 0, entries };
}

describe('a session', () => {
  const { nameCharactersMax, textCharactersMax, entriesMax, sessionCharactersMax } = sessionLimits;

  it('takes no names and texts above the limits, and keeps what it had', () => {
    const { keeper, counters } = new Alone({});
    const session = keeper.open('key')!;
    session.set('n'.repeat(nameCharactersMax), 't'.repeat(textCharactersMax));
    assert.throws(() => {
      session.set('n'.repeat(nameCharactersMax + 1), 't');
    }, RangeError);
    assert.throws(() => {
      session.set('name', 't'.repeat(textCharactersMax + 1));
    }, RangeError);
    assert.equal([...session.names()].length, 1);
    assert.equal(counters.get('sessions', 'too-large'), 2);
  });

  it(`has at most ${entriesMax} entries of one kind`, () => {
    const session = new Alone({}).keeper.open('key')!;
    for (let at = 0; at < entriesMax; at++) session.set(`entry-${at}`, 'x');
    assert.throws(() => {
      session.set('entry-more', 'x');
    }, RangeError);
    session.set('entry-0', 'other');
    session.set('entry-0', undefined);
    session.set('entry-more', 'x');
  });

  it(`has at most ${sessionCharactersMax} characters`, () => {
    const session = new Alone({}).keeper.open('key')!;
    const text = 't'.repeat(textCharactersMax - 10);
    const fitting = sessionCharactersMax / textCharactersMax;
    for (let at = 0; at < fitting; at++) session.set(String(at).padStart(10), text);
    assert.throws(() => {
      session.set('another', '');
    }, RangeError);
  });

  it('does nothing in the name of an instance that has lost it', () => {
    const { keeper, counters } = new Alone({});
    const session = keeper.open('key')!;
    session.set('name', 'own');
    keeper.receive({ from: 'other', epoch: 1, keeps: [{ ...told('key'), term: 2 }] });
    session.set('name', 'late');
    assert.deepEqual([session.isHeld, session.get('name')], [false, 'own']);
    assert.equal(counters.get('sessions', 'set-late'), 1);
  });
});

describe('an instance', () => {
  const sessionsMax = 200;
  const { tombstonesMax } = sessionLimits;

  it('holds at most sessionsMax sessions, and has room again when one is over', (t) => {
    lowerLimits(t, sessionLimits, { sessionsMax });
    const { keeper, counters } = new Alone({});
    for (let at = 0; at < sessionsMax; at++) keeper.open(`key-${at}`);
    assert.equal(keeper.open('another'), undefined);
    assert.equal(counters.get('sessions', 'full'), 1);
    keeper.release(keeper.find('key-0')!);
    assert.ok(keeper.open('another') !== undefined);
    assert.equal(keeper.status.held, sessionsMax);
  });

  it('starts no session at charactersMax, and lets the others grow into a reserve and shrink', (t) => {
    lowerLimits(t, sessionLimits, { charactersMax: 3_200 });
    const { keeper, counters } = new Alone({});
    const session = keeper.open('key')!;
    session.set('a', 't'.repeat(3_199));
    assert.equal(keeper.open('another'), undefined);
    session.set('b', 't'.repeat(99));
    assert.throws(() => {
      session.set('c', '');
    }, /its limit of 3200 characters/);
    session.set('b', 'u'.repeat(99));
    session.set('b', 'u');
    session.set('a', undefined);
    assert.ok(keeper.open('another') !== undefined);
    assert.equal(counters.get('sessions', 'characters-full'), 2);
  });

  it('has a reserve for the values of calls and a further one for dialogs, also after a failover', (t) => {
    lowerLimits(t, sessionLimits, { sessionsMax });
    const { keeper, clock } = new Alone({});
    const nothing = (): void => undefined;
    const isUsed = (): boolean => true;
    keeper.attach({
      resumed: nothing,
      lost: nothing,
      merged: nothing,
      hasCall: isUsed,
      isInUse: isUsed,
    });
    const keeps = Array.from({ length: sessionsMax }, (_, at) => told(`key-${at}`));
    keeper.receive({ from: 'gone', epoch: 1, keeps });
    keeper.viewChanged();
    clock.run(1_000);
    assert.equal(keeper.status.held, sessionsMax);
    const admitted = (['value', 'call', 'dialog'] as const).map(
      (use) => keeps.filter((_, at) => keeper.open(`${use}-${at}`, use)).length,
    );
    assert.deepEqual(admitted, [0, 25, 25]);
  });

  it('stores replicas up to a limit, urgent ones up to a higher one, and all their updates', (t) => {
    lowerLimits(t, sessionLimits, { sessionsMax });
    const { keeper, counters } = new Alone({});
    const keeps = Array.from({ length: 2 * sessionsMax }, (_, at) => told(`key-${at}`));
    const stored = (more: Partial<ReplicationItem>): number =>
      keeper
        .receive({ from: 'other', epoch: 1, keeps: keeps.map((it) => ({ ...it, ...more })) })
        .filter(({ result }) => result === 'kept').length;
    assert.deepEqual([stored({}), keeper.open('own')], [300, undefined]);
    assert.equal(counters.get('sessions', 'copies-full'), 100);
    assert.deepEqual([stored({ isUrgent: true }), stored({})], [350, 350]);
  });

  it(`remembers ${tombstonesMax} sessions that are over`, () => {
    const { keeper, counters } = new Alone({});
    for (let at = 0; at <= tombstonesMax; at++) keeper.release(keeper.open(`key-${at}`)!);
    assert.deepEqual([keeper.peek('key-0'), keeper.peek('key-1')], [undefined, []]);
    assert.equal(counters.get('sessions', 'forgotten'), 1);
  });

  it(`remembers ${sessionLimits.homesMax} homes of a session`, () => {
    const { keeper } = new Alone({});
    const homes = Array.from({ length: sessionLimits.homesMax + 1 }, (_, at) => `home-${at}`);
    const keep = { ...told('key'), homes };
    const answers = keeper.receive({ from: 'other', epoch: 1, keeps: [keep, keep] });
    assert.deepEqual(answers[1], { result: 'kept', homes: [], copies: [], entries: [] });
  });
});

describe('copies', () => {
  it('are waited for once where somebody does not answer: the next one has them then', () => {
    const alone = new Alone({ silent: undefined, other: kept });
    const session = alone.keeper.open('key')!;
    session.set('name', '1');
    assert.ok(alone.waitedMs(session) <= sessionLimits.keptMs);
    session.set('name', '2');
    assert.equal(alone.waitedMs(session), 1);
    assert.deepEqual([...new Set(alone.sent.map(([to]) => to))], ['silent', 'other']);
    assert.equal(alone.counters.get('sessions', 'passed-over'), 1);
  });

  it('stand elsewhere where one has no room', () => {
    const alone = new Alone({ full: () => ({ result: 'full' }), other: kept });
    const session = alone.keeper.open('key')!;
    session.set('name', '1');
    assert.equal(alone.waitedMs(session), 2);
    assert.equal(alone.keeper.status.uncopied, 0);
  });

  it('are updated at a full instance, which is offered few of the rejected ones again', () => {
    const alone = new Alone({ full: ({ key }) => (key === 'old' ? kept() : { result: 'full' }) });
    const session = alone.keeper.open('old')!;
    const text = 't'.repeat(sessionLimits.textCharactersMax);
    for (let at = 0; at < 500; at++) alone.keeper.open(`key-${at}`)!.set('name', text);
    alone.clock.run(1_500);
    alone.sent.length = 0;
    session.set('name', '1');
    assert.equal(alone.waitedMs(session), 1);
    const offered = alone.sent.flatMap(([, keys]) => keys).length;
    assert.ok(offered > 1 && offered < 100, `${offered} sessions were sent`);
  });

  it(`are waited for ${sessionLimits.keptMs} ms where nobody can have them`, () => {
    const alone = new Alone({ one: undefined, two: undefined, three: undefined });
    const session = alone.keeper.open('key')!;
    session.set('name', '1');
    assert.equal(alone.waitedMs(session), sessionLimits.keptMs);
    assert.equal(alone.counters.get('sessions', 'late'), 1);
    assert.equal(alone.keeper.status.uncopied, 1);
  });

  it(`are asked whether their holder still is one, for ${sessionLimits.sureMs} ms at most`, () => {
    const others: Record<string, Answer> = { other: kept };
    const alone = new Alone(others);
    alone.keeper.roles.start();
    const session = alone.keeper.open('key')!;
    session.set('name', '1');
    alone.clock.run(1_000);
    const heard: (readonly [isHeld: boolean, afterMs: number])[] = [];
    for (const answer of [kept, undefined]) {
      others['other'] = answer;
      alone.keeper.whenSure(session, (isHeld) => assert.ok(isHeld, 'nothing has happened'));
      alone.stoodMs += sessionLimits.stillMs;
      const { nowMs } = alone.clock;
      alone.keeper.whenSure(session, (isHeld) => heard.push([isHeld, alone.clock.nowMs - nowMs]));
      alone.clock.run(2 * sessionLimits.sureMs);
    }
    assert.deepEqual(heard, [
      [true, 1],
      [true, sessionLimits.sureMs],
    ]);
    assert.equal(alone.counters.get('sessions', 'unsure'), 1);
  });

  it('go in few messages, which are not too long', () => {
    const { messagesMax, messageCharactersMax, textCharactersMax } = sessionLimits;
    const alone = new Alone({ other: kept });
    const text = 't'.repeat(textCharactersMax);
    const count = (messageCharactersMax / textCharactersMax) * (messagesMax + 2);
    for (let at = 0; at < count; at++) alone.keeper.open(`key-${at}`)!.set('name', text);
    alone.clock.run(100);
    assert.equal(alone.underWayMost, messagesMax);
    assert.equal(alone.sent.length, messagesMax + 2);
    assert.equal(new Set(alone.sent.flatMap(([, keys]) => keys)).size, count);
    assert.equal(alone.keeper.status.uncopied, 0);
  });

  it('are looked at in portions', () => {
    const { batchSessions, batchPauseMs } = sessionLimits;
    const others: Record<string, Answer> = { other: kept };
    const alone = new Alone(others);
    const count = 3 * batchSessions;
    for (let at = 0; at < count; at++) alone.keeper.open(`key-${at}`)!.set('name', 'x');
    alone.clock.run(1_000);
    delete others['other'];
    others['next'] = kept;
    alone.keeper.viewChanged();
    assert.equal(alone.keeper.status.uncopied, count);
    alone.clock.run(2 * batchPauseMs - 1);
    assert.equal(alone.keeper.status.uncopied, batchSessions);
    alone.clock.run(1_000);
    assert.equal(alone.keeper.status.uncopied, 0);
  });
});

/** Who holds a session. */
function holderOf(cluster: FalseCluster, key: string): FalseInstance | undefined {
  return cluster.living.find(({ held }) => held.some((one) => one.isHeld && one.key === key));
}

function begin(cluster: FalseCluster, key: string): HeldSession {
  const [first] = cluster.living;
  const session = first!.keeper.open(key)!;
  first!.held.push(session);
  session.set('name', 'x');
  cluster.clock.run(100);
  return session;
}

describe('a session whose holders die', () => {
  const names = ['a', 'b', 'c', 'd', 'e'];

  it('keeps its entries', () => {
    const cluster = new FalseCluster(1, names);
    begin(cluster, 'key');
    for (let death = 1; death < names.length; death++) {
      cluster.kill(holderOf(cluster, 'key')!);
      cluster.clock.run(5_000);
    }
    assert.equal(holderOf(cluster, 'key')?.keeper.find('key')?.get('name'), 'x');
  });

  it('is promoted at the next failover target if the first one does not promote it', () => {
    const alone = new Alone({});
    const keep = { ...told('key', [['name', 1, 'x']]), copies: ['silent', 'self'] };
    const resumed: number[] = [];
    const nothing = (): void => undefined;
    const owner: SessionOwner = {
      ...{ lost: nothing, merged: nothing, hasCall: () => false, isInUse: () => false },
      resumed: () => resumed.push(alone.clock.nowMs),
    };
    alone.keeper.attach(owner);
    alone.keeper.receive({ from: 'gone', epoch: 1, keeps: [keep] });
    alone.keeper.viewChanged();
    alone.clock.run(10_000);
    assert.deepEqual(resumed, [sessionLimits.promotionDelayMs]);
  });
});

it('a session that is dropped for room survives at an instance that has taken it over', (t) => {
  lowerLimits(t, sessionLimits, { sessionsMax: 1, newCookieMs: 0 });
  const cluster = new FalseCluster(1, ['a', 'b']);
  const [former, successor] = cluster.living;
  former!.keeper.open('key', 'new-cookie')!.set('name', 'x', 'new-cookie');
  cluster.clock.run(100);
  const session = successor!.keeper.open('key')!;
  successor!.keeper.claim('key');
  assert.ok(former!.keeper.open('another') !== undefined);
  cluster.clock.run(5_000);
  assert.equal(former!.counters.get('sessions', 'unclaimed'), 1);
  assert.deepEqual([session.isHeld, session.get('name')], [true, 'x']);
});

describe('a session that is released', () => {
  it('is over everywhere, and nobody takes it up', () => {
    const cluster = new FalseCluster(2, ['a', 'b', 'c']);
    const session = begin(cluster, 'key');
    const [holder] = cluster.living;
    holder!.keeper.release(session);
    assert.deepEqual([session.isHeld, [...session.names()]], [false, []]);
    cluster.clock.run(100);
    cluster.kill(holder!);
    cluster.clock.run(10_000);
    assert.equal(holderOf(cluster, 'key'), undefined);
    const left = cluster.living.flatMap(({ keeper }) => keeper.peek('key') ?? []);
    assert.deepEqual(left, []);
  });
});
