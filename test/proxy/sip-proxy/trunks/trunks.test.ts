import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { targetFailover } from '../../../../src/base/failover-policy.ts';
import { withDialledTrunk } from '../../../../src/observability/diagnostics/explain/explained-trunks.ts';
import { trunkLimits } from '../../../../src/proxy/sip-proxy/limits.ts';
import { noRoutes } from '../../../../src/proxy/sip-proxy/recognise.ts';
import { buildResponse, type SipMessage } from '../../../../src/protocol/sip/index.ts';
import { trunkCallLimits } from '../../../../src/proxy/sip-proxy/limits.ts';
import type { SipDestination, SipTarget } from '../../../../src/proxy/sip-proxy/sip-target.ts';
import { GatewayPauses } from '../../../../src/proxy/sip-proxy/trunks/gateway-pauses.ts';
import { GatewayProbes } from '../../../../src/proxy/sip-proxy/trunks/gateway-probes.ts';
import { TrunkMonitor } from '../../../../src/proxy/sip-proxy/trunks/trunk-monitor.ts';
import { Trunks, type Trunk } from '../../../../src/proxy/sip-proxy/trunks/trunks.ts';
import { Clock } from '../../../../src/testing/clock.ts';
import {
  arrivalOf,
  clusterView,
  listenerNames,
  parsed,
  sipNamesOf,
  configWith,
  type PipelineOverrides,
} from '../../../support/pipeline-parts.ts';
import { PipelinePeer, routesOf } from '../../../support/pipeline-peer.ts';
import { loneTracker } from '../../../support/lone-tracker.ts';
import { request } from '../../../support/sip-text.ts';
import { Stamper } from '../../../../src/cluster/routing/stamp.ts';

const acme: Trunk = {
  name: 'acme',
  sources: ['203.0.113.0/24'],
  gateways: ['203.0.113.1', '203.0.113.2:5062'],
  transport: 'udp',
  largeRequestsOverTcp: true,
  balance: 'ordered',
  failover: targetFailover,
  probeIntervalMs: 10_000,
  incomingHeaders: { set: { 'X-Tenant': Buffer.from('7') }, remove: ['Subject'] },
  outgoingHeaders: { set: { 'X-Account': Buffer.from('4711') }, remove: ['x-internal'] },
};
const forged = ['x-sailring-TRUNK : forged', 'X_Sailring_Trunk: forged'];
const carrier = arrivalOf({ address: '203.0.113.77' });
const internal = listenerNames({ type: 'internal' });
const server = arrivalOf({ address: '10.0.0.1', port: 5080, flow: 'a0', listener: internal });
const cluster = listenerNames().advertised;
const ignore = (): void => undefined;

function resolve(
  { host, port = 5060 }: SipDestination,
  _seed: string,
  found: (targets: readonly SipTarget[]) => void,
): void {
  found([{ transport: 'UDP', address: host, port, serverName: host }]);
}

function setUp(trunk: Trunk = acme, overrides: PipelineOverrides = {}) {
  const trunks = new Trunks([trunk]);
  const logged: object[] = [];
  const trunkMonitor = new TrunkMonitor(trunks, { warn: (details) => void logged.push(details) });
  const peer = new PipelinePeer('a', clusterView('a', { a: 'ready', b: 'ready' }), {
    ...overrides,
    trunks,
    events: trunkMonitor,
  });
  peer.resolve = resolve;
  const lastSent = (): SipMessage => parsed(peer.sent.at(-1)!.message);
  return { peer, trunks, logged, lastSent };
}

describe('a call that waits for the limits of its trunk', () => {
  it('is rejected if too many calls wait, unless it dials an emergency service', () => {
    const trunkAdmission = { admit: ignore, renew: ignore, usageOf: () => assert.fail() };
    const { peer } = setUp({ ...acme, limits: { callsMax: 1 } }, { trunkAdmission });
    let count = 0;
    while (peer.answered.length === 0 && count < 2 * trunkCallLimits.waitingMax)
      peer.hear({ callId: `call-${count++}` }, carrier);
    assert.ok(count > trunkCallLimits.waitingMax);
    assert.equal(peer.counters.get('sip_refusals', 'trunk-limit-queue'), 1);
    peer.hear({ callId: 'emergency', uri: 'urn:service:sos' }, carrier);
    assert.equal(peer.answered.length, 1);
    peer.hear({ callId: 'priority', extra: ['Priority: emergency'] }, carrier);
    assert.equal(peer.answered.length, 2);
  });
});

