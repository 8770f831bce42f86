import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rulesOf } from '../tenants.ts';
import { LoadedSite, type Attempt, type Layout, type ServerModel } from './loaded-site.ts';

type Behaviour = NonNullable<ServerModel['behaviour']>;

const sip = { failover: { budget: true } };
const remote: Layout = { peers: 1, remoteServers: 3, callsPerSecond: 50, config: { sip } };
const byCallee = rulesOf(`<user-centric-rules><sip-rules>
  <header name="To" return="request.to.uri.user"><exist/></header>
</sip-rules></user-centric-rules>`);
const outside = 'sip:+15550100@example.com';

/** The servers accept inside calls, and pass on the 503 of their carrier for all others. */
const congested =
  (rejectionHeaders: string[] = []): Behaviour =>
  (request) =>
    /sip:(?:\+|112@)/u.test(request.first('to'))
      ? { rejection: 503, rejectionHeaders, delayMs: 300 }
      : { ringMs: 0 };

const challenging =
  (behaviour: Behaviour): Behaviour =>
  (request, server) =>
    request.first('authorization') === ''
      ? { rejection: 401, rejectionHeaders: [], omitsTrying: true }
      : behaviour(request, server);

/** Returns the number of servers that each call has reached. */
function dials({ site }: LoadedSite, calls: readonly Attempt[]): number[] {
  const received = [...site.servers.values()].flatMap((server) => server.received);
  return calls.map(({ call }) => received.filter((one) => one.callId === call.callId).length);
}

function assertAnswered(calls: readonly Attempt[]): void {
  assert.deepEqual(new Set(calls.map(({ call }) => call.status)), new Set([200]));
}

function callCarrier(keys: object, callee = outside, headers: string[] = []) {
  const site = new LoadedSite({ ...remote, config: { sip: keys } });
  site.setServers({ behaviour: congested(headers) });
  site.offerCalls(0.2, 1_000);
  site.run(1_000);
  const calls = site.offerCalls(0.02, 8_000, callee);
  site.run(10_000);
  const withheld = (reason: string): number => site.count('sip_retries_withheld', reason);
  return { dialled: dials(site, calls), withheld };
}

/** Returns the number of servers that each call has reached, if each has a routing key of its own. */
function callNumbers(keys: object, behaviour: Behaviour, forMs = 8_000): number[] {
  const site = new LoadedSite({ ...remote, config: { sip: keys } }, byCallee);
  site.setServers({ behaviour });
  site.run(10_000);
  const calls = Array.from({ length: forMs / 250 }, (_, at) => {
    const offered = site.offerCalls(0.08, 250, `sip:+155501${at}@example.com`);
    site.run(250);
    return offered;
  });
  site.run(2_000);
  return dials(site, calls.flat());
}

describe('sip.failover.budget', () => {
  it('stops the retries for a callee that two working servers have rejected', () => {
    const { dialled, withheld } = callCarrier(sip);
    assert.deepEqual([dialled[0], ...new Set(dialled.slice(4))], [2, 1]);
    assert.equal(withheld('callee'), dialled.length);
  });

  it('runs out, but does not blame the callee, if the rejections have a Retry-After', () => {
    const { dialled, withheld } = callCarrier(sip, outside, ['Retry-After: 30']);
    assert.ok(dialled.reduce((sum, count) => sum + count) < 1.4 * dialled.length);
    assert.ok(withheld('budget') > 0);
    assert.equal(withheld('callee'), 0);
  });

  it('by default, spares the carrier the further copies of calls with a routing key', () => {
    const meanWith = (keys: object): number => {
      const dialled = callNumbers(keys, congested(), 3_000);
      return dialled.reduce((sum, count) => sum + count) / dialled.length;
    };
    assert.ok(meanWith({}) < 1.5);
    assert.ok(meanWith({ failover: { budget: false } }) > 2.5);
  });

  it('by default, lets every call leave a server that rejects it at once', () => {
    const dialled = callNumbers({}, () => ({ rejection: 503 }), 1_500);
    assert.deepEqual(new Set(dialled), new Set([3]));
  });

  it('is off for calls without a routing key unless the file turns it on', () => {
    for (const keys of [{}, { failover: { budget: false } }])
      assert.deepEqual(new Set(callCarrier(keys).dialled), new Set([3]));
  });

  it('does not apply to emergency calls', () => {
    const { dialled } = callCarrier({ ...sip, emergencyNumbers: ['112'] }, 'sip:112@example.com');
    assert.deepEqual(new Set(dialled), new Set([3]));
  });

  it('does not take a challenge for a successful retry', () => {
    const site = new LoadedSite({ ...remote, peers: 3, remoteServers: 0, callsPerSecond: 25 });
    site.setServers({ behaviour: challenging(congested(['Retry-After: 30'])) });
    site.announceOverload(['p2']);
    site.offerCalls(0.1, 12_000);
    const calls = site.offerCalls(0.1, 12_000, outside);
    site.run(14_000);
    assert.ok(site.count('sip_failovers', 'rejected') < calls.length / 2);
  });

  it('lasts while retries succeed after a challenge', () => {
    const site = new LoadedSite({ ...remote, callsPerSecond: 25 });
    const behaviour: Behaviour = (_, server) =>
      server === 's1-app' && site.nowMs % 2_000 < 1_000 ? { rejection: 503 } : { ringMs: 0 };
    site.setServers({ behaviour: challenging(behaviour) });
    site.challengesMax = 2;
    const calls = site.offerCalls(0.1, 20_000);
    site.run(22_000);
    assert.ok(site.count('sip_failovers', 'rejected') > 10);
    assertAnswered(calls);
  });

  it('is separate for each pool', () => {
    const list = ['a', 'a', 'b', 'b'].map((pool, at) => ({
      name: `s${at + 1}`,
      sip: `10.0.2.${at + 1}:5080`,
      pool,
    }));
    const rules = rulesOf(`<user-centric-rules><sip-pools>
      <request-uri return="constant.a"><match>@a[.]example</match></request-uri>
      <request-uri return="constant.b"><match>@b[.]example</match></request-uri>
    </sip-pools></user-centric-rules>`);
    const config = { sip, instances: { list } };
    const site = new LoadedSite({ ...remote, remoteServers: 4, callsPerSecond: 25, config }, rules);
    site.setServers({
      behaviour: (request, server) =>
        server === 's3-app' && site.nowMs % 2_000 < 500
          ? { rejection: 503 }
          : congested(['Retry-After: 30'])(request, server),
    });
    site.offerCalls(0.03, 15_000, 'sip:inside@a.example');
    site.offerCalls(0.1, 15_000, 'sip:+15550100@a.example');
    const calls = site.offerCalls(0.03, 15_000, 'sip:hotline@b.example');
    site.run(16_000);
    assert.ok(site.count('sip_retries_withheld', 'budget') > 0);
    assertAnswered(calls);
  });
});
