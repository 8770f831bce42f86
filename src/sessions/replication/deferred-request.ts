import type {
  HeaderList,
  RequestReceiver,
  ResetCode,
  ResponseReceiver,
} from '../../protocol/http/index.ts';

/** Stands in for the receiver of an HTTP request until that is known. Meanwhile it pauses the request body. */
export class DeferredRequest implements RequestReceiver {
  readonly #response: ResponseReceiver;
  readonly #queued: ((receiver: RequestReceiver) => void)[] = [];
  #receiver: RequestReceiver | undefined;
  #isReset = false;

  constructor(response: ResponseReceiver) {
    this.#response = response;
    response.pause();
  }

  get isBuffering(): boolean {
    return this.#receiver === undefined || this.#receiver.isBuffering === true;
  }

  /**
   * Opens the request, unless it has been reset, and passes on what has arrived. Returns false if `open` found no
   * receiver.
   */
  deliver(open: () => RequestReceiver | undefined): boolean {
    if (this.#isReset) return true;
    const receiver = open();
    if (receiver === undefined) return false;
    // The body resumes behind the queue, and before the receiver may pause it again.
    this.#response.resume();
    for (const step of this.#queued) step(receiver);
    this.#queued.length = 0;
    this.#receiver = receiver;
    return true;
  }

  data(chunk: Uint8Array): void {
    if (this.#receiver !== undefined) return this.#receiver.data(chunk);
    // The connection reuses the chunk's memory for its next read.
    const copy = Uint8Array.from(chunk);
    this.#queued.push((receiver) => receiver.data(copy));
  }

  end(trailers: HeaderList): void {
    this.#inOrder((receiver) => receiver.end(trailers));
  }

  reset(code: ResetCode): void {
    this.#isReset = true;
    this.#inOrder((receiver) => receiver.reset(code));
  }

  pause(): void {
    this.#inOrder((receiver) => receiver.pause());
  }

  resume(): void {
    this.#inOrder((receiver) => receiver.resume());
  }

  #inOrder(step: (receiver: RequestReceiver) => void): void {
    if (this.#receiver === undefined) this.#queued.push(step);
    else step(this.#receiver);
  }
}
