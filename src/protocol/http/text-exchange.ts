import type { RequestReceiver, ResponseHead, ResponseReceiver } from './exchange.ts';

const noBytes = new Uint8Array(0);

/** The chunk size for writes to a link, so that backpressure takes effect before the link's queue overflows. */
const pieceBytes = 32_768;

/**
 * One end of an internal request between peers in which both bodies are text. It buffers the whole incoming body and
 * sends the outgoing body with backpressure.
 */
export class TextExchange implements ResponseReceiver {
  readonly #bytesMax: number;
  #onText: ((text: string | undefined) => void) | undefined;
  readonly #chunks: Uint8Array[] = [];
  #bytes = 0;
  #to: Pick<RequestReceiver, 'data' | 'end'> | undefined;
  #unsent: Uint8Array = noBytes;
  #isPaused = false;

  /**
   * @param bytesMax the maximum size of the incoming body
   * @param onText called once with the incoming body, or with undefined after a reset, an oversized body or a status
   *   other than 200
   */
  constructor(bytesMax: number, onText: (text: string | undefined) => void) {
    this.#bytesMax = bytesMax;
    this.#onText = onText;
  }

  /** Sends the whole outgoing body and ends this direction. */
  say(text: Uint8Array, to: Pick<RequestReceiver, 'data' | 'end'>): void {
    this.#to = to;
    this.#unsent = text;
    this.#sendMore();
  }

  head({ status }: ResponseHead): void {
    if (status !== 200) this.#end(undefined);
  }

  data(chunk: Uint8Array): void {
    this.#bytes += chunk.length;
    if (this.#bytes > this.#bytesMax) this.#end(undefined);
    else this.#chunks.push(Buffer.from(chunk));
  }

  end(): void {
    this.#end(Buffer.concat(this.#chunks).toString('utf8'));
  }

  reset(): void {
    this.#to = undefined;
    this.#end(undefined);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#sendMore();
  }

  #sendMore(): void {
    while (this.#to !== undefined && !this.#isPaused && this.#unsent.length > 0) {
      const piece = this.#unsent.subarray(0, pieceBytes);
      this.#unsent = this.#unsent.subarray(pieceBytes);
      this.#to.data(piece);
    }
    if (this.#unsent.length > 0) return;
    const to = this.#to;
    this.#to = undefined;
    to?.end([]);
  }

  #end(text: string | undefined): void {
    const onText = this.#onText;
    this.#onText = undefined;
    this.#chunks.length = 0;
    onText?.(text);
  }
}
