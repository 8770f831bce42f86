import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PassThrough, Readable } from 'node:stream';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { tone, type AudioCall, type TransferOptions } from '../../src/audio/index.ts';
import { audioLimits } from '../../src/audio/limits.ts';
import { voiceSite } from './voice-site.ts';

const [low, middle, high] = [tone(400, 600), tone(900, 600), tone(1_700, 600)];
const looping = async (call: AudioCall) => {
  await call.play(low, { loop: true });
};

type Site = Awaited<ReturnType<typeof voiceSite>>;

async function crash({ cluster }: Site): Promise<void> {
  const holder = cluster.holderOf('line');
  cluster.kill(holder);
  await cluster.run(3_500);
}

describe('The audio of a call', () => {
  for (const store of ['database', 'memory'] as const)
    for (const fault of ['kill', 'drain', 'standStill'] as const)
      it(`has one sender after ${fault}, and none after the BYE, with ${store}`, async () => {
        const { dial, cluster, streams } = await voiceSite(looping, { store });
        const call = await dial();
        cluster[fault](cluster.holderOf(call), 6_000);
        await cluster.run(12_000);
        assert.deepEqual([call.hasHeard(low, { lastMs: 1_000 }), await streams()], [true, 1]);
        assert.ok(call.requests.some(({ method }) => method === 'INVITE'));
        await call.hangUp();
        assert.equal(await streams(), 0);
      });

  it('moves while the database is down, and during a hold', async () => {
    const site = await voiceSite(looping);
    const call = await site.dial();
    await call.hold();
    site.cluster.stopDatabase();
    await crash(site);
    await site.cluster.run(5_000);
    assert.equal(await site.streams(), 0);
    await call.resume();
    await site.cluster.run(1_500);
    assert.equal(call.hasHeard(low, { lastMs: 1_400 }), true);
  });

  it('is offered again after a rejection, and the call ends if the party never accepts', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    for (const rejections of [2, Infinity]) {
      const site = await voiceSite(looping);
      const phone = site.cluster.phone('sip:ann@192.0.2.1');
      let offers = 0;
      phone.whenRequested = ({ method }) =>
        method === 'INVITE' && ++offers <= rejections ? { status: 488 } : undefined;
      const call = phone.call('sip:line@example.com');
      await site.cluster.run(200);
      await crash(site);
      await site.cluster.run(40_000);
      assert.deepEqual(
        [offers, call.state, site.count('audio-move-failed')],
        rejections === 2 ? [3, 'established', 0] : [audioLimits.offerAttemptsMax, 'ended', 1],
      );
    }
  });
});

