import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { Site, type SiteOptions } from './site/site.ts';

/* Tests that the trouble of one server costs no request or call that the cluster can still serve. */

const rules = rulesOf(
  section('sip', '<header name="To" return="request.to.uri.user"><exist/></header>'),
);

type Transport = 'UDP' | 'TCP';

function scene(transport: Transport, options: Partial<SiteOptions>) {
  const site = new Site({
    ...{ seed: 1, peers: 3, remoteServers: 2, rules },
    ...{ publicSpread: 'by-source', serverSpread: 'fixed', ...options },
  });
  const run = (durationMs: number): void => site.cluster.clock.run(durationMs);
  const servers = [...site.servers.values()];
  for (const server of servers) server.behaviour = () => ({ ringMs: 10 });
  // The hosts of the servers keep running.
  for (const { core } of site.cluster.running)
    core.world.probePort = (_, done: () => void): void => done();
  const phone = site.client('phone', transport);
  const serverOf = ({ callId }: { callId: string }) =>
    servers.find(({ received }) => received.some((it) => it.callId === callId));
  const dial = (user = 'ann') => {
    const call = phone.call(`sip:${user}@example.com`);
    run(1_000);
    return call;
  };
  return { site, run, servers, phone, serverOf, dial };
}

const layouts = [
  ['UDP', 'UDP', 2],
  ['UDP', 'TCP', 2],
  ['TCP', 'UDP', 2],
  ['TCP', 'TCP', 2],
  ['UDP', 'UDP', 0],
  ['TCP', 'TCP', 0],
] as const;

