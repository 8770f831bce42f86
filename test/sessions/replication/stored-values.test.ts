import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { readKeepFields } from '../../../src/sessions/replication/keep-field.ts';
import { StoredValues, type ValueOrigin } from '../../../src/sessions/replication/stored-values.ts';
import { lowerLimits } from '../../support/lower-limits.ts';
import { FalseCluster, type FalseInstance } from './false-cluster.ts';

const key = 'a key';

/** Instances with servers beside them. */
class Servers {
  readonly cluster: FalseCluster;
  readonly calls = new Set<string>();
  readonly #values: ReadonlyMap<string, StoredValues>;

  constructor(names: readonly string[] = ['a', 'b', 'c']) {
    this.cluster = new FalseCluster(1, names);
    const { clock, living } = this.cluster;
    const valuesOf = (instance: FalseInstance): StoredValues =>
      new StoredValues({
        store: instance.keeper,
        count: (reason) => instance.counters.count('sessions', reason),
        isActive: (callId) => this.calls.has(callId),
        now: () => clock.nowMs,
        after: (delayMs, callback) => void clock.after(delayMs, () => instance.run(callback)),
      });
    this.#values = new Map(living.map((instance) => [instance.name, valuesOf(instance)]));
  }

  at({ name }: FalseInstance): StoredValues {
    return this.#values.get(name)!;
  }

  /** Keeps what a server wrote. @returns how long its message waited */
  keep(instance: FalseInstance, ...fields: string[]): number {
    const { clock } = this.cluster;
    const { nowMs } = clock;
    let doneMs = NaN;
    this.at(instance).keep(key, fields, () => (doneMs = clock.nowMs));
    clock.run(1_000);
    return doneMs - nowMs;
  }

  /** Who has a copy and no more. */
  failoverTargetOf(holder: FalseInstance): FalseInstance {
    const failoverTarget = this.cluster.living.find(
      (other) => other !== holder && other.keeper.peek(key) !== undefined,
    );
    assert.ok(failoverTarget !== undefined, 'there is no copy');
    return failoverTarget;
  }
}

describe('the field of kept values', () => {
  const cases: readonly (readonly [string, ReturnType<typeof readKeepFields>])[] = [
    ['room=NDI', [['room', 'NDI']]],
    [
      'room=NDI, since=MTI,',
      [
        ['room', 'NDI'],
        ['since', 'MTI'],
      ],
    ],
    ['padded=YQ==', [['padded', 'YQ']]],
    ['gone=', [['gone', undefined]]],
    ['room=N D', [undefined]],
    ['room=a+b', [undefined]],
    ['=NDI', [undefined]],
    ['room', [undefined]],
    ['room=NDI\r\nVia: x', [undefined]],
  ];
  for (const [text, pairs] of cases) {
    it(`reads ${JSON.stringify(text)}`, () => assert.deepEqual(readKeepFields([text]), pairs));
  }
});

