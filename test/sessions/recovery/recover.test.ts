import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { textOf } from '../../../src/proxy/media/ng-codec.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { publicAddressOf } from '../../sim/site/peer-sockets.ts';
import { isFullSize } from '../../support/sizes.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const layouts: Record<string, RecoverySiteOptions> = {
  'remote servers': {},
  'remote servers that are named by address': { namesByAddress: true },
  sidecars: { remoteServers: 0 },
  'remote servers and anchored media': { isAnchored: true },
  'sidecars over TCP with anchored media': {
    remoteServers: 0,
    isAnchored: true,
    serverTransport: 'TCP',
  },
};

const versionIn = (sdp = '') => Number(/^o=\S+ \S+ (\d+)/mu.exec(sdp)![1]);
const sessionIn = (sdp = '') => /^o=.*/mu.exec(sdp)![0].split(' ').toSpliced(2, 1).join(' ');

for (const [layout, options] of Object.entries(layouts))
  describe(`lostCalls: recover with ${layout}`, () => {
    for (const [fault, limitMs] of [
      ['crash', 5_000],
      ['cutPower', 15_000],
    ] as const)
      it(`brings a conference together again after a ${fault}`, (t) => {
        const rig = new RecoverySite(options);
        const calls = rig.conference();
        const { name } = rig.legOf(calls[0]!);
        rig[fault](name);
        t.diagnostic(`${rig.untilAudio(calls, limitMs)} ms`);
        const [late] = rig.conference(1);
        assert.equal(new Set([...calls, late!].map((call) => rig.legOf(call).name)).size, 1);
        for (const call of calls) {
          const [offer, ...others] = rig.offersOf(call);
          assert.match(offer!.first('x-sailring-recovered'), new RegExp(`^${name};age=\\d+$`));
          assert.deepEqual(others, []);
        }
        assert.equal(rig.count('lost_calls', 'recovered'), calls.length);
        rig.dialogOf(calls[0]!).hangUp();
        for (const call of [...calls.slice(1), late!]) rig.legOf(call).dialog.hangUp();
        rig.run(1_000);
        for (const call of calls) {
          assert.equal(rig.dialogOf(call).state, 'ended');
          assert.deepEqual(rig.legsOf(call.callId), []);
        }
        rig.restart(name);
        rig.run(5_000);
        rig.finish();
      });

    it('passes requests in both directions, also after a second recovery', () => {
      const rig = new RecoverySite(options);
      const [call] = rig.conference(1);
      const caller = rig.dialogOf(call!);
      for (let round = 0; round < 2; round++) {
        const { name, dialog: former } = rig.legOf(call!);
        assert.equal(rig.request(former, 'INFO').status, 200);
        rig.crash(name);
        rig.untilAudio([call!], 5_000);
        const { dialog } = rig.legOf(call!);
        for (const method of ['INVITE', 'INFO', 'REFER', 'UPDATE', 'INVITE'])
          for (const sender of [caller, dialog]) {
            const response = rig.request(sender, method);
            assert.equal(response.status, 200);
            assert.ok(response.cseq < 100 && !response.first('via').includes(';rv='));
          }
        assert.ok(rig.hasAudio(call!));
        rig.run(3_000);
      }
      caller.hangUp();
      rig.finish();
    });

    it('notices a server that has restarted at once', () => {
      const rig = new RecoverySite(options);
      const calls = rig.conference();
      const { name, server } = rig.legOf(calls[0]!);
      rig.crash(name);
      server.start();
      rig.untilAudio(calls, 5_000);
      assert.equal(new Set(calls.map((call) => rig.legOf(call).name)).size, 1);
      rig.run(60_000);
      for (const call of calls) {
        assert.ok(rig.hasAudio(call));
        assert.equal(rig.offersOf(call).length, 1);
        rig.dialogOf(call).hangUp();
      }
      rig.finish();
    });
  });

describe('a recovered call', () => {
  it('continues the origin of its SDP, and stays on hold', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    const caller = rig.dialogOf(call!);
    rig.changeSdp(caller, 'a=sendonly');
    rig.request(caller, 'INVITE');
    const before = caller.remoteSdp;
    rig.crash(rig.legOf(call!).name);
    rig.untilAudio([call!], 5_000);
    assert.match(rig.offersOf(call!)[0]!.body, /a=sendonly/u);
    assert.equal(sessionIn(caller.remoteSdp), sessionIn(before));
    assert.equal(versionIn(caller.remoteSdp), versionIn(before) + 1);
    const { dialog } = rig.legOf(call!);
    for (const [step, sender] of [dialog, caller].entries()) {
      rig.changeSdp(dialog, `a=ptime:${20 + step}`);
      rig.request(sender, 'INVITE');
      assert.equal(sessionIn(caller.remoteSdp), sessionIn(before));
      assert.equal(versionIn(caller.remoteSdp), versionIn(before) + 2 + step);
    }
  });
});