describe('After a move', () => {
  it('finished steps are not repeated, and each round of a loop gets its own results', async () => {
    const done: string[] = [];
    const site = await voiceSite(async (call) => {
      await call.step('greeting', () => done.push('greeting'));
      for (;;) {
        const choice = await call.gather('menu', { digits: 1, timeoutMs: 60_000 });
        await call.wait(1_000);
        const account = await call.gather('account', { digits: 2, timeoutMs: 60_000 });
        await call.step('charge', () => done.push(`${choice} ${account}`));
      }
    });
    const call = await site.dial();
    await call.press('1');
    await site.cluster.run(1_000);
    await call.press('23');
    await call.press('4');
    await crash(site);
    await site.cluster.run(2_000);
    await call.press('56');
    assert.deepEqual(done, ['greeting', '1 23', '4 56']);
  });

  it('the sounds before finished steps are skipped, and a loop goes on in its round', async () => {
    const site = await voiceSite(async (call) => {
      await call.play(low);
      for (let round = 0; round < 3; round++)
        await call.gather('pin', { prompt: middle, digits: 1 });
      await call.play(high);
    });
    const call = await site.dial();
    await call.hear(middle);
    await call.press('12');
    await crash(site);
    await call.hear(middle);
    assert.equal(call.hasHeard(low, { lastMs: 2_000 }), false);
    await call.press('3');
    await call.hear(high);
  });

  for (const delayMs of [100, 1_000])
    it(`a key is not applied to another item of a list that has changed, ${delayMs} ms later`, async () => {
      const deleted: number[] = [];
      const site = await voiceSite(async (call) => {
        for (const hertz of [400, 900, 1_700].filter((it) => !deleted.includes(it))) {
          await call.play(tone(hertz, 600));
          if ((await call.gather('options', { digits: 1 })) === '7') deleted.push(hertz);
        }
      });
      const call = await site.dial();
      await call.hear(low);
      await call.press('7');
      await site.cluster.run(delayMs);
      await crash(site);
      await site.cluster.run(500);
      assert.deepEqual([deleted, call.hasHeard(middle, { lastMs: 1_500 })], [[400], true]);
    });

  it('concurrent steps get their own results, in whichever order they begin', async () => {
    const [results, runs, delaysMs] = [[] as string[], [] as string[], [10, 500]];
    const site = await voiceSite(async (call) => {
      const balanceOf = async (account: string, at: number): Promise<string> => {
        await sleep(delaysMs[at]);
        return call.step(account, () => (runs.push(account), `balance of ${account}`));
      };
      await call.play(tone(400, 20));
      results.push((await Promise.all(['checking', 'savings'].map(balanceOf))).join());
      const twins = await Promise.allSettled([1, 2].map(() => call.step('twin', () => 1)));
      results.push(twins.map(({ status }) => status).join());
      await call.wait();
    });
    await site.dial();
    await site.cluster.run(1_000);
    delaysMs.reverse();
    await crash(site);
    await site.cluster.run(1_000);
    const run = ['balance of checking,balance of savings', 'fulfilled,rejected'];
    assert.deepEqual(
      [results, runs],
      [
        [...run, ...run],
        ['checking', 'savings'],
      ],
    );
  });

  it('a step that has thrown throws again, and a sound may be repeated while a step runs', async () => {
    const [effects, errors] = [[] as string[], [] as string[]];
    const site = await voiceSite(async (call) => {
      const payment = { isDone: false };
      const charging = call.step('card', async () => {
        effects.push('card');
        await sleep(2_000);
        throw new RangeError('declined');
      });
      void charging
        .catch((error: unknown) => errors.push(String(error)))
        .finally(() => (payment.isDone = true));
      while (!payment.isDone) await call.play(low);
      await call.step('invoice', () => effects.push('invoice'));
      await call.wait();
    });
    await site.dial();
    await site.cluster.run(3_000);
    await crash(site);
    assert.deepEqual(
      [effects, errors],
      [
        ['card', 'invoice'],
        ['RangeError: declined', 'RangeError: declined'],
      ],
    );
  });

  it('the former peer neither finishes listening nor begins a step', async () => {
    const effects: string[] = [];
    const site = await voiceSite(async (call) => {
      const isAtFirstPeer = effects.push('began') === 1;
      try {
        for await (const samples of call.listen()) assert.equal(samples.length, 160);
        effects.push('listened');
      } finally {
        if (isAtFirstPeer) await call.step('order', () => effects.push('ordered'));
      }
    });
    const call = await site.dial();
    site.cluster.drain(site.cluster.holderOf(call));
    await site.cluster.run(10_000);
    assert.deepEqual([effects, site.cluster.logs], [['began', 'began'], []]);
  });

  it('an effect is not repeated after other sounds or a stopped recording, and a time limit does not fire', async () => {
    const [effects, streams] = [[] as string[], [] as Readable[]];
    const speech = (): Readable => streams[streams.push(Readable.from([tone(400, 100)])) - 1]!;
    const site = await voiceSite(async (call) => {
      const [isFirstRun, recording] = [streams.length === 0, new AbortController()];
      void call.wait(3_600_000).then(
        () => call.dialog.end(),
        () => undefined,
      );
      const recorded = call.record(new PassThrough().resume(), { signal: recording.signal });
      await call.play(speech());
      await call.gather('menu', { prompt: speech(), digits: 1 });
      recording.abort();
      await recorded;
      if (isFirstRun) await call.play(low);
      await call.step('charge', () => effects.push('charge'));
      await call.wait();
    });
    const call = await site.dial();
    await call.press('1');
    await site.cluster.run(1_000);
    await crash(site);
    assert.deepEqual([effects, call.state], [['charge'], 'established']);
    assert.deepEqual(
      streams.map(({ destroyed }) => destroyed),
      [true, true, true, true],
    );
  });

  it('an announcement to members that have no audio yet ends no call', async () => {
    const site = await voiceSite({
      create: (_, audio) => ({
        async talk(call) {
          for (const dialog of call.dialog.session.dialogs)
            await audio.of(dialog)?.play(tone(400, 40));
          await call.conference();
        },
      }),
    });
    const calls = [await site.dial(), await site.dial(), await site.dial()];
    await crash(site);
    await site.cluster.run(1_000);
    assert.deepEqual(
      [new Set(calls.map(({ state }) => state)), site.cluster.logs],
      [new Set(['established']), []],
    );
  });

  it('a loop that waits for an event ends the replay', async () => {
    let [rounds, isOpen] = [0, true];
    const site = await voiceSite(async (call) => {
      for (; !isOpen; rounds++) await call.play(tone(400, 1_000));
      await call.gather('first', { digits: 1, timeoutMs: 60_000 });
    });
    await site.dial();
    isOpen = false;
    await crash(site);
    assert.equal(rounds, audioLimits.skippedMax);
  });

  it('a recording has rejected at the former peer, and the dialogue records again', async (t) => {
    const folder = mkdtempSync(join(tmpdir(), 'sailring-recording-'));
    t.after(() => {
      rmSync(folder, { recursive: true });
    });
    const [events, files] = [[] as string[], [] as string[]];
    const sizesOf = (file: string): number[] => {
      const bytes = readFileSync(file);
      return [bytes.readUInt32LE(40), bytes.length - 44];
    };
    const site = await voiceSite({
      create: () => ({
        async talk(call) {
          files.push(join(folder, `${files.length}.wav`));
          events.push(`recorded ${16 * (await call.record(files.at(-1)!))}`);
        },
        ended: () => void events.push(`ended ${sizesOf(files.at(-1)!)[0]}`),
      }),
    });
    const call = await site.dial();
    await site.cluster.run(1_000);
    site.cluster.drain(site.cluster.holderOf(call));
    await site.cluster.run(10_000);
    await crash(site);
    await call.hangUp();
    await site.cluster.run(100);
    const sizes = files.map(sizesOf);
    const [lastBytes] = sizes.at(-1)!;
    assert.ok(
      sizes.length >= 3 && sizes[0]![0]! > 0 && sizes.every(([stated, real]) => stated === real),
    );
    assert.deepEqual(events.toSorted(), [`ended ${lastBytes}`, `recorded ${lastBytes}`]);
  });

  it('an entry of any length begins again, so that a lost key cannot change it', async () => {
    const amounts: string[] = [];
    const site = await voiceSite(async (call) => {
      amounts.push(await call.gather('amount', { prompt: middle, until: '#' }));
    });
    const call = await site.dial();
    await call.hear(middle);
    await call.press('12');
    site.cluster.kill(site.cluster.holderOf(call));
    await call.press('3');
    await site.cluster.run(3_300);
    await call.press('4#');
    await call.hear(middle);
    await call.press('1234#');
    assert.deepEqual(amounts, ['1234']);
  });

  it('a drain waits for a running step, even while it asks for a key', async () => {
    let sentCount = 0;
    const talk = async (call: AudioCall): Promise<void> => {
      await call.step('verify', () => (sentCount++, call.gather('code', { timeoutMs: 8_000 })));
      await call.wait();
    };
    const site = await voiceSite(talk, { store: 'memory' });
    const call = await site.dial();
    const former = site.cluster.holderOf(call);
    site.cluster.drain(former);
    await site.cluster.run(15_000);
    assert.notEqual(site.cluster.holderOf(call), former);
    assert.equal(sentCount, 1);
  });

  it('a drain moves a call between two steps, even if each follows at once', async () => {
    const rounds: number[] = [];
    const talk = async (call: AudioCall): Promise<void> => {
      for (let round = 0; round < 20; round++)
        await call.step('book', () => (rounds.push(round), sleep(4_000)));
      await call.wait();
    };
    const site = await voiceSite(talk, { store: 'memory' });
    const call = await site.dial();
    const former = site.cluster.holderOf(call);
    site.cluster.drain(former);
    await site.cluster.run(100_000);
    assert.notEqual(site.cluster.holderOf(call), former);
    assert.deepEqual(rounds, [...Array.from({ length: 20 }).keys()]);
  });

  it('a drain that cannot move a call delays none of its steps', async () => {
    let rounds = 0;
    const talk = async (call: AudioCall): Promise<void> => {
      for (;;) await call.step('book', () => sleep(1_000, ++rounds));
    };
    const site = await voiceSite(talk, { store: 'memory', peers: 1 });
    const call = await site.dial();
    site.cluster.drain(site.cluster.holderOf(call));
    await site.cluster.run(59_000);
    assert.ok(rounds >= 59, `only ${rounds} steps have begun`);
  });

  it('a drain waits for a step whose caller has hung up', async () => {
    const notes: unknown[] = [];
    const site = await voiceSite(
      async (call) => {
        const { session } = call.dialog;
        notes.push(session.get('note'));
        session.set('note', 'begun');
        await call.step('save', async () => session.set('note', await sleep(8_000, 'saved')));
      },
      { store: 'memory' },
    );
    const call = await site.dial();
    site.cluster.drain(site.cluster.holderOf(call));
    await call.hangUp();
    await site.cluster.run(15_000);
    await site.dial();
    assert.deepEqual(notes, [undefined, 'saved']);
  });

  it('a drain waits for an entry that has begun', async () => {
    const amounts: string[] = [];
    const site = await voiceSite(
      async (call) => {
        amounts.push(await call.gather('amount', { prompt: middle, until: '#' }));
        await call.wait();
      },
      { store: 'memory' },
    );
    const call = await site.dial();
    const former = site.cluster.holderOf(call);
    await call.press('12');
    site.cluster.drain(former);
    await site.cluster.run(3_000);
    await call.press('34#');
    await site.cluster.run(3_000);
    assert.equal(amounts[0], '1234');
    assert.notEqual(site.cluster.holderOf(call), former);
  });

  it('a drain waits only a minute for a step', async () => {
    const site = await voiceSite((call) => call.step('endless', () => call.wait()));
    const call = await site.dial();
    const former = site.cluster.holderOf(call);
    site.cluster.drain(former);
    await site.cluster.run(55_000);
    assert.equal(site.cluster.holderOf(call), former);
    await site.cluster.run(10_000);
    assert.notEqual(site.cluster.holderOf(call), former);
  });

  it('the steps from one that had no room run again', async () => {
    const runs: string[] = [];
    const site = await voiceSite(async (call) => {
      for (const [name, size] of [
        ['small', 1],
        ['large', 20_000],
        ['later', 1],
      ] as const)
        await call.step(name, () => (runs.push(name), 'x'.repeat(size)));
      await call.wait();
    });
    const call = await site.dial();
    assert.equal(site.count('audio-steps-full'), 1);
    await crash(site);
    assert.deepEqual(
      [runs, call.state],
      [['small', 'large', 'later', 'large', 'later'], 'established'],
    );
  });
});

