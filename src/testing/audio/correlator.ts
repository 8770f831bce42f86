/** Computes the dot products of a pattern with a signal at many offsets at once, by fast Fourier transform. */
export class Correlator {
  /** The number of offsets that one call of {@link products} covers. */
  readonly offsetCount: number;
  readonly #cosines: Float64Array;
  readonly #sines: Float64Array;
  readonly #pattern: Spectrum;
  readonly #work: Spectrum;

  constructor(pattern: Int16Array) {
    const size = 2 ** Math.ceil(Math.log2(2 * pattern.length));
    const angles = Float64Array.from({ length: size / 2 }, (_, at) => (-2 * Math.PI * at) / size);
    this.offsetCount = size - pattern.length + 1;
    this.#cosines = angles.map(Math.cos);
    this.#sines = angles.map(Math.sin);
    this.#pattern = { real: new Float64Array(size), imaginary: new Float64Array(size) };
    this.#work = structuredClone(this.#pattern);
    this.#pattern.real.set(Float64Array.from(pattern, (sample) => sample / size));
    this.#transform(this.#pattern);
  }

  /** Returns the products by offset. The next call overwrites them. */
  products(signal: Int16Array): Float64Array {
    const { real, imaginary } = this.#work;
    real.fill(0).set(signal.subarray(0, real.length));
    imaginary.fill(0);
    this.#transform(this.#work);
    // The forward transform of the conjugate stands in for the inverse one, because the result is real.
    const pattern = this.#pattern;
    for (let at = 0; at < real.length; at++) {
      const x = real[at]!;
      const y = imaginary[at]!;
      real[at] = x * pattern.real[at]! + y * pattern.imaginary[at]!;
      imaginary[at] = x * pattern.imaginary[at]! - y * pattern.real[at]!;
    }
    this.#transform(this.#work);
    return real;
  }

  /** Transforms in place, by the radix-2 algorithm of Cooley and Tukey. */
  #transform({ real, imaginary }: Spectrum): void {
    const size = real.length;
    reverseBits(real);
    reverseBits(imaginary);
    for (let half = 1; half < size; half *= 2)
      for (let step = 0; step < half; step++) {
        const cosine = this.#cosines[(step * size) / (2 * half)]!;
        const sine = this.#sines[(step * size) / (2 * half)]!;
        for (let low = step, high = step + half; high < size; low += 2 * half, high += 2 * half) {
          const x = real[high]! * cosine - imaginary[high]! * sine;
          const y = real[high]! * sine + imaginary[high]! * cosine;
          real[high] = real[low]! - x;
          imaginary[high] = imaginary[low]! - y;
          real[low]! += x;
          imaginary[low]! += y;
        }
      }
  }
}

interface Spectrum {
  readonly real: Float64Array;
  readonly imaginary: Float64Array;
}

/** Moves each value to the index with the reversed bits. */
function reverseBits(values: Float64Array): void {
  for (let at = 1, reversed = 0; at < values.length; at++) {
    let bit = values.length >> 1;
    for (; (reversed & bit) !== 0; bit >>= 1) reversed ^= bit;
    reversed |= bit;
    if (at >= reversed) continue;
    const value = values[at]!;
    values[at] = values[reversed]!;
    values[reversed] = value;
  }
}
