import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { publicAddressOf } from './site/peer-sockets.ts';
import { Site, type SiteOptions } from './site/site.ts';
import type { Request } from './site/strict-transactions.ts';
import type { TextMessage } from './site/text-message.ts';
import { withLogin } from './site/trunk-login.ts';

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

/** Returns the challenge of a server, unless the request has credentials with that server's nonce. */
function challengeOf({ name }: { name: string }, request: TextMessage) {
  const nonce = `nonce="${name}"`;
  if (request.all('proxy-authorization').join().includes(nonce)) return undefined;
  return { status: 407, headers: [`Proxy-Authenticate: Digest realm="r", ${nonce}`] };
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
            reached.push(server);
            const headers = ['Contact: <sip:ann@192.0.2.1>;expires=600'];
            const isFailing = status === 503 || server === reached[0];
            return challengeOf(server, request) ?? (isFailing ? { status: 503 } : { headers });
          };
        phone.login = { user: 'ann', password: 'right' };
        phone.send('REGISTER', 'sip:ann@example.com', {}, (it) => statuses.push(it));
        run(2_000);
        assert.deepEqual(statuses, [status]);
        if (status === 200) assert.equal(serverOf(dial())?.name, reached.at(-1)!.name);
      });

    for (const method of ['REGISTER', 'SUBSCRIBE'])
      it(`a ${method} gets its 503 if the other servers have just frozen`, () => {
        const { run, servers, phone } = scene(transport, layout);
        const statuses: number[] = [];
        const methods = new Set<string>();
        for (const server of servers) {
          server.admits = (message) => Boolean(methods.add(message.first('cseq').split(' ')[1]));
          server.reply = (request) => {
            if (request.method !== method) return {};
            for (const other of servers) if (other !== server) other.standStill();
            return { status: 503 };
          };
        }
        phone.send(method, 'sip:ann@example.com', {}, (status) => statuses.push(status));
        run(20_000);
        assert.deepEqual(statuses, [503]);
        for (const server of servers) server.goOn();
        run(40_000);
        assert.deepEqual([statuses, methods.has('CANCEL')], [[503], false]);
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

describe('requests other than INVITE after a 503', () => {
  /** Registers 200 phones in 2 s. Returns their statuses, and how many requests the servers have served. */
  function storm(rejecting: number, hasChallenge: boolean) {
    const { run, servers, phone } = scene('UDP', { serverTransport: 'UDP', remoteServers: 3 });
    const statuses: number[] = [];
    let served = 0;
    for (const [at, server] of servers.entries())
      server.reply = (request) => {
        if (request.method !== 'REGISTER') return {};
        const challenge = hasChallenge ? challengeOf(server, request) : undefined;
        if (challenge === undefined) served++;
        return challenge ?? { status: at < rejecting ? 503 : 200 };
      };
    phone.login = { user: 'ann', password: 'right' };
    for (let user = 0; user < 200; user++) {
      phone.register(`user${user}`, (status) => statuses.push(status));
      run(10);
    }
    run(1_000);
    return { statuses, served };
  }

  for (const hasChallenge of [false, true]) {
    const when = hasChallenge ? 'after a challenge' : 'at once';

    it(`are hardly retried if all servers reject them ${when}`, () => {
      const { statuses, served } = storm(3, hasChallenge);
      assert.deepEqual(statuses, Array(200).fill(503));
      assert.ok(served < 220, `${served} requests`);
    });

    it(`all succeed if one server rejects them ${when}`, () => {
      assert.deepEqual(storm(1, hasChallenge).statuses, Array(200).fill(200));
    });
  }

  it('all succeed if two of three servers reject them', () => {
    assert.deepEqual(storm(2, false).statuses, Array(200).fill(200));
  });

  /** Sends a request to servers that reject it after their challenge, and returns the statuses of its rounds. */
  function rounds(method: string, changesTag: boolean, hasStamp: boolean): number[] {
    const { run, servers, phone, dial } = scene('UDP', { serverTransport: 'UDP' });
    const { callId, response } = dial();
    const routes = hasStamp ? response!.all('record-route').toReversed() : [];
    for (const server of servers)
      server.reply = (request) =>
        request.method === method ? (challengeOf(server, request) ?? { status: 503 }) : {};
    const statuses: number[] = [];
    const send = (request: Request): void => {
      const from = `From: <sip:ann@example.com>;tag=t${changesTag ? request.cseq : 0}`;
      const sent = { ...request, headers: [from, ...request.headers] };
      phone.transactions.request(sent, phone.transactions.newBranch(), (status, final) => {
        statuses.push(status);
        const next = withLogin(request, final, { user: 'ann', password: 'right' });
        if (next !== undefined) send(next);
      });
    };
    const uri = 'sip:ann@example.com';
    const headers = [`Call-ID: ${callId}`, ...routes.map((route) => `Route: ${route}`)];
    send({
      method,
      uri,
      cseq: 1,
      to: `<${uri}>`,
      headers,
      destination: ['UDP', publicAddressOf('UDP')],
    });
    run(2_000);
    return statuses;
  }

  it('get their 503 although the phone changes its From tag', () => {
    assert.deepEqual(rounds('REGISTER', true, false), [407, 407, 503]);
  });

  it('stay with the server that their stamp names', () => {
    assert.deepEqual(rounds('SUBSCRIBE', false, true), [407, 503]);
  });
});
