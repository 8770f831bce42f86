import assert from 'node:assert/strict';
import { it } from 'node:test';
import * as fc from 'fast-check';
import { bodyKeyLimits } from '../../../src/proxy/http-proxy/limits.ts';
import { HttpWindows } from '../../../src/proxy/overload/http-windows.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  httpClient,
  httpRequest,
  journeyOf,
  routed,
  stampLine,
} from '../../support/http-journeys.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

const view = clusterView('p1', {
  p1: 'ready',
  p2: 'ready',
  p3: 'ready',
  p4: 'ready',
  p5: 'ready',
  p6: 'draining',
});
const order = view.ring.successors(digestOf('hot'), 5);
const contextRoots = [
  { path: '/rooms', kind: 'web', hashBalanceFactor: 0 },
  { path: '/rooms/big', kind: 'web' },
] as const;

function start(hashBalanceFactor: number) {
  const windows = new HttpWindows(
    () => 0,
    () => view,
  );
  const { pipeline } = journeyOf({
    view,
    windows,
    routing: { hashBalanceFactor, contextRoots, affinityKeys: ['k'] },
  });
  const open = (target: string, headers = '') => {
    const instance = routed(pipeline, target, headers).candidates[0]!;
    windows.of(instance).connections++;
    return instance;
  };
  const used = (target: string, headers = '') => [
    ...new Set(Array.from({ length: 50 }, () => open(target, headers))),
  ];
  return { pipeline, windows, open, used };
}

it('keeps every instance within its bound', async () => {
  const keys = fc.array(fc.constantFrom('hot', 'hot', 'a', 'b'), { maxLength: 200, size: 'max' });
  await fc.assert(
    fc.property(fc.constantFrom(1, 1.25, 2), keys, (factor, all) => {
      const { open, windows } = start(factor);
      for (const [at, key] of all.entries())
        assert.ok(windows.of(open(`/?k=${key}`)).connections <= Math.ceil((factor * (at + 1)) / 5));
    }),
  );
});

it('lets the excess follow the ring no further than it must, past a failing instance', () => {
  assert.deepEqual(start(2).used('/?k=hot'), order.slice(0, 3));
  const { used, windows } = start(2);
  windows.of(order[1]!).enter(0);
  windows.of(order[1]!).isFailing = true;
  assert.deepEqual(used('/?k=hot'), [order[0], order[2]]);
});

it('moves no session, and no key where it is off', () => {
  assert.deepEqual(start(1.25).used('/?k=hot', stampLine(digestOf('login'), 'p6')), ['p6']);
  assert.deepEqual(start(1.25).used('/rooms/big?k=hot'), [order[0]]);
  assert.deepEqual(start(0).used('/?k=hot'), [order[0]]);
});

it('passes on no digest from which a lease could arise', () => {
  const { pipeline } = start(1.25);
  assert.equal(pipeline.envelope(routed(pipeline, '/?k=hot'), 'p1', false).keyDigest, '');
});

it('sends prompts with a common prefix to one instance', () => {
  const { pipeline } = start(1.25);
  const instances = (length: number) =>
    new Set(
      Array.from({ length: 10 }, (_, at) => {
        const route = pipeline.decide(
          { ...httpRequest('/'), bodyKey: `${'p'.repeat(length)}${at}` },
          httpClient,
        );
        return route.kind === 'route' && route.candidates[0];
      }),
    ).size;
  assert.equal(instances(bodyKeyLimits.prefixCharacters), 1);
  assert.ok(instances(bodyKeyLimits.prefixCharacters - 1) > 1);
});
