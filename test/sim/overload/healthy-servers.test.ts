import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { ownLoadLimits } from '../../../src/proxy/overload/limits.ts';
import type { Behaviour } from '../site/strict-agent.ts';
import type { TextMessage } from '../site/text-message.ts';
import { LoadedSite, type Attempt, type Layout } from './loaded-site.ts';
import { rulesByCallee } from './scenarios.ts';
import { SlowEventLoop } from './slow-event-loop.ts';

const remote: Layout = { peers: 3, remoteServers: 2, callsPerSecond: 50 };
const sidecars: Layout = { peers: 3, remoteServers: 0, callsPerSecond: 50 };
const unharmed = { lostByes: 0, ringingTwice: 0, rejectedButRang: 0, defects: [] };

const failures = (attempts: readonly Attempt[]) =>
  attempts.filter(({ call }) => call.status !== 200).length;

const attemptsAtServers = ({ site }: LoadedSite, { call }: Attempt) =>
  [...site.servers.values()].flatMap(({ received }) =>
    received.filter((it) => it.callId === call.callId),
  ).length;

function assertAllServed(site: LoadedSite): void {
  assert.deepEqual(site.finish(), unharmed);
  assert.ok(site.attempts.length > 20);
  assert.equal(failures(site.attempts), 0);
}

describe('servers that can serve every call', () => {
  for (const [name, layout] of Object.entries({
    'one peer': { ...remote, peers: 1 },
    'one source and routing keys': { ...remote, phones: 1 },
    'a peer for each datagram': { ...remote, spread: 'random' },
    TCP: { ...remote, transport: 'TCP' },
  } as const)) {
    it(`get a burst of six seconds of work, with ${name}`, () => {
      const site = new LoadedSite(
        { ...layout, callsPerSecond: 25 },
        name.includes('keys') ? rulesByCallee() : undefined,
      );
      site.offerCalls(0.1, 12_000);
      site.run(2_000);
      site.offerCalls(4, 1_500);
      assertAllServed(site);
      assert.ok(site.count('sip_admission_queue', 'waited') > 50);
    });
  }

  it('get the CANCEL of a call that also waits at another peer, and no late copy of its INVITE', () => {
    const site = new LoadedSite({ ...remote, spread: 'random' });
    site.setServers({ behaviour: () => ({}) });
    const [cancelled, late] = [new Set<string>(), [] as string[]];
    for (const server of site.site.servers.values()) {
      server.admits = (message) => {
        const callId = message.first('call-id');
        if (message.method === 'ACK') cancelled.add(callId);
        if (message.method === 'INVITE' && cancelled.has(callId)) late.push(callId);
        return true;
      };
    }
    site.offerCalls(0.1, 2_000);
    site.run(2_000);
    site.offerCalls(4, 1_500);
    site.run(1_500);
    for (const { call } of site.attempts) call.cancel();
    site.finish();
    const ringing = [...site.site.servers.values()].flatMap(({ received }) =>
      received.filter(({ state }) => state === 'ringing'),
    );
    assert.ok(site.count('sip_admission_queue', 'waited') > 100);
    assert.deepEqual([ringing.length, late.length], [0, 0]);
  });

  it('get a burst of registrations', () => {
    const site = new LoadedSite(remote);
    site.offerCalls(0.1, 8_000);
    site.run(2_000);
    site.offerRegistrations(3, 1_500);
    assertAllServed(site);
    assert.deepEqual(new Set(site.registrations.map(({ status }) => status)), new Set([200]));
  });

  it('get all calls at 85 % load, although random arrivals queue', () => {
    const site = new LoadedSite({ ...remote, callsPerSecond: 10 }, rulesByCallee());
    site.offerCalls(0.85, 90_000);
    site.run(90_000);
    assertAllServed(site);
  });

  for (const delayMs of [1_300, 3_000]) {
    it(`get all calls when their lookups slow to ${delayMs} ms before any response`, () => {
      const site = new LoadedSite(remote, rulesByCallee());
      // No call is answered within the test's first minute, so no BYE shows that the servers have no queue.
      site.setServers({ behaviour: () => ({ omitsTrying: true, ringMs: 30_000 }) });
      site.offerCalls(0.1, 25_000);
      site.run(5_000);
      site.setServers({ behaviour: () => ({ omitsTrying: true, delayMs, ringMs: 30_000 }) });
      site.run(25_000);
      assertAllServed(site);
      assert.equal(site.count('sip_upstream', 'silent'), 0);
    });
  }

  it('appear in the overview only when the overload lasts and calls are rejected', () => {
    const site = new LoadedSite({ ...remote, callsPerSecond: 10 });
    const rejections = () =>
      site.site.cluster.running.reduce(
        (sum, { core }) =>
          sum +
          (core.monitor.report({ hasHistory: false, hasEvents: false }).rejections?.[
            'sip-window'
          ] ?? 0),
        0,
      );
    site.offerCalls(3, 10_000);
    site.run(4_000);
    assert.equal(rejections(), 0);
    site.run(20_000);
    assert.ok(rejections() > 100);
    assert.equal(rejections(), site.count('sip_refusals', 'window-full'));
  });

  it('get every call at once with `sip.overload.windows: false`', () => {
    const site = new LoadedSite({ ...remote, config: { sip: { overload: { windows: false } } } });
    site.offerCalls(0.1, 2_000);
    site.run(2_000);
    site.offerCalls(3, 8_000);
    site.run(9_000);
    assert.equal(
      site.count('sip_admission_queue', 'waited') + site.count('sip_refusals', 'window-full'),
      0,
    );
  });
});

