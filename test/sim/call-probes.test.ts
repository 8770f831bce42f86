import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { dialogLimits, probeLimits } from '../../src/cluster/calls/limits.ts';
import { probeUri } from '../../src/protocol/sip/index.ts';
import { rulesOf, section } from '../protocol/dcr/request.ts';
import { CallSite, vanish, type Ends } from './call-site.ts';
import { StatelessProxy } from './site/stateless-proxy.ts';
import type { StrictAgent } from './site/strict-agent.ts';
import type { TextMessage } from './site/text-message.ts';

const byDefault = { config: { health: {} } };

const layouts = {
  'a remote server': {},
  'a remote server on TCP': { serverTransport: 'TCP' },
  'a sidecar server': { remoteServers: 0 },
  'worker processes': { remoteServers: 0, workers: 2 },
  'ten peers': { peers: 10 },
} as const;

/** Makes a server respond to all probes with one status, or with none. */
function respondToProbes(server: StrictAgent, status: number | undefined): void {
  server.intercepts = (message, channel) => {
    if (message.status > 0 || message.cseq !== 0) return false;
    const { transactions } = server;
    if (status !== undefined)
      transactions.respond(transactions.accept(message, channel), status, '');
    return true;
  };
}

function assertAlive(site: CallSite, calls: readonly Ends[]): void {
  for (const { caller } of calls) caller.hangUp();
  site.run(2_000);
  for (const { caller, callee } of calls)
    assert.deepEqual([caller.byeStatus, callee.endedBy], [200, 'remote-bye']);
}

