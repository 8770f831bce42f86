import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

const layouts: Record<string, RecoverySiteOptions> = {
  'remote servers': {},
  sidecars: { remoteServers: 0 },
  'remote servers and anchored media': { isAnchored: true },
  'sidecars over TCP with anchored media': { remoteServers: 0, isAnchored: true, serverTransport: 'TCP' },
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
