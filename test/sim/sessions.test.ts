import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { seedsBySuite } from '../support/suite.ts';
import { runSessions } from './sessions.ts';

const seeds = seedsBySuite({ full: 10, release: 400 });
const perTest = 100;
/** Runs in which nobody dies. */
const disturbed = 100;

describe('calls through a module whose instances die between any two hops', () => {
  for (let from = 0; from < seeds.length; from += perTest) {
    const some = seeds.slice(from, from + perTest);
    it(`seeds ${some[0] ?? ''} to ${some.at(-1) ?? ''}`, async (t) => {
      const sums = { confirmed: 0, orphaned: 0, lost: 0 };
      const failed: string[] = [];
      for (const seed of some) {
        const { description, faults, ...counts } = await runSessions(seed);
        for (const name of ['confirmed', 'orphaned', 'lost'] as const) sums[name] += counts[name];
        if (faults.length === 0) continue;
        failed.push(
          `SAILRING_SEED=${seed}: ${description}\n${faults.length} faults:\n${faults[0]!}`,
        );
      }
      const { confirmed, orphaned, lost } = sums;
      t.diagnostic(
        `${confirmed} calls were answered, ${orphaned} of them survived their instance; ${lost} were lost while they rang`,
      );
      assert.equal(failed.length, 0, `${failed.length} seeds failed\n${failed.join('\n\n')}`);
      assert.ok(seeds.length === 1 || orphaned > some.length / 2, 'hardly an instance had a call');
    });
  }

  it('end once, and as they should, when an instance stands still for half a minute', async (t) => {
    let confirmed = 0;
    for (const seed of seeds.slice(0, disturbed)) {
      const result = await runSessions(seed, { disturbance: 'stand-still' });
      const { description, faults } = result;
      assert.equal(faults.length, 0, `SAILRING_SEED=${seed}: ${description}\n${faults[0]}`);
      confirmed += result.confirmed;
    }
    t.diagnostic(`${confirmed} calls were answered`);
  });

  it('end well in a partition of a minute, but for one in fifty', async (t) => {
    const sums = { confirmed: 0, wronged: 0 };
    for (const seed of seeds.slice(0, disturbed)) {
      const result = await runSessions(seed, { disturbance: 'partition' });
      assert.deepEqual(result.faults, [], `SAILRING_SEED=${seed}`);
      sums.confirmed += result.confirmed;
      sums.wronged += result.wronged;
    }
    t.diagnostic(`${sums.confirmed} calls were answered, ${sums.wronged} did not end well`);
    assert.ok(seeds.length === 1 || sums.wronged < sums.confirmed / 50);
  });

  it('leave no replica behind that has rejected its removal after a partition', async () => {
    // With this seed, the order reaches a replica of the other side's primary, which then loses the conflict.
    assert.deepEqual((await runSessions(50, { disturbance: 'partition' })).faults, []);
  });

  it('end if the other side of a partition rejects a call that the module has just answered', async () => {
    // With this seed, the 200 is lost, and the ACK of the other side's 500 reaches the module.
    assert.deepEqual((await runSessions(74, { disturbance: 'partition' })).faults, []);
  });

  it('are cut where nobody keeps the copies', async () => {
    let cut = 0;
    for (let seed = 1; seed <= 20; seed++) {
      const { wronged } = await runSessions(seed, { isForgetful: true });
      if (wronged > 0) cut++;
    }
    assert.ok(cut > 5, `only ${cut} of 20`);
  });
});
