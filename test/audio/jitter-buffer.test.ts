import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { JitterBuffer } from '../../src/audio/engine/jitter-buffer.ts';
import { audioLimits } from '../../src/audio/limits.ts';
import { seededRandom } from '../../src/testing/seeded-random.ts';

interface Arrival {
  readonly atMs: number;
  readonly timestamp: number;
  readonly ssrc?: number;
  /** All samples of a packet have its number, from 1. */
  readonly number: number;
}

const stream = (count: number, packetMs = 20, first = 2 ** 32 - 1_000): Arrival[] =>
  Array.from({ length: count }, (_, at) => ({
    atMs: 5 + at * packetMs,
    timestamp: (first + at * packetMs * 8) >>> 0,
    number: at + 1,
  }));

/** Returns the samples that are played. */
function play(arrivals: readonly Arrival[], packetMs = 20): number[] {
  const [buffer, frame, played] = [new JitterBuffer(), new Int16Array(160), [] as number[]];
  const waiting = arrivals.toSorted((one, other) => one.atMs - other.atMs);
  for (let nowMs = 0, endMs = waiting.at(-1)!.atMs + 1_500; nowMs < endMs; nowMs += 20) {
    while (waiting.length > 0 && waiting[0]!.atMs <= nowMs) {
      const { ssrc = 1, timestamp, number } = waiting.shift()!;
      buffer.put(ssrc, timestamp, new Int16Array(packetMs * 8).fill(number));
    }
    buffer.take(frame);
    played.push(...frame);
  }
  return played;
}

const numbersIn = (played: number[]): number[] => [...new Set(played)].filter(Boolean);
const numbersOf = (arrivals: Arrival[]): number[] => arrivals.map(({ number }) => number);
const trimmed = (played: number[]): number[] =>
  played.slice(played.findIndex(Boolean), played.findLastIndex(Boolean) + 1);
const delayMsOf = (played: number[], { atMs, number }: Arrival): number =>
  played.indexOf(number) / 8 - atMs;

describe('The jitter buffer', () => {
  for (const packetMs of [10, 20, 30, 60])
    it(`plays packets of ${packetMs} ms without a gap, across the wrap of the timestamp`, () => {
      const arrivals = stream(300, packetMs);
      const expected = arrivals.flatMap(({ number }) => Array<number>(packetMs * 8).fill(number));
      assert.deepEqual(trimmed(play(arrivals, packetMs)), expected);
    });

  it('orders packets, drops duplicates, and leaves the time of a lost one silent', () => {
    const arrivals = stream(20).filter(({ number }) => number !== 15);
    const disturbed = arrivals.map((it) => (it.number === 5 ? { ...it, atMs: it.atMs + 25 } : it));
    const played = play([...disturbed, { ...arrivals[2]!, atMs: 200 }]);
    assert.deepEqual(numbersIn(played), numbersOf(arrivals));
    assert.equal(trimmed(played).length, 20 * 160);
  });

  it('adapts to a jitter of 80 ms', () => {
    const random = seededRandom(1);
    const arrivals = stream(1_000).map((it) => ({ ...it, atMs: it.atMs + 80 * random() }));
    const count = numbersIn(play(arrivals)).length;
    assert.ok(count > 950, `${count} packets`);
  });

  it('plays a burst after a stall, and then sheds its delay', () => {
    const arrivals = stream(1_500).map((it) => ({
      ...it,
      atMs: it.number > 10 ? Math.max(it.atMs, 600) : it.atMs,
    }));
    const played = play(arrivals);
    assert.deepEqual(numbersIn(played).slice(0, 60), numbersOf(arrivals).slice(0, 60));
    assert.ok(delayMsOf(played, arrivals.at(-1)!) <= 80);
  });

  it('adds no delay after suppressed silence, a new source or a jump of the timestamp', () => {
    for (const change of [{}, { ssrc: 2 }, { shift: 9e8 }, { shift: -9e8 }, { shift: -6_000 }]) {
      const { shift = 0, ...rest } = change as { shift?: number };
      const later = stream(60)
        .slice(40)
        .map((it) => ({ ...it, ...rest, timestamp: (it.timestamp + shift) >>> 0 }));
      const played = play([...stream(10), ...later]);
      assert.ok(numbersIn(played).length >= 27, JSON.stringify(change));
      assert.ok(delayMsOf(played, later.at(-1)!) <= 60, JSON.stringify(change));
    }
  });

  it('keeps only the newest audio above its limit', () => {
    const buffer = new JitterBuffer();
    const count = audioLimits.jitterMsMax / 20;
    const kept = stream(count + 1).map((it) => buffer.put(1, it.timestamp, new Int16Array(160)));
    assert.equal(kept.indexOf(false), count);
  });
});
