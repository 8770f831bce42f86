import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KeyOverrides } from '../../../src/cluster/affinity/key-overrides.ts';
import { OpenConnections } from '../../../src/cluster/affinity/open-connections.ts';
import { Counters } from '../../../src/base/counters.ts';
import { noDigest } from '../../../src/base/key-digest.ts';
import type { ClusterView } from '../../../src/cluster/view/index.ts';
import { digestInPool, tagOfPool } from '../../../src/protocol/ring/index.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { Clock } from '../../../src/testing/clock.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

/** Returns a view in which `a` drains and `b` is ready. Only the named instances are in the pool `tenant`. */
function viewWith(...members: readonly string[]): ClusterView {
  const view = clusterView('a', { a: 'draining', b: 'ready' });
  const instances = new Map(
    [...view.instances].map(([name, it]) => [
      name,
      members.includes(name) ? { ...it, pool: 'tenant' } : it,
    ]),
  );
  const pool = { name: 'tenant', instances: members, fallbacks: [], ring: view.ring, rings: [] };
  return { ...view, instances, pools: new Map([[tagOfPool('tenant'), pool]]) };
}

/** Opens 40 rooms at `a`, and returns the times at which the drain closes them. */
function drain(view: ClusterView, mayServeHttp = true): number[] {
  const [clock, closedMs] = [new Clock(), [] as number[]];
  const ignore = (): void => undefined;
  const connections = new OpenConnections({
    keyOverrides: new KeyOverrides(),
    view: () => view,
    clock,
    counters: new Counters(),
    config: { drainStreamsMs: 0, drainQuietMs: 60_000, drainTimeoutMs: 600_000 },
    isShuttingDown: () => false,
    mayServeHttp: () => mayServeHttp,
    roomChanged: ignore,
    roomEmptied: ignore,
    roomMoving: ignore,
  });
  for (let room = 0; room < 40; room++) {
    connections.opened({
      instance: 'a',
      digest: digestInPool(digestOf(`room-${room}`), 'tenant'),
      isSessionBound: false,
      failedOverFrom: undefined,
      close: () => void closedMs.push(clock.now()),
      cut: ignore,
    });
  }
  clock.run(120_000);
  return closedMs;
}

describe('A drain in a named pool', () => {
  it('closes the rooms one after another', () => {
    const closedMs = drain(viewWith('a', 'b'));
    assert.equal(closedMs.length, 40);
    assert.ok(new Set(closedMs).size >= 15, `${new Set(closedMs).size} different times`);
  });

  it("keeps the rooms of the pool's last HTTP server", () => {
    assert.deepEqual(drain(viewWith('a')), []);
    assert.deepEqual(drain(viewWith('a', 'b'), false), []);
  });
});

describe('A connection that has failed over', () => {
  it("follows its session's requests back when their instance recovers", () => {
    const up = clusterView('a', { a: 'ready', b: 'ready' });
    let view = up;
    const clock = new Clock();
    const ignore = (): void => undefined;
    const connections = new OpenConnections({
      ...{ clock, keyOverrides: new KeyOverrides(), counters: new Counters(), view: () => view },
      ...{ isShuttingDown: () => false, mayServeHttp: () => true },
      ...{ roomChanged: ignore, roomEmptied: ignore, roomMoving: ignore },
      config: { drainStreamsMs: 0, drainQuietMs: 0, drainTimeoutMs: 0 },
    });
    const closed: boolean[] = [];
    const place = { instance: 'b', digest: noDigest, failedOverFrom: 'a', cut: ignore };
    for (const isSessionBound of [true, false])
      connections.opened({
        ...place,
        isSessionBound,
        close: () => void closed.push(isSessionBound),
      });
    clock.run(10_000);
    view = {
      ...up,
      instances: new Map(up.instances).set('a', { ...up.instances.get('a')!, health: 'avoided' }),
    };
    clock.run(20_000);
    assert.equal(closed.length, 0);
    view = up;
    clock.run(30_000);
    assert.deepEqual(closed, [true]);
  });

  it('returns to the hold of another peer only when that server is no longer down', () => {
    const up = clusterView('a', { a: 'ready', b: 'ready' });
    const down = { ...up.instances.get('a')!, isHttpDown: true } as const;
    let view: ClusterView = { ...up, instances: new Map([...up.instances, ['a', down]]) };
    const [clock, keyOverrides, digest] = [new Clock(), new KeyOverrides(), digestOf('room')];
    const ignore = (): void => undefined;
    const connections = new OpenConnections({
      ...{ clock, keyOverrides, counters: new Counters(), view: () => view },
      ...{ isShuttingDown: () => false, mayServeHttp: () => true },
      ...{ roomChanged: ignore, roomEmptied: ignore, roomMoving: ignore },
      config: { drainStreamsMs: 0, drainQuietMs: 0, drainTimeoutMs: 0 },
    });
    const hold = { reporter: 'other', instance: 'a', basis: 'connections', sinceMs: 0 } as const;
    keyOverrides.holds.put(digest, hold, 0);
    let closes = 0;
    const place = { instance: 'b', digest, isSessionBound: false, failedOverFrom: 'a' };
    connections.opened({ ...place, close: () => void (closes += 1), cut: ignore });
    clock.run(60_000);
    assert.equal(closes, 0);
    view = up;
    connections.review(digest);
    assert.equal(closes, 1);
  });
});
