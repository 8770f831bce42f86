import assert from 'node:assert/strict';
import { it } from 'node:test';
import { slownessOf, type JudgedLoad } from '../../../src/observability/status/judge-traffic.ts';
import { Tally, type TallyRow } from '../../../src/observability/status/tally.ts';

function loadOf(...rows: readonly TallyRow[]): JudgedLoad {
  const http = rows.reduce((sum, row) => sum.add(Tally.ofRow(row, [])), new Tally());
  const none = new Tally();
  return { tallies: { http, calls: none, sip: none, 'earlier-calls': none }, isThrottled: false };
}

const oneSecond = [100, 100, 100_000, 100];
const atOnce = [1_000, 1_000, 1_000, 0];

it('a server is not slow beside one that fails at once', () => {
  for (const status of [404, 429, 503]) {
    const broken = [...atOnce, status, 1_000];
    assert.equal(slownessOf(loadOf(oneSecond), loadOf(oneSecond, broken)), undefined);
    assert.equal(slownessOf(loadOf(oneSecond), loadOf(oneSecond, oneSecond, broken)), undefined);
  }
});

it('a server is slow beside a fast one that sends as many 404 responses', () => {
  const slow = [...oneSecond, 404, 100];
  assert.match(slownessOf(loadOf(slow), loadOf(slow, [...atOnce, 404, 1_000]))!, /against/);
});