describe('what a server keeps in its session', () => {
  it('has its copy before the message goes, and is told to the next server, once', () => {
    const servers = new Servers();
    const [first] = servers.cluster.living;
    const waitedMs = servers.keep(first!, 'room=NDI', 'since=MTI, of=YQ');
    assert.ok(waitedMs > 0 && waitedMs < sessionLimits.keptMs);
    servers.keep(first!, 'of=');
    assert.equal(servers.at(first!).tell(key, 'its own request'), '');
    const failoverTarget = servers.failoverTargetOf(first!);
    servers.cluster.kill(first!);
    const next = servers.at(failoverTarget);
    const told = 'proxy-keep: room=NDI, since=MTI\r\n';
    assert.equal(next.tell(key, 'an ACK', false), told);
    assert.deepEqual(
      ['one', 'one', 'other', 'one'].map((request) => next.tell(key, request)),
      [told, told, '', told],
    );
    assert.equal(next.tell('another key', 'one'), '');
  });

  it('goes on where its requests go though its holder lives, and comes back with what is new', () => {
    const servers = new Servers();
    const [first] = servers.cluster.living;
    servers.keep(first!, 'room=NDI');
    const second = servers.failoverTargetOf(first!);
    assert.equal(servers.at(second).tell(key), 'proxy-keep: room=NDI\r\n');
    assert.equal(servers.at(second).tell(key), '');
    servers.keep(second, 'room=NDM');
    assert.equal(servers.at(first!).tell(key), 'proxy-keep: room=NDM\r\n');
  });

  it('is over when nothing is left, and after a long time without requests', () => {
    const servers = new Servers();
    const [first] = servers.cluster.living;
    const { keeper } = first!;
    servers.keep(first!, 'room=NDI');
    assert.equal(keeper.status.held, 1);
    servers.keep(first!, 'room=');
    assert.equal(keeper.status.held, 0);
    servers.keep(first!, 'room=NDI');
    servers.cluster.clock.run(applicationLimits.sessionIdleMs - 10_000);
    servers.at(first!).tell(key);
    servers.cluster.clock.run(applicationLimits.sessionIdleMs - 10_000);
    assert.equal(keeper.status.held, 1);
    servers.cluster.clock.run(20_000);
    assert.equal(keeper.status.held, 0);
  });

  /** A lone instance that has room for sixteen sessions. `keep` returns whether its value was stored. */
  function small(t: TestContext) {
    lowerLimits(t, sessionLimits, { sessionsMax: 16, newCookieMs: 0 });
    const servers = new Servers(['a']);
    const { keeper, counters } = servers.cluster.living[0]!;
    const values = servers.at(servers.cluster.living[0]!);
    const has = (name: string): boolean => keeper.find(name) !== undefined;
    const keep = (name: string, origin?: ValueOrigin): boolean => {
      let hasPassed = false;
      values.keep(name, ['room=NDI'], () => (hasPassed = true), origin);
      assert.ok(hasPassed);
      return has(name);
    };
    return { calls: servers.calls, values, counters, has, keep };
  }
  const sixteen = Array.from({ length: 16 }, (_, at) => `key-${at}`);

  it('stays at a full instance, which stores further values only for calls', (t) => {
    const { calls, counters, has, keep } = small(t);
    for (const name of sixteen) keep(name);
    assert.deepEqual([keep('another'), counters.get('sessions', 'full')], [false, 1]);
    calls.add('long');
    assert.ok(keep('long', { callId: 'long' }));
    assert.ok(sixteen.every((name) => keep(`short-${name}`, { callId: name })));
    assert.ok([...sixteen, 'long'].every(has));
  });

  it('is dropped for room only if its cookie never came back', (t) => {
    const { values, counters, has, keep } = small(t);
    keep('visitor', 'new-cookie');
    values.tell('visitor');
    assert.ok(sixteen.every((name) => keep(name, 'new-cookie')));
    assert.deepEqual([has('visitor'), has('key-0'), has('key-1')], [true, false, true]);
    assert.equal(counters.get('sessions', 'unclaimed'), 1);
  });

  it('is not kept without a key, or where it cannot be read, and the message goes at once', () => {
    const servers = new Servers();
    const [first] = servers.cluster.living;
    let done = 0;
    servers.at(first!).keep(undefined, ['room=NDI'], () => done++);
    assert.equal(done, 1);
    assert.equal(servers.keep(first!, 'a secret'), 0);
    const { counters, keeper } = first!;
    assert.equal(keeper.status.held, 0);
    assert.deepEqual(
      ['keyless', 'unreadable'].map((reason) => counters.get('sessions', reason)),
      [1, 1],
    );
  });

  it(`fits one field of ${sessionLimits.fieldCharactersMax} characters, on its way back, too`, () => {
    const servers = new Servers();
    const [first] = servers.cluster.living;
    const { counters, keeper } = first!;
    const half = 'x'.repeat(sessionLimits.fieldCharactersMax / 2 - 4);
    servers.keep(first!, `a=${half}`, `b=${half}`, 'c=x');
    assert.deepEqual(keeper.peek(key), ['k:a', 'k:b']);
    servers.keep(first!, `a=${half}x`, 'b=', 'c=x', `d=${'x'.repeat(5_000)}`);
    assert.deepEqual(keeper.peek(key), ['k:a', 'k:c']);
    assert.equal(counters.get('sessions', 'field-full'), 3);
    const entries = ['a', 'b', 'c'].map((name) => [`k:${name}`, 1, half] as const);
    const none = { homes: [], copies: [], since: 0, clock: 1, forgottenTo: 0 };
    const keep = { key: 'other', term: 1, ...none, entries };
    keeper.receive({ from: 'gone', epoch: 1, keeps: [keep] });
    assert.equal(servers.at(first!).tell('other'), `proxy-keep: a=${half}, b=${half}\r\n`);
    assert.equal(counters.get('sessions', 'field-full'), 4);
  });
});
