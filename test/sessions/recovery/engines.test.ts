import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { SipMonitor } from '../../../src/cluster/availability/sip-monitor.ts';
import { featureLevels } from '../../../src/cluster/features.ts';
import { mediaLimits } from '../../../src/proxy/media/limits.ts';
import { textOf, type Dictionary } from '../../../src/proxy/media/ng-codec.ts';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { announceLevel } from '../../sim/announce-level.ts';
import { endpointOf } from '../../sim/site/sdp.ts';
import { relayedTo, type SimulatedEngine } from '../../sim/site/simulated-engine.ts';
import type { Call, Dialog } from '../../sim/site/strict-agent.ts';
import { RecoverySite } from './recovery-site.ts';

function anchoredSite(movesMedia: boolean | 'absent' = 'absent', lostCalls = 'ignore') {
  const rig = new RecoverySite({ lostCalls, isAnchored: true, movesMedia });
  const calls = rig.conference(6);
  const engine = rig.site.engines.find(({ sessions }) => sessions.length > 1)!;
  const isAt = ({ callId }: Call) => engine.sessions.some((it) => it.callId === callId);
  return {
    rig,
    calls,
    engine,
    struck: calls.filter(isAt),
    spared: calls.filter((it) => !isAt(it)),
  };
}

/** Makes one call, whose engine is the only one if `isAlone` is set. */
function singleCall(isAlone = false) {
  const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: 'absent' });
  const party = rig.phone('party');
  const call = party.call('sip:room1@x');
  rig.run(4_000);
  const [engine, other] = rig.site.engines.toSorted(
    (a, b) => b.sessions.length - a.sessions.length,
  );
  if (isAlone) other!.crash();
  const ends = [rig.dialogOf(call), rig.legOf(call).dialog];
  const ports = () => ends.map(({ remoteSdp }) => endpointOf(remoteSdp));
  return { rig, party, call, engine: engine!, other: other!, ports };
}

/** Pauses an engine for 10 s. Afterwards it reports no further RTP, and by default has read the last packet as it resumed. */
function stall(
  rig: RecoverySite,
  engine: SimulatedEngine,
  lastPacketMs = 10_000,
  more: Dictionary = {},
): void {
  const lastPacket = Math.floor(
    (rig.site.cluster.running[0]!.core.world.clock.unixMs() + lastPacketMs) / 1_000,
  );
  const stream = () => ({
    'local port': 30_000,
    'last packet': lastPacket,
    stats: { packets: 100 },
    ...more,
  });
  engine.report = { flags: ['send', 'recv'], stream };
  engine.freeze(10_000);
}

