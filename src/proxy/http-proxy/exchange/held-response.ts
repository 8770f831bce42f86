import type {
  HeaderList,
  ResetCode,
  ResponseHead,
  ResponseReceiver,
} from '../../../protocol/http/index.ts';
import { statusRetryLimits } from '../limits.ts';

/** The decisions about a response that may cause a retry. */
export interface StatusRetry {
  isWanted(status: number): boolean;
  /** Starts the next attempt, or returns false if the client must get the response. */
  start(status: number): boolean;
  tooLarge(): void;
}

/**
 * Receives the response of one attempt, and holds it back if its status is in `http.retries.statuses`. The response is read
 * to its end, so that the connection stays usable and the client can still get it if no other instance responds.
 */
export class HeldResponse implements ResponseReceiver {
  readonly #client: ResponseReceiver;
  readonly #retry: StatusRetry;
  /** Set while the response is held. */
  #head: ResponseHead | undefined;
  readonly #chunks: Uint8Array[] = [];
  #bytes = 0;
  #trailers: HeaderList | undefined;

  constructor(client: ResponseReceiver, retry: StatusRetry) {
    this.#client = client;
    this.#retry = retry;
  }

  head(head: ResponseHead): void {
    if (this.#retry.isWanted(head.status)) this.#head = head;
    else this.#client.head(head);
  }

  data(chunk: Uint8Array): void {
    if (this.#head === undefined) return this.#client.data(chunk);
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (
      this.#bytes <= statusRetryLimits.bodyBytesMax &&
      this.#chunks.length <= statusRetryLimits.chunksMax
    )
      return;
    this.#retry.tooLarge();
    this.forward();
  }

  end(trailers: HeaderList): void {
    if (this.#head === undefined) return this.#client.end(trailers);
    this.#trailers = trailers;
    if (!this.#retry.start(this.#head.status)) this.forward();
  }

  reset(code: ResetCode): void {
    if (this.#trailers === undefined) this.#client.reset(code);
  }

  pause(): void {
    if (this.#trailers === undefined) this.#client.pause();
  }

  resume(): void {
    if (this.#trailers === undefined) this.#client.resume();
  }

  /** Passes the held response to the client. */
  forward(): void {
    this.#client.head(this.#head!);
    this.#head = undefined;
    for (const chunk of this.#chunks.splice(0)) this.#client.data(chunk);
    if (this.#trailers !== undefined) this.#client.end(this.#trailers);
  }
}
