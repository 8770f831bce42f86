import { createReadStream } from 'node:fs';
import type { Sound } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { sampleRate } from './frame.ts';
import { PcmDecoder } from './pcm.ts';
import { Resampler } from './resampler.ts';
import { readInt16, readWavHeader } from './wav.ts';

type Chunk = Uint8Array | Int16Array;

/** The number of bytes or samples that are converted at once, so that a long sound never holds up the module's thread. */
const sliceLength = 8_000;

/**
 * Yields a sound as mono samples at 8 kHz, as fast as they are read.
 * @param givenRate the rate of samples without a header
 * @throws {Error} if the sound cannot be read or has an unsupported format
 */
export async function* samplesOf(sound: Sound, givenRate?: number): AsyncGenerator<Int16Array> {
  const decoder = new SoundDecoder(nameOf(sound), givenRate);
  for await (const chunk of chunksOf(sound))
    for (let at = 0; at < chunk.length; at += sliceLength)
      yield decoder.push(chunk.subarray(at, at + sliceLength));
  yield decoder.end();
}

export function nameOf(sound: Sound): string {
  return typeof sound === 'string' || sound instanceof URL ? String(sound) : 'the sound';
}

function chunksOf(sound: Sound): Iterable<Chunk> | AsyncIterable<Chunk> {
  if (sound instanceof Uint8Array || sound instanceof Int16Array) return [sound];
  if (typeof sound === 'string' || sound instanceof URL) {
    if (!/^https?:/iu.test(String(sound))) return createReadStream(sound);
    throw new TypeError('Cannot play a web address; fetch it, and play the body of the response');
  }
  if (Symbol.asyncIterator in Object(sound)) return sound;
  throw new TypeError(
    'A sound must be a path, a file URL, a Uint8Array, an Int16Array or a stream',
  );
}

/** Converts the chunks of one sound. */
export class SoundDecoder {
  readonly #name: string;
  readonly #givenRate: number | undefined;
  /** The bytes of a WAV file whose header is not complete yet. */
  #head: Buffer = Buffer.alloc(0);
  #pcm: PcmDecoder | undefined;
  /** A WAV file may have further chunks behind its samples. */
  #bytesLeft = Infinity;
  #resampler: Resampler | undefined;

  constructor(name: string, givenRate: number | undefined) {
    this.#name = name;
    this.#givenRate = givenRate;
    if (givenRate === undefined) return;
    const format = { sampleRate: givenRate, channels: 1, sampleBytes: 2, read: readInt16 };
    this.#pcm = new PcmDecoder(format);
  }

  push(chunk: Chunk): Int16Array {
    if (chunk instanceof Int16Array) return this.#resampled(chunk, this.#givenRate ?? sampleRate);
    if (this.#pcm === undefined) return this.#pushHead(chunk);
    const bytes = chunk.subarray(0, this.#bytesLeft);
    this.#bytesLeft -= bytes.length;
    return this.#resampled(this.#pcm.push(bytes), this.#pcm.format.sampleRate);
  }

  end(): Int16Array {
    if (this.#pcm === undefined && this.#head.length > 0) this.#fail('it ends in its WAV header');
    return this.#resampler?.flush() ?? new Int16Array();
  }

  #pushHead(chunk: Uint8Array): Int16Array {
    this.#head = Buffer.concat([this.#head, chunk]);
    const header = readWavHeader(this.#head);
    if (typeof header === 'string') this.#fail(header);
    if (header === undefined) {
      if (this.#head.length <= audioLimits.wavHeaderBytesMax) return new Int16Array();
      this.#fail(`its samples do not begin within ${audioLimits.wavHeaderBytesMax} bytes`);
    }
    this.#pcm = new PcmDecoder(header.format);
    this.#bytesLeft = header.dataBytes;
    return this.push(this.#head.subarray(header.dataOffset));
  }

  /** The result is a copy, because a stream may reuse its buffer, and a message to the audio thread would copy all of it. */
  #resampled(samples: Int16Array, rate: number): Int16Array {
    if (rate === sampleRate) return samples.slice();
    const { sampleRateMin, sampleRateMax } = audioLimits;
    if (!(rate >= sampleRateMin && rate <= sampleRateMax))
      this.#fail(`its rate of ${rate} Hz is not between ${sampleRateMin} and ${sampleRateMax}`);
    return (this.#resampler ??= new Resampler(rate)).push(samples);
  }

  #fail(reason: string): never {
    throw new Error(`Cannot play ${this.#name}: ${reason}`);
  }
}
