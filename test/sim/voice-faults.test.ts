import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { tone, type AudioCall } from '../../src/audio/index.ts';
import { voiceSite } from '../audio/voice-site.ts';

const [prompt, speech] = [tone(400, 600), tone(900, 600)];

describe('After a partition', () => {
  for (const store of ['database', 'memory'] as const)
    for (const peers of [2, 3, 4])
      it(`a call that both sides have served has one sender, which gets its keys, with ${peers} peers and ${store}`, async () => {
        let keys = '';
        const { dial, cluster, streams } = await voiceSite(
          async (call) => {
            call.onKey((key) => void (keys += key));
            // Each side keeps writing the dialog, so either record may win the merge.
            for (;;) await call.step('round', () => call.play(prompt));
          },
          { store, peers },
        );
        const call = await dial();
        cluster.partition([cluster.holderOf(call)]);
        await cluster.run(8_000);
        cluster.heal();
        await cluster.run(5_000);
        await call.press('7');
        assert.deepEqual([keys, await streams(), cluster.logs], ['7', 1, []]);
        assert.ok(call.requests.length < 20, 'the two sides have flooded the phone with offers');
        await call.hangUp();
        await cluster.run(60_000);
        assert.throws(() => cluster.holderOf(call), /No instance/u);
      });

  for (const side of ['p1', 'p2'])
    it(`the calls that each side has answered share their conference, if ${side} is cut off`, async () => {
      const { dial, cluster } = await voiceSite((call) => call.conference(), { peers: 2 });
      cluster.partition([side]);
      await cluster.run(4_000);
      const calls = [];
      for (let count = 0; count < 6; count++) calls.push(await dial());
      await cluster.run(4_000);
      cluster.heal();
      await cluster.run(5_000);
      await calls[0]!.say(speech, { loop: true });
      for (const call of calls.slice(1)) await call.hear(speech, { withinMs: 2_000 });
    });
});

it('An entry does not time out while its peer stands still and its keys wait', async () => {
  const entries: string[] = [];
  const { dial, cluster } = await voiceSite(async (call) => {
    entries.push(await call.gather('amount', { until: '#', timeoutMs: 1_000 }));
  });
  const call = await dial();
  await call.press('1');
  cluster.standStill(cluster.holderOf(call), 2_000);
  await call.press('23#');
  await cluster.run(2_000);
  assert.deepEqual(entries, ['123']);
});

it('A placed call has its audio after a crash that follows its ACK at once', async () => {
  const talk = async (call: AudioCall) => {
    await call.play(prompt, { loop: true });
  };
  const { cluster, desk } = await voiceSite(
    {
      create: (_context, audio) => ({
        talk,
        http: () => (void audio.call({ uri: 'sip:desk@192.0.2.2' }), { status: 202 }),
      }),
    },
    { timing: 'erratic' },
  );
  const { trace, clock } = cluster.simulation;
  trace.onHop = ({ leg, from, message }) => {
    if (leg !== 'outside' || message?.cseqMethod !== 'ACK') return;
    trace.onHop = undefined;
    clock.after(0, () => cluster.kill(from));
  };
  await cluster.fetch('/dial');
  await cluster.run(6_000);
  assert.equal(desk.calls[0]!.hasHeard(prompt, { lastMs: 1_400 }), true);
});

it("A late answer to the offer of a move does not undo the party's later offer", async () => {
  const { dial, cluster, streams } = await voiceSite((call) => call.wait());
  const call = await dial();
  await call.hold();
  const { network } = cluster.simulation;
  const send = network.send.bind(network);
  const lost: Buffer[] = [];
  // The phone's first answer, which still has the hold, is lost.
  network.send = (from, to, bytes, name) => {
    const isAnswer = /^SIP\/2\.0 200[^]*a=sendonly/u.test(bytes.toString());
    if (isAnswer && lost.length === 0) lost.push(bytes);
    else send(from, to, bytes, name);
  };
  cluster.drain(cluster.holderOf(call));
  while (lost.length === 0) await cluster.run(20);
  assert.equal((await call.resume()).status, 200);
  await cluster.run(5_000);
  assert.equal(await streams(), 1);
});
