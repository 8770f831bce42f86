import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { endpointOf, sdpAt } from '../../sim/site/sdp.ts';
import { publicAddressOf } from '../../sim/site/peer-sockets.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const trunks = [{ name: 'acme', sources: ['203.0.113.1'], gateways: ['203.0.113.1'] }];

describe('the calls that ring when their server dies', () => {
  function ringing(options: RecoverySiteOptions = {}) {
    const rig = new RecoverySite({
      lostCalls: 'hang-up',
      keys: { trunks, health: {} },
      ...options,
    });
    rig.behaviour = () => ({});
    const gateway = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
    const incoming = rig.phone('phone').call('sip:room1@example.com');
    rig.run(500);
    const [name, server] = [...rig.servers].find(([, it]) => it.received.length > 0)!;
    server.call('sip:+15550100@203.0.113.1');
    for (const room of [2, 3, 4, 5, 6, 7]) server.call(`sip:room${room}@${publicAddressOf('UDP')}`);
    rig.run(3_000);
    const others = [...rig.servers.values()].filter((it) => it !== server);
    const callees = [gateway, ...others].flatMap((it) => it.received);
    assert.ok(callees.length > 1);
    return { rig, name, server, gateway, incoming, callees };
  }

  for (const [layout, options] of Object.entries({
    'remote servers': {},
    'sidecars and anchored media': { remoteServers: 0, isAnchored: true },
    'servers on TCP': { serverTransport: 'TCP' },
  } as const))
    for (const [fault, limitMs] of [
      ['crash', 5_000],
      ['cutPower', 15_000],
    ] as const)
      it(`end after a ${fault}, with ${layout}`, () => {
        const { rig, name, incoming, callees } = ringing(options);
        rig[fault](name);
        rig.run(limitMs);
        assert.equal(incoming.status, 500, rig.site.cluster.trace.ofCall(incoming.callId));
        for (const { endedBy, callId } of callees)
          assert.equal(endedBy, 'cancel', rig.site.cluster.trace.ofCall(callId));
        rig.run(40_000);
        assert.deepEqual(
          rig.site.engines.flatMap((it) => it.sessions),
          [],
        );
        assert.equal(rig.count('sip_drops', 'defect'), 0);
      });

  it('are hung up if an answer crosses the CANCEL and the server is back', () => {
    const { rig, name, server, gateway } = ringing();
    rig.behaviour = () => ({ ringMs: 8_000 });
    gateway.admits = ({ method }) => method !== 'CANCEL';
    server.call('sip:+15550101@203.0.113.1');
    rig.run(3_000);
    rig.crash(name);
    rig.run(3_000);
    rig.restart(name);
    rig.run(5_000);
    assert.equal(gateway.received[1]!.endedBy, 'remote-bye');
  });

  it('ring on if the server only denies its answered calls, whose BYEs may have been lost', () => {
    const { rig, server, incoming } = ringing({ keys: { trunks } });
    rig.behaviour = () => ({ ringMs: 10 });
    for (const { callId } of rig.conference(2)) server.forget(callId);
    rig.run(10_000);
    assert.deepEqual([rig.count('lost_calls', 'hung-up'), incoming.status], [2, undefined]);
  });

  for (const cause of ['a pause', 'lostCalls: ignore'])
    it(`ring on with ${cause}`, () => {
      const isPause = cause === 'a pause';
      const { rig, name, server, incoming, callees } = ringing(
        isPause ? {} : { lostCalls: 'ignore' },
      );
      if (isPause) server.standStill();
      else rig.crash(name);
      rig.run(25_000);
      assert.equal(incoming.status, undefined);
      assert.ok(callees.every(({ state }) => state === 'ringing'));
    });
});