describe('requests from a trunk', () => {
  it("get the trunk's name and header changes", () => {
    const { peer } = setUp();
    peer.route({ extra: [...forged, 's: compact', 'X-Tenant: 1'] }, carrier);
    const { message } = peer.last;
    assert.deepEqual(message.headers('X-Sailring-Trunk'), ['acme']);
    assert.deepEqual(message.headers('X-Tenant'), ['7']);
    assert.doesNotMatch(message.text, /forged|compact/);
  });

  it('belong to the trunk whose advertised name they address, if several share the source', () => {
    const { peer, trunks } = setUp();
    trunks.replace(['a', 'b'].map((name) => ({ ...acme, name, advertise: `${name}.sbc.example` })));
    const names = ['b', 'A', 'c'].map((host) => {
      peer.route({ uri: `sip:100@${host}.sbc.example:5060`, callId: host }, carrier);
      return peer.last.message.header('X-Sailring-Trunk');
    });
    assert.deepEqual(names, ['b', 'a', undefined]);
  });

  it('cannot be imitated by a stranger, or on another listener', () => {
    for (const [trunk, from] of [
      [acme, arrivalOf()],
      [{ ...acme, listener: 'carriers' }, carrier],
    ] as const) {
      const { peer } = setUp(trunk);
      peer.route({ extra: forged }, from);
      assert.doesNotMatch(peer.last.message.text, /sailring.trunk/i);
    }
  });

  it('show the real name to the rules, and never a forged one', () => {
    const { peer } = setUp();
    const seen = new Set<string>();
    peer.rules = {
      kind: 'rule',
      httpKey: () => null,
      sipKey: (subject) => {
        seen.add(
          `${subject.header('x-sailring-trunk')} ${subject.headers('X-Sailring-Trunk').join()}`,
        );
        return null;
      },
    };
    peer.route({ extra: forged, callId: 'one' }, carrier);
    peer.route({ extra: forged, callId: 'two' });
    assert.deepEqual([...seen], ['acme acme', 'undefined ']);
  });

  it('show the rules the headers that the server gets', () => {
    const { peer } = setUp(acme, { config: configWith({ sourceHeader: 'X-Real-IP' }) });
    const names = ['X-Real-IP', 'X-Client-Certificate', 'X-Tenant', 'Subject'];
    let seen: unknown;
    peer.rules = {
      kind: 'rule',
      httpKey: () => null,
      sipKey: (subject) => {
        seen = names.map((name) => subject.headers(name).join());
        return null;
      },
    };
    peer.route({ extra: names.map((name) => `${name}: forged`) }, carrier);
    assert.deepEqual(seen, ['203.0.113.77', '', '7', '']);
    assert.deepEqual(
      seen,
      names.map((name) => peer.last.message.headers(name).join()),
    );
  });

  it('keep their trunk in a retransmission, a failover and a CANCEL, also after a reload', () => {
    const clock = new Clock();
    const { peer, trunks } = setUp(acme, { now: clock.now, schedule: clock.schedule });
    const overTcp = { ...carrier, transport: 'TCP', flow: 't1-1' } as const;
    const call = { via: ['SIP/2.0/TCP 203.0.113.77;branch=z9hG4bK1'], extra: ['Subject: secret'] };
    peer.route(call, overTcp);
    trunks.replace([]);
    peer.pipeline.reload();
    clock.run(600);
    peer.pipeline.receiveResponse(buildResponse(peer.last.message, { status: 503, toTag: 'a' }));
    const second = peer.delivered.findLast(({ message }) => message.method === 'INVITE')!;
    peer.pipeline.receiveResponse(buildResponse(second.message, { status: 180, toTag: 'b' }));
    peer.route({ ...call, method: 'CANCEL' }, overTcp);
    const seen = ['X-Sailring-Trunk', 'X-Tenant', 'Subject'];
    assert.deepEqual(
      peer.delivered.map(({ message }) => [
        message.method,
        ...seen.map((it) => message.header(it)),
      ]),
      ['INVITE', 'INVITE', 'INVITE', 'ACK', 'CANCEL'].map((it) => [it, 'acme', '7', undefined]),
    );
  });

  it('do not lend their trunk to a stranger who copies the Via', () => {
    const { peer } = setUp();
    peer.route({}, carrier);
    peer.route({ method: 'MESSAGE' });
    assert.equal(peer.last.message.header('X-Sailring-Trunk'), undefined);
  });

  it('are recognised by the new sources after a reload', () => {
    const { trunks } = setUp();
    assert.equal(trunks.from(carrier)?.name, 'acme');
    trunks.replace([{ ...acme, sources: ['192.0.2.0/24'] }]);
    assert.equal(trunks.from(carrier), undefined);
  });
});

