import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { audioLimits } from '../../src/audio/limits.ts';
import { g711 } from '../../src/audio/sound/g711.ts';
import { tone } from '../../src/audio/sound/tone.ts';
import { EngineBench } from './engine-bench.ts';
import { levelAt } from './signal.ts';

const phone = { address: '198.51.100.1', port: 4_000 };
const behindNat = { address: '192.168.1.5', port: 4_000 };
const nat = { address: '203.0.113.5', port: 61_000 };
const stranger = { address: '203.0.113.66', port: 4_000 };

const tonesIn = (samples: Int16Array): number[] =>
  [500, 1_000, 1_500].filter((hertz) => levelAt(samples, hertz) > 50);

describe('The engine', () => {
  it('sends one packet every 20 ms in the negotiated codec, and stops with its last call', () => {
    const bench = new EngineBench();
    const call = bench.call({ ...phone, codec: 'PCMA', payloadType: 8 });
    call.send({ kind: 'play', sound: 1, samples: tone(500, 100) });
    call.send({ kind: 'mark', sound: 1, mark: 2 });
    bench.run(80);
    assert.equal(call.reports('played').length, 0);
    bench.run(920);
    const [first, ...others] = call.packets();
    assert.deepEqual([first!.isMarked, first!.payloadType, others.length], [true, 8, 49]);
    for (const [at, { sequence, timestamp, isMarked }] of others.entries())
      assert.deepEqual(
        [sequence - first!.sequence, timestamp - first!.timestamp, isMarked],
        [at + 1, 160 * (at + 1), false],
      );
    assert.deepEqual([tonesIn(call.played()), tonesIn(call.played(45))], [[500], []]);
    assert.equal(call.reports('played').length, 1);
    bench.run(audioLimits.unheardMsMin);
    call.send({ kind: 'close' });
    bench.run(40);
    assert.deepEqual(
      [bench.sockets.size, bench.isTicking, bench.counts()],
      [0, false, ['nothing-received']],
    );
  });

  it('catches up after a short stall, and skips a long one', () => {
    const bench = new EngineBench();
    const call = bench.call(phone);
    bench.nowMs = audioLimits.catchUpMsMax;
    bench.run(20);
    const count = call.packets().length;
    assert.equal(count, audioLimits.catchUpMsMax / 20 + 1);
    bench.nowMs += 5_000;
    bench.run(20);
    assert.deepEqual([call.packets().length, bench.counts()], [count + 1, ['thread-late']]);
  });

  it('uses each free pair of its range, and then reports that none is left', () => {
    const bench = new EngineBench(22_001, 22_008);
    bench.sockets.set(22_005, () => undefined);
    const calls = [1, 2, 3].map(() => bench.call(phone));
    assert.deepEqual(
      calls.map(({ port }) => port).sort((a, b) => a - b),
      [0, 22_002, 22_006],
    );
    assert.equal(calls[2]!.reports('no-port')[0]?.cause, 'EADDRINUSE');
    assert.equal(bench.sockets.has(22_004), false);
  });

  it('mixes a conference for each member without its own voice, or that of a muted or holding one', () => {
    const bench = new EngineBench();
    const calls = [500, 1_000, 1_500].map((hertz) => {
      const call = bench.call({ ...phone, port: 4_000 + hertz });
      call.send({ kind: 'conference', name: 'a' });
      call.speak(hertz);
      return call;
    });
    const outsider = bench.call(phone);
    outsider.send({ kind: 'conference', name: 'b' });
    const tones = () => (bench.run(400), [...calls, outsider].map((it) => tonesIn(it.played(10))));
    // The distortion of G.711 adds harmonics of under 2 %.
    const loud = (): number[][] =>
      tones().map((all, at) =>
        all.filter((hertz) => levelAt([...calls, outsider][at]!.played(10), hertz) > 500),
      );
    assert.deepEqual(loud(), [[1_000, 1_500], [500, 1_500], [500, 1_000], []]);
    calls[1]!.send({ kind: 'mute', isOn: true });
    calls[2]!.negotiate({ receives: false });
    assert.deepEqual(loud().slice(0, 2), [[], [500]]);
  });

  it('pauses a sound during a hold', () => {
    const bench = new EngineBench();
    const call = bench.call({ ...phone, receives: false });
    call.send({ kind: 'play', sound: 1, samples: tone(1_000, 100) });
    bench.run(1_000);
    assert.equal(call.packets().length, 0);
    call.negotiate({ receives: true });
    bench.run(100);
    assert.ok(levelAt(call.played(), 1_000) > 7_500);
  });

  it('survives any packet', async () => {
    const bench = new EngineBench();
    const call = bench.call(phone);
    const head = fc.tuple(fc.integer({ min: 128, max: 191 }), fc.constantFrom(0, 8, 13, 101, 200));
    const property = fc.property(
      head,
      fc.uint8Array({ maxLength: 300, size: 'max' }),
      (start, rest) => {
        const count = call.packets().length;
        bench.sockets.get(call.port)!(Uint8Array.from([...start, ...rest]), phone);
        bench.run(20);
        assert.equal(call.packets().length, count + 1);
      },
    );
    await fc.assert(property, { seed: 1, numRuns: 1_000 });
  });
});

