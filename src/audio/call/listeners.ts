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

  /**
   * Begins to keep the frames at once, even if they are read later. If the reader falls too far behind, it gets all that has
   * been kept, and then a `RangeError`.
   */
  listen(signal: AbortSignal | undefined): AsyncGenerator<Int16Array> {
    const stop = new AbortController();
    const over = firstOf(signal, stop.signal, this.#channel.signal);
    const unread: Int16Array[] = [];
    let arrived: PromiseWithResolvers<void> = Promise.withResolvers();
    let overflow: RangeError | undefined;
    const listening = this.#channel.on('heard', ({ samples }) => {
      arrived.resolve();
      if (over.aborted || unread.push(samples) * frameMs < audioLimits.unreadMsMax) return;
      this.#count('audio-unread');
      overflow = new RangeError(
        `${audioLimits.unreadMsMax} ms of a call's audio were waiting to be read; its reader or disk is too slow`,
      );
      stop.abort();
    });
    this.#change(1);
    void unlessAborted(over).then(() => {
      listening[Symbol.dispose]();
      this.#change(-1);
    });
    async function* frames(): AsyncGenerator<Int16Array> {
      try {
        while (unread.length > 0 || !over.aborted) {
          if (unread.length > 0) yield unread.shift()!;
          else await unlessAborted(over, (arrived = Promise.withResolvers()).promise);
        }
      } finally {
        stop.abort();
      }
      if (overflow !== undefined) throw overflow;
    }
    return frames();
  }

  #change(by: number): void {
    this.#listenerCount += by;
    this.#channel.send({ kind: 'listen', isOn: this.#listenerCount > 0 });
  }
}