describe('two phones that send their audio to each other', () => {
  function direct(lostCalls: string, size = 2) {
    const rig = new RecoverySite({ lostCalls });
    const calls = rig.conference(size);
    const parties = calls.map((it) => rig.dialogOf(it));
    const [one, other] = parties.map(({ localSdp }) => sdpAt(endpointOf(localSdp)!, 'RTP/AVP', 9));
    for (const [at, call] of calls.entries()) {
      const { dialog } = rig.legOf(call);
      [parties[at]!.localSdp, dialog.localSdp] = at % 2 === 0 ? [one, other] : [other, one];
      rig.request(dialog, 'INVITE');
    }
    rig.behaviour = () => ({ rejection: 403 });
    const { name } = rig.legOf(calls[0]!);
    rig.crash(name);
    rig.run(5_000);
    return { rig, name, parties };
  }

  for (const lostCalls of ['hang-up', 'recover'])
    for (const isRestarted of [false, true])
      it(`talk on under ${lostCalls} until one hangs up${isRestarted ? ', though the server is back' : ''}`, () => {
        const { rig, name, parties } = direct(lostCalls);
        if (isRestarted) rig.restart(name);
        rig.run(70_000);
        assert.deepEqual(
          parties.map(({ state }) => state),
          ['established', 'established'],
        );
        assert.equal(rig.count('lost_calls', 'left'), 2);
        parties[0]!.hangUp();
        rig.finish();
        assert.equal(parties[1]!.endedBy, 'remote-bye');
      });

  it('are not assumed if many calls have the same addresses', () => {
    const { rig, parties } = direct('hang-up', recoveryLimits.directLegsMax + 1);
    assert.equal(rig.count('lost_calls', 'hung-up'), parties.length);
  });
});

for (const isAnchored of [false, true])
  it(`a call with SRTP counts as recovered ${isAnchored ? 'if' : 'only if'} an engine keeps its rollover counter`, () => {
    const rig = new RecoverySite({ isAnchored });
    const phone = Object.assign(rig.phone('phone'), { mediaProtocol: 'RTP/SAVP' });
    const call = phone.call('sip:room1@example.com');
    rig.run(2_000);
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 5_000);
    rig.run(100);
    const counts = ['recovered', 'unverified'].map((it) => rig.count('lost_calls', it));
    assert.deepEqual(counts, isAnchored ? [1, 0] : [0, 1]);
  });

for (const [serverRole, offeredRole] of [
  ['passive', 'active'],
  ['active', 'actpass'],
])
  it(`a new server gets the DTLS role ${serverRole} of the former one`, () => {
    const rig = new RecoverySite();
    for (const server of rig.servers.values()) server.mediaLines = `a=setup:${serverRole}\r\n`;
    const browser = Object.assign(rig.phone('browser'), { mediaLines: 'a=setup:actpass\r\n' });
    const call = browser.call('sip:room1@example.com');
    rig.run(2_000);
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 5_000);
    assert.equal(/a=setup:(\w+)/u.exec(rig.offersOf(call)[0]!.body)?.[1], offeredRole);
  });

describe('a phone behind NAT whose connection has ended with its server', () => {
  for (const [afterMs, user, status, outcome] of [
    [15_000, 'phone', 200, 'audio'],
    [100_000, 'phone', 200, 'remote-bye'],
    [15_000, 'other', 200, undefined],
    [15_000, 'phone', 401, undefined],
  ] as const)
    it(`gets ${outcome ?? 'nothing'} if it registers as ${user} after ${afterMs} ms and gets ${status}`, () => {
      const rig = new RecoverySite();
      const phone = rig.phone('phone', 'TCP');
      rig.site.wire.close('TCP', phone.address);
      const register = (name: string, reply: number): void => {
        for (const server of rig.servers.values())
          server.reply = (it) =>
            it.method === 'REGISTER'
              ? { status: reply, headers: [`Contact: ${it.first('contact')}`] }
              : {};
        phone.register(name, () => undefined);
      };
      register('phone', 200);
      const call = phone.call('sip:room1@example.com');
      rig.run(2_000);
      phone.isRunning = false;
      rig.site.wire.resetConnections();
      phone.isRunning = true;
      rig.crash(rig.legOf(call).name);
      rig.run(afterMs);
      assert.ok(!rig.hasAudio(call));
      register(user, status);
      rig.run(10_000);
      assert.equal(rig.hasAudio(call) ? 'audio' : rig.dialogOf(call).endedBy, outcome);
      if (outcome !== 'audio') return;
      rig.legOf(call).dialog.hangUp();
      rig.finish();
      assert.equal(rig.dialogOf(call).endedBy, 'remote-bye');
    });
});

