import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Call, StrictAgent } from './site/strict-agent.ts';

/* Tests which requests wait for a server that is silent or rejects calls, and for how long. */

/** A room or a user in To is the routing key, and a call to a number has the key of its caller. */
const rules = rulesOf(
  section(
    'sip',
    `<replace match="^[0-9].*" with=""><header name="To" return="request.to.uri.user"><exist/></header></replace>
    <header name="From" return="request.from.uri.user"><exist/></header>`,
  ),
);

const patient = { sip: { failover: { failFast: false } } };
const withoutFailFast = { config: patient };
const withCarrier = {
  publicSpread: 'floating',
  config: { trunks: [{ name: 'acme', sources: ['203.0.113.200'] }] },
} as const;

function scene(transport: 'UDP' | 'TCP', options: Partial<SiteOptions> = {}) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 3, serverTransport: transport, rules },
    ...{ publicSpread: 'by-source', serverSpread: 'fixed', ...options },
  });
  const run = (durationMs: number): void => site.cluster.clock.run(durationMs);
  const servers = [...site.servers.values()];
  for (const server of servers) {
    server.behaviour = () => ({ ringMs: 10 });
    server.reply = () => ({ headers: ['Contact: <sip:ann@192.0.2.1>;expires=600'] });
  }
  // The hosts of the servers keep running.
  for (const { core } of site.cluster.running)
    core.world.probePort = (_, done: () => void): void => done();
  const [ann, bob] = [site.client('ann', transport), site.client('bob', transport)];
  const dial = (from: StrictAgent, user: string) => from.call(`sip:${user}@example.com`);
  const serversOf = ({ callId }: Call) =>
    servers.filter(({ received }) =>
      received.some((it) => it.callId === callId && it.state !== 'ended'),
    );
  const first = dial(bob, 'ann');
  run(500);
  /** The server of the routing key `ann`, which nothing uses any more. */
  const [home] = serversOf(first);
  for (const dialog of first.dialogs.values()) dialog.hangUp();
  run(40_000);
  const register = (device = ann) => {
    const result = { status: 0 };
    const options = { to: 'sip:ann@example.com', callId: `register-${device.name}` };
    device.send('REGISTER', 'sip:example.com', options, (status) => (result.status = status));
    return result;
  };
  return { site, run, servers, home, ann, bob, dial, serversOf, register };
}

const statusesOf = (...requests: { status?: number }[]) => requests.map(({ status }) => status);