describe('A key', () => {
  function keypad() {
    const bench = new EngineBench();
    const call = bench.call(phone);
    return {
      bench,
      call,
      event: (code: number, timestamp: number): void =>
        call.deliver(phone, {
          payloadType: 101,
          timestamp,
          payload: Uint8Array.of(code, 10, 0, 160),
        }),
      keys: () =>
        call
          .reports('key')
          .map(({ key }) => key)
          .join(''),
    };
  }

  it('counts once, although its packets are repeated, reordered or continued', () => {
    const { event, keys } = keypad();
    for (const [code, timestamp] of [
      [1, 0],
      [1, 0],
      [1, 800],
      [1, 0],
      [11, 1_600],
      [1, 800],
      [11, 1_600 + 0xff_ff],
      [16, 9e4],
    ] as const)
      event(code, timestamp);
    assert.equal(keys(), '11#');
  });

  it('counts once if a transcoder advances the timestamp of its repeated ends', () => {
    const { call, keys } = keypad();
    // The event has ended after 2,240 samples, and the last packet is a second press.
    const payload = Uint8Array.of(5, 0x8a, 8, 192);
    for (const timestamp of [0, 160, 320, 2_400])
      call.deliver(phone, { payloadType: 101, timestamp, payload });
    assert.equal(keys(), '55');
  });

  it('counts once if it also comes in an INFO, and twice if it is pressed twice', () => {
    const { bench, call, event, keys } = keypad();
    const info = (): void => call.send({ kind: 'info-key', key: '5' });
    event(5, 0);
    event(5, 800);
    info();
    info();
    assert.equal(keys(), '55');
    bench.run(audioLimits.sameKeyMs);
    info();
    info();
    assert.equal(keys(), '5555');
  });
});

describe('A caller behind NAT', () => {
  for (const [name, offered, signalling] of [
    ['with a private address in its SDP', behindNat, { addresses: [nat.address] }],
    ['with the wrong public port in its SDP', { ...nat, port: 4_000 }, {}],
    ['and behind a proxy', behindNat, { addresses: ['10.0.0.1'], reported: [nat.address] }],
  ] as const)
    it(`${name} is heard and answered`, () => {
      const bench = new EngineBench();
      const call = bench.call(offered, signalling);
      call.speak(1_000, nat);
      bench.run(audioLimits.headStartMs + 200);
      assert.deepEqual([tonesIn(call.heard(5)), call.packets().at(-1)!.to], [[1_000], nat]);
    });

  it('is followed to the port of a new offer, although its former stream overlaps', () => {
    const bench = new EngineBench();
    const call = bench.call(behindNat, { addresses: [nat.address] });
    const stop = call.speak(500, nat);
    bench.run(2_000);
    call.negotiate({ port: 4_002 });
    bench.run(60);
    stop();
    call.speak(1_000, { ...nat, port: 61_002 });
    bench.run(400);
    assert.deepEqual([tonesIn(call.heard(5)), call.packets().at(-1)!.to.port], [[1_000], 61_002]);
  });

  it('is followed to a new port with the same stream, and with a new one after a hold', () => {
    const bench = new EngineBench();
    const call = bench.call(behindNat, { addresses: [nat.address] });
    const useFor = (port: number, ssrc: number): number => {
      const stop = call.speak(1_000, { ...nat, port }, ssrc);
      bench.run(500);
      stop();
      return call.packets().at(-1)!.to.port;
    };
    assert.deepEqual(
      [useFor(61_000, 1), useFor(61_002, 1), useFor(61_004, 2)],
      [61_000, 61_002, 61_002],
    );
    call.negotiate({ receives: false });
    call.negotiate();
    assert.equal(useFor(61_004, 2), 61_004);
  });
});

