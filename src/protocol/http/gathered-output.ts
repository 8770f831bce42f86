import { latin1Text } from '../../base/latin1-text.ts';
import { httpLimits } from './limits.ts';

/** Receives the coalesced output as bytes, or as latin1 text that may be followed by the bytes of `tail`. */
type Write = (output: Uint8Array | string, tail?: Uint8Array) => void;

/**
 * Coalesces the small writes of one event loop turn, such as headers, a chunk size and a short body, into one write.
 * The caller supplies the scheduling, because this folder has no timers.
 */
export class GatheredOutput {
  readonly #write: Write;
  readonly #whenTurnEnds: (flush: () => void) => void;
  readonly #flushLater = (): void => {
    this.#isScheduled = false;
    this.flush();
  };
  #text = '';
  /** The bytes that follow the pending text. They are converted to text only if more output follows them. */
  #tail: Uint8Array | undefined;
  #bytes = 0;
  #isScheduled = false;

  /** @param whenTurnEnds schedules its argument to run after the current callback */
  constructor(write: Write, whenTurnEnds: (flush: () => void) => void) {
    this.#write = write;
    this.#whenTurnEnds = whenTurnEnds;
  }

  /** The number of bytes that will be written at the end of this event loop turn. */
  get pendingBytes(): number {
    return this.#bytes;
  }

  /** Adds latin1 text, one byte per character. */
  text(latin1: string): void {
    this.#makeRoom(latin1.length);
    this.#text = this.#gathered() + latin1;
    this.#added(latin1.length);
  }

  /** Adds bytes, which the caller must not modify afterwards. */
  bytes(chunk: Uint8Array): void {
    if (chunk.length === 0) return;
    this.#makeRoom(chunk.length);
    this.#text = this.#gathered();
    this.#tail = chunk;
    this.#added(chunk.length);
  }

  /** Writes the pending output. */
  flush(): void {
    if (this.#bytes === 0) return;
    const text = this.#text;
    const tail = this.#tail;
    this.clear();
    if (text === '' && tail !== undefined) this.#write(tail);
    else this.#write(text, tail);
  }

  /** Discards the pending output. */
  clear(): void {
    this.#text = '';
    this.#tail = undefined;
    this.#bytes = 0;
  }

  /** Returns the pending output as text. Joining short strings is cheaper than allocating a buffer to join bytes. */
  #gathered(): string {
    const tail = this.#tail;
    if (tail === undefined) return this.#text;
    this.#tail = undefined;
    return this.#text + latin1Text(tail);
  }

  #makeRoom(bytes: number): void {
    if (this.#bytes + bytes > httpLimits.gatheredBytesMax) this.flush();
  }

  #added(bytes: number): void {
    this.#bytes += bytes;
    if (bytes > httpLimits.gatheredBytesMax) {
      this.flush();
    } else if (!this.#isScheduled) {
      this.#isScheduled = true;
      this.#whenTurnEnds(this.#flushLater);
    }
  }
}
