import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RecoverySite } from './recovery-site.ts';

describe('a peer that was paused', () => {
  it('sends a waiting caller to the conference that has begun meanwhile', () => {
    const rig = new RecoverySite({ lostCalls: 'ignore', publicSpread: 'floating' });
    const phone = rig.phone('a', 'TCP');
    const first = phone.call('sip:room1@example.com');
    rig.run(40_000);
    const { name } = rig.legOf(first);
    rig.dialogOf(first).hangUp();
    rig.run(1_000);
    rig.site.pause('p1', 25_000);
    rig.crash(name);
    rig.run(8_000);
    const [member] = rig.conference(1);
    rig.restart(name);
    rig.run(14_000);
    for (const { environment } of rig.site.cluster.running)
      environment.links.interceptTables = () => [300];
    const call = phone.call('sip:room1@example.com');
    rig.run(5_000);
    assert.equal(rig.legOf(call).name, rig.legOf(member!).name);
  });

  for (const [pauseMs, user, waitMs] of [
    [2_000, 'room1', 50],
    [6_000, 'no-key', 300],
    [6_000, 'room1', 600],
  ] as const)
    it(`for ${pauseMs} ms connects a call to ${user} within ${waitMs} ms`, () => {
      const rig = new RecoverySite({ lostCalls: 'ignore', publicSpread: 'floating' });
      const phone = rig.phone('a', 'TCP');
      phone.call('sip:room2@example.com');
      rig.run(40_000);
      rig.site.pause('p1', pauseMs);
      const call = phone.call(`sip:${user}@example.com`);
      rig.run(pauseMs + waitMs);
      assert.equal(call.status, 200);
    });
});

describe('a peer that is cut off', () => {
  it('repairs nothing, although it has seen the third peer exit', () => {
    const rig = new RecoverySite({ remoteServers: 0, lostCalls: 'hang-up' });
    const all = Array.from({ length: 12 }, (_, at) => rig.conference(1, `room${at}`)[0]!);
    const dialog = rig.dialogOf(all.find((call) => rig.legOf(call).name === 'p1')!);
    rig.site.killPeer('p3', 'process');
    rig.run(5_000);
    rig.site.cluster.divide(['p1'], 20_000, 3_000);
    rig.run(10_000);
    rig.crash('p1');
    rig.run(9_000);
    assert.equal(dialog.state, 'established');
    rig.until(() => dialog.state === 'ended', 10_000);
  });

  it('stops retransmitting its re-INVITE', () => {
    const rig = new RecoverySite();
    const call = rig.phone('a').call('sip:room1@x');
    rig.run(2_000);
    const senders = new Set<string>();
    rig.site.wire.barriers.add((from, to) => {
      if (to !== 'a') return undefined;
      senders.add(from);
      return 'lost';
    });
    rig.crash(rig.legOf(call).name);
    rig.until(() => senders.size > 0, 5_000);
    rig.run(200);
    const owner = rig.ownerOf(rig.legOf(call).name);
    assert.ok(senders.delete(owner));
    rig.site.cluster.divide([owner], 20_000, 3_000);
    rig.run(19_000);
    assert.ok(!senders.has(owner));
    rig.site.wire.barriers.clear();
    rig.untilAudio([call], 40_000);
  });
});