describe("A stranger's packets", () => {
  for (const [name, offered, caller, other] of [
    ['from another address', phone, phone, stranger],
    ["from the caller's address", phone, phone, { ...phone, port: 4_002 }],
    ['from another address, to a caller behind NAT', behindNat, nat, stranger],
  ] as const)
    it(`${name} are neither heard nor answered, even if they come first or in a pause`, () => {
      const bench = new EngineBench();
      const call = bench.call(offered, { addresses: [caller.address] });
      call.speak(1_500, other);
      bench.senders.add(() =>
        call.deliver(other, { payloadType: 101, payload: Uint8Array.of(1, 0, 0, 0) }),
      );
      bench.run(200);
      const stop = call.speak(1_000, caller);
      bench.run(500);
      stop();
      call.negotiate();
      bench.run(10_000);
      assert.deepEqual([tonesIn(call.heard()), call.reports('key')], [[1_000], []]);
      assert.ok(
        call.packets().every(({ to }) => to.port !== other.port || to.address !== other.address),
      );
      assert.deepEqual(call.packets().at(-1)!.to, caller);
    });
});

describe("An offer with another host's address", () => {
  const attacker = { addresses: [phone.address] };

  it('gets a few seconds of audio, which further offers do not renew', () => {
    const bench = new EngineBench();
    const call = bench.call(stranger, attacker);
    for (let port = 5_000; port < 5_020; port++) {
      bench.run(1_000);
      call.negotiate({ port });
    }
    assert.equal(call.packets().length, audioLimits.unconfirmedMsMax / 20);
    assert.deepEqual(bench.counts(), ['unconfirmed-address']);
  });

  it('gets the audio of only a few calls at a time', () => {
    for (const [addressOf, expected] of [
      [() => stranger.address, audioLimits.unconfirmedPerAddressMax],
      [(at: number) => `203.0.113.${at}`, audioLimits.unconfirmedMax],
    ] as const) {
      const bench = new EngineBench();
      for (let at = 0; at < 100; at++)
        bench.call({ address: addressOf(at), port: 5_000 + at }, attacker);
      bench.run(20);
      assert.equal(bench.sent.length, expected);
    }
  });

  it('gets none at a local, link-local or multicast address, or at a well-known port', () => {
    const bench = new EngineBench();
    for (const address of [
      '127.0.0.1',
      '169.254.1.1',
      '224.0.0.1',
      '255.255.255.255',
      '::1',
      'ff02::1',
      '::ffff:127.0.0.1',
    ])
      bench.call({ address, port: 7_946 }, attacker);
    bench.call({ ...phone, port: 53 });
    bench.run(100);
    assert.deepEqual(bench.sent, []);
  });

  it('is served in full for a media server that sends RTP or only RTCP, and for a trunk', () => {
    const bench = new EngineBench();
    const calls = Array.from({ length: 30 }, (_, at) => {
      const server = { ...stranger, port: 5_000 + 2 * at };
      const call = bench.call(server, { ...attacker, isTrusted: at % 3 === 0 });
      if (at % 3 === 1) call.deliver(server, {});
      if (at % 3 === 2) bench.sockets.get(call.port + 1)!(new Uint8Array(8), server);
      return call;
    });
    bench.run(10_000);
    assert.deepEqual(new Set(calls.map((call) => call.packets().length)), new Set([500]));
  });
});

