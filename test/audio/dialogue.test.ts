import assert from 'node:assert/strict';
import { PassThrough, Writable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import { tone, type AudioCall } from '../../src/audio/index.ts';
import { audioLimits } from '../../src/audio/limits.ts';
import { simulation, type StartThread, type ThreadListener } from '../../src/audio/thread.ts';
import { levelAt } from './signal.ts';
import { voiceSite } from './voice-site.ts';

const [low, middle, high] = [tone(400, 600), tone(900, 600), tone(1_700, 600)];
const sdpType = [['Content-Type', 'application/sdp']] as const;
const offer = (stream: string): string =>
  `v=0\r\no=- 1 9 IN IP4 192.0.2.1\r\ns=-\r\nc=IN IP4 192.0.2.1\r\nt=0 0\r\n${stream}\r\n`;

describe('A dialogue', () => {
  for (const [kind, content] of [
    ['an offer', {}],
    ['no offer', { body: '' }],
  ] as const)
    it(`plays its sounds in order to a caller with ${kind}, and then hangs up`, async () => {
      const { dial, cluster, streams } = await voiceSite(async (call) => {
        void call.play(low);
        await call.play(middle);
      });
      const call = await dial('line', content);
      await call.hear(low);
      await call.hear(middle);
      await cluster.run(500);
      assert.deepEqual([call.state, await streams(), cluster.logs], ['ended', 0, []]);
    });

  it('ends quietly when the caller hangs up, even if it ignores the errors', async () => {
    let rounds = 0;
    const { dial, cluster, streams } = await voiceSite(async (call) => {
      void call.play(low, { loop: true });
      void call.gather('unawaited');
      while (++rounds < 5) await call.wait().catch(() => undefined);
      await call.play(low);
      rounds = 0;
    });
    await (await dial()).hangUp();
    await cluster.run(1_000);
    assert.deepEqual([rounds, await streams(), cluster.logs], [5, 0, []]);
  });

  it('that throws is logged with its call and hung up, whereas a listener is only logged', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    const { dial, cluster, errors } = await voiceSite(async (call) => {
      call.onKey(() => Promise.reject(new Error('in a listener')));
      await call.gather('two', { digits: 2 });
      await call.play('no-such-file.wav');
    });
    const call = await dial();
    await call.press('1');
    assert.deepEqual([call.state, errors().length], ['established', 1]);
    await call.press('2');
    await cluster.run(1_000);
    assert.match(errors().at(-1)!.message, /ENOENT.*no-such-file/u);
    assert.deepEqual(new Set(errors().map(({ callId }) => callId)), new Set([call.callId]));
    assert.match(call.requests.at(-1)!.header('Reason')!, /cause=500/u);
  });

  it('stops a stream of samples that the caller interrupts, and reads it only a few seconds ahead', async () => {
    let [seconds, isCancelled, result] = [0, false, undefined as boolean | undefined];
    async function* endless() {
      try {
        for (; ; seconds++) yield await Promise.resolve(tone(400, 1_000));
      } finally {
        isCancelled = true;
      }
    }
    const { dial, cluster } = await voiceSite(async (call) => {
      call.onKey(() => call.clear());
      result = await call.play(endless());
      await call.wait();
    });
    const call = await dial();
    assert.equal(seconds, audioLimits.aheadMs / 1_000);
    await cluster.run(5_000);
    await call.press('1');
    await cluster.run(1_000);
    assert.deepEqual(
      [result, isCancelled, call.hasHeard(low), call.hasHeard(low, { lastMs: 1_000 })],
      [false, true, true, false],
    );
  });

  it('cancels the streams that are stalled or queued when the caller hangs up', async () => {
    let cancelled = 0;
    const { dial, cluster } = await voiceSite(async (call) => {
      const stalled = () =>
        new ReadableStream<Uint8Array>({
          cancel: () => {
            cancelled++;
          },
        });
      await Promise.all([call.play(stalled()), call.play(stalled())]);
    });
    await (await dial()).hangUp();
    await cluster.run(100);
    assert.deepEqual([cancelled, cluster.logs], [2, []]);
  });

  it('gets its audio back and records again after the audio thread has failed', async (t) => {
    t.mock.method(console, 'error', () => undefined);
    const { starter } = simulation;
    const listeners: ThreadListener[] = [];
    t.mock.method(simulation as Required<typeof simulation>, 'starter', (): StartThread => {
      const start = starter!()!;
      return (settings, listener) => (listeners.push(listener), start(settings, listener));
    });
    const lengths: number[] = [];
    const talk = async (call: AudioCall): Promise<void> => {
      await call.play(low);
      lengths.push(await call.record(new PassThrough().resume(), { maxMs: 2_000 }));
    };
    const { dial, cluster, errors } = await voiceSite(talk, { peers: 1 });
    const call = await dial();
    await call.hear(low);
    await cluster.run(500);
    listeners[0]!.failed(new Error('out of memory'));
    await call.hear(low);
    await cluster.run(3_000);
    assert.deepEqual([lengths, errors().length], [[2_000], 1]);
  });

  it('runs for a placed call and for a call that gets audio later, with its data', async () => {
    const { dial, desk, cluster } = await voiceSite({
      create: (_, audio) => ({
        async sip(request) {
          audio.take(request.accept(), { data: 400 });
          await audio.call({ uri: desk.uri, data: 900 });
        },
        talk: (call) => call.play(tone(call.data as number, 1_000)).then(() => undefined),
      }),
    });
    await (await dial()).hear(low);
    await desk.calls[0]!.hear(middle);
    assert.deepEqual(cluster.logs, []);
  });
});

