import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import { Entries } from '../../../src/sessions/replication/entries.ts';

const { removedMax } = sessionLimits;

describe('the entries of a session', () => {
  it('tell what has changed since a time, the removed ones, too', () => {
    const entries = new Entries();
    entries.set('a', '1', 100);
    entries.set('b', '2', 100);
    assert.equal(entries.set('b', '2', 200), false);
    entries.set('a', undefined, 50);
    assert.equal(entries.clock, 102);
    assert.deepEqual(entries.after(101), { since: 101, entries: [['a', 102, null]] });
    assert.deepEqual([entries.names(), entries.size, entries.characters], [['b'], 1, 2]);
  });

  it('give the same results with their index as with a scan', async () => {
    const step = fc.tuple(
      fc.constantFrom('v:', 't:'),
      fc.nat(40),
      fc.option(fc.string(), { freq: 3 }),
      fc.boolean(),
      fc.nat(50),
    );
    const property = fc.property(fc.array(step, { minLength: 150, maxLength: 200 }), (steps) => {
      const entries = new Entries();
      for (const [prefix, number, text, isMerged, age] of steps) {
        const clock = Math.max(1, entries.clock - age);
        if (isMerged) entries.merge([[`${prefix}${number}`, clock, text]]);
        else entries.set(`${prefix}${number}`, text ?? undefined, 0);
        assert.deepEqual(
          entries.after(clock).entries,
          entries.after(0).entries.filter((it) => it[1] > clock),
        );
        assert.deepEqual(
          [...entries.namesWith(prefix)],
          entries.names().filter((it) => it.startsWith(prefix)),
        );
      }
    });
    await fc.assert(property, { numRuns: 20 });
  });

  it('become one with those of another holder by the time of each change', () => {
    const [one, other] = [new Entries(), new Entries()];
    one.set('both', 'early', 100);
    other.set('both', 'late', 200);
    one.set('removed', 'x', 100);
    other.merge(one.after(0).entries.filter(([name]) => name === 'removed'));
    other.set('removed', undefined, 300);
    one.set('own', '1', 400);
    assert.deepEqual(one.beyond(other.after(0).entries, Infinity), [['own', 400, '1']]);
    assert.equal(one.merge(other.after(0).entries), true);
    assert.equal(one.merge(other.after(0).entries), false);
    assert.equal(one.get('both'), 'late');
    assert.deepEqual([...one.names()].sort(), ['both', 'own']);
  });

  it('keep the later change in a merge, even if the earlier text sorts after it', () => {
    const changes = [
      ['state', 100, 'ringing'],
      ['state', 200, 'answered'],
    ] as const;
    for (const order of [changes, changes.toReversed()]) {
      const entries = new Entries();
      for (const change of order) entries.merge([change]);
      assert.equal(entries.get('state'), 'answered');
    }
  });

  it('become the same everywhere where changes have one time', () => {
    const changes = [
      ['name', 100, 'a'],
      ['name', 100, null],
      ['name', 100, 'b'],
    ] as const;
    for (const order of [changes, changes.toReversed()]) {
      const entries = new Entries();
      for (const change of order) entries.merge([change]);
      assert.deepEqual(entries.after(0).entries, [['name', 100, null]]);
    }
  });

  it(`remember ${removedMax} removed ones, and tell the whole to who may have missed another`, () => {
    const [holder, copy] = [new Entries(), new Entries()];
    for (let at = 0; at <= removedMax; at++) holder.set(`entry-${at}`, 'x', 1_000);
    copy.merge(holder.after(0).entries);
    const acked = holder.clock;
    for (let at = 0; at < removedMax; at++) holder.set(`entry-${at}`, undefined, 2_000);
    assert.equal(holder.after(acked).since, acked);
    holder.set('stays', 'x', 2_000);
    holder.set(`entry-${removedMax}`, undefined, 2_000);
    const { since, entries } = holder.after(acked);
    assert.deepEqual([since, entries.length], [0, removedMax + 1]);
    copy.forget(entries, holder.forgottenTo);
    copy.merge(entries);
    assert.deepEqual(copy.names(), ['stays']);
  });

  it('do not come back from a holder that was away when all were removed', () => {
    const [holder, other] = [new Entries(), new Entries()];
    holder.set('early', '1', 100);
    holder.set('late', '2', 100);
    other.merge(holder.after(0).entries);
    other.set('new', '3', 500);
    holder.set('early', undefined, 200);
    holder.clear(300);
    other.merge(holder.beyond(other.after(0).entries, other.clock));
    assert.deepEqual(other.names(), ['new']);
  });
});