describe('a call whose BYE was lost', () => {
  for (const [layout, options] of Object.entries(layouts)) {
    it(`stops counting as soon as a drain waits for it, with ${layout}`, () => {
      const site = new CallSite(options);
      const dial = () => site.server.call(`sip:bob@${site.callee.address}`);
      const calls = [...site.place(6), ...site.place(4, dial)];
      vanish(calls.filter((_, at) => at % 2 === 0));
      site.run(60_000);
      assert.equal(site.counted, 10);
      for (const instance of site.site.servers.keys()) site.drain(instance);
      site.run(2_000);
      assert.equal(site.counted, 5);
      assertAlive(
        site,
        calls.filter((_, at) => at % 2 === 1),
      );
      assert.equal(site.counted, 0);
      assert.equal(site.counter('calls_corrected', 'denied'), 5);
    });
  }

  it('is asked about after a long silence, and a live call at the same interval', () => {
    const site = new CallSite();
    vanish(site.place(3).slice(1));
    site.probes.length = 0;
    site.run(probeLimits.silenceMs - 2_000);
    assert.deepEqual([site.counted, site.probes.length], [3, 0]);
    site.run(5_000);
    assert.deepEqual([site.counted, site.probes.length], [1, 3]);
    site.run(probeLimits.silenceMs);
    assert.deepEqual([site.counted, site.probes.length], [1, 4]);
  });

  it('makes room at an instance that has reached callsMax', () => {
    const list = [{ name: 's1', sip: '10.0.2.1:5080', callsMax: 4 }];
    const site = new CallSite({ config: { instances: { list } } });
    vanish(site.place(4).slice(1));
    site.run(probeLimits.doubtedSilenceMs + 3_000);
    assert.equal(site.place(2).length + 1, site.counted);
  });

  it('makes room on a trunk that has reached callsMax, and other calls are not asked about', () => {
    const trunks = [{ name: 'acme', sources: ['203.0.113.1'], limits: { callsMax: 3 } }];
    const site = new CallSite({ config: { trunks } });
    const carrier = site.site.client('gw', 'UDP', '203.0.113.1:5060');
    const dial = () => carrier.call('sip:+15550100@example.com');
    site.place(5);
    site.probes.length = 0;
    vanish(site.place(3, dial).slice(1));
    site.run(probeLimits.doubtedSilenceMs + 3_000);
    assert.equal(site.probes.length, 3);
    site.place(2, dial);
    assert.equal(site.counted, 8);
  });

  it('frees all channels of a full trunk after an outage, although the first denials take it below its limit', () => {
    const trunks = [{ name: 'acme', sources: ['203.0.113.1'], limits: { callsMax: 30 } }];
    const site = new CallSite({ remoteServers: 2, config: { trunks } });
    const carrier = site.site.client('gw', 'UDP', '203.0.113.1:5060');
    const { wire } = site.site;
    const calls = Array.from({ length: 6 }, () =>
      site.place(5, () => carrier.call('sip:1@a.example')),
    );
    vanish(calls.slice(0, 4).flat());
    wire.weather = { ...wire.weather, loss: 1 };
    site.run(34_000);
    wire.weather = { ...wire.weather, loss: 0 };
    site.run(probeLimits.retryMs + 2_000);
    assert.equal(site.counted, 10);
  });

  it('frees the channels of a server whose probes were all lost for 55 s', () => {
    const trunks = [{ name: 'acme', sources: ['203.0.113.1'], limits: { callsMax: 30 } }];
    const site = new CallSite({ remoteServers: 2, config: { trunks } });
    const carrier = site.site.client('gw', 'UDP', '203.0.113.1:5060');
    respondToProbes(site.server, undefined);
    vanish(site.place(30, () => carrier.call('sip:1@a.example')));
    site.run(55_000);
    assert.equal(site.counted, site.server.received.length);
    site.server.intercepts = undefined;
    site.run(probeLimits.retryMs + 3_000);
    assert.equal(site.counted, 0);
  });

  it('is asked about after a peer has been away, and again in case the server confirms an ended call for 32 s', () => {
    const site = new CallSite();
    const [first, second] = site.place(3);
    vanish([first!]);
    const owner = site.site.cluster.running.find(({ core }) => core.tables.owns('s1'))!.name;
    site.site.killPeer(owner, 'process');
    site.run(10_000);
    assert.equal(site.counted, 2);
    site.run(22_000);
    vanish([second!]);
    site.run(20_000);
    assert.equal(site.counted, 1);
  });

  it('is asked about by a Call-ID that is too long to be listed, but not if its path exceeds the limit', () => {
    for (const [length, left] of [
      [2 * dialogLimits.callIdCharactersMax, 1],
      [dialogLimits.pathCharactersMax, 2],
    ] as const) {
      const site = new CallSite({ serverTransport: 'TCP' });
      site.place(1);
      const phone = site.site.client('x'.repeat(length), 'TCP');
      const [live, lost] = site.place(2, () => phone.call('sip:room@example.com'));
      vanish([lost!]);
      site.drain('s1');
      site.run(2_000);
      assert.equal(site.counted - 1, left);
      assertAlive(site, [live!]);
    }
  });

  it('stays counted by default if the server is no Asterisk', () => {
    const site = new CallSite(byDefault);
    vanish(site.place(2));
    site.drain('s1');
    site.run(60_000);
    assert.deepEqual([site.counted, site.probes.length], [2, 0]);
  });
});

describe('a call whose messages were missed', () => {
  it('outlasts the wait for its ACK if its server confirms it', () => {
    const site = new CallSite({ remoteServers: 0, peers: 1 });
    const { own } = site.site.cluster.peer('p1').core.tracker;
    const observe = own.observe.bind(own);
    own.observe = (message, ...rest) => {
      if (message.method !== 'ACK') observe(message, ...rest);
    };
    site.place(1);
    site.run(60_000);
    assert.equal(site.counted, 1);
  });

  it('gets its routing key from an ACK at any peer, if the entry of its INVITE was lost with a peer', () => {
    const rule = '<header name="To" return="request.to.uri.user"><exist/></header>';
    const site = new CallSite({ peers: 6, rules: rulesOf(section('sip', rule)) });
    site.site.killPeer('p6', 'process');
    site.run(10_000);
    const cores = site.site.cluster.running.map(({ core }) => core);
    for (const dialogs of cores.map(({ tracker }) => tracker.of('s1'))) {
      const observe = dialogs.observe.bind(dialogs);
      dialogs.observe = (message, ...rest) => {
        if (!message.isRequest || message.method !== 'INVITE') observe(message, ...rest);
      };
    }
    site.place(12);
    site.run(dialogLimits.batchOverdueMs + 1_500);
    const owner = cores.find(({ tables }) => tables.owns('s1'))!;
    const uses = Array.from(owner.affinity.keysOf('s1').all(owner.world.clock.now), ([, it]) => it);
    assert.deepEqual(
      uses.map(({ calls }) => calls),
      [12],
    );
  });
});