describe('a trunksOnly listener', () => {
  const listener = listenerNames({ trunksOnly: true });
  const stranger = arrivalOf({ listener });

  it('rejects strangers even with a To tag, and answers their pings', () => {
    const { peer } = setUp();
    peer.hear({}, stranger);
    peer.hear({ method: 'BYE', toTag: 'invented' }, stranger);
    peer.hear({ method: 'OPTIONS', uri: `sip:${cluster}` }, stranger);
    assert.deepEqual(
      peer.answered.map(({ message }) => message.status),
      [403, 403, 200],
    );
    assert.equal(peer.delivered.length, 0);
  });

  it('accepts only the CANCEL of a known call from a former source, and only for a time', () => {
    const { peer, trunks } = setUp(acme, { names: sipNamesOf('a', { listeners: [listener] }) });
    const former = { ...carrier, listener };
    peer.route({}, former);
    trunks.remember(peer.nowMs);
    trunks.replace([]);
    peer.pipeline.reload();
    peer.hear({ method: 'CANCEL' }, stranger);
    for (const uri of ['sip:alice@example.com', 'sip:alice@10.0.0.1:5080']) {
      peer.hear({ method: 'CANCEL', uri, callId: 'invented' }, former);
      peer.hear({ method: 'ACK', uri, callId: 'invented', toTag: 'invented' }, former);
      peer.letAnswersArrive();
    }
    assert.deepEqual(
      peer.answered.map(({ message }) => message.status),
      [403, 403, 403],
    );
    assert.equal(peer.delivered.length, 1);
    peer.route({ method: 'CANCEL' }, former);
    const sourceAt = (nowMs: number) => trunks.formerlyFrom(former, peer.last.message, nowMs)?.name;
    assert.equal(sourceAt(peer.nowMs + trunkLimits.formerMs), undefined);
    const names = Array.from(
      { length: trunkLimits.formerMax },
      () => (trunks.remember(peer.nowMs), sourceAt(peer.nowMs)),
    );
    assert.deepEqual(names.slice(-2), ['acme', undefined]);
  });

  it('accepts the BYE of a call from another address', () => {
    const { peer } = setUp();
    peer.route({}, { ...carrier, listener });
    peer.route(
      { method: 'BYE', cseq: 2, toTag: 'to', extra: routesOf(peer.last.message) },
      stranger,
    );
    assert.equal(peer.last.message.method, 'BYE');
  });
});

