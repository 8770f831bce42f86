import { clipped, sampleRate } from './frame.ts';

/** The reach of the filter to each side, in samples of the lower rate. */
const reach = 12;
/** The number of positions between two input samples for which the filter is tabulated. */
const phases = 32;
/** The cutoff of the filter, as a fraction of the lower rate. */
const cutoff = 0.475;

/** Converts a stream of samples to 8 kHz with a windowed sinc filter, which keeps higher frequencies from aliasing. */
export class Resampler {
  /** The distance between two output samples, in input samples. */
  readonly #step: number;
  /** The weights for each phase. */
  readonly #filters: readonly Float32Array[];
  readonly #taps: number;
  #pending: Int16Array;
  /** The position in `#pending` at which the filter of the next output sample begins. */
  #position = 0;

  constructor(inputRate: number) {
    this.#step = inputRate / sampleRate;
    const scale = Math.max(1, this.#step);
    const half = Math.ceil(reach * scale);
    this.#taps = 2 * half + 1;
    this.#pending = new Int16Array(half);
    this.#filters = Array.from({ length: phases }, (_, phase) =>
      filterOf(half, scale, phase / phases),
    );
  }

  push(samples: Int16Array): Int16Array {
    const input = new Int16Array(this.#pending.length + samples.length);
    input.set(this.#pending);
    input.set(samples, this.#pending.length);
    const taps = this.#taps;
    const count = Math.ceil((input.length - taps - this.#position) / this.#step);
    const output = new Int16Array(Math.max(0, count));
    for (let at = 0; at < output.length; at++) {
      const first = Math.floor(this.#position);
      const filter = this.#filters[Math.floor((this.#position - first) * phases)]!;
      let sum = 0;
      for (let tap = 0; tap < taps; tap++) sum += input[first + tap]! * filter[tap]!;
      output[at] = clipped(Math.round(sum));
      this.#position += this.#step;
    }
    const used = Math.floor(this.#position);
    this.#pending = input.slice(used);
    this.#position -= used;
    return output;
  }

  /** Returns the samples that the filter still holds. */
  flush(): Int16Array {
    return this.push(new Int16Array((this.#taps + 1) / 2));
  }
}

/** Returns the weights of a low-pass filter with a Hamming window, whose centre lies `offset` behind its middle tap. */
function filterOf(half: number, scale: number, offset: number): Float32Array {
  return new Float32Array(2 * half + 1).map((_, tap) => {
    const distance = tap - half - offset;
    const angle = (2 * Math.PI * cutoff * distance) / scale;
    const sinc = angle === 0 ? 1 : Math.sin(angle) / angle;
    const window = 0.54 + 0.46 * Math.cos((Math.PI * distance) / (half + 1));
    return (2 * cutoff * sinc * window) / scale;
  });
}
