import type {
  HeaderList,
  ResetCode,
  ResponseHead,
  ResponseReceiver,
} from '../../protocol/http/index.ts';

/** Passes a response through, and calls back when a status below 500 shows that the instance has served the request. */
export class ServedResponse implements ResponseReceiver {
  readonly #response: ResponseReceiver;
  readonly #served: () => void;

  constructor(response: ResponseReceiver, served: () => void) {
    this.#response = response;
    this.#served = served;
  }

  head(head: ResponseHead): void {
    if (head.status < 500) this.#served();
    this.#response.head(head);
  }

  data(chunk: Uint8Array): void {
    this.#response.data(chunk);
  }

  end(trailers: HeaderList): void {
    this.#response.end(trailers);
  }

  reset(code: ResetCode): void {
    this.#response.reset(code);
  }

  pause(): void {
    this.#response.pause();
  }

  resume(): void {
    this.#response.resume();
  }
}
