import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { RejectionLog } from '../../../../src/observability/status/checks/rejections.ts';
import { overviewLimits } from '../../../../src/observability/status/limits.ts';

it('reports a rejection for the period of the overview, and then forgets it', () => {
  const { longWindowMs, sampleMs } = overviewLimits;
  const counters = new Counters();
  const log = new RejectionLog(counters, 0);
  counters.count('http_overload_rejections', 'owner-full', 3);
  for (let atMs: number = sampleMs; atMs <= longWindowMs; atMs += sampleMs) log.sample(atMs);
  assert.deepEqual(log.report().rejections, { 'http-session-queue': 3 });
  log.sample(longWindowMs + sampleMs);
  assert.deepEqual(log.report().rejections, {});
});
