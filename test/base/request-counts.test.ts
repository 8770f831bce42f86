import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Histogram, secondsBounds } from '../../src/base/histogram.ts';
import { RequestCounts } from '../../src/base/request-counts.ts';
import { openRequestLimits } from '../../src/base/limits.ts';
import { transactionLimits } from '../../src/protocol/sip/limits.ts';

interface Transaction {
  readonly topVia: { readonly sentBy: string; readonly branch: string | undefined };
  readonly callId: string;
  readonly method: string;
}

function transaction(branch: string | undefined, method = 'INVITE', callId = 'c'): Transaction {
  return { topVia: { sentBy: '198.51.100.7:5070', branch }, callId, method };
}

class Counts extends RequestCounts {
  answer({ topVia, callId, method }: Transaction, status: number, nowMs: number): boolean {
    return this.answered(topVia, { callId, cseqMethod: method, status }, nowMs);
  }

  /** What was counted, as `method status: number`. */
  seen(instance: string, nowMs = 0): Record<string, number> {
    const { sip } = this.shown([instance], nowMs).get(instance)!;
    const rows = [...sip].flatMap(([method, { counts }]) =>
      [...counts].map((count, at) => [`${method} ${at}xx`, count] as const),
    );
    return Object.fromEntries(rows.filter(([, count]) => count > 0));
  }
}

describe('requests by their answer', () => {
  it('are counted once, whatever is sent again', () => {
    const counts = new Counts();
    const invite = transaction('z9hG4bK1');
    counts.delivering(invite, 'b', 100);
    counts.delivering(invite, 'b', 600);
    assert.equal(counts.answer(invite, 486, 1_100), true);
    assert.equal(counts.answer(invite, 486, 1_200), false);
    counts.delivering(invite, 'b', 1_300);
    assert.equal(counts.answer(invite, 486, 1_400), false);
    assert.deepEqual(counts.seen('b'), { 'INVITE 4xx': 1 });
    const { inviteTimes } = counts.of('b');
    assert.deepEqual([inviteTimes.counts[secondsBounds.indexOf(1)], inviteTimes.seconds], [1, 1]);
  });

  it('belong to the instance that was asked last', () => {
    const counts = new Counts();
    counts.delivering(transaction('z9hG4bK1'), 'a', 0);
    counts.delivering(transaction('z9hG4bK1'), 'b', 5);
    counts.answer(transaction('z9hG4bK1'), 200, 10);
    assert.deepEqual([counts.seen('b'), counts.seen('a')], [{ 'INVITE 2xx': 1 }, {}]);
  });

  it('are told apart by branch, client and method, and by Call-ID for clients without a branch', () => {
    const counts = new Counts();
    const other = transaction('z9hG4bK1');
    const all = [
      transaction('z9hG4bK1'),
      transaction('z9hG4bK1', 'CANCEL'),
      transaction('z9hG4bK2', 'FOO'),
      { ...other, topVia: { ...other.topVia, sentBy: '198.51.100.8:5070' } },
      transaction(undefined, 'BYE', '1'),
      transaction(undefined, 'BYE', '2'),
    ];
    for (const each of all) counts.delivering(each, 'b', 0);
    for (const each of all) assert.equal(counts.answer(each, 200, 0), true);
    const expected = { 'INVITE 2xx': 2, 'CANCEL 2xx': 1, 'other 2xx': 1, 'BYE 2xx': 2 };
    assert.deepEqual(counts.seen('b'), expected);
  });

  it('have none when it has not come in time, which for a call that rings is long', () => {
    const counts = new Counts();
    counts.delivering(transaction('z9hG4bK1'), 'b', 0);
    counts.delivering(transaction('z9hG4bK2', 'BYE'), 'b', 0);
    const { timeoutMs, inviteTimeoutMs } = transactionLimits;
    assert.deepEqual(counts.seen('b', timeoutMs - 1), {});
    assert.deepEqual(counts.seen('b', timeoutMs), { 'BYE 0xx': 1 });
    assert.deepEqual(counts.seen('b', inviteTimeoutMs), { 'BYE 0xx': 1, 'INVITE 0xx': 1 });
  });

  it('are refused by nobody where no instance was asked', () => {
    const counts = new Counts();
    counts.rejected(transaction('z9hG4bK1', 'REGISTER'), 503, 0);
    counts.delivering(transaction('z9hG4bK2'), 'b', 0);
    counts.rejected(transaction('z9hG4bK2'), 500, 0);
    assert.deepEqual(counts.seen('b'), { 'INVITE 5xx': 1 });
    assert.deepEqual(counts.seen('none'), { 'REGISTER 5xx': 1 });
  });

  it('count once if the peer also rejects their retransmissions', () => {
    const counts = new Counts();
    for (const branch of ['z9hG4bK1', 'z9hG4bK2', 'z9hG4bK1'])
      counts.rejected(transaction(branch), 503, 0);
    assert.deepEqual(counts.seen('none'), { 'INVITE 5xx': 2 });
  });

  it('are left out above the limit, and that is counted', () => {
    const counts = new Counts();
    const { openMax } = openRequestLimits;
    for (let n = 0; n < 2 * openMax; n++) counts.delivering(transaction(`z9hG4bK${n}`), 'b', 0);
    assert.ok(counts.uncounted >= openMax);
    const { inviteTimeoutMs } = transactionLimits;
    assert.deepEqual(counts.seen('b', inviteTimeoutMs), {
      'INVITE 0xx': 2 * openMax - counts.uncounted,
    });
  });

  it('of HTTP count as 5xx where the status is none', () => {
    const { http } = new RequestCounts().of('b');
    http.get('GET')!.count(999, 1);
    assert.equal(http.get('GET')!.counts[5], 1);
  });

  it('are forgotten with their instance', () => {
    const counts = new Counts();
    counts.rejected(transaction('z9hG4bK1'), 503, 0);
    counts.of('gone');
    assert.deepEqual([...counts.shown(['b'], 0).keys()].sort(), ['b', 'none']);
    assert.deepEqual(counts.seen('none'), { 'INVITE 5xx': 1 });
  });
});

describe('a histogram', () => {
  it('counts a bound as part of its step, and what is above all of them', () => {
    const histogram = new Histogram();
    for (const seconds of [0, 0.001, 0.0011, 180, 181]) histogram.add(seconds);
    const last = secondsBounds.length;
    const { counts } = histogram;
    assert.deepEqual([counts[0], counts[1], counts[last - 1], counts[last]], [2, 1, 1, 1]);
  });
});
