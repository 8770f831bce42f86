import { audioLimits } from '../limits.ts';
import { frameMs } from '../sound/frame.ts';
import { firstOf, unlessAborted } from './abort.ts';
import type { Channel } from './channel.ts';

/** Passes the frames of one channel to the module. The engine sends them only while somebody listens. */
export class Listeners {
  readonly #channel: Channel;
  readonly #count: (reason: string) => void;
  #listenerCount = 0;

  constructor(channel: Channel, count: (reason: string) => void) {
    this.#channel = channel;
    this.#count = count;
  }

  /** @throws {RangeError} if the reader has fallen too far behind; it first gets all that has been kept */
  async *listen(signal: AbortSignal | undefined): AsyncGenerator<Int16Array> {
    const overflow = new AbortController();
    const over = firstOf(signal, overflow.signal, this.#channel.signal);
    const unread: Int16Array[] = [];
    let arrived: PromiseWithResolvers<void> = Promise.withResolvers();
    using _listening = this.#channel.on('heard', ({ samples }) => {
      if (over.aborted) return;
      if (unread.push(samples) * frameMs >= audioLimits.unreadMsMax) overflow.abort();
      arrived.resolve();
    });
    this.#change(1);
    try {
      while (unread.length > 0 || !over.aborted) {
        if (unread.length > 0) yield unread.shift()!;
        else await unlessAborted(over, (arrived = Promise.withResolvers()).promise);
      }
    } finally {
      this.#change(-1);
    }
    if (!overflow.signal.aborted) return;
    this.#count('audio-unread');
    throw new RangeError(
      `Over ${audioLimits.unreadMsMax} ms of a call's audio were waiting to be read; its reader or disk is too slow`,
    );
  }

  #change(by: number): void {
    this.#listenerCount += by;
    this.#channel.send({ kind: 'listen', isOn: this.#listenerCount > 0 });
  }
}