describe('the requests in a dialog', () => {
  const timer = 'Session-Expires: 90;refresher=uac';

  /** The server's 2xx to an UPDATE repeats the session interval. */
  function withTimers(): CallSite {
    const site = new CallSite();
    const echo = (request: TextMessage): string[] =>
      request.all('session-expires').map((value) => `Session-Expires: ${value}`);
    site.server.reply = (request) => ({ headers: echo(request) });
    respondToProbes(site.server, 200);
    return site;
  }

  it('end the call if they get 481 or 408, unless they belong to a subscription', () => {
    const site = new CallSite(byDefault);
    const cases = [
      ['UPDATE', 481, 0],
      ['INFO', 408, 0],
      ['UPDATE', 491, 1],
      ['NOTIFY', 481, 1],
    ] as const;
    for (const [method, status, left] of cases) {
      const before = site.counted;
      site.server.reply = () => ({ status });
      site.place(1)[0]!.caller.send(method, [], () => undefined);
      site.run(1_000);
      assert.equal(site.counted - before, left, `${method} ${status}`);
    }
  });

  it('end the call if a re-INVITE gets 481 from a server that has restarted unnoticed, at any peer', () => {
    const site = new CallSite({ peers: 10, ...byDefault });
    const calls = site.place(20);
    site.server.crash();
    site.server.start();
    for (const { caller } of calls) caller.send('INVITE', [], () => undefined);
    site.run(1_000);
    assert.equal(site.counted, 0);
  });

  it('renew a session timer, which otherwise ends the call even if the server cannot be asked', () => {
    const site = withTimers();
    const [refreshed, expired, switchedOff] = site.place(3).map(({ caller }) => caller);
    for (const caller of [refreshed, expired, switchedOff])
      caller!.send('UPDATE', [timer], () => 0);
    site.run(45_000);
    switchedOff!.send('UPDATE', [], () => undefined);
    for (const left of [3, 2, 2, 2]) {
      refreshed!.send('UPDATE', [timer], () => undefined);
      site.run(45_000);
      assert.equal(site.counted, left);
    }
    assert.equal(site.counter('calls_corrected', 'session-expired'), 1);
  });

  it('may have passed the other side of a partition, so no timer expires there', () => {
    const site = withTimers();
    const { caller } = site.place(1)[0]!;
    caller.send('UPDATE', [timer], () => undefined);
    site.run(1_000);
    site.site.cluster.divide(['p3'], 110_000, 3_000);
    site.run(10_000);
    // Gossip forgets a failed peer after an hour.
    const gossip = site.site.cluster.peer('p3').core.world.gossip!;
    const members = gossip.members.bind(gossip);
    gossip.members = () => members().filter(({ state }) => state !== 'dead');
    site.run(99_000);
    caller.send('UPDATE', [timer], () => undefined);
    site.run(60_000);
    assert.equal(site.counted, 1);
  });
});