describe('a lost call', () => {
  it('is offered again without credentials, 100rel or a forged mark', () => {
    const rig = new RecoverySite({ keys: { sip: { sourceHeader: 'X-Real-IP' } } });
    const headers = ['X-Sailring-Recovered: s9', 'x_sailring_recovered: s9', 'X-Pin: 12'];
    headers.push('Authorization: Digest x=1', 'Supported: 100rel, replaces');
    const call = rig
      .phone('a', 'UDP', '198.51.100.9:5060')
      .call('sip:room1@x', undefined, { headers });
    rig.run(2_000);
    const [first] = rig.requestsAt('server', call.callId, 'INVITE');
    assert.equal(first!.first('x-sailring-recovered') + first!.first('x_sailring_recovered'), '');
    rig.crash(rig.legOf(call).name);
    rig.untilAudio([call], 5_000);
    const [offer] = rig.offersOf(call);
    const names = ['x-pin', 'x-real-ip', 'supported', 'authorization'];
    assert.deepEqual(
      names.map((name) => offer!.all(name).join()),
      ['12', '198.51.100.9', 'replaces', ''],
    );
    assert.equal(offer!.uri, first!.uri);
  });

  it('is not offered with the target of an INVITE that has only rung', () => {
    const rig = new RecoverySite({ remoteServers: 1 });
    const phone = rig.phone('a');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    rig.behaviour = ({ uri }) => (uri.includes('room2') ? {} : { ringMs: 10 });
    phone.call('sip:room2@x', call.response);
    rig.run(2_000);
    rig.crash('s1');
    rig.restart('s1');
    rig.run(5_000);
    assert.deepEqual(rig.offersOf(call), []);
    assert.equal(rig.dialogOf(call).endedBy, 'remote-bye');
  });

  it('is hung up if the new server declines it', () => {
    const rig = new RecoverySite({ isAnchored: true });
    const [call] = rig.conference(1);
    rig.behaviour = () => ({ rejection: 403 });
    rig.crash(rig.legOf(call!).name);
    rig.run(5_000);
    assert.equal(rig.dialogOf(call!).endedBy, 'remote-bye');
    assert.deepEqual([rig.offersOf(call!).length, rig.count('lost_calls', 'declined')], [1, 1]);
    rig.finish();
  });

  it('waits for a server, and is hung up if none returns', () => {
    for (const returns of [true, false]) {
      const rig = new RecoverySite({ remoteServers: 1 });
      const [call] = rig.conference(1);
      rig.crash('s1');
      rig.run(recoveryLimits.giveUpMs - 5_000);
      assert.equal(rig.count('sip_drops', 'ack-no-instance'), 0);
      if (returns) rig.restart('s1');
      rig.run(10_000);
      assert.equal(rig.hasAudio(call!), returns);
      assert.equal(rig.dialogOf(call!).state, returns ? 'established' : 'ended');
    }
  });

  it('is cancelled at a server that only rings', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    rig.behaviour = () => ({});
    rig.crash(rig.legOf(call!).name);
    rig.run(recoveryLimits.answerMs + 3_000);
    assert.equal(rig.requestsAt('server', call!.callId, 'CANCEL').length, 1);
    assert.equal(rig.dialogOf(call!).endedBy, 'remote-bye');
    rig.finish();
  });

  it('ends at the new server whenever its BYE crosses the recovery', () => {
    for (const delayMs of [0, 500, 900, 1_000, 1_100, 1_200, 1_300, 1_400, 1_500]) {
      const rig = new RecoverySite({ isAnchored: true });
      const [call] = rig.conference(1);
      rig.behaviour = () => ({ ringMs: 300 });
      rig.crash(rig.legOf(call!).name);
      rig.run(delayMs);
      rig.dialogOf(call!).hangUp();
      rig.run(5_000);
      assert.deepEqual(rig.legsOf(call!.callId), [], `after ${delayMs} ms`);
      rig.finish();
    }
  });

  it('survives a re-INVITE that its caller sends during the silence', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    rig.behaviour = () => ({ ringMs: 2_000 });
    rig.crash(rig.legOf(call!).name);
    rig.run(1_500);
    assert.equal(rig.request(rig.dialogOf(call!), 'INVITE').status, 200);
    rig.untilAudio([call!], 5_000);
  });

  it('is hung up if its caller has lost its connection for good', () => {
    const rig = new RecoverySite({ remoteServers: 0, publicSpread: 'floating' });
    const rooms = ['room1', 'room2', 'room3', 'room4'].flatMap((room) =>
      rig.conference(1, room, 'WS'),
    );
    const lost = rooms.filter((it) => rig.legOf(it).name === 'p1');
    const call = lost[0]!;
    rig.cutPower('p1');
    rig.run(15_000);
    assert.equal(rig.legsOf(call.callId).length, 1);
    rig.run(recoveryLimits.giveUpMs + 5_000);
    assert.deepEqual(rig.legsOf(call.callId), []);
    assert.equal(rig.count('lost_calls', 'unreachable'), lost.length);
  });

  it('ends up with one leg if the recovering peer dies before or after its ACK', () => {
    // A death within a millisecond after the ACK leaves a second leg; see internals/calls.md.
    for (const delayMs of [900, 1_050, 1_150, 1_203, 1_210, 1_215, 1_300]) {
      const rig = new RecoverySite({ isAnchored: true });
      const calls = rig.conference();
      const { name } = rig.legOf(calls[0]!);
      const [owner, others] = [
        rig.ownerOf(name),
        [...rig.servers.keys()].filter((it) => it !== name),
      ];
      rig.behaviour = () => ({ ringMs: 200 });
      rig.crash(name);
      rig.run(delayMs);
      rig.site.killPeer(delayMs < 1_210 ? owner : rig.ownerOf(others[0]!), 'process');
      rig.untilAudio(calls, 10_000);
      rig.run(40_000);
      for (const call of calls) assert.ok(rig.hasAudio(call), `after ${delayMs} ms`);
    }
  });

  for (const fault of ['cut off', 'paused'])
    it(`is not harmed if the new server's peer is briefly ${fault}`, () => {
      const rig = new RecoverySite({ remoteServers: 0 });
      const calls = Array.from({ length: 12 }, (_, at) => rig.conference(1, `room${at}`)[0]!);
      let struck = '';
      for (const [name, server] of rig.servers)
        server.intercepts = ({ method }) => {
          if (struck !== '' || method !== 'INVITE') return false;
          struck = name;
          if (fault === 'paused') rig.site.pause(name, 6_000);
          else rig.site.cluster.divide([name], 900, 3_000);
          return false;
        };
      rig.crash(rig.legOf(calls[0]!).name);
      rig.run(60_000);
      assert.notEqual(struck, '');
      assert.ok(calls.every((call) => rig.hasAudio(call)));
    });

  it("gets the ACK of a re-INVITE whose peer has died before the caller's 2xx", () => {
    const rig = new RecoverySite();
    const phone = rig.phone('a');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    const observe = phone.admits;
    phone.admits = (message, transport) => {
      phone.admits = observe;
      rig.site.killPeer(rig.ownerOf(rig.legOf(call).name), 'process');
      return observe(message, transport);
    };
    rig.crash(rig.legOf(call).name);
    rig.run(10_000);
    const numbersOf = (method: string) =>
      rig.requestsAt('party', call.callId, method).map(({ cseq }) => cseq);
    assert.equal(numbersOf('INVITE').length, 2);
    assert.deepEqual([...new Set(numbersOf('ACK'))], numbersOf('INVITE'));
    assert.ok(rig.hasAudio(call));
  });

  it('is recovered for another server that has made it, and ends with that one', () => {
    for (const remoteServers of [3, 0]) {
      const rig = new RecoverySite({ remoteServers });
      const [first] = rig.conference(1);
      const host = rig.legOf(first!).name;
      const others = [...rig.servers].filter(([name]) => name !== host);
      const calls = others.map(([, server]) => server.call(`sip:room1@${publicAddressOf('UDP')}`));
      rig.run(2_000);
      rig.crash(host);
      rig.untilAudio(calls, 5_000);
      const at = others.findIndex(([name]) => name !== rig.legOf(first!).name);
      const { dialog } = rig.legOf(calls[at]!);
      for (const sender of [dialog, rig.dialogOf(calls[at]!)])
        assert.equal(rig.request(sender, 'INVITE').status, 200);
      rig.crash(others[at]![0]);
      rig.run(5_000);
      assert.equal(dialog.endedBy, 'remote-bye');
    }
  });

  it('shows the engine the same address as before for a caller behind NAT', () => {
    const rig = new RecoverySite({ isAnchored: true });
    const phone = rig.phone('a', 'UDP', '198.51.100.9:5060');
    phone.mediaAddress = '192.168.7.20';
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    rig.crash(rig.legOf(call).name);
    rig.run(3_000);
    const sdps = rig.site.engines.flatMap(({ commands }) => commands.map(({ sdp }) => textOf(sdp)));
    assert.equal(rig.count('lost_calls', 'recovered'), 1);
    assert.match(sdps.join(), /c=IN IP4 198\.51\.100\.9/u);
    assert.doesNotMatch(sdps.join(), /c=IN IP4 192\.168/u);
  });

  it('keeps its session timer, whose refresher stays the same party', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    const caller = rig.dialogOf(call!);
    for (const server of rig.servers.values()) {
      const respond = server.transactions.respond.bind(server.transactions);
      server.transactions.respond = (transaction, status, tag, headers, sdp) =>
        respond(
          transaction,
          status,
          tag,
          [...(headers ?? []), 'Session-Expires: 90;refresher=uac'],
          sdp,
        );
    }
    rig.request(caller, 'INVITE');
    rig.crash(rig.legOf(call!).name);
    rig.untilAudio([call!], 5_000);
    const [reinvite] = rig.requestsAt('party', call!.callId, 'INVITE');
    assert.equal(rig.offersOf(call!)[0]!.first('session-expires'), '90;refresher=uac');
    assert.equal(reinvite!.first('session-expires'), '90;refresher=uas');
  });

  for (const [limit, state, headers, line] of [
    ['headers', 'ended', [1, 2].map((at) => `X-${at}: ${'x'.repeat(4_200)}`), ''],
    ['sdp', 'ended', [], `a=x:${'x'.repeat(recoveryLimits.sdpBytesMax)}`],
    ['dialog', 'established', [`Record-Route: <sip:a;lr;x=${'x'.repeat(4_000)}>`], ''],
  ] as const)
    it(`is not offered again above the limit for its ${limit}`, () => {
      const rig = new RecoverySite();
      const call = rig.phone('a').call('sip:room1@x', undefined, { headers });
      rig.run(2_000);
      const [name, server] = [...rig.servers].find(([, it]) => it.received.length > 0)!;
      if (line !== '') {
        rig.changeSdp(rig.dialogOf(call), line);
        rig.request(rig.dialogOf(call), 'INVITE');
      }
      assert.ok(server.received[0]!.wasAnswered && rig.count('recovery_limits', limit) > 0);
      rig.crash(name);
      rig.run(5_000);
      assert.deepEqual([rig.offersOf(call), rig.dialogOf(call).state], [[], state]);
    });

  it('waits for its turn among many', () => {
    const rig = new RecoverySite();
    const calls = Array.from({ length: isFullSize ? 1_000 : 150 }, (_, at) => {
      if (at % 50 === 0) rig.run(500);
      return rig.phone(`many${at}`).call('sip:room1@x');
    });
    rig.run(4_000);
    const timesMs: number[] = [];
    rig.behaviour = ({ method }) => {
      if (method === 'INVITE') timesMs.push(rig.site.cluster.clock.nowMs);
      return { ringMs: 10 };
    };
    rig.crash(rig.legOf(calls[0]!).name);
    rig.run(3_000 + (1_000 * calls.length) / recoveryLimits.callsPerSecond);
    assert.equal(rig.count('lost_calls', 'recovered'), calls.length);
    assert.ok(calls.every((call) => rig.hasAudio(call)));
    const spanMs = timesMs.at(-1)! - timesMs[0]!;
    assert.ok(spanMs >= (1_000 * (calls.length - 20)) / recoveryLimits.callsPerSecond);
  });

  it('meets the rest of its conference if the old server returns in the middle', () => {
    for (const remoteServers of [3, 0]) {
      const rig = new RecoverySite({ remoteServers });
      const calls = rig.conference(80);
      const { name } = rig.legOf(calls[0]!);
      rig.crash(name);
      rig.run(1_300);
      rig.restart(name);
      rig.untilAudio(calls, 10_000);
      calls.push(...rig.conference(1));
      assert.equal(new Set(calls.map((call) => rig.legOf(call).name)).size, 1);
    }
  });
});
