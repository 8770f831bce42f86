import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callPages } from '../../../src/host/admin/index.ts';
import { shapes } from '../../../src/host/admin/openapi/shapes.ts';
import { callQueryLimits } from '../../../src/cluster/calls/limits.ts';
import { callsSourceOf } from '../../../src/host/peer/admin.ts';
import { rulesOf, section } from '../../protocol/dcr/request.ts';
import { CallSite, vanish } from '../../sim/call-site.ts';

const rules = rulesOf(
  section('sip', '<header name="To" return="request.to.uri.user"><exist/></header>'),
);

/** Ten peers, so that most of them keep no calls. There are three calls to `lobby`, and two on a trunk to `desk`. */
function start() {
  const trunks = [{ name: 'acme', sources: ['203.0.113.1'] }];
  const site = new CallSite({ peers: 10, remoteServers: 2, rules, config: { trunks } });
  const carrier = site.site.client('gw', 'UDP', '203.0.113.1:5060');
  const lobby = site.place(3, () => site.phone.call('sip:lobby@example.com'));
  const desk = site.place(2, () => carrier.call('sip:desk@example.com'));
  const audited: string[] = [];
  const { core } = site.site.cluster.peer('p1');
  const routes = callPages(callsSourceOf(core), (line) => audited.push(line));
  const request = async (method: string, filters: Record<string, string> = {}) => {
    const query = new Map(Object.entries(filters));
    const access = { maySeeAll: true, mayChange: true, by: '::1' };
    const route = routes.find((each) => each.method === method)!;
    const answer = route.serve({ query, rest: '', ...access, body: () => Promise.resolve('') });
    site.run(callQueryLimits.replyMs);
    const { status, body } = await answer;
    const value: unknown = JSON.parse(body);
    return status === 200
      ? shapes.Calls.parse(value)
      : `${status} ${shapes.Fault.parse(value).error}`;
  };
  const count = async (method: string, filters?: Record<string, string>) => {
    const found = await request(method, filters);
    return typeof found === 'string' ? found : found.count;
  };
  return { site, lobby, desk, audited, request, count };
}

describe('/calls', () => {
  it('lists the calls of the cluster, an instance, a trunk, a routing key or a Call-ID, the oldest first', async () => {
    const { lobby, request, count } = start();
    const all = await request('GET');
    assert.ok(typeof all !== 'string');
    assert.deepEqual(
      all.calls.map(({ trunks, canBeAsked }) => `${trunks.join()} ${canBeAsked}`),
      [' true', ' true', ' true', 'acme true', 'acme true'],
    );
    const { instance } = all.calls[0]!;
    const there = all.calls.filter((call) => call.instance === instance);
    assert.equal(await count('GET', { instance }), there.length);
    assert.equal(await count('GET', { trunk: 'acme' }), 2);
    assert.equal(await count('GET', { key: 'lobby' }), 3);
    assert.equal(await count('GET', { key: 'lobby', trunk: 'acme' }), 0);
    assert.equal(await count('GET', { 'call-id': lobby[1]!.caller.callId }), 1);
  });

  it('checks only the selected calls, and forgets calls without ending them', async () => {
    const { site, lobby, desk, audited, count } = start();
    vanish([lobby[0]!, desk[0]!]);
    assert.equal(await count('POST', { trunk: 'acme' }), 2);
    assert.equal(site.counted, 4);
    assert.equal(await count('DELETE', { key: 'lobby' }), 3);
    assert.deepEqual([site.counted, lobby[1]!.callee.state], [1, 'established']);
    assert.deepEqual(audited, ['admin: 3 calls of {"key":"lobby"} forgotten by ::1']);
    assert.equal(site.counter('calls_corrected', 'operator'), 3);
  });

  it('counts all calls but lists only the oldest, and names a peer that does not reply', async () => {
    const { site, request } = start();
    site.place(callQueryLimits.listedMax);
    const { running } = site.site.cluster;
    const idle = running.findLast(
      ({ core }) => !core.tables.keeps('s1') && !core.tables.keeps('s2'),
    )!;
    idle.standStill();
    const found = await request('GET');
    assert.ok(typeof found !== 'string');
    assert.deepEqual(
      [found.count, found.calls.length, found.silentPeers],
      [callQueryLimits.listedMax + 5, callQueryLimits.listedMax, [idle.name]],
    );
  });

  it('names the cause if it rejects a request', async () => {
    const { site, count } = start();
    assert.match(`${await count('DELETE')}`, /^400 no call is forgotten without a filter/u);
    assert.match(`${await count('DELETE', { key: '' })}`, /^400 the filter "key" is unknown or/u);
    assert.match(`${await count('DELETE', { server: 's1' })}`, /^400 the filter "server"/u);
    assert.match(`${await count('GET', { instance: 's9' })}`, /^404 unknown instance "s9"/u);
    assert.match(`${await count('GET', { trunk: 'acne' })}`, /^404 unknown trunk .*: acme$/u);
    assert.equal(site.counted, 5);
  });
});
