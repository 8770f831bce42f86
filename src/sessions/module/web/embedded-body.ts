import type { EmbeddedHttpResponse } from '../interface.ts';
import { applicationLimits } from '../limits.ts';

/**
 * Accounts for one chunk of a body. If it returns a promise, the body has used its share of the event loop and must wait
 * for that promise. `io/application/body-pacer.ts` has the rule.
 */
export type Pace = () => Promise<void> | undefined;

export interface Paces {
  forProducer(): Pace;
  forReader(): Pace;
}

/** The flow control of the connection that supplies a request body. */
export interface BodySource {
  pause(): void;
  resume(): void;
  /** Called when the module first reads the body. */
  wanted(): void;
}

/**
 * Buffers an HTTP request body between the peer, which pushes chunks, and the module, which pulls them. Above
 * `httpBodyPauseBytes` or `httpBodyPausePieces`, the source is paused until the buffer has drained to half of both.
 */
export class EmbeddedBody implements AsyncIterable<Uint8Array> {
  /** Whether a read after the response gets the rest of the body or an error. An `http` handler sees the body end instead. */
  isStrict = false;
  readonly #source: BodySource;
  readonly #pace: Pace;
  readonly #chunks: Uint8Array[] = [];
  #bytesWaiting = 0;
  #isPaused = false;
  #isWanted = false;
  #state: 'open' | 'ended' | 'failed' | 'discarded' = 'open';
  #failure: Error | undefined;
  #wakeReader: (() => void) | undefined;

  constructor(source: BodySource, pace: Pace) {
    this.#pace = pace;
    this.#source = source;
  }

  /** Adds a chunk. Returns false if the buffer would overflow, which means that the source did not pause in time. */
  push(chunk: Uint8Array): boolean {
    if (this.#state !== 'open' || chunk.length === 0) return true;
    if (this.#bytesWaiting + chunk.length > applicationLimits.httpBodyBytesMax) return false;
    this.#chunks.push(chunk);
    this.#bytesWaiting += chunk.length;
    const isFull =
      this.#bytesWaiting > applicationLimits.httpBodyPauseBytes ||
      this.#chunks.length > applicationLimits.httpBodyPausePieces;
    if (!this.#isPaused && isFull) {
      this.#isPaused = true;
      this.#source.pause();
    }
    this.#wake();
    return true;
  }

  /** Marks the body as complete. */
  end(): void {
    if (this.#state === 'open') {
      this.#state = 'ended';
      this.#wake();
    }
  }

  /** Aborts the body. The reader gets `failure` as an error. */
  fail(failure: Error): void {
    if (this.#state === 'open') {
      this.#state = 'failed';
      this.#failure = failure;
      this.#drop();
      this.#wake();
    }
  }

  /** Drops buffered and future chunks and resumes the source, so that a request whose body is not read can complete. */
  discard(): void {
    if (this.isStrict) {
      if (this.#state === 'open')
        this.fail(
          new Error('The rest of the request body was discarded; read the body before you respond'),
        );
      this.#resumeSource();
    } else if (this.#state === 'open' || this.#state === 'ended') {
      this.#state = 'discarded';
      this.#drop();
      this.#resumeSource();
      this.#wake();
    }
  }

  [Symbol.asyncIterator](): AsyncIterator<Uint8Array> {
    return {
      next: () => this.#next(),
      return: () => {
        this.discard();
        return Promise.resolve({ done: true, value: undefined });
      },
    };
  }

  async #next(): Promise<IteratorResult<Uint8Array>> {
    if (!this.#isWanted) {
      this.#isWanted = true;
      this.#source.wanted();
    }
    while (this.#chunks.length === 0 && this.#state === 'open') {
      await new Promise<void>((resolve) => {
        this.#wakeReader = resolve;
      });
    }
    const chunk = this.#chunks.shift();
    if (chunk !== undefined) {
      this.#bytesWaiting -= chunk.length;
      const isHalfEmpty =
        this.#bytesWaiting <= applicationLimits.httpBodyPauseBytes / 2 &&
        this.#chunks.length <= applicationLimits.httpBodyPausePieces / 2;
      if (isHalfEmpty) {
        this.#resumeSource();
      }
      await this.#pace();
      return { done: false, value: chunk };
    }
    if (this.#failure !== undefined) {
      throw this.#failure;
    }
    return { done: true, value: undefined };
  }

  #resumeSource(): void {
    if (this.#isPaused) {
      this.#isPaused = false;
      this.#source.resume();
    }
  }

  #drop(): void {
    this.#chunks.length = 0;
    this.#bytesWaiting = 0;
  }

  #wake(): void {
    const wake = this.#wakeReader;
    this.#wakeReader = undefined;
    wake?.();
  }
}

/** Closes a streamed body that will not be read, so that it can free its resources. */
export async function closeUnread(body: EmbeddedHttpResponse['body']): Promise<void> {
  if (typeof body === 'object' && !(body instanceof Uint8Array)) {
    await body[Symbol.asyncIterator]().return?.();
  }
}