describe('A stream to a service', () => {
  const request = { url: 'ws://speech.test/', headers: {}, parameters: { a: 'b' }, callSid: 'CA1' };
  const mediaOf = (samples: Int16Array) => ({
    event: 'media',
    media: { payload: Buffer.from(g711.PCMU.encode(samples)).toString('base64') },
  });

  function streaming() {
    const bench = new EngineBench();
    const call = bench.call(phone);
    call.send({ kind: 'stream', stream: 1, request });
    const service = bench.services[0]!;
    service.opened();
    const say = (message: unknown): void => service.message(JSON.stringify(message));
    const marks = () =>
      service.received.flatMap(({ mark }) => (mark as { name: string } | undefined)?.name ?? []);
    return { bench, call, service, say, marks };
  }

  it("has the messages of Twilio's Media Streams", () => {
    const { bench, call, service } = streaming();
    bench.run(40);
    call.send({ kind: 'info-key', key: '#' });
    call.send({ kind: 'close' });
    const { streamSid } = service.received[1]!;
    const [accountSid, payload] = [
      `AC${'0'.repeat(32)}`,
      Buffer.alloc(160, 255).toString('base64'),
    ];
    const numbered = (number: number, event: string, content: object) => ({
      event,
      sequenceNumber: String(number),
      streamSid,
      [event]: content,
    });
    assert.match(streamSid!, /^MZ[\da-f]{32}$/u);
    assert.deepEqual(service.received, [
      { event: 'connected', protocol: 'Call', version: '1.0.0' },
      numbered(1, 'start', {
        accountSid,
        streamSid,
        callSid: 'CA1',
        tracks: ['inbound'],
        mediaFormat: { encoding: 'audio/x-mulaw', sampleRate: 8_000, channels: 1 },
        customParameters: { a: 'b' },
      }),
      numbered(2, 'media', { track: 'inbound', chunk: '1', timestamp: '0', payload }),
      numbered(3, 'media', { track: 'inbound', chunk: '2', timestamp: '20', payload }),
      numbered(4, 'dtmf', { track: 'inbound_track', digit: '#' }),
      numbered(5, 'stop', { accountSid, callSid: 'CA1' }),
    ]);
    assert.equal(service.closeCode, 1_000);
  });

  it('returns a mark when its audio is played or cleared', () => {
    const { bench, call, say, marks } = streaming();
    for (const name of ['one', 'two']) {
      say(mediaOf(tone(1_000, 200)));
      say({ event: 'mark', mark: { name } });
    }
    bench.run(300);
    assert.deepEqual([marks(), tonesIn(call.played(1))], [['one'], [1_000]]);
    say({ event: 'clear' });
    bench.run(20);
    assert.deepEqual([marks(), tonesIn(call.played(1))], [['one', 'two'], []]);
  });

  it('ends only when the last words of the service have been played', () => {
    const { bench, call, service, say } = streaming();
    say(mediaOf(tone(1_000, 200)));
    service.closed({ code: 1_000, reason: 'bye' });
    bench.run(180);
    assert.deepEqual(call.reports('stream-ended'), []);
    bench.run(20);
    assert.equal(call.reports('stream-ended')[0]?.outcome.reason, 'bye');
  });

  it('passes on other messages, and ignores malformed ones', () => {
    const { bench, call, service, say, marks } = streaming();
    const name = 'x'.repeat(audioLimits.markCharactersMax + 1);
    for (const message of [
      null,
      5,
      { event: 'media' },
      { event: 'media', media: null },
      { event: 'mark', mark: { name } },
    ])
      say(message);
    service.message('{');
    say({ event: 'transcript' });
    assert.deepEqual(
      call.reports('message').map(({ text }) => text),
      ['{"event":"transcript"}'],
    );
    assert.deepEqual(
      [bench.counts(), marks(), service.closeCode],
      [['stream-bad-message'], [], undefined],
    );
  });

  it('is closed if the service sends too much in advance', () => {
    for (const [count, samples] of [
      [audioLimits.streamQueueMsMax / 60_000, new Int16Array(480_000)],
      [audioLimits.streamQueueItemsMax, new Int16Array(1)],
    ] as const) {
      const { bench, call, service } = streaming();
      const text = JSON.stringify(mediaOf(samples));
      for (let sent = 0; sent < count; sent++) service.message(text);
      assert.equal(service.closeCode, undefined);
      service.message(text);
      assert.match(call.reports('stream-ended')[0]!.outcome.failure!, /in advance/u);
      assert.deepEqual(
        [service.closeCode, bench.counts()],
        [1_009, ['stream-queue-full', 'stream-failed']],
      );
    }
  });
});
