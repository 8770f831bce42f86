import { sampleRate, samplesPerMs } from './frame.ts';

const amplitude = 8_000;

/** Returns a sine tone as samples at 8 kHz, followed by a pause. */
export function tone(frequencyHz: number, durationMs: number, pauseMs = 0): Int16Array {
  const samples = new Int16Array(Math.round((durationMs + pauseMs) * samplesPerMs));
  for (let at = 0; at < durationMs * samplesPerMs; at++)
    samples[at] = amplitude * Math.sin((2 * Math.PI * frequencyHz * at) / sampleRate);
  return samples;
}
