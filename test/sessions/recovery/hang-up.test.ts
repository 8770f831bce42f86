import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { recoveryLimits } from '../../../src/sessions/recovery/limits.ts';
import { RecoverySite } from './recovery-site.ts';

describe('lostCalls: hang-up', () => {
  for (const transport of ['UDP', 'TCP', 'TLS', 'WS'] as const)
    it(`sends a caller on ${transport} a BYE with a Reason, and releases its ports`, () => {
      const rig = new RecoverySite({ lostCalls: 'hang-up', isAnchored: true });
      const [call] = rig.conference(1, 'room1', transport);
      const { name, dialog } = rig.legOf(call!);
      rig.request(dialog, 'INFO');
      rig.site.wire.close('UDP', rig.servers.get(name)!.address);
      rig.servers.get(name)!.crash();
      rig.run(5_000);
      const [bye, ...others] = rig.requestsAt('party', call!.callId, 'BYE');
      assert.match(bye!.first('reason'), /^Q\.850;cause=41;/u);
      assert.deepEqual([others, rig.offersOf(call!)], [[], []]);
      assert.equal(rig.dialogOf(call!).endedBy, 'remote-bye');
      assert.equal(rig.count('lost_calls', 'hung-up'), 1);
      rig.finish();
    });

  for (const lostCalls of ['hang-up', 'recover'])
    for (const isRestarted of [false, true])
      it(`ends an outgoing call under ${lostCalls}${isRestarted ? ' after a quick restart' : ''}`, () => {
        const rig = new RecoverySite({ lostCalls, isAnchored: true });
        const gateway = rig.phone('gateway', 'UDP', '203.0.113.1:5060');
        const call = rig.servers.get('s1')!.call('sip:+15550100@203.0.113.1');
        rig.run(2_000);
        rig.crash('s1');
        if (isRestarted) rig.restart('s1');
        rig.run(5_000);
        assert.deepEqual(
          gateway.received.map(({ endedBy }) => endedBy),
          ['remote-bye'],
        );
        assert.deepEqual(rig.offersOf(call), []);
        rig.finish();
      });

  it('acknowledges the answer that a dead caller has missed', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up' });
    rig.phone('gateway', 'UDP', '203.0.113.1:5060');
    const server = rig.servers.get('s1')!;
    server.intercepts = ({ status }) => status === 200;
    const { callId } = server.call('sip:+15550100@203.0.113.1');
    rig.run(300);
    rig.crash('s1');
    rig.run(5_000);
    const numbersOf = (method: string) =>
      rig.requestsAt('party', callId, method).map(({ cseq }) => cseq);
    assert.deepEqual([numbersOf('ACK'), numbersOf('BYE').length], [numbersOf('INVITE'), 1]);
  });

  it('repeats its BYE throughout a long outage of the network', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up' });
    const call = rig.phone('a').call('sip:room1@x');
    rig.run(2_000);
    rig.site.wire.barriers.add((...ends) => (ends.includes('a') ? 'lost' : undefined));
    rig.crash(rig.legOf(call).name);
    rig.run(200_000);
    assert.equal(rig.dialogOf(call).state, 'established');
    rig.site.wire.barriers.clear();
    rig.run(6_000);
    assert.equal(rig.dialogOf(call).endedBy, 'remote-bye');
    rig.finish();
  });

  it('repeats a BYE that fails with longer pauses, for an hour', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up', peers: 1 });
    const phone = rig.phone('a');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    phone.reply = () => ({ status: 503 });
    const { name } = rig.legOf(call);
    rig.crash(name);
    const countAfter = (ms: number) => {
      rig.run(ms);
      return rig.requestsAt('party', call.callId, 'BYE').length;
    };
    const early = countAfter(60_000);
    // This request changes the saved call, which must restart neither the numbers nor the hour.
    rig.run(1_200_000);
    rig.restart(name);
    rig.run(10_000);
    rig.dialogOf(call).send('INFO', [], () => undefined);
    const all = countAfter(recoveryLimits.returnMs - 1_200_000);
    assert.ok(early < all && all < 500, `${early} and ${all} BYEs`);
    assert.equal(countAfter(600_000), all);
    const numbers = rig.requestsAt('party', call.callId, 'BYE').map(({ cseq }) => cseq);
    assert.ok(numbers.every((it, at) => it > (numbers[at - 1] ?? 0) && it < 2 ** 31));
  });

  for (const aheadMs of [7_200_000, -7_200_000])
    it(`goes on with its BYE at the next owner if the first one's clock is ${aheadMs} ms ahead`, () => {
      const rig = new RecoverySite({ lostCalls: 'hang-up' });
      const phone = rig.phone('a');
      const call = phone.call('sip:room1@x');
      rig.run(2_000);
      const { name } = rig.legOf(call);
      const owner = rig.ownerOf(name);
      const { clock } = rig.site.cluster.peer(owner).core.world;
      const { unixMs } = clock;
      Object.assign(clock, { unixMs: () => unixMs() + aheadMs });
      phone.reply = () => ({ status: 503 });
      rig.crash(name);
      rig.run(8_000);
      rig.site.killPeer(owner, 'process');
      rig.run(20_000);
      const numbers = rig.requestsAt('party', call.callId, 'BYE').map(({ cseq }) => cseq);
      assert.ok(numbers.length > 15 && numbers.every((it, at) => it > (numbers[at - 1] ?? 0)));
    });

  it('sends a returning server its BYE although the party is gone', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up', peers: 2, remoteServers: 2 });
    const phone = rig.phone('a', 'WS');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    const { server, dialog } = rig.legOf(call);
    phone.crash();
    rig.site.wire.resetConnections();
    rig.offHosts.add(server.address.split(':')[0]!);
    rig.site.wire.barriers.add((...ends) => (ends.includes(server.name) ? 'lost' : undefined));
    rig.run(recoveryLimits.returnMs / 2);
    rig.offHosts.clear();
    rig.site.wire.barriers.clear();
    rig.run(recoveryLimits.giveUpMs + 5_000);
    assert.equal(dialog.endedBy, 'remote-bye');
  });

  it('keeps the translation of a recovered call for as long as its party may return', () => {
    const rig = new RecoverySite({ peers: 1 });
    const phone = rig.phone('a', 'WS');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    phone.crash();
    rig.crash(rig.legOf(call).name);
    const hasTranslationAfter = (ms: number) => {
      rig.run(ms);
      const shards = [...rig.site.cluster.peer('p1').core.tables.snapshot().values()];
      return shards.some((shard) => [...shard.keys()].join().includes('recovered-calls'));
    };
    assert.ok(hasTranslationAfter(300_000));
    assert.ok(!hasTranslationAfter(recoveryLimits.returnMs));
  });

  it('ends only the call that a running server has dropped without a BYE', () => {
    const rig = new RecoverySite();
    const [dropped, kept] = rig.conference(2);
    rig.legOf(dropped!).server.forget(dropped!.callId);
    rig.run(310_000);
    assert.equal(rig.dialogOf(dropped!).endedBy, 'remote-bye');
    assert.deepEqual(rig.offersOf(dropped!), []);
    assert.deepEqual(rig.requestsAt('party', kept!.callId), []);
  });

  it('applies to a pool that sets it, and to no other', () => {
    for (const [pool, state] of [
      ['default', 'ended'],
      ['other', 'established'],
    ] as const) {
      const keys = { pools: { [pool]: { lostCalls: 'hang-up' } } };
      const rig = new RecoverySite({ lostCalls: 'ignore', keys });
      const [call] = rig.conference(1);
      rig.crash(rig.legOf(call!).name);
      rig.run(10_000);
      assert.equal(rig.dialogOf(call!).state, state);
    }
  });

  for (const fault of ['crash', 'cutPower'] as const) {
    it(`notices a ${fault === 'crash' ? 'crash' : 'power cut'} without dialog probes, which it does not imply`, () => {
      const rig = new RecoverySite({ lostCalls: 'hang-up', keys: { health: {} } });
      for (const server of rig.servers.values())
        server.intercepts = ({ cseq }) => cseq === 0 && assert.fail('a dialog probe');
      const [call] = rig.conference(1);
      rig[fault](rig.legOf(call!).name);
      rig.run(fault === 'crash' ? 5_000 : 15_000);
      assert.equal(rig.dialogOf(call!).state, 'ended');
    });
  }
});

