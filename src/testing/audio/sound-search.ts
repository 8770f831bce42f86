/*
 * Finds a known sound in received audio, by correlation at every offset.
 *
 * The sound is cut into blocks, and each audible block must be present at its place, so two prompts that differ in one
 * word do not match. A block is present if it is alone at any volume, or mixed with other sounds at its own volume.
 */
import { samplesPerMs } from '../../audio/sound/frame.ts';

/** This length tells tones apart that differ by 10 Hz, and is shorter than a word. */
const blockSamples = 100 * samplesPerMs;
/** The amplitude up to which a sample is silence. A-law has no zero, and encodes silence as 8. */
export const silenceMax = 32;
/** The share of the loudest block's energy below which a block is a pause. */
const pauseShare = 1 / 100;
/** The normalised correlation from which a block is taken to be alone. */
const likenessMin = 0.9;
/** The error of a block's volume in a mix, which other sounds, clipping or a lost packet cause. */
const gainErrorMax = 0.3;

interface Block {
  readonly start: number;
  readonly samples: Int16Array;
  readonly energy: number;
}

export class SoundSearch {
  /** The number of samples of the sound, without the silence at its ends. */
  readonly length: number;
  /** The audible blocks. The loudest is first, because it rules out most offsets. */
  readonly #blocks: readonly Block[];
  #offset: number;

  /** @param from the first offset to try */
  constructor(sound: Int16Array, from: number) {
    const first = sound.findIndex(isAudible);
    if (first < 0) throw new RangeError('The sound is silent, so a phone cannot listen for it');
    const samples = sound.subarray(first, sound.findLastIndex(isAudible) + 1);
    const blocks = blocksOf(samples).toSorted((a, b) => b.energy - a.energy);
    this.length = samples.length;
    this.#blocks = blocks.filter(({ energy }) => energy >= pauseShare * blocks[0]!.energy);
    this.#offset = from;
  }

  /** Tries the offsets that earlier calls have not tried, and returns the end of the first match. */
  endIn(heard: Int16Array): number | undefined {
    const blocks = this.#blocks;
    const { start, samples } = blocks[0]!;
    /** The position of the next sample that is not silence. */
    let audibleAt = -1;
    for (; this.#offset + this.length <= heard.length; this.#offset++) {
      const offset = this.#offset;
      audibleAt = Math.max(audibleAt, offset + start);
      while (audibleAt < heard.length && !isAudible(heard[audibleAt]!)) audibleAt++;
      if (audibleAt >= offset + start + samples.length) continue;
      if (blocks.every((block) => isPresent(block, heard, offset))) return offset + this.length;
    }
    return undefined;
  }
}

export function isAudible(sample: number): boolean {
  return Math.abs(sample) > silenceMax;
}

/** The blocks have equal lengths, because a short last one would match too easily. */
function blocksOf(sound: Int16Array): Block[] {
  const count = Math.max(1, Math.floor(sound.length / blockSamples));
  const startOf = (at: number): number => Math.round((at * sound.length) / count);
  return Array.from({ length: count }, (_, at) => {
    const samples = sound.subarray(startOf(at), startOf(at + 1));
    return { start: startOf(at), samples, energy: samples.reduce((sum, it) => sum + it * it, 0) };
  });
}

function isPresent({ start, samples, energy }: Block, heard: Int16Array, offset: number): boolean {
  let [product, heardEnergy] = [0, 0];
  for (let at = 0; at < samples.length; at++) {
    const sample = heard[offset + start + at]!;
    product += sample * samples[at]!;
    heardEnergy += sample * sample;
  }
  return (
    Math.abs(product / energy - 1) <= gainErrorMax ||
    product > likenessMin * Math.sqrt(energy * heardEnergy)
  );
}
