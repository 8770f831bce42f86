import { httpLimits } from '../../../protocol/http/limits.ts';
import type { HeaderList, RequestReceiver } from '../../../protocol/http/index.ts';

/**
 * Retains the start of a request body, so that the request can be replayed to another instance after a failed attempt.
 */
export class ReplayBody {
  /** Whether the whole body has arrived. */
  isComplete = false;
  /** Whether any part of the body has arrived. */
  hasBegun = false;
  #chunks: Uint8Array[] | undefined = [];
  #bytes = 0;
  #trailers: HeaderList = [];

  /** Whether all of the body received so far is still retained. */
  get canReplay(): boolean {
    return this.#chunks !== undefined;
  }

  /**
   * @param isSent whether an instance gets the chunk now. If none does, it is retained even above the limits.
   * @param isBuffering see {@link RequestReceiver.isBuffering}. Backpressure then replaces the limits.
   */
  data(chunk: Uint8Array, isSent = true, isBuffering = false): void {
    this.hasBegun = true;
    if (this.#chunks === undefined) return;
    this.#bytes += chunk.length;
    this.#chunks.push(chunk);
    const isScattered = this.#chunks.length > httpLimits.replayPiecesMax;
    if (isSent && !isBuffering && (isScattered || this.#bytes > httpLimits.replayBytesMax))
      this.#chunks = undefined;
    else if (isScattered) this.#chunks = [Buffer.concat(this.#chunks)];
  }

  end(trailers: HeaderList): void {
    this.hasBegun = true;
    this.isComplete = true;
    this.#trailers = trailers;
  }

  /** Sends the body received so far to an instance. */
  replayTo(serving: RequestReceiver): void {
    for (const chunk of this.#chunks ?? []) serving.data(chunk);
    if (this.isComplete) serving.end(this.#trailers);
  }

  /** Releases the retained chunks once a response has begun, because no retry can follow. */
  forget(): void {
    this.#chunks = undefined;
  }
}
