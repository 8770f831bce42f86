import { addAbortSignal, Readable } from 'node:stream';
import type { PlayOptions, Sound } from '../interface.ts';
import { audioLimits } from '../limits.ts';
import { samplesOf } from '../sound/decoder.ts';
import { sampleRate, samplesPerMs } from '../sound/frame.ts';
import { firstOf, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';

/** The engine reports its progress after each second of a sound. */
const samplesPerMark = sampleRate;
const openMarksMax = (audioLimits.aheadMs * samplesPerMs) / samplesPerMark;

/** Hands the sounds of one channel to the engine, in order and a few seconds ahead. */
export class Player {
  readonly #channel: Channel;
  readonly #stops = new Set<AbortController>();
  /** Resolves when the engine has all of the sounds so far. */
  #fed: Promise<unknown> = Promise.resolve();

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  async play(sound: Sound, options: PlayOptions = {}): Promise<boolean> {
    const channel = this.#channel;
    const [number, stop] = [channel.newNumber(), new AbortController()];
    const signal = firstOf(stop.signal, channel.signal, options.signal);
    const source = cancelledBy(signal, sound);
    const earlier = this.#fed;
    const feeding = unlessAborted(
      signal,
      earlier.then(() => this.#feed(number, source, { ...options, signal })),
    );
    this.#fed = Promise.allSettled([earlier, feeding]).then(() => undefined);
    this.#stops.add(stop);
    try {
      await unlessAborted(signal, Promise.all((await feeding) ?? []));
    } finally {
      this.#stops.delete(stop);
      channel.send({ kind: 'clear', sound: number });
    }
    channel.signal.throwIfAborted();
    return !signal.aborted;
  }

  clear(): void {
    for (const stop of this.#stops) stop.abort();
  }

  /** Resolves with the marks that the engine has yet to reach. */
  async #feed(
    number: number,
    sound: Sound,
    { signal, loop = false, sampleRate: givenRate }: PlayOptions & { signal: AbortSignal },
  ): Promise<Promise<unknown>[]> {
    const marks: Promise<unknown>[] = [];
    let unmarked = 0;
    for (let isDue = !signal.aborted; isDue;) {
      isDue = false;
      for await (const samples of samplesOf(sound, givenRate)) {
        if (signal.aborted) return [];
        if (samples.length === 0) continue;
        isDue = loop;
        unmarked += samples.length;
        this.#channel.send({ kind: 'play', sound: number, samples });
        if (unmarked < samplesPerMark) continue;
        unmarked = 0;
        if (marks.push(this.#mark(number)) > openMarksMax)
          await unlessAborted(signal, marks.shift());
      }
    }
    return [...marks, this.#mark(number)];
  }

  #mark(sound: number): Promise<unknown> {
    const mark = this.#channel.newNumber();
    const played = this.#channel.next('played', (report) => report.mark === mark);
    this.#channel.send({ kind: 'mark', sound, mark });
    return played;
  }
}

/** Closes a stream that is not going to be played. */
export function discard(sound: Sound): void {
  if (!(sound instanceof ReadableStream && sound.locked)) cancelledBy(AbortSignal.abort(), sound);
}

/** A stream would otherwise keep its connection while it waits for its turn or for a chunk. Its reader gets its errors. */
function cancelledBy(signal: AbortSignal, sound: Sound): Sound {
  const stream =
    sound instanceof ReadableStream ? Readable.fromWeb(sound, { objectMode: true }) : sound;
  return stream instanceof Readable
    ? addAbortSignal(signal, stream).on('error', () => undefined)
    : stream;
}