describe('gather', () => {
  async function gathering(options: Parameters<AudioCall['gather']>[1]) {
    const entries: string[] = [];
    const site = await voiceSite(async (call) => {
      entries.push(await call.gather('entry', options));
      await call.wait();
    });
    return { ...site, entries, call: await site.dial() };
  }

  for (const via of ['rtp', 'info'] as const)
    it(`takes keys from ${via}, and the first one interrupts the prompt`, async () => {
      const { call, entries, cluster } = await gathering({ prompt: tone(400, 9_000), until: '#' });
      await call.press('10*D#', { via });
      await cluster.run(1_000);
      assert.deepEqual([entries, call.hasHeard(low, { lastMs: 1_000 })], [['10*D'], false]);
    });

  it('reads the spellings of INFO', async () => {
    const { call, entries } = await gathering({ digits: 4 });
    for (const [type, body] of [
      ['application/dtmf-relay', 'Signal= 10\r\nDuration=160\r\n'],
      ['application/dtmf-relay', 'Signal=16\r\n'],
      ['Application/DTMF-Relay; a=b', 'Duration=100\nsignal=#'],
      ['application/dtmf', '7'],
      ['application/dtmf-relay', 'Signal=a'],
    ] as const)
      assert.equal(
        (await call.send({ method: 'INFO', headers: [['Content-Type', type]], body })).status,
        200,
      );
    await call.send({ method: 'OPTIONS' });
    assert.deepEqual(entries, ['*#7A']);
  });

  it('times out after the prompt and after each key, but not during a hold', async () => {
    const { call, entries, cluster } = await gathering({ prompt: tone(400, 6_000), digits: 4 });
    await cluster.run(10_000);
    await call.press('1');
    await cluster.run(4_000);
    await call.hold();
    await cluster.run(60_000);
    await call.resume();
    await cluster.run(4_000);
    assert.deepEqual(entries, []);
    await cluster.run(7_000);
    assert.deepEqual(entries, ['1']);
  });

  it('keeps the beginning of an entry that the caller has typed during a sound, but no earlier key', async () => {
    const entries: string[] = [];
    const { dial, cluster } = await voiceSite(async (call) => {
      await call.play(tone(400, 3_000));
      for (const name of ['pin', 'next'])
        entries.push(await call.gather(name, { prompt: [middle, high], until: '#' }));
    });
    const call = await dial();
    await call.press('9');
    await cluster.run(2_200);
    await call.press('4711#');
    await call.hear(middle);
    await call.hear(high);
    await call.press('5#');
    assert.deepEqual(entries, ['4711', '5']);
  });

  it('returns at its limit of keys', async () => {
    const { call, entries } = await gathering({ until: '#' });
    await call.press('5'.repeat(audioLimits.keysMax + 1), { via: 'info' });
    assert.deepEqual(entries, ['5'.repeat(audioLimits.keysMax)]);
  });
});

