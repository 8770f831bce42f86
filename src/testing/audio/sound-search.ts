/*
 * Finds a known sound in received audio, by correlation at every offset.
 *
 * The sound is cut into blocks, and each audible block must be present at its place, so two prompts that differ in one
 * word do not match. A block is present if it is alone at any volume, or mixed with other sounds at its own volume.
 */
import { samplesPerMs } from '../../audio/sound/frame.ts';
import { Correlator } from './correlator.ts';

/** This length tells tones apart that differ by 10 Hz, and is shorter than a word. */
const blockSamples = 100 * samplesPerMs;
/** The amplitude up to which a sample is silence. A-law has no zero, and encodes silence as 8. */
const silenceMax = 32;
/** The share of the loudest block's energy below which a block is a pause. */
const pauseShare = 1 / 1_000;

interface Tolerance {
  /** The normalised correlation from which a sound is taken to be alone. */
  readonly aloneLikeness: number;
  /** The normalised correlation that it needs in a mix. A tone has 0.25 among 16 equal ones. */
  readonly mixedLikeness: number;
  /** The error of its volume that clipping or a lost packet may cause. */
  readonly gainErrorMax: number;
  /** The normalised correlation that the other sounds of a mix may have with it by chance. */
  readonly chanceLikeness: number;
}

/** Other sounds may drown a quiet block. */
const blockTolerance: Tolerance = {
  aloneLikeness: 0.9,
  mixedLikeness: -1,
  gainErrorMax: 0.3,
  chanceLikeness: 0.25,
};
const loudestTolerance: Tolerance = { ...blockTolerance, mixedLikeness: 0.25 };
/** Errors average out over the whole sound, while a similar vowel can pass for a few blocks. */
const wholeTolerance: Tolerance = {
  aloneLikeness: 0.95,
  mixedLikeness: 0.2,
  gainErrorMax: 0.1,
  chanceLikeness: 0.05,
};

interface Block {
  readonly start: number;
  readonly samples: Int16Array;
  readonly energy: number;
}

export class SoundSearch {
  /** The number of samples of the sound, without the silence at its ends. */
  readonly length: number;
  /** The audible blocks. The loudest is first, and rules out most offsets. */
  readonly #blocks: readonly Block[];
  readonly #correlator: Correlator;
  #offset: number;

  /** @param from the first offset to try */
  constructor(sound: Int16Array, from: number) {
    const first = sound.findIndex(isAudible);
    if (first < 0) throw new RangeError('The sound is silent, so a phone cannot listen for it');
    const samples = sound.subarray(first, sound.findLastIndex(isAudible) + 1);
    const blocks = blocksOf(samples).toSorted((a, b) => b.energy - a.energy);
    this.length = samples.length;
    this.#blocks = blocks.filter(({ energy }) => energy >= pauseShare * blocks[0]!.energy);
    this.#correlator = new Correlator(blocks[0]!.samples);
    this.#offset = from;
  }

  /** Tries the offsets that earlier calls have not tried, and returns the end of the first match. */
  endIn(heard: Int16Array): number | undefined {
    const limit = heard.length - this.length + 1;
    while (this.#offset < limit) {
      const count = Math.min(limit - this.#offset, this.#correlator.offsetCount);
      const start = this.#firstMatch(heard, this.#offset, count);
      if (start !== undefined) return start + this.length;
      this.#offset += count;
    }
    return undefined;
  }

  #firstMatch(heard: Int16Array, from: number, count: number): number | undefined {
    const { start, samples, energy } = this.#blocks[0]!;
    const window = heard.subarray(from + start, from + start + count + samples.length - 1);
    if (!window.some(isAudible)) return undefined;
    const products = this.#correlator.products(window);
    let heardEnergy = productOf(window.subarray(0, samples.length), window);
    for (let at = 0; at < count; at++) {
      const isCandidate = isPresent(energy, heardEnergy, products[at]!, loudestTolerance);
      if (isCandidate && this.#isAt(heard, from + at)) return from + at;
      heardEnergy += (window[at + samples.length] ?? 0) ** 2 - window[at]! ** 2;
    }
    return undefined;
  }

  #isAt(heard: Int16Array, offset: number): boolean {
    const sum = { energy: 0, heardEnergy: 0, product: 0 };
    for (const { start, samples, energy } of this.#blocks) {
      const part = heard.subarray(offset + start, offset + start + samples.length);
      const [heardEnergy, product] = [productOf(part, part), productOf(samples, part)];
      if (!isPresent(energy, heardEnergy, product, blockTolerance)) return false;
      sum.energy += energy;
      sum.heardEnergy += heardEnergy;
      sum.product += product;
    }
    return isPresent(sum.energy, sum.heardEnergy, sum.product, wholeTolerance);
  }
}

export function isAudible(sample: number): boolean {
  return Math.abs(sample) > silenceMax;
}

/** The blocks have equal lengths, because a short one matches too easily. A single one would match the edge of a louder sound. */
function blocksOf(sound: Int16Array): Block[] {
  const count = Math.max(2, Math.floor(sound.length / blockSamples));
  const startOf = (at: number): number => Math.round((at * sound.length) / count);
  return Array.from({ length: count }, (_, at) => {
    const samples = sound.subarray(startOf(at), startOf(at + 1));
    return { start: startOf(at), samples, energy: productOf(samples, samples) };
  });
}

/** Returns the dot product over the length of `one`. */
function productOf(one: Int16Array, other: Int16Array): number {
  let sum = 0;
  for (let at = 0; at < one.length; at++) sum += one[at]! * other[at]!;
  return sum;
}

/** Judges a block by its energy, that of the received samples, and the dot product of the two. */
function isPresent(
  energy: number,
  heardEnergy: number,
  product: number,
  { aloneLikeness, mixedLikeness, gainErrorMax, chanceLikeness }: Tolerance,
): boolean {
  const productMax = Math.sqrt(energy * heardEnergy);
  if (productMax === 0 || product <= mixedLikeness * productMax) return false;
  if (product > aloneLikeness * productMax) return true;
  const otherEnergy = Math.max(0, heardEnergy - energy);
  const errorMax = gainErrorMax + chanceLikeness * Math.sqrt(otherEnergy / energy);
  return Math.abs(product / energy - 1) <= errorMax;
}