describe('servers that pass on the 503 of a congested carrier', () => {
  const congested = (rejectionHeaders: string[], omitsTrying = false) => ({
    behaviour: (request: TextMessage): Behaviour =>
      request.first('to').includes('sip:+')
        ? { rejection: 503, rejectionHeaders, omitsTrying, delayMs: 300 }
        : { ringMs: 0 },
  });

  for (const [name, model] of Object.entries({
    'with a cause': congested(['Reason: Q.850;cause=34']),
    'with no header': congested([]),
    'with Retry-After': congested(['Retry-After: 30']),
    'without 100 Trying': congested([], true),
    'with Retry-After and without 100 Trying': congested(['Retry-After: 30'], true),
  })) {
    for (const layout of [{ ...remote, remoteServers: 3 }, sidecars]) {
      it(`keep all other calls: ${name}, ${layout.remoteServers} remote servers`, () => {
        const site = new LoadedSite(layout);
        site.setServers(model);
        const inside = site.offerCalls(0.05, 60_000);
        for (let at = 0; at < 100; at++)
          site.offerCalls(0.0005, 60_000, `sip:+1555${at}@example.com`);
        site.run(60_000);
        assert.deepEqual(site.finish(), unharmed);
        assert.equal(failures(inside), 0);
        assert.deepEqual(
          [site.count('sip_upstream', 'status'), site.count('sip_admission_queue', 'waited')],
          [0, 0],
        );
      });
    }
  }

  for (const [failover, attempts] of [
    [{}, 3],
    [{ attemptsMax: 2 }, 2],
    [{ attemptsMax: 1 }, 1],
    [{ statuses: [], responseMs: 2_500 }, 1],
  ] as const) {
    it(`stay in service, and ${attempts} dial the only callee with ${JSON.stringify(failover)}`, () => {
      const config = { sip: { failover } };
      const site = new LoadedSite({ ...remote, remoteServers: 3, peers: 1, config });
      site.setServers(congested([]));
      site.offerCalls(0.2, 1_000);
      site.run(1_000);
      const calls = site.offerCalls(0.02, 8_000, 'sip:+15550100@example.com');
      site.run(10_000);
      const dialled = calls.map((attempt) => attemptsAtServers(site, attempt));
      assert.deepEqual(new Set(dialled), new Set([attempts]));
      assert.equal(site.count('sip_upstream', 'status'), 0);
    });
  }
});

describe('a server that is at its limit of calls', () => {
  for (const rejectionHeaders of [[], ['Retry-After: 30'], ['Reason: Q.850;cause=34']]) {
    it(`loses none of the calls that it rejects with 503 and [${rejectionHeaders.join()}]`, () => {
      const site = new LoadedSite(remote);
      const isFull = () => Math.floor(site.nowMs / 700) % 4 > 0;
      site.setServers(
        {
          behaviour: () =>
            isFull() ? { rejection: 503, rejectionHeaders, delayMs: 200 } : { ringMs: 0 },
        },
        1,
      );
      site.offerCalls(0.4, 10_000, 'sip:hotline@example.com');
      assertAllServed(site);
      assert.ok(site.count('sip_failovers', 'rejected') > 20);
    });
  }
});

it('tries the third server for a hotline while two are at their limit', () => {
  const site = new LoadedSite({ ...remote, remoteServers: 3 });
  const isFull = () => Math.floor(site.nowMs / 1_000) % 2 === 1;
  site.setServers(
    { behaviour: () => (isFull() ? { rejection: 503, rejectionHeaders: [] } : { ringMs: 0 }) },
    2,
  );
  site.offerCalls(0.2, 10_000, 'sip:hotline@example.com');
  assertAllServed(site);
});

for (const layout of [{ ...remote, remoteServers: 3 }, sidecars]) {
  it(`tries the third server for every callee while two have room for few calls: ${layout.remoteServers} remote servers`, () => {
    const site = new LoadedSite(layout);
    const behaviour = (): Behaviour =>
      site.site.cluster.random() < 0.7 ? { rejection: 503, rejectionHeaders: [] } : { ringMs: 0 };
    site.setServers({ behaviour }, 2);
    site.offerCalls(0.05, 15_000);
    assertAllServed(site);
  });
}

it('retries every call of a server that suddenly rejects all, although the other one is slow to ring', () => {
  const site = new LoadedSite({ ...remote, peers: 1 });
  site.setServers({ behaviour: () => ({ delayMs: 2_000, ringMs: 0 }) });
  site.setServers({ behaviour: () => ({ rejection: 503, rejectionHeaders: [], delayMs: 200 }) }, 1);
  site.offerCalls(0.4, 4_000);
  assertAllServed(site);
});