describe('An offer', () => {
  const looping = async (call: AudioCall) => {
    await call.play(low, { loop: true });
  };

  it('without G.711 over plain RTP gets 488, and leaves a running call as it is', async () => {
    const { dial, count, cluster } = await voiceSite(looping);
    const secured = await dial('line', { body: offer('m=audio 4000 RTP/SAVP 0') });
    assert.match(`${secured.status} ${secured.response!.header('Warning')}`, /^488 305 .*G\.711/u);
    const call = await dial();
    assert.equal(
      (await call.send({ method: 'INVITE', body: offer('m=image 4000 udptl t38') })).status,
      488,
    );
    await cluster.run(1_000);
    assert.deepEqual(
      [call.hasHeard(low, { lastMs: 900 }), count('audio-offer-rejected')],
      [true, 2],
    );
  });

  it('in an UPDATE is answered, and a refresh without one changes nothing', async () => {
    const { dial, streams } = await voiceSite(looping);
    const call = await dial();
    for (const request of [{ method: 'UPDATE' }, { method: 'INVITE', body: '' }]) {
      const response = await call.send(request);
      assert.deepEqual(
        [response.status, response.headers('Contact').length, await streams()],
        [200, 1, 1],
      );
    }
    const body = offer('m=audio 4000 RTP/AVP 0\r\na=inactive');
    assert.match(
      String(Buffer.from((await call.send({ method: 'UPDATE', headers: sdpType, body })).body)),
      /a=inactive/u,
    );
    assert.equal(await streams(), 0);
  });

  it('gets 503 if no port is free, until a call has ended', async () => {
    const settings = { application: { kind: 'embedded', audio: { ports: '22000-22001' } } };
    const { dial, count, cluster } = await voiceSite(looping, { peers: 1, settings });
    const first = await dial();
    assert.deepEqual([(await dial()).status, count('audio-no-port')], [503, 1]);
    assert.match(cluster.logs[0]!.message, /widen application\.audio\.ports/u);
    await first.hangUp();
    assert.equal((await dial()).status, 200);
  });

  it('whose answer has no usable audio ends the call', async () => {
    const { dial, desk, count, cluster } = await voiceSite({
      create: (_, audio) => ({
        sip: async () => {
          await audio.call({ uri: desk.uri });
        },
        talk: looping,
      }),
    });
    desk.whenCalled = { status: 200, body: offer('m=audio 0 RTP/AVP 0') };
    await dial();
    await cluster.run(500);
    assert.deepEqual([desk.calls[0]!.state, count('audio-answer-rejected')], ['ended', 1]);
  });
});

