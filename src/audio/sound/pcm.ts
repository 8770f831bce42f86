import { clipped } from './frame.ts';

/** The layout of samples in bytes. The channels are interleaved. */
export interface SampleFormat {
  readonly sampleRate: number;
  readonly channels: number;
  readonly sampleBytes: number;
  /** Reads one sample, scaled to 16 bits. */
  readonly read: (bytes: Buffer, at: number) => number;
}

/** Turns chunks of bytes into mono samples. A chunk may end in the middle of a sample. */
export class PcmDecoder {
  readonly format: SampleFormat;
  #rest: Buffer = Buffer.alloc(0);

  constructor(format: SampleFormat) {
    this.format = format;
  }

  push(chunk: Uint8Array): Int16Array {
    const { channels, sampleBytes, read } = this.format;
    const bytes = Buffer.concat([this.#rest, chunk]);
    const samples = new Int16Array(Math.floor(bytes.length / (channels * sampleBytes)));
    let offset = 0;
    for (let at = 0; at < samples.length; at++) {
      let sum = 0;
      for (let channel = 0; channel < channels; channel++, offset += sampleBytes)
        sum += read(bytes, offset);
      samples[at] = clipped(sum / channels);
    }
    this.#rest = bytes.subarray(offset);
    return samples;
  }
}