describe('lostCalls: ignore', () => {
  it('has no stage, and saves nothing', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore' });
    const [call] = rig.conference(1);
    rig.crash(rig.legOf(call!).name);
    rig.run(10_000);
    assert.equal(rig.dialogOf(call!).state, 'established');
    for (const { core } of rig.site.cluster.running) {
      assert.doesNotMatch(core.sip.pipeline!.stageNames.join(), /recovery/u);
      const keys = [...core.tables.snapshot().values()].flatMap((shard) => [...shard.keys()]);
      assert.doesNotMatch(keys.join(), /saved-calls/u);
    }
  });

  it('leaves a recovered call working after a reload has set it', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    rig.crash(rig.legOf(call!).name);
    rig.untilAudio([call!], 5_000);
    rig.keys = {};
    rig.site.killPeer('p2', 'process');
    rig.run(4_000);
    rig.startPeer('p2');
    for (const name of ['p1', 'p3']) rig.site.cluster.reload(name);
    rig.run(10_000);
    rig.site.checkHealth();
    for (let round = 0; round < 6; round++)
      for (const dialog of [rig.dialogOf(call!), rig.legOf(call!).dialog])
        assert.equal(rig.request(dialog, 'INFO').status, 200);
    rig.dialogOf(call!).hangUp();
    rig.finish();
  });
});