for (const transport of ['UDP', 'TCP'] as const) {
  describe(`when a server hangs, over ${transport}`, () => {
    for (const afterMs of [0, 3_000])
      for (const user of ['', '112'])
        it(`${user ? `a call to ${user}` : 'a REGISTER'} of an idle phone moves within 8 s, ${afterMs} ms later`, () => {
          const { run, home, ann, bob, dial, register } = scene(transport);
          register();
          run(1_000);
          home.standStill();
          if (afterMs > 0) bob.send('OPTIONS', 'sip:ann@example.com', {}, () => undefined);
          run(afterMs);
          const request = user ? dial(ann, user) : register();
          run(8_000);
          assert.equal(request.status, 200);
        });

    it("a call to its phone waits for its return, while that phone's emergency call leaves", () => {
      const { run, home, ann, bob, dial, serversOf, register } = scene(transport);
      register();
      run(1_000);
      home.standStill();
      const [outgoing, call] = [dial(ann, '112'), dial(bob, 'ann')];
      run(25_000);
      assert.deepEqual(statusesOf(outgoing, call), [200, undefined]);
      home.goOn();
      run(5_000);
      assert.ok(serversOf(call).includes(home) && !serversOf(outgoing).includes(home));
    });

    it('a MESSAGE to its phone reaches no second server', () => {
      const { run, servers, home, bob, register } = scene(transport);
      register();
      run(1_000);
      for (const server of servers) server.reply = () => ({ status: server === home ? 200 : 404 });
      home.standStill();
      const statuses: number[] = [];
      for (const delayMs of [9_000, 3_000]) {
        bob.send('MESSAGE', 'sip:ann@example.com', {}, (status) => statuses.push(status));
        run(delayMs);
      }
      home.goOn();
      run(8_000);
      assert.deepEqual(statuses, [200, 200]);
    });

    it('a phone that is pinned to it waits for its return', () => {
      const { site, run, home, ann, dial, serversOf, register } = scene(transport);
      void site.cluster.running[0].core.state.setPin('ann', home.name.replace('-app', ''));
      run(2_000);
      home.standStill();
      const early = [dial(ann, '5550100'), register()];
      run(9_000);
      const requests = [...early, dial(ann, '5550100'), register()];
      run(2_000);
      assert.deepEqual(statusesOf(...requests), [undefined, 0, undefined, 0]);
      home.goOn();
      run(8_000);
      assert.deepEqual(statusesOf(...requests), [200, 200, 200, 200]);
      assert.ok([requests[0], requests[2]].flatMap(serversOf).every((it) => it === home));
    });

    for (const number of ['112', '5550100'])
      it(`a phone's call to ${number} waits for it if there is no other server`, () => {
        const { run, home, ann, dial } = scene(transport, { remoteServers: 1 });
        home.standStill();
        const call = dial(ann, number);
        run(12_000);
        home.goOn();
        run(5_000);
        assert.equal(call.status, 200);
      });

    for (const [pauseMs, withinMs] of [
      [30_000, 31_900],
      [9_000, 10_000],
    ])
      it(`a dialog and a routing key in use fail over in time with a pauseMs of ${pauseMs}`, () => {
        const config = { health: { pauseMs } };
        const { run, servers, home, bob, dial } = scene(transport, {
          config,
          publicSpread: 'floating',
        });
        const isReached = new Set<string>();
        for (const server of servers)
          if (server !== home)
            server.behaviour = (_, { method }) => (isReached.add(method), { ringMs: 10 });
        const old = dial(bob, 'ann');
        run(1_000);
        home.standStill();
        const [call, info] = [dial(bob, 'ann'), { status: undefined }];
        for (const dialog of old.dialogs.values())
          dialog.send('INFO', [], (it) => (info.status = it));
        run(withinMs - 2_000);
        assert.deepEqual(statusesOf(call, info), [undefined, undefined]);
        run(2_000);
        assert.equal(call.status, 200);
        run(2_000);
        assert.ok(isReached.has('INFO'));
      });

    for (const [config, device] of [
      [patient, 'ann'],
      [{}, 'bob'],
    ] as const)
      it(`the REGISTER of ${device === 'ann' ? 'the only device without' : 'a second device with'} failFast waits for its return`, () => {
        const { run, home, ann, bob, dial, serversOf, register } = scene(transport, { config });
        register();
        run(1_000);
        home.standStill();
        const registration = register({ ann, bob }[device]);
        run(14_000);
        assert.equal(registration.status, 0);
        home.goOn();
        run(5_000);
        const call = dial(bob, 'ann');
        run(1_000);
        assert.deepEqual([statusesOf(registration, call), serversOf(call)], [[200, 200], [home]]);
      });

    it('the call of an idle phone waits for its return', () => {
      const { run, home, ann, dial, serversOf, register } = scene(transport);
      register();
      run(1_000);
      home.standStill();
      const call = dial(ann, '5550100');
      run(20_000);
      home.goOn();
      run(5_000);
      assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
    });

    for (const isInCall of [false, true])
      it(`a call to a phone that registers elsewhere ${isInCall ? 'waits if that phone is in a call' : 'follows it'}`, () => {
        const { run, home, ann, bob, dial, serversOf, register } = scene(transport);
        register();
        if (isInCall) dial(ann, '5550100');
        run(2_000);
        home.standStill();
        const [call, registration] = [dial(bob, 'ann'), register()];
        run(12_000);
        assert.deepEqual(statusesOf(call, registration), [isInCall ? undefined : 200, 200]);
        home.goOn();
        run(5_000);
        assert.deepEqual(
          serversOf(call).map((it) => it === home),
          [isInCall],
        );
      });

    for (const number of ['112', '5550100'])
      it(`a call to ${number} waits for it if the other servers refuse its phone`, () => {
        const { run, servers, home, ann, dial, serversOf } = scene(transport);
        for (const server of servers)
          if (server !== home) server.behaviour = () => ({ rejection: 403 });
        home.standStill();
        const call = dial(ann, number);
        run(12_000);
        home.goOn();
        run(5_000);
        assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
      });

    for (const isChallenged of [false, true])
      for (const afterMs of [0, 5_000])
        it(`${isChallenged ? 'a challenged' : 'an'} emergency call of its phone waits for it after a refusal, ${afterMs} ms later`, () => {
          const { run, servers, home, ann, bob, dial, serversOf, register } = scene(transport, {
            publicSpread: 'floating',
          });
          register();
          run(1_000);
          let challengesLeft = Number(isChallenged);
          for (const server of servers)
            if (server !== home)
              server.behaviour = () => ({ rejection: challengesLeft-- > 0 ? 401 : 403 });
          home.standStill();
          bob.send('OPTIONS', 'sip:ann@example.com', {}, () => undefined);
          run(afterMs);
          let call = dial(ann, '112');
          run(4_000);
          if (isChallenged) call = ann.call('sip:112@example.com', call.response);
          run(8_000);
          assert.equal(call.status, undefined);
          home.goOn();
          run(5_000);
          assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
        });

    it('an emergency call that one server refuses reaches the other one', () => {
      for (const at of [0, 1]) {
        const { run, servers, home, ann, dial, register } = scene(transport);
        register();
        run(1_000);
        servers.filter((it) => it !== home)[at].behaviour = () => ({ rejection: 403 });
        home.standStill();
        const call = dial(ann, '112');
        run(5_000);
        assert.equal(call.status, 200);
      }
    });

    it('a call that is challenged and then refused waits for it', () => {
      const { run, servers, home, bob, dial } = scene(transport, { publicSpread: 'floating' });
      for (const server of servers)
        if (server !== home)
          server.behaviour = (_, request) => ({
            rejection: request.first('authorization') ? 403 : 401,
          });
      home.standStill();
      const first = dial(bob, 'ann');
      run(4_000);
      const call = bob.call('sip:ann@example.com', first.response);
      run(12_000);
      assert.equal(call.status, undefined);
      home.goOn();
      run(5_000);
      assert.equal(call.status, 200);
    });

    for (const [behaviour, early, late] of [
      [{ rejection: 404 }, undefined, 200],
      [{ rejection: 486 }, 486, 486],
    ] as const)
      it(`a call that the next server rejects with ${behaviour.rejection} gets ${late}`, () => {
        const { run, servers, home, bob, dial } = scene(transport);
        for (const server of servers) if (server !== home) server.behaviour = () => behaviour;
        home.standStill();
        const call = dial(bob, 'ann');
        run(8_000);
        assert.equal(call.status, early);
        home.goOn();
        run(5_000);
        assert.equal(call.status, late);
      });

    it('the callers of a room meet if it resumes just before it is declared down', () => {
      const options = { ...withoutFailFast, publicSpread: 'floating' } as const;
      const { site, run, home, dial, serversOf } = scene(transport, options);
      home.standStill();
      const calls = [10_000, 8_000, 13_200].map((gapMs, at) => {
        site.moveAddresses();
        const call = dial(site.client(`caller${at}`, transport), 'ann');
        run(gapMs);
        return call;
      });
      home.goOn();
      run(5_000);
      assert.deepEqual(statusesOf(...calls), [200, 200, 200]);
      assert.equal(new Set(calls.flatMap(serversOf)).size, 1);
    });

    it('a call whose routing key nothing uses leaves within 4 s', () => {
      const { run, home, bob, dial } = scene(transport);
      home.standStill();
      const call = dial(bob, 'ann');
      run(4_000);
      assert.equal(call.status, 200);
    });

    for (const user of ['ann', '112'])
      it(`without failFast, the first call to ${user} outlasts a pause of 31 s, and reaches no other server`, () => {
        const { run, servers, home, ann, bob, dial, serversOf } = scene(transport, withoutFailFast);
        home.standStill();
        const call = dial(user === 'ann' ? bob : ann, user);
        run(31_000);
        home.goOn();
        run(5_000);
        assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
        assert.ok(servers.every((it) => it === home || it.received.length === 0));
      });

    it('the first callers of a room meet, whenever it returns', () => {
      for (let pauseMs = 1_500; pauseMs < 6_000; pauseMs += 400) {
        const { run, home, ann, bob, dial, serversOf } = scene(transport, {
          seed: pauseMs,
        });
        home.standStill();
        const calls = [dial(ann, 'ann'), (run(1_400), dial(bob, 'ann'))];
        run(pauseMs - 1_400);
        home.goOn();
        calls.push(dial(bob, 'ann'));
        run(5_000);
        assert.deepEqual(statusesOf(...calls), [200, 200, 200]);
        assert.equal(new Set(calls.flatMap(serversOf)).size, 1, `${pauseMs} ms`);
      }
    });
  });

  describe(`when a server rejects a call with a routing key, over ${transport}`, () => {
    it('without failFast, the caller gets the rejection', () => {
      const { run, home, bob, dial } = scene(transport, withoutFailFast);
      home.behaviour = () => ({ rejection: 503 });
      const call = dial(bob, 'ann');
      run(100);
      assert.equal(call.status, 503);
    });

    it('the call fails over unless a call or a registration uses the key', () => {
      const statuses = ['nothing', 'trying', 'ringing', 'answered', 'registration'].map((use) => {
        const { run, home, ann, bob, dial, register } = scene(transport);
        if (use === 'trying') home.behaviour = () => ({ delayMs: 9_000 });
        if (use === 'ringing') home.behaviour = () => ({});
        if (use === 'registration') register();
        else if (use !== 'nothing') dial(ann, 'ann');
        run(5_000);
        home.behaviour = () => ({ rejection: 503 });
        const call = dial(bob, 'ann');
        run(500);
        return call.status;
      });
      assert.deepEqual(statuses, [200, 503, 503, 503, 503]);
    });

    it('the call does not wait for a next server that has just hung', () => {
      for (const at of [0, 1]) {
        const { run, servers, home, bob, dial } = scene(transport);
        home.behaviour = () => ({ rejection: 503 });
        servers.filter((it) => it !== home)[at].standStill();
        const call = dial(bob, 'ann');
        run(5_000);
        assert.equal(call.status, 200);
      }
    });

    it('later callers come back from the only other server if that has just hung', () => {
      for (const gapMs of [500, 2_900]) {
        const { run, servers, home, bob, dial } = scene(transport, {
          remoteServers: 2,
          publicSpread: 'floating',
        });
        servers.find((it) => it !== home).standStill();
        const first = dial(bob, 'ann');
        home.behaviour = (id) => (id === first.callId ? { rejection: 503 } : { ringMs: 10 });
        const calls = [gapMs, 1_400].map((delayMs) => (run(delayMs), dial(bob, 'ann')));
        run(4_000);
        assert.deepEqual(statusesOf(first, ...calls), [503, 200, 200], `${gapMs} ms`);
      }
    });

    it('its own call stays, and a call that all servers reject takes no registration along', () => {
      const { run, servers, home, bob, dial, register } = scene(transport);
      home.behaviour = () => ({ rejection: 503 });
      const own = home.call('sip:ann@10.0.0.100');
      run(1_000);
      for (const server of servers) server.behaviour = home.behaviour;
      const call = dial(bob, 'ann');
      run(2_000);
      home.reply = (request) => ({ status: request.method === 'REGISTER' ? 202 : 200 });
      const registration = register();
      run(100);
      assert.deepEqual(statusesOf(own, call, registration), [503, 503, 202]);
    });

    for (const [status, event] of [
      [404, 'has failed'],
      [407, 'was challenged and its callee has registered'],
    ] as const)
      for (const seed of [1, 3])
        it(`all peers use it again after the moved call ${event}, seed ${seed}`, () => {
          const layout = { seed, peers: 8, publicSpread: 'random' } as const;
          const { run, servers, home, bob, dial, register } = scene(transport, layout);
          for (const server of servers)
            server.behaviour = () => ({ rejection: server === home ? 503 : status });
          const missed = dial(bob, 'ann');
          run(2_000);
          if (status === 407) register();
          home.behaviour = () => ({ ringMs: 10 });
          run(500);
          const calls = [1, 2, 3, 4].map(() => dial(bob, 'ann'));
          run(500);
          assert.deepEqual(statusesOf(missed, ...calls), [status, 200, 200, 200, 200]);
        });

    it('the callers that follow a moved call still meet after that one is cancelled', () => {
      const { run, servers, home, ann, bob, dial, serversOf } = scene(transport);
      const first = dial(ann, 'ann');
      for (const server of servers)
        server.behaviour = (id) =>
          server === home && id === first.callId ? { rejection: 503 } : { ringMs: 500 };
      run(60);
      const second = dial(bob, 'ann');
      run(20);
      first.cancel();
      run(30);
      const third = dial(bob, 'ann');
      run(1_000);
      assert.deepEqual(statusesOf(first, second, third), [487, 200, 200]);
      assert.equal(new Set([second, third].flatMap(serversOf)).size, 1);
    });

    for (const isSecondRejected of [true, false])
      it(`a second caller that it ${isSecondRejected ? 'rejects meets' : 'accepts is never apart from'} the first`, () => {
        for (let delayMs = 0; delayMs < 24; delayMs += 3) {
          const { run, home, ann, bob, dial, serversOf } = scene(transport, {
            seed: delayMs,
            publicSpread: 'random',
          });
          home.behaviour = (id) =>
            isSecondRejected || id === first.callId ? { rejection: 503 } : { ringMs: 10 };
          const first = dial(ann, 'ann');
          run(delayMs);
          const second = dial(bob, 'ann');
          run(1_000);
          assert.equal(new Set([first, second].flatMap(serversOf)).size, 1, `${delayMs} ms`);
          assert.equal(second.status, 200);
          if (isSecondRejected) assert.equal(first.status, 200);
        }
      });
  });

  it(`requests in the link to a hung sidecar peer reach a server within 8 s and only once, over ${transport}`, () => {
    const options = { remoteServers: 0, publicSpread: 'floating' } as const;
    const { site, run, home, dial } = scene(transport, options);
    const peer = home.name.replace('-app', '');
    if (site.reached[0] === peer) site.moveAddresses();
    const phone = site.client('second', transport);
    phone.user = 'ann';
    site.pause(peer, 45_000);
    const [call, registration] = [dial(phone, '112'), { status: 0 }];
    phone.register('ann', (status) => (registration.status = status));
    run(8_000);
    assert.deepEqual(statusesOf(call, registration), [200, 200]);
    const { length } = home.received;
    run(45_000);
    assert.equal(home.received.length, length);
  });

  it(`a refused emergency call waits for the frozen host of its sidecar server, over ${transport}`, () => {
    const options = { remoteServers: 0, publicSpread: 'floating' } as const;
    const { site, run, servers, home, dial, serversOf, register } = scene(transport, options);
    const peer = home.name.replace('-app', '');
    if (site.reached[0] === peer) site.moveAddresses();
    const phone = site.client('second', transport);
    phone.user = 'ann';
    register(phone);
    run(1_000);
    for (const server of servers)
      if (server !== home) server.behaviour = () => ({ rejection: 403 });
    site.pause(peer, 14_000);
    home.standStill();
    run(8_000);
    const call = dial(phone, '112');
    run(6_000);
    home.goOn();
    run(15_000);
    assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
  });

  it(`without failFast, calls get 100 Trying and outlast a pause of the only server, over ${transport}`, () => {
    const { run, home, bob, dial } = scene(transport, { ...withoutFailFast, remoteServers: 1 });
    const tried = new Set<string>();
    bob.admits = (message) => {
      if (message.status === 100) tried.add(message.first('call-id'));
      return true;
    };
    home.standStill();
    const calls = [dial(bob, 'ann'), (run(10_000), dial(bob, 'cy'))];
    run(10_000);
    assert.equal(tried.size, 2);
    home.goOn();
    run(5_000);
    assert.deepEqual(statusesOf(...calls), [200, 200]);
  });

  for (const remoteServers of [0, 1, 2])
    it(`a trunk's calls outlast a stall of all servers, with ${remoteServers} remote ones, over ${transport}`, () => {
      const { site, run, servers, dial } = scene(transport, { ...withCarrier, remoteServers });
      const carrier = site.client('carrier', transport, '203.0.113.200:5060');
      for (const server of servers) server.standStill();
      const calls = ['112', 'ann', 'bea', 'cy'].map((user) => (run(500), dial(carrier, user)));
      run(18_000);
      for (const server of servers) server.goOn();
      run(13_000);
      assert.deepEqual(statusesOf(...calls), [200, 200, 200, 200]);
    });

  it(`a pool whose host has gone ends its promises to a trunk within 8 s, over ${transport}`, () => {
    const { site, run, home, dial } = scene(transport, { ...withCarrier, remoteServers: 1 });
    const bob = site.client('carrier', transport, '203.0.113.200:5060');
    for (const { core } of site.cluster.running) core.world.probePort = (): void => undefined;
    const heard: number[] = [];
    bob.admits = ({ status }) => heard.push(status) > 0;
    home.standStill();
    dial(bob, 'ann');
    run(8_000);
    assert.deepEqual([...new Set(heard)], [100, 500]);
  });

  it(`a silent pool makes no promise to a trunk, over ${transport}`, () => {
    const { site, run, home, dial } = scene(transport, { ...withCarrier, remoteServers: 1 });
    const bob = site.client('carrier', transport, '203.0.113.200:5060');
    home.standStill();
    bob.send('OPTIONS', 'sip:ann@example.com', {}, () => undefined);
    run(5_000);
    const heard: number[] = [];
    bob.admits = ({ status }) => heard.push(status) > 0;
    const patient = dial(bob, 'cy');
    run(15_000);
    assert.deepEqual(heard, []);
    home.goOn();
    run(5_000);
    assert.equal(patient.status, 200);
    assert.equal(home.received.filter(({ state }) => state !== 'ended').length, 1);
  });
}

