import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogIdentities, ringNames, users } from '../../bench/keys.ts';
import { report } from '../../bench/report.ts';
import type { ReportShape } from '../../bench/report.ts';
import { median, ofPairs, runRounds } from '../../bench/rounds.ts';
import type { Figures, Subject } from '../../bench/rounds.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { createRing } from '../../src/protocol/ring/index.ts';

function figures(rate: number, cpuUs = 1): Figures {
  return { rate, cpuUs, failed: 0, foreignCores: 0 };
}

/** A subject with a given rate in each round; a missing rate is a run that fails. */
function subject(name: string, rates: readonly (number | undefined)[], order?: string[]): Subject {
  const runs = rates.values();
  return {
    name,
    missing: undefined,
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

  it('compare inside a round, not across rounds', async () => {
    // The machine is ten times as fast in the second round, and the ratio is the same.
    const rounds = await runRounds([subject('a', [2, 20, 4]), subject('b', [1, 10, 2])], 3, silent);
    assert.deepEqual(
      ofPairs(rounds, 'a', 'b', (a, b) => a.rate / b.rate),
      [2, 2, 2],
    );
  });

  it('start what runs through all of them once, before the first', async () => {
    const order: string[] = [];
    const kept = {
      ...subject('a', [1, 1], order),
      start: () => Promise.resolve(void order.push('start')),
    };
    await runRounds([subject('b', [1, 1], order), kept], 2, silent);
    assert.deepEqual(order, ['start', 'b', 'a', 'b', 'a']);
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

describe('the report', () => {
  const shape: ReportShape = {
    unit: 'packet',
    bases: [['b', 'short']],
    goals: [
      { name: 'fast', subject: 'a', base: 'b', figure: (a, b) => a.rate / b.rate, atLeast: 1.5 },
      { name: 'cheap', subject: 'a', base: 'b', figure: (a, b) => a.rate / b.rate, atMost: 1.5 },
      { name: 'other', subject: 'c', base: 'b', figure: (c, b) => c.rate / b.rate, atLeast: 1 },
    ],
  };

  it('says of each goal whether it was met', async () => {
    const subjects: Subject[] = [
      subject('a', [20_000]),
      subject('b', [10_000]),
      { ...subject('c', []), missing: 'not installed' },
    ];
    const text = report(subjects, await runRounds(subjects, 1, silent), shape);
    const cells = text
      .split('\n')
      .map((line) => line.split('|').map((cell) => cell.trim()))
      .filter((line) => line.length > 2);
    const row = (name: string): readonly string[] => cells.find((line) => line[1] === name) ?? [];
    assert.deepEqual(row('a').slice(2, 8), ['20,000', '1.0', '2.00', '1.00', '0', '1']);
    assert.equal(row('c')[2], 'not installed');
    assert.deepEqual(row('fast').slice(2, 5), ['2.00', '≥ 1.5', 'met']);
    assert.deepEqual(row('cheap').slice(2, 5), ['2.00', '≤ 1.5', 'missed']);
    assert.equal(row('other')[4], 'not measured');
  });

  it('gives the latency that a subject adds to the same round without a proxy', () => {
    const round = (proxyUs: number, directUs: number): Map<string, Figures> =>
      new Map([
        ['a', { ...figures(1), p99Us: proxyUs }],
        ['b', { ...figures(1), p99Us: directUs }],
      ]);
    const rounds = [round(600, 100), round(2_300, 300), round(1_050, 50)];
    const text = report([subject('a', [])], rounds, { ...shape, goals: [], latencyBase: 'b' });
    assert.match(text, /\| 1\.00 \(0\.50–2\.00\) +\| 0 +\| 3 +\|/u);
  });

  it('gives the lowest and the highest ratio of several rounds with the median', async () => {
    const subjects = [subject('a', [10, 30, 12]), subject('b', [10, 10, 10])];
    const text = report(subjects, await runRounds(subjects, 3, silent), shape);
    assert.match(text, /\| fast +\| 1\.20 \(1\.00–3\.00\) \|/u);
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