describe('A recording', () => {
  for (const [ending, lengthMs] of [
    ['a key', 1_000],
    ['a hang-up', 1_000],
    ['its limit', 700],
  ] as const)
    it(`is complete after ${ending}`, async () => {
      const output = new PassThrough();
      const file = buffer(output);
      let recordedMs = 0;
      const { dial, cluster } = await voiceSite(async (call) => {
        recordedMs = await call.record(output, {
          until: '#',
          maxMs: ending === 'its limit' ? 700 : 9_000,
        });
        await call.wait();
      });
      const call = await dial();
      await call.say(tone(900, 800));
      await (ending === 'a hang-up' ? call.hangUp() : call.press('#'));
      await cluster.run(100);
      const samples = new Int16Array(Uint8Array.from((await file).subarray(44)).buffer);
      assert.ok(
        Math.abs(recordedMs - lengthMs) <= 80 && samples.length === 8 * recordedMs,
        `${recordedMs} ms`,
      );
      assert.ok(levelAt(samples, 900) > 4_000);
    });

  it('fails if its destination falls too far behind, and the call goes on', async () => {
    let [failure, release] = [undefined as unknown, (): void => undefined];
    const stalled = new Promise<void>((resolve) => (release = resolve));
    const output = new Writable({
      highWaterMark: 1,
      write: (_, __, done) => void stalled.then(() => done()),
    });
    const { dial, cluster, count } = await voiceSite(async (call) => {
      failure = await call.record(output).catch((error: unknown) => error);
      await call.wait();
    });
    const call = await dial();
    await cluster.run(audioLimits.unreadMsMax + 2_000);
    release();
    await cluster.run(100);
    assert.match(String(failure), /too slow/u);
    assert.deepEqual([call.state, count('audio-unread')], ['established', 1]);
  });
});

describe('A conference', () => {
  it('has the calls of one session, and keeps a member muted after a crash', async () => {
    const { dial, cluster } = await voiceSite(async (call) => {
      call.onKey(() => void (call.isMuted = true));
      await call.conference();
    });
    const calls = [await dial('42'), await dial('42'), await dial('42'), await dial('7')];
    const sounds = [low, middle, high];
    for (const [at, sound] of sounds.entries()) await calls[at]!.say(sound, { loop: true });
    const heard = () =>
      calls.map((call) =>
        sounds.map((it) => Number(call.hasHeard(it, { lastMs: 1_500 }))).join(''),
      );
    await cluster.run(2_000);
    assert.deepEqual(heard(), ['011', '101', '110', '000']);
    await calls[2]!.press('6');
    cluster.kill(cluster.holderOf('42'));
    await cluster.run(5_000);
    assert.deepEqual(heard(), ['010', '100', '110', '000']);
  });
});

describe('A stream', () => {
  it('rejects without showing its token if it cannot connect, and above its limit', async () => {
    const failures: string[] = [];
    const { dial, cluster, count } = await voiceSite(async (call) => {
      const open = (url: string) =>
        call.stream(url).catch((error: unknown) => failures.push(String(error)));
      await open('wss://nobody.test/call?token=secret');
      await open('https://speech.test/');
      await Promise.all(
        Array.from({ length: audioLimits.streamsMax + 1 }, () => open('wss://speech.test/')),
      );
    });
    cluster.webSocketServer('wss://speech.test/', () => undefined);
    await dial();
    assert.match(
      failures.join('\n'),
      /stream to wss:\/\/nobody\.test has failed.*\n.*ws:\/\/.*\n.*4 streams/u,
    );
    assert.doesNotMatch(failures.join(), /secret/u);
    assert.deepEqual([count('audio-stream-failed'), count('audio-stream-limit')], [1, 1]);
  });

  it('is closed when its call moves, and is opened again with the same callSid', async () => {
    const events: string[] = [];
    const { dial, cluster } = await voiceSite(async (call) => {
      await call.stream('wss://speech.test/');
    });
    cluster.webSocketServer('wss://speech.test/', (socket) =>
      socket.onMessage((text) => {
        const { start, stop } = JSON.parse(String(text)) as Record<string, { callSid: string }>;
        if (start ?? stop) events.push(`${start ? 'start' : 'stop'} ${(start ?? stop)!.callSid}`);
      }),
    );
    const call = await dial();
    cluster.drain(cluster.holderOf(call));
    await cluster.run(10_000);
    await call.hangUp();
    await cluster.run(100);
    const callSid = events[0]!.split(' ')[1]!;
    assert.deepEqual(
      events,
      ['start', 'stop', 'start', 'stop'].map((event) => `${event} ${callSid}`),
    );
  });
});
