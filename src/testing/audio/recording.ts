import { clipped, sampleRate, samplesPerMs } from '../../audio/sound/frame.ts';

/** The distance from its arrival time beyond which a packet's timestamp begins a new stream. */
const driftSamplesMax = sampleRate;

/** All that a phone has received in one call, placed by time. It begins with the first packet, and mixes several senders. */
export class Recording {
  #samples = new Int16Array();
  #length = 0;
  #startMs: number | undefined;
  /** The RTP timestamp of the first sample, by SSRC. */
  readonly #origins = new Map<number, number>();

  /** The samples up to the end of the latest packet. They are not copied. */
  get received(): Int16Array {
    return this.#samples.subarray(0, this.#length);
  }

  /** Returns the number of samples that precede a time. */
  positionAt(atMs: number): number {
    return Math.max(0, Math.round((atMs - (this.#startMs ?? atMs)) * samplesPerMs));
  }

  /** Returns a copy, which is filled with silence up to a time. */
  until(atMs: number): Int16Array {
    const copy = new Int16Array(Math.max(this.#length, this.positionAt(atMs)));
    copy.set(this.received);
    return copy;
  }

  add(ssrc: number, timestamp: number, samples: Int16Array, nowMs: number): void {
    this.#startMs ??= nowMs;
    const arrival = this.positionAt(nowMs);
    let start = (timestamp - (this.#origins.get(ssrc) ?? 0)) >>> 0;
    if (!this.#origins.has(ssrc) || Math.abs(start - arrival) > driftSamplesMax) {
      start = arrival;
      this.#origins.set(ssrc, timestamp - arrival);
    }
    this.#extend(start + samples.length);
    const all = this.#samples;
    for (let at = 0; at < samples.length; at++)
      all[start + at] = clipped(all[start + at]! + samples[at]!);
  }

  #extend(length: number): void {
    if (length > this.#samples.length) {
      const larger = new Int16Array(2 * length);
      larger.set(this.received);
      this.#samples = larger;
    }
    this.#length = Math.max(this.#length, length);
  }
}
