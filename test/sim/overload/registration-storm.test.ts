import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { admissionQueueLimits } from '../../../src/proxy/overload/limits.ts';
import { LoadedSite, type Attempt, type Layout } from './loaded-site.ts';

/** Returns a site whose calls need half of the capacity, and the calls of the next 10 s. */
function busy(layout: Layout): { site: LoadedSite; calls: Attempt[] } {
  const site = new LoadedSite(layout);
  site.offerCalls(0.5, 2_000);
  site.run(2_000);
  return { site, calls: site.offerCalls(0.5, 10_000) };
}

const statusesOf = (calls: readonly Attempt[]) => new Set(calls.map(({ call }) => call.status));

describe('a registration storm', () => {
  it('of ten times the capacity fails no call, and delays only those of its first seconds', () => {
    const { site, calls } = busy({ peers: 3, remoteServers: 0, callsPerSecond: 10 });
    const startMs = site.nowMs;
    site.offerRegistrations(10, 7_000);
    site.run(12_000);
    const late = calls.filter((it) => it.startMs > startMs + 3_000 && it.setupMs > 1_000);
    assert.deepEqual([statusesOf(calls), late.length], [new Set([200]), 0]);
  });

  it('that fills the admission queue leaves room for calls', () => {
    const { site, calls } = busy({ peers: 1, remoteServers: 1, callsPerSecond: 10, phones: 1 });
    site.offerRegistrations(5, 1_000);
    site.run(600);
    const phone = site.site.client('office', 'TCP');
    for (let at = 0; at < 2 * admissionQueueLimits.requestsMax; at++)
      phone.register(`desk${at}`, () => undefined);
    site.run(100);
    const own = Array.from({ length: 20 }, () => phone.call('sip:callee@example.com'));
    site.run(4_000);
    assert.ok(site.count('sip_admission_queue', 'full') > 0);
    const statuses = [...statusesOf(calls), ...own.map(({ status }) => status)];
    assert.ok(!statuses.includes(503));
  });
});