describe('a server that freezes at low traffic', () => {
  function freezeDuringCalls(layout: Layout, rules?: ReturnType<typeof rulesByCallee>) {
    const site = new LoadedSite(layout, rules);
    const [frozen] = site.site.servers.values();
    site.run(2_000);
    frozen!.standStill();
    site.site.cluster.clock.after(20_000, () => frozen!.goOn());
    const calls = site.offerCalls(1 / site.capacity, 15_000);
    site.run(20_000);
    const { ringingTwice, ...others } = site.finish();
    assert.deepEqual({ ...others, ringingTwice: 0 }, unharmed);
    const left = [...site.site.servers.values()].flatMap(({ received }) =>
      received.filter(({ state }) => state !== 'ended'),
    );
    assert.deepEqual([left, failures(calls)], [[], 0]);
    return { site, ringingTwice, slowestMs: Math.max(...calls.map(({ setupMs }) => setupMs)) };
  }

  for (const layout of [remote, sidecars]) {
    for (const more of [{}, { transport: 'TCP' }, { spread: 'random' }] as const) {
      it(`loses a new call to the next server: ${layout.remoteServers} remote servers, ${JSON.stringify(more)}`, () => {
        const { site, slowestMs } = freezeDuringCalls({ ...layout, ...more });
        assert.ok(site.count('sip_failovers', 'silent') > 0);
        assert.ok(slowestMs <= 3_600, `a caller waited for ${slowestMs} ms`);
      });
    }
  }

  it('lets a call fail over if its routing key is not in use', () => {
    const { site, slowestMs } = freezeDuringCalls(remote, rulesByCallee());
    assert.ok(site.count('sip_failovers', 'silent') > 0);
    assert.ok(slowestMs <= 8_000, `a caller waited for ${slowestMs} ms`);
  });

  it('keeps all calls if failover is turned off', () => {
    const off = (failover: object): Layout => ({ ...remote, config: { sip: { failover } } });
    for (const { site, slowestMs } of [
      freezeDuringCalls(off({ responseMs: 0 })),
      freezeDuringCalls(off({ statuses: [] })),
    ]) {
      assert.ok(slowestMs > 8_000);
      assert.equal(site.count('sip_failovers', 'silent'), 0);
    }
  });
});

describe('a peer that lacks CPU', () => {
  it('rejects no call if it has half of what it needs for 1.5 s', () => {
    const site = new LoadedSite(sidecars);
    const loop = new SlowEventLoop(
      site.site.cluster.peer('p2'),
      site.site.sockets.get('p2')!.outer,
    );
    site.offerCalls(0.5, 10_000);
    site.run(4_000);
    loop.actionMs = (2 * 4_000) / loop.actionCount;
    site.run(1_500);
    loop.actionMs = 0;
    assertAllServed(site);
    assert.equal(site.count('peer_overload', 'began'), 0);
  });

  /** Returns the calls that p2's server gets while some peers announce overload, and after their hold time. */
  function callsAtSidecar(site: LoadedSite, overloaded: readonly string[]): number[] {
    site.announceOverload(overloaded);
    const { received } = site.site.servers.get('p2')!;
    const counts = [0, 1].map(() => {
      const before = received.length;
      site.offerCalls(0.2, 2_000);
      site.run(ownLoadLimits.holdMsMin);
      return received.length - before;
    });
    assertAllServed(site);
    return counts;
  }

  it('gets no calls for its sidecar server while it announces overload', () => {
    const [meanwhile, later] = callsAtSidecar(new LoadedSite(sidecars), ['p2']);
    assert.deepEqual([meanwhile, later! > 0], [0, true]);
  });

  it('leaves the choice among the other servers to `least-calls`', () => {
    const site = new LoadedSite({ ...sidecars, config: { sip: { algorithm: 'least-calls' } } });
    site.setServers({ behaviour: (_, server) => ({ ringMs: server === 'p1-app' ? 10_000 : 0 }) });
    site.announceOverload(['p2']);
    site.offerCalls(0.2, 9_000);
    site.run(10_000);
    const [busy, avoided, idle] = [...site.site.servers.values()].map((it) => it.received.length);
    assert.ok(avoided === 0 && busy! < 0.7 * idle!, `calls: ${busy}, ${avoided}, ${idle}`);
  });

  it('still gets calls with a routing key, and all calls if most peers are overloaded or windows are off', () => {
    const off = { ...sidecars, config: { sip: { overload: { windows: false } } } };
    assert.ok(callsAtSidecar(new LoadedSite(sidecars, rulesByCallee()), ['p2'])[0]! > 0);
    assert.ok(callsAtSidecar(new LoadedSite(sidecars), ['p1', 'p2'])[0]! > 0);
    assert.ok(callsAtSidecar(new LoadedSite(off), ['p2'])[0]! > 0);
  });
});