it('A server gets the candidates of a browser that has first answered without any', () => {
  const rig = new RecoverySite();
  const call = rig.conference(1)[0]!;
  const browser = rig.dialogOf(call);
  rig.changeSdp(browser, 'a=ice-ufrag:new');
  rig.crash(rig.legOf(call).name);
  rig.untilAudio([call], 5_000);
  rig.changeSdp(browser, 'a=ice-ufrag:new\r\na=candidate:1 1 udp 1 192.0.2.1 9000 typ host');
  rig.run(2_000);
  assert.match(rig.legOf(call).dialog.remoteSdp!, /a=candidate/u);
});

it('A call gets audio if its engine restarts while the new server rings', () => {
  const rig = new RecoverySite({ isAnchored: true, movesMedia: true });
  const call = rig.conference(1)[0]!;
  rig.behaviour = () => ({ ringMs: 400 });
  rig.crash(rig.legOf(call).name);
  rig.until(() => rig.offersOf(call).length > 0, 5_000);
  for (const engine of rig.site.engines) {
    engine.crash();
    engine.start();
  }
  rig.untilAudio([call], 10_000);
});

for (const delayMs of [0, 50])
  it(`a new server's immediate re-INVITE harms no call if the tables take ${delayMs} ms longer`, () => {
    const rig = new RecoverySite({ remoteServers: delayMs === 0 ? 3 : 0 });
    const calls = [1, 2, 3, 4, 5, 6].flatMap((n) => rig.conference(2, `room${n}`));
    const { name } = rig.legOf(calls[0]!);
    const { clock, running } = rig.site.cluster;
    running[0]!.environment.links.interceptTables = () => [delayMs];
    const statuses = new Map<string, number>();
    for (const server of rig.servers.values())
      server.intercepts = (message) => {
        const callId = message.first('call-id');
        if (message.method !== 'ACK' || statuses.has(callId)) return false;
        statuses.set(callId, 0);
        const dialog = server.received.findLast((it) => it.callId === callId)!;
        clock.after(0, () => dialog.send('INVITE', [], (status) => statuses.set(callId, status)));
        return false;
      };
    rig.crash(name);
    rig.run(45_000);
    assert.deepEqual(new Set(statuses.values()), new Set([200]));
    for (const call of calls) {
      const sequencesOf = (method: string) =>
        new Set(
          rig
            .requestsAt('party', call.callId)
            .flatMap((it) => (it.method === method ? it.cseq : [])),
        );
      for (const request of rig.requestsAt('party', call.callId))
        assert.equal(request.tag('from'), call.response!.tag('to'));
      assert.deepEqual(sequencesOf('ACK'), sequencesOf('INVITE'));
      assert.ok(rig.hasAudio(call));
    }
  });

it('a new server that has missed the BYE gets 481 once the translation has expired', () => {
  const rig = new RecoverySite();
  const call = rig.conference(1)[0]!;
  rig.crash(rig.legOf(call).name);
  rig.run(8_000);
  const { server, dialog } = rig.legOf(call);
  server.intercepts = ({ method }) => method === 'BYE';
  rig.dialogOf(call).hangUp();
  rig.run(140_000);
  assert.equal(rig.request(dialog, 'INVITE').status, 481);
});