describe('requests through a trunk', () => {
  const route = `Route: <sip:${cluster};lr;trunk=acme>`;
  const cases = [
    ['sip:+1@ACME.trunk.invalid;transport=tcp;user=phone', [], 'sip:+1@203.0.113.1;user=phone'],
    ['sip:+1@sip.acme.example', [route], 'sip:+1@sip.acme.example'],
    [`sip:+1@${cluster}`, [route], 'sip:+1@203.0.113.1'],
    ['tel:+1', [route], 'tel:+1'],
  ] as const;
  for (const [uri, routes, expected] of cases) {
    for (const method of ['INVITE', 'CANCEL', 'ACK']) {
      it(`send ${method} ${uri} to the first gateway, also at a peer that has not seen the INVITE`, () => {
        const { peer } = setUp();
        const tag = method === 'ACK' ? { toTag: 'to' } : {};
        peer.hear({ method, uri, ...tag, extra: [...routes, 'X-Internal: 1', ...forged] }, server);
        peer.letAnswersArrive();
        assert.equal(peer.sent[0]?.target.address, '203.0.113.1');
        const sent = parsed(peer.sent[0].message);
        assert.equal(sent.requestUri, expected);
        assert.equal(sent.header('X-Account'), '4711');
        assert.doesNotMatch(sent.text, /forged|X-Internal|trunk=/);
      });
    }
  }

  it('try a gateway that is down last', () => {
    const { peer, trunks, lastSent } = setUp();
    trunks.setHealth(acme, [
      { gateway: '203.0.113.1', address: '203.0.113.1:5060', state: 'down' },
    ]);
    peer.hear({ uri: 'sip:+1@acme.trunk.invalid' }, server);
    assert.equal(lastSent().requestUri, 'sip:+1@203.0.113.2:5062');
    peer.sent.at(-1)!.failed();
    assert.equal(lastSent().requestUri, 'sip:+1@203.0.113.1');
  });

  it('keep the order of the list with round-robin only if they are a REGISTER', () => {
    const gatewaysOf = (method: string): number => {
      const { peer } = setUp({ ...acme, balance: 'round-robin' });
      for (let at = 0; at < 10; at++)
        peer.hear({ method, uri: 'sip:acme.trunk.invalid', callId: `call-${at}` }, server);
      return new Set(peer.sent.map(({ target }) => target.address)).size;
    };
    assert.deepEqual(['REGISTER', 'INVITE'].map(gatewaysOf), [1, 2]);
  });

  it('are explained with the gateways that they would try', () => {
    const trunk = { ...acme, balance: 'round-robin' } as const;
    const { peer, trunks } = setUp(trunk);
    for (let at = 0; at < 10; at++) {
      const options = { uri: 'sip:1@acme.trunk.invalid', callId: `call-${at}` };
      peer.hear(options, server);
      const dialling = { message: parsed(request(options)), recognised: noRoutes, sender: 'a' };
      const host = peer.sent.at(-1)!.target.gateway;
      const failover = acme.gateways.filter((gateway) => gateway !== host);
      const outcome = withDialledTrunk({ kind: 'outside', host: '' }, dialling, { trunks });
      assert.deepEqual(outcome, { kind: 'outside', host, trunk: 'acme', failover });
    }
  });

  it('are tried last for a bounded number of gateways', () => {
    const { tables, counters } = loneTracker();
    const pauses = new GatewayPauses({ tables, counters });
    const busy = buildResponse(parsed(request({})), {
      status: 503,
      headers: [['Retry-After', '9']],
    });
    for (let port = 0; port <= trunkLimits.pausesMax; port++)
      pauses.rejected('acme', `192.0.2.1:${port}`, parsed(busy));
    assert.deepEqual(
      [0, 1].map((port) => pauses.has('acme', `192.0.2.1:${port}`)),
      [false, true],
    );
  });

  it('can be cancelled after a reload has removed the trunk', () => {
    const { peer, trunks, lastSent } = setUp();
    const uri = 'sip:+1@acme.trunk.invalid';
    peer.hear({ uri }, server);
    peer.pipeline.receiveResponse(buildResponse(lastSent(), { status: 180, toTag: 'to' }));
    trunks.replace([]);
    peer.pipeline.reload();
    peer.hear({ uri, method: 'CANCEL' }, server);
    const { method, requestUri } = lastSent();
    assert.deepEqual([method, requestUri], ['CANCEL', 'sip:+1@203.0.113.1']);
    assert.equal(lastSent().header('X-Account'), '4711');
  });

  const listeners = [
    listenerNames({ flow: 'u0' }),
    listenerNames({ flow: 't1', transport: 'TCP', name: 'main' }),
    listenerNames({ flow: 'u2', name: 'main', own: '192.0.2.1:5062' }),
    listenerNames({ flow: 'u3', name: 'carriers', own: '192.0.2.2:5060' }),
  ];
  for (const [changes, expected] of [
    [{}, 'TCP'],
    [{ listener: 'main' }, 'TCP'],
    [{ listener: 'carriers' }, 'UDP'],
    [{ largeRequestsOverTcp: false }, 'UDP'],
  ] as const) {
    it(`use ${expected} for a large INVITE with ${JSON.stringify(changes)}`, () => {
      const { peer } = setUp({ ...acme, ...changes }, { names: sipNamesOf('a', { listeners }) });
      peer.hear({ uri: 'sip:+1@acme.trunk.invalid', body: 'x'.repeat(1_500) }, server);
      assert.equal(peer.sent[0]?.target.transport, expected);
    });
  }

  it('are rejected and logged for an unknown name, and for SIPS without TLS', () => {
    const { peer, logged } = setUp();
    peer.hear({ uri: 'sip:+1@acne.trunk.invalid' }, server);
    peer.hear({ uri: 'sips:+1@acme.trunk.invalid' }, server);
    assert.deepEqual(
      peer.answered.map(({ message }) => message.status),
      [404, 416],
    );
    assert.deepEqual(logged[0], { trunk: 'acne', instance: 'a', reason: 'Unknown Trunk' });
    assert.equal(peer.sent.length, 0);
  });

  it('are not possible for a caller from outside', () => {
    const { peer } = setUp();
    peer.route({ uri: 'sip:+1@acme.trunk.invalid', extra: [route] });
    assert.equal(peer.sent.length, 0);
  });
});

