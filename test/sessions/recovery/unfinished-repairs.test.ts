import { describe, it } from 'node:test';
import { RecoverySite } from './recovery-site.ts';

describe('a repair starts again', () => {
  it('when the link returns on which its answer was lost', () => {
    const rig = new RecoverySite({ remoteServers: 0 });
    const [call] = rig.conference(1);
    rig.behaviour = () => ({ ringMs: 1_000 });
    rig.crash(rig.legOf(call!).name);
    rig.until(() => rig.offersOf(call!).length > 0, 5_000);
    rig.run(100);
    const [next] = [...rig.servers].find(([, it]) => it.received.at(-1)?.state === 'ringing')!;
    rig.site.cluster.divide([next], 10_000, 3_000);
    rig.run(10_000);
    rig.untilAudio([call!], 8_000);
  });

  it('only once if a link keeps flapping', () => {
    const rig = new RecoverySite();
    const [call] = rig.conference(1);
    const { name } = rig.legOf(call!);
    const owner = rig.ownerOf(name);
    const other = ['p1', 'p2', 'p3'].findLast((it) => it !== owner)!;
    const { links, clock } = rig.site.cluster.peer(owner).environment;
    rig.behaviour = () => ({ ringMs: 8_000 });
    rig.crash(name);
    for (let atMs = 5_000; atMs < 30_000; atMs += 6_000) {
      clock.after(atMs, () => links.cut(owner, other));
      clock.after(atMs + 300, () => links.join(owner, other));
    }
    rig.untilAudio([call!], 20_000);
  });

  it('soon after a long series of failed BYEs', () => {
    const rig = new RecoverySite({ lostCalls: 'hang-up', peers: 1 });
    const phone = rig.phone('a');
    const call = phone.call('sip:room1@x');
    rig.run(2_000);
    phone.reply = () => ({ status: 503 });
    rig.crash(rig.legOf(call).name);
    rig.run(200_000);
    const count = (): number => rig.requestsAt('party', call.callId, 'BYE').length;
    for (const next of [count() + 1, count() + 2]) rig.until(() => count() >= next, 9_000);
  });

  for (const isBetween of [true, false])
    it(`if the engine dies again ${isBetween ? 'between' : 'after'} the two re-INVITEs`, () => {
      const rig = new RecoverySite({ lostCalls: 'ignore', isAnchored: true, movesMedia: true });
      const call = rig.phone('a').call('sip:room1@x');
      rig.run(2_000);
      const { engines, wire } = rig.site;
      const restartEngines = (): void => {
        for (const engine of engines) {
          engine.crash();
          engine.start();
        }
      };
      if (isBetween) wire.barriers.add((...ends) => (ends.includes('a') ? 'lost' : undefined));
      restartEngines();
      rig.run(5_000);
      restartEngines();
      if (isBetween) rig.site.killPeer(rig.ownerOf(rig.legOf(call).name), 'process');
      wire.barriers.clear();
      rig.untilAudio([call], 10_000);
    });
});
