import { audioLimits } from '../limits.ts';
import { frameSamples, samplesPerMs } from '../sound/frame.ts';

const capacity = audioLimits.jitterMsMax * samplesPerMs;
/** The number of frames over which the smallest depth is watched. */
const windowFrames = 50;
/** The depth that is kept even if no packet was ever late. */
const spareSamples = 2 * frameSamples;

/**
 * Turns packets of any size, which arrive unevenly and out of order, into one frame for each tick.
 *
 * An empty buffer waits instead of advancing, so its delay grows to the jitter and late speech is not lost. The delay
 * shrinks again by one frame for each second in which it was not needed, which also absorbs the drift of the sender's clock.
 */
export class JitterBuffer {
  /** The samples from the play position on. Those of missing packets are 0. */
  readonly #samples = new Int16Array(capacity);
  #depth = 0;
  #ssrc: number | undefined;
  /** The RTP timestamp of the play position. */
  #timestamp = 0;
  /** Whether the first packet after a pause still waits for one that it may have overtaken. */
  #isFilling = false;
  /** The number of samples of silence that have been played since the buffer ran empty. */
  #waited = 0;
  #depthMin = Infinity;
  #frames = 0;

  /** Returns false if audio was dropped for lack of room. */
  put(ssrc: number, timestamp: number, samples: Int16Array): boolean {
    if (samples.length > capacity) return false;
    let offset = (timestamp - this.#timestamp) | 0;
    const isNewStream = ssrc !== this.#ssrc || Math.abs(offset) > 2 * capacity;
    if (isNewStream || this.#hasSkipped(offset)) {
      this.#ssrc = ssrc;
      this.#isFilling = this.#depth === 0;
      offset = this.#depth;
      this.#timestamp = (timestamp - offset) | 0;
    }
    const excess = Math.max(0, offset + samples.length - capacity);
    if (excess > 0) this.#advance(excess);
    offset -= excess;
    if (offset + samples.length <= 0) return true;
    this.#samples.set(offset < 0 ? samples.subarray(-offset) : samples, Math.max(0, offset));
    this.#depth = Math.max(this.#depth, offset + samples.length);
    return excess === 0;
  }

  /** Writes the next frame. */
  take(frame: Int16Array): void {
    // The rest of a packet waits for one tick, because the next packet may complete its frame.
    const isShort = this.#depth < (this.#waited > 0 ? 1 : frameSamples);
    if (isShort || this.#isFilling) {
      frame.fill(0);
      this.#isFilling = false;
      this.#waited += frameSamples;
      this.#depthMin = 0;
      return;
    }
    this.#waited = 0;
    frame.set(this.#samples.subarray(0, frameSamples));
    this.#advance(Math.min(this.#depth, frameSamples));
    this.#depthMin = Math.min(this.#depthMin, this.#depth);
    if (++this.#frames < windowFrames) return;
    if (this.#depthMin > spareSamples) this.#advance(frameSamples);
    this.#frames = 0;
    this.#depthMin = Infinity;
  }

  /**
   * A sender that suppresses silence skips the time for which the buffer has already waited. Some senders also set their
   * clock back, which is told from a late packet by the longer wait.
   */
  #hasSkipped(offset: number): boolean {
    if (this.#depth > 0) return false;
    return offset < 0 ? this.#waited > spareSamples : offset > frameSamples && this.#waited > 0;
  }

  #advance(count: number): void {
    const depth = Math.max(0, this.#depth - count);
    this.#samples.copyWithin(0, count, this.#depth).fill(0, depth, this.#depth);
    this.#depth = depth;
    this.#timestamp = (this.#timestamp + count) | 0;
  }
}