describe('a request with a To tag for a trunk', () => {
  const relayed = ['Via: SIP/2.0/UDP 198.51.100.7:5070;branch=z9hG4bKstranger'];
  const outside = { ...acme, gateways: ['203.0.113.1', '192.0.2.77:5062'] };
  const inDialog = { cseq: 2, toTag: 'invented', branch: 'z9hG4bKsecond' };

  /** Places a call, and returns the Routes that its caller would use. */
  function routesOfCall({ peer, lastSent }: ReturnType<typeof setUp>, uri: string): string[] {
    peer.hear({ uri }, server);
    const routes = routesOf(lastSent()).map((line) => line.replace('10.0.0.1:5090', cluster));
    peer.sent.length = 0;
    return routes;
  }

  for (const host of ['acme.trunk.invalid', '203.0.113.9', '192.0.2.77:5062']) {
    const uri = `sip:+1@${host}`;
    it(`gets 403 for ${host} without our Routes, unless it can only end a call`, () => {
      const { peer, logged } = setUp(outside);
      peer.hear({ ...inDialog, uri }, server);
      for (const method of ['INVITE', 'MESSAGE', 'REFER', 'BYE'])
        peer.hear({ ...inDialog, uri, method, extra: relayed }, server);
      assert.deepEqual(
        peer.answered.map(({ message }) => message.status),
        [403, 403, 403, 403],
      );
      assert.deepEqual(
        peer.sent.map(({ message }) => parsed(message).method),
        ['BYE'],
      );
      assert.equal(logged.length, 4);
    });

    it(`passes for ${host} with the Routes of its own call only`, () => {
      const site = setUp(outside);
      const extra = [...relayed, ...routesOfCall(site, uri)];
      site.peer.hear({ ...inDialog, uri, extra, callId: 'another' }, server);
      assert.equal(site.peer.sent.length, 0);
      site.peer.hear({ ...inDialog, uri, extra }, server);
      assert.equal(site.peer.sent.length, 1);
    });
  }

  it('is not relayed with the stamp of a call to a stranger', () => {
    const site = setUp(outside);
    const extra = [...relayed, ...routesOfCall(site, 'sip:me@198.51.100.7')];
    for (const host of ['203.0.113.1', '192.0.2.77:5062'])
      site.peer.hear({ ...inDialog, uri: `sip:+1@${host}`, extra }, server);
    const statuses = site.peer.answered.map(({ message }) => message.status);
    assert.deepEqual([site.peer.sent.length, statuses], [0, [403, 403]]);
  });

  it("gets the trunk's secret only on its way to the carrier, unless the server wrote it", () => {
    const site = setUp(outside);
    site.peer.hear({ uri: 'sip:+1@acme.trunk.invalid' }, server);
    const contact: [string, string] = ['Contact', '<sip:+1@192.0.2.99>'];
    const invite = site.lastSent();
    const recorded = invite.headers('record-route').map((it) => ['Record-Route', it] as const);
    const headers = [contact, ...recorded];
    site.peer.pipeline.receive(
      buildResponse(invite, { status: 200, toTag: 'invented', headers }),
      carrier,
    );
    const routes = routesOf(site.peer.answered.at(-1)!.message);
    const secretFor = (host: string, via: readonly string[]): string | undefined => {
      const extra = [...via, ...routes];
      site.peer.hear({ ...inDialog, method: 'BYE', uri: `sip:+1@${host}`, extra }, server);
      assert.equal(site.peer.sent.at(-1)!.target.address, host.split(':')[0]);
      return site.lastSent().header('X-Account');
    };
    assert.equal(secretFor('198.51.100.7', relayed), undefined);
    assert.equal(secretFor('203.0.113.9', relayed), '4711');
    assert.equal(secretFor('192.0.2.77:5062', relayed), '4711');
    assert.equal(secretFor('192.0.2.99', []), '4711');
  });

  it('passes from a server whose call is older than the trunk', () => {
    const site = setUp();
    site.trunks.replace([]);
    const extra = routesOfCall(site, 'sip:+1@203.0.113.1');
    site.trunks.replace([acme]);
    site.peer.hear({ ...inDialog, uri: 'sip:+1@203.0.113.1', extra }, server);
    assert.equal(site.lastSent().header('X-Account'), '4711');
  });

  it('is not accepted with the stamp of a Path', () => {
    const { peer } = setUp();
    peer.route({ method: 'REGISTER' });
    const extra = [`Route: ${peer.last.message.header('path')}`];
    peer.hear({ ...inDialog, uri: 'sip:+1@203.0.113.1', extra }, server);
    assert.deepEqual([peer.sent.length, peer.answered[0]?.message.status], [0, 403]);
  });
});