describe('a server whose port is closed', () => {
  it('keeps its calls if a firewall has only made it look so', () => {
    const site = new CallSite();
    const calls = site.place(4);
    site.site.wire.close('UDP', site.server.address);
    site.run(probeLimits.portClosedMs - 10_000);
    site.server.start();
    site.run(10_000);
    assert.equal(site.counted, 4);
    assertAlive(site, calls);
  });

  it('loses its calls as soon as it is back and denies them', () => {
    const site = new CallSite();
    site.place(4);
    site.crash();
    site.run(35_000);
    site.server.start();
    site.run(2_000);
    assert.deepEqual([site.counted, site.counter('calls_corrected', 'denied')], [0, 4]);
  });

  for (const [layout, options, closedMs] of [
    ['remote', {}, probeLimits.portClosedMs],
    ['sidecar', { remoteServers: 0, peers: 1 }, probeLimits.ownPortClosedMs],
  ] as const) {
    it(`loses its calls if it stays closed, so that a drain ends (${layout})`, () => {
      const site = new CallSite(options);
      site.place(4);
      site.crash();
      site.drain(site.site.servers.keys().next().value!);
      site.run(closedMs + 5_000);
      assert.deepEqual([site.counted, site.counter('calls_corrected', 'port-closed')], [0, 4]);
    });
  }

  it('loses its calls at once without probes', () => {
    const site = new CallSite(byDefault);
    site.place(4);
    site.crash();
    site.phone.call('sip:room@example.com');
    site.run(3_000);
    assert.equal(site.counted, 0);
  });

  it('does not take a routing key back for lost calls, whatever the clocks say', () => {
    const rule = '<header name="To" return="request.to.uri.user"><exist/></header>';
    const site = new CallSite({ remoteServers: 2, rules: rulesOf(section('sip', rule)) });
    const servers = [...site.site.servers.values()];
    const serverOf = ({ callee }: Ends) => servers.find((it) => it.received.includes(callee))!;
    const first = serverOf(site.place(1)[0]!);
    site.crash(first);
    site.run(35_000);
    // The peers that see the next call believe that it begins in an hour.
    const clocks = site.site.cluster.running.map(({ core }) => core.world.clock);
    const unixMs = clocks.map((clock) => clock.unixMs);
    for (const [at, clock] of clocks.entries())
      Object.assign(clock, { unixMs: () => unixMs[at]!() + 3_600_000 });
    const second = serverOf(site.place(1)[0]!);
    for (const [at, clock] of clocks.entries()) Object.assign(clock, { unixMs: unixMs[at] });
    site.run(5_000);
    first.start();
    // The probes are lost at first, so that the lost call outlasts the server's return.
    respondToProbes(first, undefined);
    site.run(3_000);
    assert.notEqual(second, first);
    assert.equal(serverOf(site.place(1)[0]!), second);
  });
});

describe('a server that has placed a call', () => {
  it('keeps it although it denies the call while the 200 is still on its way', () => {
    const site = new CallSite();
    site.place(1);
    site.server.intercepts = ({ status }) => status === 200;
    const call = site.server.call(`sip:bob@${site.callee.address}`);
    site.run(4_000);
    site.drain('s1');
    site.run(2_000);
    site.server.intercepts = undefined;
    site.run(60_000);
    assert.deepEqual([call.status, site.counted], [200, 2]);
    assert.ok(site.counter('call_probes', 'denied') > 0);
  });

  it('gets only OPTIONS, and a second one at once if it accepts the first', () => {
    const site = new CallSite({ serverTransport: 'TCP' });
    const calls = site.place(1, () => site.server.call(`sip:bob@${site.callee.address}`));
    respondToProbes(site.server, 200);
    site.drain('s1');
    site.run(probeLimits.doubtedSilenceMs - 1_000);
    assert.deepEqual(
      site.probes.map(({ message }) => message.method),
      ['OPTIONS', 'OPTIONS'],
    );
    assertAlive(site, calls);
  });
});

describe('a response to a probe', () => {
  for (const status of [200, 404, 405, 408, 483, 503]) {
    it(`neither ends nor confirms the call with ${status}, and causes no early repetition`, () => {
      const site = new CallSite();
      respondToProbes(site.server, status);
      site.place(3);
      site.run(2 * probeLimits.silenceMs - 10_000);
      assert.deepEqual(
        [site.counted, site.probes.length, site.counter('call_probes', 'confirmed')],
        [3, 3, 0],
      );
    });
  }

  it('does not count against the health of its server', () => {
    const site = new CallSite({
      remoteServers: 2,
      config: { health: { probeCalls: true, statuses: [500] } },
    });
    site.place(40);
    site.run(probeLimits.silenceMs + 5_000);
    assert.deepEqual(
      [site.counter('call_probes', 'confirmed'), site.counter('sip_upstream', 'status')],
      [40, 0],
    );
  });
});

