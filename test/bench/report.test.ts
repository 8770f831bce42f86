import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogIdentities, ringNames, users } from '../../bench/keys.ts';
import { median, runRounds } from '../../bench/rounds.ts';
import type { Figures, Subject } from '../../bench/rounds.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { createRing } from '../../src/protocol/ring/index.ts';

function figures(rate: number, cpuUs = 1): Figures {
  return { done: rate, rate, cpuUs, failed: 0, foreignCores: 0 };
}

/** A subject with a given rate in each round; a missing rate is a run that fails. */
function subject(name: string, rates: readonly (number | undefined)[], order?: string[]): Subject {
  const runs = rates.values();
  return {
    name,
    measure: () => {
      order?.push(name);
      const rate = runs.next().value;
      return rate === undefined
        ? Promise.reject(new Error('down'))
        : Promise.resolve(figures(rate));
    },
  };
}

const silent = (): void => undefined;

describe('rounds of measurements', () => {
  it('take all subjects in turn, again and again', async () => {
    const order: string[] = [];
    await runRounds([subject('a', [1, 1], order), subject('b', [1, 1], order)], 2, silent);
    assert.deepEqual(order, ['a', 'b', 'a', 'b']);
  });

  it('leave a failed run out of its round and tell why', async () => {
    const lines: string[] = [];
    const rounds = await runRounds([subject('a', [undefined, 5])], 2, (line) => lines.push(line));
    assert.deepEqual(
      rounds.map((round) => round.get('a')?.rate),
      [undefined, 5],
    );
    assert.match(lines.join('\n'), /round 1: a: Error: down/);
  });

  it('have a median of odd, even and no figures', () => {
    assert.equal(median([9, 1, 5]), 5);
    assert.equal(median([4, 2]), 3);
    assert.ok(Number.isNaN(median([])));
  });
});

describe('keys of the load', () => {
  const ring = createRing([
    { name: 'entry', weight: 1 },
    { name: 'owner', weight: 1 },
  ]);

  it('all belong to one peer, in a ring of 20 too, and their number is in the Call-ID', () => {
    const lines = dialogIdentities(200).trimEnd().split('\n');
    assert.equal(new Set(lines).size, 200);
    const largest = createRing(ringNames.map((name) => ({ name, weight: 1 })));
    lines.forEach((line, index) => {
      const [callId = ''] = line.split(' ');
      assert.equal(Number.parseInt(callId, 16), index);
      for (const each of [ring, largest]) assert.equal(each.owner(digestOf(callId)), 'owner');
    });
  });

  it('of users too', () => {
    const names = users().trimEnd().split('\n');
    assert.ok(names.length > 1_000);
    assert.ok(names.every((name) => ring.owner(digestOf(name)) === 'owner'));
  });
});
