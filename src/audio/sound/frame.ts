/** All audio in the library is mono at the rate of G.711, and travels in frames of its default packet time (RFC 3551 section 4.5). */
export const sampleRate = 8_000;
export const samplesPerMs: number = sampleRate / 1_000;
export const frameMs = 20;
export const frameSamples: number = frameMs * samplesPerMs;

/** Limits a sum or a filtered value to the range of a 16-bit sample. */
export function clipped(value: number): number {
  return Math.max(-32_768, Math.min(32_767, value));
}