it('without failFast, a call between connections outlasts a long pause of its sidecar host', () => {
  const options = { ...withoutFailFast, remoteServers: 0, publicSpread: 'floating' } as const;
  const { site, run, home, dial, serversOf } = scene('TCP', options);
  const peer = home.name.replace('-app', '');
  if (site.reached[0] === peer) site.moveAddresses();
  const caller = site.client('caller', 'TCP');
  site.pause(peer, 40_000);
  home.standStill();
  const call = dial(caller, 'ann');
  run(40_000);
  home.goOn();
  run(5_000);
  assert.deepEqual([call.status, serversOf(call)], [200, [home]]);
});

it('without failFast, a call between connections reaches its server once, although the sidecar peer pauses', () => {
  const options = { ...withoutFailFast, remoteServers: 0, publicSpread: 'floating' } as const;
  const { site, run, home, dial } = scene('TCP', options);
  const peer = home.name.replace('-app', '');
  if (site.reached[0] === peer) site.moveAddresses();
  const caller = site.client('caller', 'TCP');
  site.pause(peer, 40_000);
  const call = dial(caller, 'ann');
  run(50_000);
  assert.equal(call.status, 200);
  assert.equal(home.received.filter(({ callId }) => callId === call.callId).length, 1);
});

it('without failFast, a call between connections reaches its server once, although one sidecar worker has exited and the other pauses', () => {
  const options = { ...withoutFailFast, remoteServers: 0, publicSpread: 'floating' } as const;
  const { site, run, home, dial } = scene('TCP', { ...options, workers: 2 });
  const peer = home.name.replace('-app', '');
  if (site.reached[0] === peer) site.moveAddresses();
  const caller = site.client('caller', 'TCP');
  // The first worker process has the name of the instance, so its exit can be mistaken for that of the whole peer.
  site.cluster.kill(peer, 'process', 50);
  run(3_000);
  site.pause(peer, 40_000);
  const call = dial(caller, 'ann');
  run(50_000);
  assert.equal(call.status, 200);
  assert.equal(home.received.filter(({ callId }) => callId === call.callId).length, 1);
});