describe('gateway probes', () => {
  function probing(self: string, isProber = true) {
    const [clock, trunks] = [new Clock(), new Trunks([{ ...acme, gateways: ['203.0.113.1'] }])];
    const sent: Buffer[] = [];
    const relayed: string[] = [];
    const shared: boolean[] = [];
    const probes = new GatewayProbes({
      trunks,
      clock,
      names: sipNamesOf(self),
      stamper: new Stamper([{ id: 'k', secret: Buffer.alloc(16) }]),
      view: () => assert.fail('only topology hiding needs the view'),
      random: () => 0,
      log: { info: ignore, warn: ignore },
      ports: {
        resolve,
        send: (_target, message) => void sent.push(message),
        relayResponse: (peer) => relayed.push(peer) > 0,
      },
      listenerFor: () => listenerNames(),
      isProber: () => isProber,
      share: (_trunk, _address, isUp) => void shared.push(isUp),
    });
    probes.start();
    clock.run(1);
    const response = (status: number): SipMessage =>
      parsed(buildResponse(parsed(sent.at(-1)!), { status, reason: 'Any', toTag: 'to' }));
    const state = (): string | undefined => trunks.healthOf(trunks.all[0]!)[0]?.state;
    return { clock, probes, sent, relayed, shared, response, state };
  }

  for (const [status, expected] of [
    [100, 'unknown'],
    [200, 'up'],
    [403, 'up'],
    [500, 'up'],
    [503, 'down'],
  ] as const) {
    it(`leave a gateway ${expected} after ${status}`, () => {
      const { probes, response, state } = probing('a');
      assert.ok(probes.requests.takeResponse(response(status)));
      assert.equal(state(), expected);
    });
  }

  it('retransmit, time out, and notice the recovery', () => {
    const { clock, probes, sent, shared, response, state } = probing('a');
    clock.run(4_000);
    assert.deepEqual([sent.length, state()], [4, 'down']);
    clock.run(6_000);
    probes.requests.takeResponse(response(200));
    assert.deepEqual([state(), shared], ['up', [false, true]]);
    probes.stop();
    assert.equal(clock.waiting, 0);
  });

  it('are sent by one worker process, to which the others relay the responses', () => {
    const [first, second] = [probing('a'), probing('a.2', false)];
    second.probes.requests.takeResponse(first.response(200));
    assert.deepEqual([second.sent, second.relayed], [[], ['a']]);
  });
});
