import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  Availability,
  type AvailabilityOptions,
} from '../../../src/cluster/availability/availability.ts';
import { healthLimits } from '../../../src/cluster/availability/limits.ts';
import { clusterView, suspected } from '../../support/pipeline-parts.ts';

function optionsWith(overrides: Partial<AvailabilityOptions> = {}): AvailabilityOptions {
  return {
    instance: 'a',
    checkSipServer: () => undefined,
    isHttpEjected: () => false,
    isHttpDraining: () => false,
    isFull: () => false,
    hasHarmfulDifference: () => false,
    view: () => clusterView('a', { a: 'ready', b: 'ready' }),
    changed: () => undefined,
    clock: { now: () => 0, schedule: () => () => undefined },
    ...overrides,
  };
}

describe('Availability', () => {
  it('reports no cause by default', () => {
    const availability = new Availability(optionsWith());
    assert.equal(availability.check('a'), undefined);
    assert.equal(availability.localHealth('a'), 'up');
  });

  for (const [cause, overrides] of [
    ['http-ejected', { isHttpEjected: () => true }],
    ['http-draining', { isHttpDraining: () => true }],
    ['calls-max', { isFull: () => true }],
    ['config-differs', { hasHarmfulDifference: () => true }],
  ] as const) {
    it(`avoids an instance with the cause ${cause}`, () => {
      const availability = new Availability(optionsWith(overrides));
      assert.deepEqual(availability.check('a'), { health: 'avoided', cause });
      assert.equal(availability.localHealth('a'), 'avoided');
    });
  }

  it('applies a harmful configuration difference only to the own instance', () => {
    const availability = new Availability(optionsWith({ hasHarmfulDifference: () => true }));
    assert.equal(availability.check('b'), undefined);
  });

  it('reports the worst state', () => {
    const gone = { health: 'gone', cause: 'returned-request' } as const;
    const view = clusterView('a', { a: 'ready' }, { unavailable: new Map([['a', gone]]) });
    const availability = new Availability(optionsWith({ isFull: () => true, view: () => view }));
    assert.deepEqual(availability.check('a'), gone);
  });

  it('does not publish the causes of the view, which would then never end', () => {
    const view = clusterView('a', { a: 'ready' }, { unavailable: suspected('a') });
    const availability = new Availability(optionsWith({ view: () => view }));
    assert.equal(availability.check('a')?.cause, 'suspected');
    assert.equal(availability.localHealth('a'), 'up');
  });

  it('ticks its sources until it is stopped', () => {
    const events: unknown[] = [];
    let fire = (): void => undefined;
    const schedule = (atMs: number, callback: () => void): (() => void) => {
      fire = callback;
      events.push(atMs);
      return () => void events.push('cancelled');
    };
    const availability = new Availability(optionsWith({ clock: { now: () => 0, schedule } }), [
      { check: () => undefined, tick: () => void events.push('tick') },
    ]);
    fire();
    availability.stop();
    assert.deepEqual(events, [0, healthLimits.tickMs, 'tick', 'cancelled']);
  });
});
