import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { Sound } from '../../src/audio/index.ts';
import { audioLimits } from '../../src/audio/limits.ts';
import { g711 } from '../../src/audio/sound/g711.ts';
import { tone } from '../../src/audio/sound/tone.ts';
import { wavHeader } from '../../src/audio/sound/wav.ts';
import { samplesInStream as decoded } from '../../src/testing/audio/samples.ts';
import { levelAt } from './signal.ts';

const sine = (hertz: number, rate: number): number[] =>
  Array.from({ length: rate / 4 }, (_, at) => 8_000 * Math.sin((2 * Math.PI * hertz * at) / rate));

function chunk(name: string, body: Uint8Array, size = body.length): Buffer {
  const head = Buffer.alloc(8, name);
  head.writeUInt32LE(size, 4);
  return Buffer.concat([head, body, Buffer.alloc(body.length % 2)]);
}

const writers: Record<string, (bytes: Buffer, value: number, at: number) => unknown> = {
  '1/8': (bytes, value, at) => bytes.writeUInt8(128 + Math.round(value / 256), at),
  '1/16': (bytes, value, at) => bytes.writeInt16LE(value, at),
  '1/24': (bytes, value, at) => bytes.writeIntLE(Math.round(value * 256), at, 3),
  '1/32': (bytes, value, at) => bytes.writeInt32LE(value * 65_536, at),
  '3/32': (bytes, value, at) => bytes.writeFloatLE(value / 32_768, at),
  '3/64': (bytes, value, at) => bytes.writeDoubleLE(value / 32_768, at),
  '6/8': (bytes, value, at) => (bytes[at] = g711.PCMA.encode(Int16Array.of(value))[0]!),
  '7/8': (bytes, value, at) => (bytes[at] = g711.PCMU.encode(Int16Array.of(value))[0]!),
  '2/8': () => undefined,
};

function wav({ kind = '1/16', rate = 8_000, channels = 1, isExtensible = false, size = -1 } = {}) {
  const [tag, bits] = kind.split('/').map(Number) as [number, number];
  const format = Buffer.alloc(isExtensible ? 40 : 16);
  format.writeUInt16LE(isExtensible ? 0xff_fe : tag, 0);
  format.writeUInt16LE(channels, 2);
  format.writeUInt32LE(rate, 4);
  format.writeUInt16LE(bits, 14);
  if (isExtensible) format.writeUInt16LE(tag, 24);
  const values = sine(1_000, rate).flatMap((value) => Array<number>(channels).fill(value));
  const data = Buffer.alloc((values.length * bits) / 8);
  for (const [at, value] of values.entries()) writers[kind]!(data, value, (at * bits) / 8);
  return Buffer.concat([
    Buffer.from('RIFF\n\0\0\0WAVE'),
    chunk('JUNK', Buffer.from('odd')),
    chunk('fmt ', format),
    chunk('data', data, size < 0 ? data.length : size),
    size < 0 ? chunk('LIST', Buffer.alloc(400, 'loud')) : Buffer.alloc(0),
  ]);
}

function assertTone(samples: Int16Array): void {
  assert.ok(Math.abs(samples.length - 2_000) <= 2, `${samples.length} samples`);
  const level = levelAt(samples, 1_000);
  assert.ok(Math.abs(level - 8_000) < 300, `level ${level}`);
}

describe('A WAV file is played', () => {
  for (const kind of Object.keys(writers).slice(0, -1))
    it(`with the format and bits ${kind}`, async () => {
      assertTone(await decoded(wav({ kind })));
      assertTone(await decoded(wav({ kind, channels: 2, isExtensible: true })));
    });

  it('at every usual rate', async () => {
    for (const rate of [6_000, 11_024, 16_000, 22_052, 24_000, 44_100, 48_000, 96_000])
      assertTone(await decoded(wav({ rate })));
  });

  it('if a pipe has written it without a length', async () => {
    for (const size of [0, 0xff_ff_ff_ff]) assertTone(await decoded(wav({ size })));
  });

  it('alike however a stream cuts it', async () => {
    const bytes = wav({ kind: '1/24', rate: 16_000, channels: 2 });
    const whole = await decoded(bytes);
    const property = fc.property(fc.integer({ min: 7, max: 3_000 }), async (size) => {
      const parts = Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
        bytes.subarray(at * size, (at + 1) * size),
      );
      assert.deepEqual(await decoded(ReadableStream.from(parts)), whole);
    });
    await fc.assert(property, { seed: 1, numRuns: 15 });
  });

  it('as the library records it', async () => {
    const samples = tone(1_000, 250);
    for (const header of [wavHeader(), wavHeader(samples.length)])
      assert.deepEqual(
        await decoded(Buffer.concat([header, Buffer.from(samples.buffer)])),
        samples,
      );
  });
});

describe('Samples without a header', () => {
  it('are played at the given rate', async () => {
    const samples = Int16Array.from(sine(1_000, 24_000));
    assertTone(await decoded(samples, 24_000));
    assertTone(await decoded(new Uint8Array(samples.buffer), 24_000));
  });

  it('lose the frequencies that would alias', async () => {
    const samples = await decoded(Int16Array.from(sine(5_000, 44_100)), 44_100);
    assert.ok(levelAt(samples, 3_000) < 80);
  });
});

describe('A sound that cannot be played', () => {
  const long = chunk('JUNK', Buffer.alloc(audioLimits.wavHeaderBytesMax + 20_000));
  const cases: [string, Sound, RegExp][] = [
    ['an MP3 file', Buffer.from('ID3\x04 and further bytes'), /no WAV file; convert it/u],
    ['ADPCM', wav({ kind: '2/8' }), /format 2 with 8 bits.*ffmpeg/u],
    ['a truncated header', wav().subarray(0, 30), /ends in its WAV header/u],
    ['an endless header', Buffer.concat([wav().subarray(0, 12), long]), /do not begin within/u],
    ['a low rate', wav({ rate: 400 }), /400 Hz is not between/u],
    ['a missing file', 'no-such-prompt.wav', /ENOENT.*no-such-prompt/u],
    ['a web address', 'https://example.com/a.wav?token=secret', /^TypeError: .*response$/u],
    ['undefined', undefined as never, /A sound must be/u],
  ];
  for (const [name, sound, message] of cases)
    it(`is named with its cause: ${name}`, () => assert.rejects(decoded(sound), message));

  it('never fails in another way', async () => {
    const edits = fc.array(fc.tuple(fc.nat(60), fc.nat(255)), { maxLength: 4 });
    const property = fc.property(edits, async (changes) => {
      const bytes = wav().subarray(0, 300);
      for (const [at, value] of changes) bytes[at] = value;
      await decoded(bytes).catch((error: unknown) => assert.match(String(error), /Cannot play/u));
    });
    await fc.assert(property, { seed: 1, numRuns: 300 });
  });
});
