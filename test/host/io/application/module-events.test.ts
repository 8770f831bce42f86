import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { applicationLimits } from '../../../../src/sessions/module/limits.ts';
import { FarEnd } from '../../../sessions/module/far-end.ts';

const { eventReasonsMax, eventReasonCharactersMax, errorLogLinesMax } = applicationLimits;

describe('context.count', () => {
  it('gives only the first reasons their own series', async () => {
    const { context, bench } = await FarEnd.with({});
    for (let at = 0; at < eventReasonsMax + 2; at++) context.count(`reason-${at}`);
    context.count('reason-0');
    const counted = bench.counters.entries().get('module_events');
    assert.equal(counted.size, eventReasonsMax + 1);
    assert.deepEqual([counted.get('reason-0'), counted.get('reason-limit')], [2, 2]);
  });

  it('cuts a long reason, and leaves no half of a character', async () => {
    const { context, bench } = await FarEnd.with({});
    const start = 'x'.repeat(eventReasonCharactersMax - 1);
    context.count(`${start}😀`);
    context.count(`${start}𐀀`);
    assert.equal(bench.counters.get('module_events', `${start}\uFFFD`), 2);
  });
});

describe('context.report', () => {
  it('counts each error, and logs at a limited rate', async () => {
    const { context, bench } = await FarEnd.with({});
    for (let at = 0; at <= errorLogLinesMax; at++) context.report(new Error('no speech service'));
    assert.equal(bench.counters.get('module_errors', 'reported'), errorLogLinesMax + 1);
    assert.equal(bench.logs.length, errorLogLinesMax);
    assert.match(bench.logs[0], /the application reported an error: Error: no speech service/);
  });
});