describe('media.recover', () => {
  it('stops moving a call if each engine fails between the two offers of a move', () => {
    const { rig, engine, struck } = anchoredSite();
    const { callId } = struck[0]!;
    let firstOfferAt: unknown;
    for (const each of rig.site.engines) {
      const receive = each.receive.bind(each);
      each.receive = (datagram, reply, refuse) => {
        const text = datagram.toString('latin1');
        const isOffer = text.includes('7:command5:offer') && text.includes(callId);
        const isOfServer = text.includes(
          /^c=.*/mu.exec(rig.legOf(struck[0]!).dialog.localSdp!)![0],
        );
        if (isOffer && !isOfServer) firstOfferAt = each;
        if (!isOffer || !isOfServer || firstOfferAt !== each)
          return receive(datagram, reply, refuse);
        const error = `${text.split(' ')[0]} d12:error-reason8:No ports6:result5:errore`;
        rig.site.cluster.clock.after(1, () => reply(Buffer.from(error)));
      };
    }
    engine.crash();
    engine.start();
    rig.run(10_000);
    // Besides the restart, a query that has crossed a move may cause one more.
    assert.ok([2, 3].includes(rig.requestsAt('party', callId, 'INVITE').length));
  });

  for (const [fault, limitMs] of [
    ['process', 5_000],
    ['host', 10_000],
    ['restart', 5_000],
  ] as const)
    it(`moves the audio after the end of an engine's ${fault}`, (t) => {
      const { rig, calls, engine, struck, spared } = anchoredSite();
      rig.request(rig.legOf(struck[0]!).dialog, 'INFO');
      engine.crash(fault === 'host' ? 'host' : 'process');
      if (fault === 'host') rig.offHosts.add(engine.address.split(':')[0]!);
      if (fault === 'restart') engine.start();
      assert.ok(!rig.hasAudio(struck[0]!));
      t.diagnostic(`${rig.untilAudio(calls, limitMs)} ms`);
      rig.run(10_000);
      assert.equal(rig.count('lost_calls', 'moved'), struck.length);
      for (const call of spared) assert.deepEqual(rig.requestsAt('party', call.callId), []);
      for (const call of struck)
        for (const method of ['INVITE', 'INFO'])
          for (const dialog of [rig.dialogOf(call), rig.legOf(call).dialog])
            assert.equal(rig.request(dialog, method).status, 200);
      assert.ok(calls.every((call) => rig.hasAudio(call)));
      calls.forEach((call, at) => (at % 2 ? rig.dialogOf(call) : rig.legOf(call).dialog).hangUp());
      rig.finish();
    });

  it('moves the audio of an outgoing call', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: true });
    const gateway = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
    const server = rig.servers.get('s1')!;
    server.firstSequence = 2 ** 30;
    const call = server.call('sip:+15550100@203.0.113.1');
    rig.run(2_000);
    const [caller, callee] = [rig.dialogOf(call), gateway.received[0]!];
    const [dead, living] = rig.site.engines.toSorted(
      (a, b) => b.sessions.length - a.sessions.length,
    );
    dead!.crash();
    rig.run(5_000);
    assert.equal(relayedTo([living!], caller.remoteSdp), endpointOf(callee.localSdp));
    assert.equal(relayedTo([living!], callee.remoteSdp), endpointOf(caller.localSdp));
    for (const dialog of [caller, callee]) assert.equal(rig.request(dialog, 'INVITE').status, 200);
    caller.hangUp();
    rig.finish();
  });

  it('moves the audio of a call whose caller gets the answer only afterwards', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: true });
    const phone = rig.phone('a');
    phone.intercepts = ({ status }) => status === 200;
    const call = phone.call('sip:room1@x');
    rig.run(300);
    rig.site.engines.find(({ sessions }) => sessions.length > 0)!.crash();
    rig.until(() => rig.requestsAt('party', call.callId, 'INVITE').length > 0, 10_000);
    phone.intercepts = undefined;
    rig.run(10_000);
    assert.ok(rig.hasAudio(call));
  });

  it('moves the audio of a call that rang while its engine restarted', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: true });
    rig.behaviour = () => ({ ringMs: 8_000 });
    const call = rig.phone('a').call('sip:room1@x');
    rig.run(500);
    const engine = rig.site.engines.find(({ sessions }) => sessions.length > 0)!;
    engine.crash();
    engine.start();
    rig.behaviour = () => ({ ringMs: 10 });
    rig.run(2_000);
    const later = rig.conference(12);
    assert.ok(engine.sessions.length > 0);
    rig.until(() => call.status === 200, 8_000);
    for (let count = 0; count < 10; count++) {
      rig.dialogOf(call).send('INFO', [], () => undefined);
      rig.run(500);
    }
    assert.ok(rig.hasAudio(call));
    for (const { callId } of later) assert.deepEqual(rig.requestsAt('party', callId), []);
  });

  it('moves the audio again after a second restart, although new calls work', () => {
    const { rig, calls, engine } = anchoredSite();
    for (const waitMs of [20_000, 5_000]) {
      engine.crash();
      engine.start();
      rig.run(waitMs);
    }
    rig.conference(8);
    rig.untilAudio(calls, recoveryLimits.moveAgainMs);
  });

  it('notices a restart although a re-INVITE has repaired the call that it queries', () => {
    const { rig, calls, engine } = anchoredSite();
    rig.run(3_000);
    engine.commands.length = 0;
    rig.run(1_100);
    const queried = textOf(engine.commands.find((it) => 'call-id' in it)!['call-id']);
    engine.crash();
    engine.start();
    rig.run(100);
    rig.request(rig.dialogOf(calls.find(({ callId }) => callId === queried)!), 'INVITE');
    rig.untilAudio(calls, recoveryLimits.moveAgainMs + 5_000);
  });

  it('does not repeat its re-INVITE in a call that has ended unseen', () => {
    const { rig, engine, struck } = anchoredSite();
    const { callId } = struck[0]!;
    rig.run(40_000);
    rig.legOf(struck[0]!).server.forget(callId);
    engine.crash();
    rig.run(40_000);
    assert.equal(rig.requestsAt('server', callId, 'INVITE').length, 2);
  });

  it('repeats a re-INVITE that has failed over while its server was out of reach', (t) => {
    // The simulated sockets report every error as a closed port.
    const refused = Reflect.get(SipMonitor.prototype, 'refused');
    t.mock.method(SipMonitor.prototype, 'refused', function (this: SipMonitor) {
      refused.call(this, 'connect timeout');
    });
    const rig = new RecoverySite({ isAnchored: true, movesMedia: true, serverTransport: 'TCP' });
    const calls = rig.conference(6);
    rig.run(40_000);
    const { server } = rig.legOf(calls[0]!);
    rig.site.wire.barriers.add((...ends) => (ends.includes(server.name) ? 'lost' : undefined));
    rig.run(15_000);
    rig.site.engines.find(({ sessions }) => sessions.length > 1)!.crash();
    rig.run(10_000);
    rig.site.wire.barriers.clear();
    rig.untilAudio(calls, 10_000);
  });

  for (const [movesMedia, offers] of [
    ['absent', 0],
    [true, 1],
  ] as const)
    it(`makes ${offers} offers in the calls of a paused engine if the key is ${movesMedia}`, () => {
      const { rig, engine, struck, calls } = anchoredSite(movesMedia);
      engine.freeze(20_000);
      rig.run(30_000);
      for (const { callId } of struck)
        assert.equal(rig.requestsAt('party', callId, 'INVITE').length, offers);
      assert.ok(calls.every((call) => rig.hasAudio(call)));
    });

  for (const [audio, flags, packetsPerMs, offers] of [
    ['flows', ['send', 'recv'], 0.05, 0],
    ['is on hold', [], 0, 0],
    ['has stopped', ['send', 'recv'], 0, 1],
  ] as const)
    it(`makes ${offers} offers in a call whose audio ${audio} after a silence of its engine`, () => {
      const { rig, engine, struck, calls } = anchoredSite();
      const packets = () => 100 + Math.floor(rig.site.cluster.clock.nowMs * packetsPerMs);
      stall(rig, engine);
      const stalled = engine.report.stream!('');
      engine.report = {
        flags: [...flags],
        stream: () => ({ ...stalled, stats: { packets: packets() } }),
      };
      rig.run(30_000);
      for (const { callId } of struck)
        assert.equal(rig.requestsAt('party', callId, 'INVITE').length, offers);
      assert.ok(calls.every((call) => rig.hasAudio(call)));
    });

  it('leaves a call alone whose parties have been quiet since before the pause', () => {
    const { rig, call, engine } = singleCall();
    stall(rig, engine, -300);
    rig.run(90_000);
    assert.deepEqual(rig.requestsAt('server', call.callId, 'INVITE').slice(1), []);
  });

  it('moves a call that has stalled in the first of two close pauses', () => {
    const { rig, engine } = singleCall();
    stall(rig, engine);
    rig.run(12_000);
    engine.freeze(10_000);
    rig.run(30_000);
    assert.equal(rig.count('lost_calls', 'moved'), 1);
  });

  for (const [talks, moves] of [
    [true, 0],
    [false, 1],
  ] as const)
    it(`makes ${moves} moves of an SRTP call that ${talks ? 'is quiet for 9 s after' : 'stalls in'} a pause`, () => {
      const { rig, engine } = singleCall();
      const stats = { packets: 100 };
      stall(rig, engine, 10_000, { 'crypto suite': 'AES_CM_128_HMAC_SHA1_80', stats });
      rig.run(19_000);
      if (talks) stats.packets++;
      rig.run(10_000);
      assert.equal(rig.count('lost_calls', 'moved'), moves);
    });

  const block = (_rig: RecoverySite, engine: SimulatedEngine): void => {
    engine.receive = (_datagram, _reply, refuse) => refuse();
  };
  const falseAlarms = {
    'a firewall rejects the control packets': block,
    'both parties fall silent during a pause': stall,
  };
  for (const [alarm, raise] of Object.entries(falseAlarms))
    for (const direction of ['incoming', 'outgoing'])
      for (const rejecter of ['party', 'server', 'nobody'] as const)
        it(`keeps the audio of an ${direction} call if ${alarm} and ${rejecter} rejects the move`, () => {
          const rig = new RecoverySite({
            lostCalls: 'ignore',
            isAnchored: true,
            movesMedia: 'absent',
          });
          const party = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
          const call =
            direction === 'incoming'
              ? party.call('sip:room1@x')
              : rig.servers.get('s1')!.call('sip:+15550100@203.0.113.1');
          rig.run(4_000);
          const callee = direction === 'incoming' ? rig.legOf(call).dialog : party.received[0]!;
          const rejecters = { party: [party], server: rig.servers.values(), nobody: [] };
          for (const agent of rejecters[rejecter]) agent.offerRejection = 488;
          const engine = rig.site.engines.find(({ sessions }) => sessions.length > 0)!;
          const [session] = engine.sessions;
          raise(rig, engine);
          rig.run(30_000);
          assert.equal(rig.count('lost_calls', rejecter === 'nobody' ? 'moved' : 'not-moved'), 1);
          assert.ok(rig.areConnected(rig.dialogOf(call), callee));
          const isAtFirst = ({ remoteSdp }: Dialog) => relayedTo([engine], remoteSdp) !== undefined;
          for (const dialog of [rig.dialogOf(call), callee])
            assert.equal(isAtFirst(dialog), rejecter !== 'nobody');
          const isReleased = rejecter === 'nobody' && !alarm.includes('firewall');
          assert.equal(session!.endedAtMs < Infinity, isReleased);
          Reflect.deleteProperty(engine, 'receive');
          rig.run(2_000);
          callee.hangUp();
          if (rejecter !== 'nobody') rig.finish();
        });

  it('gives a stalled call new ports at the only engine, after each pause', () => {
    const { rig, call, engine, ports } = singleCall(true);
    for (let pause = 0; pause < 3; pause++) {
      const before = ports();
      stall(rig, engine);
      rig.run(80_000);
      assert.ok(ports().every((port) => !before.includes(port)));
      assert.equal(rig.request(rig.dialogOf(call), 'INVITE').status, 200);
      assert.ok(rig.hasAudio(call));
      assert.equal(engine.sessions.length, 1);
    }
    rig.dialogOf(call).hangUp();
    rig.finish();
  });

  it('keeps the ports of a quiet call at the only engine if the party rejects new ones', () => {
    const { rig, party, call, engine, ports } = singleCall(true);
    const before = ports();
    party.offerRejection = 488;
    stall(rig, engine);
    rig.run(30_000);
    assert.equal(rig.count('lost_calls', 'not-moved'), 1);
    assert.deepEqual(ports(), before);
    assert.ok(rig.hasAudio(call));
    rig.dialogOf(call).hangUp();
    rig.finish();
  });

  it('moves a call with new ports on if its engine dies', () => {
    const { rig, call, engine, other } = singleCall(true);
    stall(rig, engine);
    rig.run(30_000);
    assert.equal(engine.history.length, 2);
    other.start();
    engine.crash();
    rig.untilAudio([call], 10_000);
  });

  it('gives a stalled call no second session while a peer would not find it', () => {
    const { rig, call, engine } = singleCall(true);
    announceLevel(rig.site.cluster, 'p1', featureLevels.twinEngines - 1);
    stall(rig, engine);
    rig.run(30_000);
    assert.equal(engine.history.length, 1);
    assert.deepEqual(rig.requestsAt('party', call.callId), []);
  });

  for (const move of ['has succeeded', 'was rejected', 'is under way'])
    for (const side of ['party', 'server'])
      it(`deletes both sessions at one engine if the ${side} hangs up after a move that ${move}`, () => {
        for (const peer of ['p1', 'p2', 'p3']) {
          const { rig, party, call, engine } = singleCall(true);
          if (move === 'was rejected') party.offerRejection = 488;
          if (move === 'is under way') party.intercepts = ({ method }) => method === 'INVITE';
          stall(rig, engine);
          rig.run(20_000);
          assert.equal(engine.history.length, 2);
          // The sprayer sends the BYE to the one peer that it still reaches.
          for (const other of ['p1', 'p2', 'p3']) if (other !== peer) rig.site.unplugged.add(other);
          rig.site.checkHealth();
          (side === 'party' ? rig.dialogOf(call) : rig.legOf(call).dialog).hangUp();
          rig.run(2_000);
          assert.deepEqual(engine.sessions, []);
        }
      });

  /** Lets a move fail after a false alarm, because the party ignores its re-INVITE. */
  function returnedCall() {
    const single = singleCall();
    const { rig, party, engine, ports } = single;
    const before = String(ports());
    party.intercepts = ({ method }) => method === 'INVITE';
    block(rig, engine);
    const isSplit = () => String(ports()) !== before;
    rig.until(isSplit, 10_000);
    rig.until(() => !isSplit(), recoveryLimits.answerMs + 5_000);
    return {
      ...single,
      offers: () => rig.requestsAt('server', single.call.callId, 'INVITE').length,
    };
  }

  it('does not repeat a move from which the server had to return, even at another peer', () => {
    const { rig, call, offers } = returnedCall();
    const before = offers();
    rig.run(2 * recoveryLimits.moveAgainMs);
    rig.site.killPeer(rig.ownerOf(rig.legOf(call).name), 'process');
    rig.site.checkHealth();
    rig.run(2 * recoveryLimits.moveAgainMs);
    assert.equal(offers(), before);
    assert.ok(rig.hasAudio(call));
  });

  for (const fault of ['has lost the call', 'has recovered and dies'])
    it(`moves a returned call again if its engine ${fault}`, () => {
      const { rig, party, call, engine } = returnedCall();
      party.intercepts = undefined;
      Reflect.deleteProperty(engine, 'receive');
      if (fault !== 'has lost the call') rig.run(recoveryLimits.moveAgainMs);
      engine.crash();
      if (fault === 'has lost the call') engine.start();
      rig.untilAudio([call], recoveryLimits.moveAgainMs);
    });

  it('repeats a move that the server has rejected, because that has cost no audio', () => {
    const { rig, call, engine } = singleCall();
    const { server } = rig.legOf(call);
    server.offerRejection = 488;
    engine.crash();
    rig.run(10_000);
    server.offerRejection = undefined;
    rig.untilAudio([call], recoveryLimits.moveAgainMs);
  });

  for (const [alarm, raise] of Object.entries(falseAlarms))
    it(`returns the server from a second move if ${alarm}`, () => {
      const { rig, party, call, engine, other, ports } = singleCall();
      engine.crash();
      rig.run(10_000);
      engine.start();
      rig.run(5_000);
      const before = ports();
      party.offerRejection = 488;
      raise(rig, other);
      rig.run(30_000);
      assert.equal(rig.count('lost_calls', 'not-moved'), 1);
      assert.deepEqual(ports(), before);
      assert.ok(rig.hasAudio(call));
    });

  it('moves a stalled call that has been recovered at another server', () => {
    const { rig, calls, engine, struck } = anchoredSite('absent', 'recover');
    rig.crash(rig.legOf(calls[0]!).name);
    rig.untilAudio(calls, 10_000);
    rig.run(5_000);
    stall(rig, engine);
    rig.run(30_000);
    assert.equal(rig.count('lost_calls', 'moved'), struck.length);
    assert.ok(calls.every((call) => rig.hasAudio(call)));
  });

  it('does not return a server to a dead engine after the party has moved the call itself', () => {
    const { rig, engine, struck } = anchoredSite();
    const call = struck[0]!;
    const [party] = [...rig.received].find(([, got]) =>
      got.some((it) => it.status === 200 && it.first('call-id') === call.callId),
    )!;
    party.offerRejection = 491;
    engine.crash();
    rig.until(() => rig.requestsAt('party', call.callId, 'INVITE').length > 0, 10_000);
    assert.equal(rig.request(rig.dialogOf(call), 'INVITE').status, 200);
    party.offerRejection = 488;
    rig.run(10_000);
    assert.ok(rig.hasAudio(call));
  });

  it('keeps the calls that begin or are answered while all engines pause', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: 'absent' });
    rig.behaviour = () => ({ ringMs: 1_000 });
    const calls = [rig.phone('ringing').call('sip:room1@x')];
    rig.run(500);
    for (const engine of rig.site.engines) engine.freeze(10_000);
    for (let at = 0; at < 5; at++) {
      calls.push(rig.phone(`new${at}`, at % 2 ? 'TCP' : 'UDP').call('sip:room1@x'));
      rig.run(2_000);
    }
    rig.run(5_000);
    assert.deepEqual(
      calls.map((call) => call.status === 200 && rig.hasAudio(call)),
      calls.map(() => true),
    );
  });

  it('keeps the calls that begin while one engine pauses and the other has hung for long', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: 'absent' });
    const [hung, paused] = rig.site.engines;
    hung!.freeze(600_000);
    rig.run(2 * mediaLimits.pauseMsMax);
    paused!.freeze(10_000);
    const calls = Array.from({ length: 5 }, (_, at) => {
      const call = rig.phone(`new${at}`).call('sip:room1@x');
      rig.run(2_000);
      return call;
    });
    rig.run(5_000);
    assert.deepEqual(
      calls.map((call) => call.status === 200 && rig.hasAudio(call)),
      calls.map(() => true),
    );
  });

  it('rejects new calls quickly once all engines have been silent for long', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: 'absent' });
    for (const engine of rig.site.engines) engine.freeze(60_000);
    const first = rig.phone('first').call('sip:room1@x');
    rig.run(mediaLimits.pauseMsMax);
    const later = rig.phone('later').call('sip:room1@x');
    rig.run(3_000);
    assert.deepEqual([first.status, later.status], [500, 500]);
  });

  it('saves no calls in a site without engines', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore' });
    rig.conference();
    for (const { core } of rig.site.cluster.running)
      assert.equal(core.features.recovery.running, undefined);
  });

  it('can be turned off', () => {
    const { rig, engine, struck } = anchoredSite(false, 'recover');
    engine.crash();
    rig.run(10_000);
    for (const call of struck) assert.deepEqual(rig.requestsAt('party', call.callId), []);
  });

  it('leaves the calls of a slow engine alone', () => {
    const { rig, engine, calls } = anchoredSite();
    engine.delayMs = 1_200;
    rig.run(20_000);
    for (const call of calls) assert.deepEqual(rig.requestsAt('party', call.callId), []);
  });

  it('waits until an engine is there', () => {
    const { rig, calls } = anchoredSite();
    for (const engine of rig.site.engines) engine.crash();
    rig.run(60_000);
    rig.site.engines[0]!.start();
    rig.untilAudio(calls, 5_000);
  });

  it('recovers a call whose server restarts while its audio is being moved', () => {
    const { rig, engine, calls } = anchoredSite(true, 'recover');
    const { server } = rig.legOf(calls[0]!);
    server.intercepts = ({ method }) => {
      if (method !== 'INVITE') return false;
      server.intercepts = undefined;
      for (const { callId } of calls) server.forget(callId);
      return false;
    };
    engine.crash();
    rig.untilAudio(calls, 10_000);
  });

  it('recovers a call whose server and engine die together', () => {
    const { rig, engine, calls } = anchoredSite(true, 'recover');
    engine.crash();
    rig.crash(rig.legOf(calls[0]!).name);
    rig.untilAudio(calls, 5_000);
    for (const call of calls) rig.dialogOf(call).hangUp();
    rig.finish();
  });
});