describe("a call that waits for a silent server does not overtake its callee's REGISTER", () => {
  for (const [transport, serverTransport, remoteServers] of [
    ['UDP', 'UDP', 3],
    ['TCP', 'UDP', 3],
    ['UDP', 'TCP', 3],
    ['UDP', 'UDP', 0],
  ] as const)
    it(`from ${transport} to ${serverTransport}, if ${remoteServers > 0 ? 'the server hangs' : 'its host dies'}`, () => {
      const options = {
        ...withoutFailFast,
        serverTransport,
        remoteServers,
        publicSpread: 'floating',
      } as const;
      const { site, run, servers, home, dial, register } = scene(transport, options);
      const peer = home.name.replace('-app', '');
      if (site.reached[0] === peer) site.moveAddresses();
      const [phone, caller] = [site.client('phone', transport), site.client('caller', transport)];
      register(phone);
      run(1_000);
      if (remoteServers > 0) home.standStill();
      else site.kill(peer, 'host');
      dial(caller, 'ann');
      run(6_000);
      const registration = register(phone);
      for (const server of servers)
        server.behaviour = () =>
          registration.status === 200 ? { ringMs: 10 } : { rejection: 404 };
      run(16_300);
      const call = dial(caller, 'ann');
      run(20_000);
      assert.deepEqual(statusesOf(registration, call), [200, 200]);
    });
});
