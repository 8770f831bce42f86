/** Decodes the sounds of a test. */
import { readFileSync } from 'node:fs';
import type { Sound } from '../../audio/interface.ts';
import { samplesOf } from '../../audio/sound/decoder.ts';
import { sampleRate } from '../../audio/sound/frame.ts';
import { PcmDecoder } from '../../audio/sound/pcm.ts';
import { Resampler } from '../../audio/sound/resampler.ts';
import { readInt16, readWavHeader } from '../../audio/sound/wav.ts';
import type { WholeSound } from '../interface.ts';

export function isWhole(sound: Sound): sound is WholeSound {
  return typeof sound === 'string' || sound instanceof URL || ArrayBuffer.isView(sound);
}

export function nameOf(sound: Sound): string {
  return typeof sound === 'string' || sound instanceof URL ? String(sound) : 'the sound';
}

/** Returns mono samples at 8 kHz. It is synchronous, so that the speed of the disk cannot change a simulation. */
export function samplesIn(sound: WholeSound, givenRate?: number): Int16Array {
  if (!isWhole(sound))
    throw new TypeError('The sound must be a path, a file URL, a Uint8Array or an Int16Array');
  if (sound instanceof Int16Array) return resampled(sound, givenRate ?? sampleRate);
  const bytes = sound instanceof Uint8Array ? Buffer.from(sound) : readFileSync(sound);
  if (givenRate !== undefined) {
    const format = { sampleRate: givenRate, channels: 1, sampleBytes: 2, read: readInt16 };
    return resampled(new PcmDecoder(format).push(bytes), givenRate);
  }
  const header = readWavHeader(bytes) ?? 'it ends in its WAV header';
  if (typeof header === 'string') throw new Error(`Cannot read ${nameOf(sound)}: ${header}`);
  const { format, dataOffset, dataBytes } = header;
  const data = bytes.subarray(dataOffset, dataOffset + dataBytes);
  return resampled(new PcmDecoder(format).push(data), format.sampleRate);
}

/** Reads a stream to its end. */
export async function samplesInStream(sound: Sound, givenRate?: number): Promise<Int16Array> {
  const chunks: Int16Array[] = [];
  for await (const chunk of samplesOf(sound, givenRate)) chunks.push(chunk);
  return joined(chunks);
}

function resampled(samples: Int16Array, rate: number): Int16Array {
  if (rate === sampleRate) return samples;
  const resampler = new Resampler(rate);
  return joined([resampler.push(samples), resampler.flush()]);
}

function joined(chunks: readonly Int16Array[]): Int16Array {
  const samples = new Int16Array(chunks.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const chunk of chunks) {
    samples.set(chunk, at);
    at += chunk.length;
  }
  return samples;
}