it('a call that imitates a probe counts like any other', () => {
  const site = new CallSite(byDefault);
  const { transactions } = site.phone;
  site.phone.firstSequence = 0;
  const transmit = transactions.transmit.bind(transactions);
  const imitate = (line: string) => line.replace(/^From: <.*>/u, `From: <${probeUri}>`);
  transactions.transmit = (request, ...rest) =>
    transmit({ ...request, headers: request.headers.map(imitate) }, ...rest);
  site.phone.call('sip:room@example.com');
  site.run(1_000);
  assert.equal(site.counted, 1);
});

describe('a server that is a proxy', () => {
  it('keeps its calls through a restart, which they outlive', () => {
    const site = new CallSite(byDefault);
    const start = () => new StatelessProxy(site.site, 's1', `sip:bob@${site.callee.address}`);
    start();
    site.place(4);
    site.run(5_000);
    site.site.wire.close('UDP', site.server.address);
    site.phone.call('sip:room@example.com');
    site.run(3_000);
    start();
    site.run(40_000);
    assert.equal(site.counted, 4);
  });

  it('gets no probe, even after a re-INVITE from either party', () => {
    const site = new CallSite();
    new StatelessProxy(site.site, 's1', `sip:bob@${site.callee.address}`);
    const calls = site.place(4);
    for (const { caller, callee } of calls) {
      for (const dialog of [caller, callee]) dialog.send('INVITE', [], () => undefined);
    }
    site.run(1_000);
    site.drain('s1');
    site.run(60_000);
    assert.deepEqual([site.counted, site.counter('call_probes', 'sent')], [4, 0]);
    assertAlive(site, calls);
  });
});

describe('calls that nothing has confirmed for an hour', () => {
  const list = [{ name: 's1', sip: '10.0.2.1:5080', callsMax: 3 }];
  const trunks = (limits: object) => [{ name: 'acme', sources: ['203.0.113.1'], limits }];
  const ofTrunk = 'trunk acme has reached callsMax, and nothing has confirmed 2 of its calls at s1';
  for (const [title, config, text] of [
    ['a drain', {}, 'the drain of s1 is waiting, and nothing has confirmed 2 of its calls'],
    [
      'the limit of an instance',
      { instances: { list } },
      's1 has reached callsMax, and nothing has confirmed 2 of its calls',
    ],
    ['the limit of a trunk', { trunks: trunks({ callsMax: 3 }) }, ofTrunk],
    ['the total limit of a trunk', { trunks: trunks({ total: { callsMax: 3 } }) }, ofTrunk],
  ] as const) {
    it(`keep counting, and are a warning while ${title} depends on them`, async () => {
      const site = new CallSite({ peers: 2, config: { ...byDefault.config, ...config } });
      const carrier = site.site.client('gw', 'UDP', '203.0.113.1:5060');
      const dial = () => carrier.call('sip:1@a.example');
      const warnings = async () => {
        site.run(3_000);
        return (await site.overview()).problems.filter((it) => it.text.includes('confirmed'));
      };
      const old = site.place(2, dial);
      site.run(probeLimits.unconfirmedMs);
      assert.deepEqual(await warnings(), []);
      site.place(1, dial);
      if (title === 'a drain') site.drain('s1');
      const found = await warnings();
      assert.deepEqual(
        found.map((it) => [it.severity, it.text]),
        [['warning', `${text} for an hour`]],
      );
      assert.match(found[0]!.advice!, /calls forget.*session timers.*probeCalls/u);
      for (const { caller } of old) caller.send('UPDATE', [], () => undefined);
      assert.deepEqual([await warnings(), site.counted], [[], 3]);
    });
  }
});

describe('the pace of the probes', () => {
  it('stays below 100 a second, and a round reaches every call', () => {
    const site = new CallSite();
    const calls = Array.from({ length: 5 }, () => site.place(100)).flat();
    vanish(calls.slice(250));
    site.probes.length = 0;
    site.drain('s1');
    site.run(8_000);
    assert.equal(site.counted, 250);
    const times = site.probes.map(({ atMs }) => atMs);
    const busiest = Math.max(
      ...times.map((at) => times.filter((it) => it >= at && it <= at + 1_000).length),
    );
    assert.ok(busiest > 50 && busiest < 100, `${busiest} probes in one second`);
  });
});