describe('A transfer', () => {
  async function transferring(options: Partial<TransferOptions>) {
    const statuses: number[] = [];
    const site = await voiceSite(async (call) => {
      statuses.push(await call.transfer({ uri: 'sip:desk@192.0.2.2', music: low, ...options }));
      await call.play(high, { loop: true });
    });
    return { ...site, statuses };
  }
  const asking: TransferOptions['introduce'] = async (person) =>
    (await person.gather('accept', { prompt: middle, digits: 1, timeoutMs: 20_000 })) === '1';

  for (const [kind, options] of [
    ['blind', {}],
    ['warm', { introduce: () => true }],
  ] as const)
    for (const isMoved of [false, true])
      it(`that is ${kind} takes the peer out of the audio, and a kept caller returns${isMoved ? ' after a crash' : ''}`, async () => {
        const site = await transferring({ ...options, keep: 'caller' });
        const call = await site.dial();
        if (isMoved) await crash(site);
        await site.cluster.run(500);
        const [desk] = site.desk.calls;
        await desk!.say(middle);
        await call.hear(tone(900, 400));
        assert.deepEqual([await site.streams(), site.statuses], [0, []]);
        await desk!.hangUp();
        await call.hear(high);
        assert.deepEqual(
          [site.statuses, site.desk.calls.length, site.cluster.logs],
          [[200], 1, []],
        );
      });

  it('plays music until it fails, and then the dialogue goes on', async () => {
    const { dial, desk, statuses } = await transferring({ ringMs: 3_000 });
    desk.whenCalled = 'ring';
    const call = await dial();
    await call.hear(low);
    await call.hear(high);
    assert.deepEqual([statuses, call.hasHeard(low, { lastMs: 600 })], [[408], false]);
  });

  for (const refusal of ['a key', 'a hang-up'])
    it(`is declined by ${refusal} of the person`, async () => {
      const { dial, desk, statuses, streams } = await transferring({ introduce: asking });
      const call = await dial();
      const person = desk.calls[0]!;
      await person.hear(middle);
      await (refusal === 'a key' ? person.press('2') : person.hangUp());
      await call.hear(high);
      assert.deepEqual([statuses, person.state, await streams()], [[603], 'ended', 1]);
    });

  for (const whenCalled of ['ring', 'answer'] as const)
    it(`releases the person's phone, which is set to ${whenCalled}, if the caller hangs up`, async () => {
      const { dial, desk, cluster, streams, statuses } = await transferring({ introduce: asking });
      desk.whenCalled = whenCalled;
      await (await dial()).hangUp();
      await cluster.run(500);
      assert.match(desk.calls[0]!.state, /^(?:ended|refused)$/u);
      assert.deepEqual([await streams(), statuses, cluster.logs], [0, [], []]);
    });

  it('that a listener has begun outlasts the dialogue', async () => {
    const { dial, desk, cluster } = await voiceSite(async (call) => {
      call.onKey(async () => {
        await call.transfer({ uri: 'sip:desk@192.0.2.2' });
      });
      await call.gather('key', { digits: 1 });
    });
    desk.whenCalled = 'ring';
    const call = await dial();
    await call.press('0');
    await cluster.run(3_000);
    desk.calls[0]!.answer();
    await cluster.run(3_000);
    assert.deepEqual([call.state, desk.calls[0]!.state], ['established', 'established']);
  });

  it('calls the person again after a crash during the introduction', async () => {
    const site = await transferring({ introduce: asking });
    const call = await site.dial();
    await crash(site);
    assert.deepEqual(
      site.desk.calls.map(({ state }) => state),
      ['ended', 'established'],
    );
    const person = site.desk.calls[1]!;
    await person.press('1');
    await site.cluster.run(200);
    await call.say(high);
    await person.hear(tone(1_700, 400));
  });
});

it('A parked call is picked up with join, and its dialogue runs again when it is left alone', async () => {
  const { dial, streams } = await voiceSite(async (call) => {
    const parked = call.dialog.session.dialogs.find((it) => it !== call.dialog);
    if (parked === undefined) await looping(call);
    else await parked.join(call.dialog, { keep: 'caller' });
  });
  const parked = await dial();
  await parked.hear(low);
  const agent = await dial();
  await agent.say(middle);
  await parked.hear(tone(900, 400));
  assert.equal(await streams(), 0);
  await agent.hangUp();
  await parked.hear(low);
});
