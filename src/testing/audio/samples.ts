/** Decodes the sounds of a test. */
import { readFileSync } from 'node:fs';
import type { Sound } from '../../audio/interface.ts';
import { nameOf, samplesOf, SoundDecoder } from '../../audio/sound/decoder.ts';
import type { WholeSound } from '../interface.ts';

export function isWhole(sound: Sound): sound is WholeSound {
  return typeof sound === 'string' || sound instanceof URL || ArrayBuffer.isView(sound);
}

/** Returns mono samples at 8 kHz. It is synchronous, so that the speed of the disk cannot change a simulation. */
export function samplesIn(sound: WholeSound, givenRate?: number): Int16Array {
  if (!isWhole(sound))
    throw new TypeError('The sound must be a path, a file URL, a Uint8Array or an Int16Array');
  const decoder = new SoundDecoder(nameOf(sound), givenRate);
  const content = ArrayBuffer.isView(sound) ? sound : readFileSync(sound);
  return joined([decoder.push(content), decoder.end()]);
}

/** Reads a stream to its end. */
export async function samplesInStream(sound: Sound, givenRate?: number): Promise<Int16Array> {
  const chunks: Int16Array[] = [];
  for await (const chunk of samplesOf(sound, givenRate)) chunks.push(chunk);
  return joined(chunks);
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