for (const [transport, serverTransport, remoteServers] of layouts)
  describe(`from ${transport} to ${remoteServers > 0 ? 'remote' : 'sidecar'} servers on ${serverTransport}`, () => {
    const layout = { serverTransport, remoteServers };

    /** Pauses the server of two calls. The first one sends a request at once, and the second one after `afterMs`. */
    function pause(method: string, afterMs: number) {
      const { run, servers, serverOf, dial } = scene(transport, layout);
      const calls = [dial(), dial()];
      const home = serverOf(calls[0]);
      const statuses = [0, 0];
      home.standStill();
      for (const [at, call] of calls.entries()) {
        run(at * afterMs);
        for (const dialog of call.dialogs.values())
          dialog.send(method, [], (status) => (statuses[at] = status));
      }
      return { run, servers, home, statuses };
    }

    for (const method of ['INFO', 'INVITE']) {
      it(`an ${method} in a dialog outlasts a pause of 31 s`, () => {
        const { run, home, statuses } = pause(method, 28_000);
        run(3_000);
        home.goOn();
        run(5_000);
        assert.deepEqual(statuses, [200, 200]);
      });

      it(`an ${method} in a dialog gets 481 if its server stays silent for a minute`, () => {
        const { run, statuses } = pause(method, 50_000);
        run(7_000);
        assert.equal(statuses[1], 0);
        run(10_000);
        assert.equal(statuses[1], 481);
      });

      it(`an ${method} in a dialog outlasts a freeze of its server's whole host`, () => {
        const { site, run, serverOf, dial } = scene(transport, layout);
        const call = dial();
        const home = serverOf(call);
        const statuses = new Set<number>();
        for (const { core } of site.cluster.running) core.world.probePort = (): void => undefined;
        home.standStill();
        if (remoteServers === 0) site.pause(home.name.replace('-app', ''), 18_000);
        for (const dialog of call.dialogs.values())
          dialog.send(method, [], (status) => statuses.add(status));
        run(18_000);
        home.goOn();
        run(14_000);
        assert.deepEqual([...statuses], [200]);
      });
    }

    if (remoteServers > 0 && serverTransport === 'UDP')
      it('a request in a dialog gets the 481 of its own server after a reboot', () => {
        const { site, run, serverOf, dial } = scene(transport, layout);
        const call = dial();
        const home = serverOf(call);
        const statuses: number[] = [];
        for (const { core } of site.cluster.running) core.world.probePort = (): void => undefined;
        home.crash();
        for (const dialog of call.dialogs.values())
          dialog.send('INFO', [], (status) => statuses.push(status));
        run(13_000);
        home.start();
        run(8_000);
        assert.deepEqual(statuses, [481]);
      });

    if (remoteServers === 0)
      for (const user of ['ann', 'bob', 'eve'])
        it(`a request in ${user}'s dialog gets the 481 of its own server after a reboot`, () => {
          const { site, run, serverOf, dial } = scene(transport, layout);
          const call = dial(user);
          const home = serverOf(call);
          const statuses: number[] = [];
          for (const { core } of site.cluster.running) core.world.probePort = (): void => undefined;
          home.crash();
          for (const dialog of call.dialogs.values())
            dialog.send('INFO', [], (status) => statuses.push(status));
          run(28_000);
          home.start();
          site.wire.disconnect(home);
          run(3_900);
          assert.deepEqual(statuses, [481]);
        });

    if (remoteServers > 0)
      for (const [method, isPortClosed, status] of [
        ['INFO', false, 200],
        ['INVITE', false, 200],
        ['INFO', true, 481],
      ] as const)
        it(`an ${method} in a dialog gets ${status} if its host is unreachable, and returns with its port ${isPortClosed ? 'closed' : 'open'}`, () => {
          const { site, run, phone, serverOf, dial } = scene(transport, layout);
          const call = dial();
          const home = serverOf(call);
          const statuses = new Set<number>();
          // The other server repeats its 481 to an INVITE, which must not pass after the 200 either.
          phone.admits = (message) => message.status !== 481 || Boolean(statuses.add(481));
          let closedPort: 'was-open' | undefined;
          for (const { core } of site.cluster.running)
            core.world.sipServers!.closedPortOf = () => closedPort;
          site.wire.barriers.add((_, to) => (to === home.name ? 'refused' : undefined));
          site.wire.disconnect(home);
          for (const dialog of call.dialogs.values())
            dialog.send(method, [], (it) => statuses.add(it));
          run(5_000);
          if (isPortClosed) closedPort = 'was-open';
          else site.wire.barriers.clear();
          run(12_000);
          assert.deepEqual([...statuses], [status]);
        });

    it('a request in a dialog gets 481 at once when the port of its silent server closes', () => {
      const { site, run, serverOf, dial } = scene(transport, layout);
      const call = dial();
      const home = serverOf(call);
      const statuses: number[] = [];
      const send = (): void => {
        for (const dialog of call.dialogs.values())
          dialog.send('INFO', [], (status) => statuses.push(status));
      };
      home.standStill();
      send();
      run(5_000);
      if (remoteServers === 0) site.kill(home.name.replace('-app', ''), 'process');
      home.crash();
      site.wire.close(serverTransport, home.address);
      site.wire.resetConnections();
      run(5_000);
      send();
      run(2_000);
      assert.ok(statuses.includes(481));
    });

    /** Sends a request for `ann`, which the first `rejections` servers that get it reject with 503. */
    function rejected(method: string, rejections: number) {
      const parts = scene(transport, layout);
      const reached = new Set<(typeof parts.servers)[number]>();
      const statuses: number[] = [];
      for (const server of parts.servers)
        server.reply = (request) => {
          if (request.first('to').includes('ann@')) reached.add(server);
          const isRejecting = [...reached].slice(0, rejections).includes(server);
          const headers = ['Contact: <sip:ann@192.0.2.1>;expires=600'];
          return isRejecting && request.method === method ? { status: 503 } : { headers };
        };
      parts.phone.send(method, 'sip:ann@example.com', {}, (status) => statuses.push(status));
      parts.run(1_000);
      return { ...parts, reached: [...reached], statuses };
    }

    for (const [method, rejections, status, count] of [
      ['SUBSCRIBE', 1, 200, 2],
      ['MESSAGE', 1, 503, 1],
      ['REGISTER', 3, 503, remoteServers || 3],
    ] as const)
      it(`a ${method} gets ${status} after ${count} attempts`, () => {
        const { reached, statuses } = rejected(method, rejections);
        assert.deepEqual([statuses, reached.length], [[status], count]);
      });

    it('a call follows a REGISTER that has left a rejecting server', () => {
      const { reached, statuses, serverOf, dial } = rejected('REGISTER', 1);
      assert.deepEqual([statuses, serverOf(dial())?.name], [[200], reached[1].name]);
    });

    for (const [failing, status] of [
      ['its first server', 200],
      ['each server', 503],
    ] as const)
      it(`a REGISTER gets ${status} if ${failing} rejects it after a challenge`, () => {
        const { run, servers, phone, serverOf, dial } = scene(transport, {
          ...layout,
          publicSpread: 'random',
        });
        const reached: (typeof servers)[number][] = [];
        const statuses: number[] = [];
        for (const server of servers)
          server.reply = (request) => {
            if (request.method !== 'REGISTER') return {};
            const nonce = `nonce="${server.name}"`;
            reached.push(server);
            if (!request.all('proxy-authorization').join().includes(nonce))
              return { status: 407, headers: [`Proxy-Authenticate: Digest realm="r", ${nonce}`] };
            const headers = ['Contact: <sip:ann@192.0.2.1>;expires=600'];
            return status === 503 || server === reached[0] ? { status: 503 } : { headers };
          };
        phone.login = { user: 'ann', password: 'right' };
        phone.send('REGISTER', 'sip:ann@example.com', {}, (it) => statuses.push(it));
        run(2_000);
        assert.deepEqual(statuses, [status]);
        if (status === 200) assert.equal(serverOf(dial())?.name, reached.at(-1)!.name);
      });

    it('a SUBSCRIBE that leaves a rejecting server does not split its conference', () => {
      const { run, phone, serverOf, dial } = scene(transport, layout);
      const home = serverOf(dial());
      const statuses: number[] = [];
      home.reply = ({ method }) => ({ status: method === 'SUBSCRIBE' ? 503 : 200 });
      phone.send('SUBSCRIBE', 'sip:ann@example.com', {}, (status) => statuses.push(status));
      run(1_000);
      assert.deepEqual([statuses, serverOf(dial())?.name], [[200], home.name]);
    });

    for (const omitsResponse of [true, false])
      it(`a cancelled call gets one 487 if its server ${omitsResponse ? 'has forgotten it' : 'sends that'}`, () => {
        const { run, servers, phone, serverOf, dial } = scene(transport, layout);
        for (const server of servers) server.behaviour = () => ({});
        const call = dial();
        const finals: number[] = [];
        phone.admits = (message) => {
          if (message.first('cseq').endsWith('INVITE')) finals.push(message.status);
          return true;
        };
        if (omitsResponse) serverOf(call).transactions.crash();
        call.cancel();
        run(60_000);
        assert.deepEqual(finals, [487]);
      });
  });
