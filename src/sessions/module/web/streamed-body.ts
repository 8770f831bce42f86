import type { Clock } from '../../../base/clock.ts';

type Read = Promise<IteratorResult<Uint8Array, undefined>>;

/** The body of a `Response`, as the exchange reads it. */
export class StreamedBody implements AsyncIterableIterator<Uint8Array> {
  /** The Content-Length that the module has stated. */
  readonly bytes: number | undefined;
  readonly #reader: ReadableStreamDefaultReader<Uint8Array | string> | undefined;
  readonly #readAhead: Read[] = [];
  #sentBytes = 0;

  constructor(stream: Response['body'], bytes: number | undefined) {
    this.bytes = bytes;
    this.#reader = stream?.getReader();
  }

  /**
   * Returns the body's bytes if it is one chunk that is ready now, and otherwise this object. The body of every `Response`
   * is a stream, so only this shows which responses can have a Content-Length.
   */
  async wholeIfReady({ schedule, now }: Clock): Promise<Uint8Array | this> {
    this.#readAhead.push(this.#read(), this.#read());
    const { promise: nextTurn, resolve } = Promise.withResolvers<undefined>();
    const cancel = schedule(now(), () => resolve(undefined));
    const reads = await Promise.race([Promise.all(this.#readAhead), nextTurn]).finally(cancel);
    return reads?.[1]?.done === true ? (reads[0]?.value ?? new Uint8Array()) : this;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Read {
    const read = await (this.#readAhead.shift() ?? this.#read());
    this.#sentBytes += read.value?.length ?? 0;
    // The last bytes wait for the end, because the client would take a body that goes on for complete.
    if (read.done !== true && this.#sentBytes === this.bytes)
      this.#sentBytes += (await (this.#readAhead.shift() ?? this.#read())).value?.length ?? 0;
    const { bytes = this.#sentBytes } = this;
    if (read.done === true ? this.#sentBytes === bytes : this.#sentBytes <= bytes) return read;
    throw new RangeError(
      `The response has Content-Length ${bytes}, but its body has given ${this.#sentBytes} bytes; correct or omit that header`,
    );
  }

  /** Cancels the stream, which also ends a read that is waiting. */
  return(): Read {
    this.#reader?.cancel().catch(() => undefined);
    return Promise.resolve({ done: true, value: undefined });
  }

  async #read(): Read {
    const read = await this.#reader?.read();
    if (read === undefined || read.done) return { done: true, value: undefined };
    const value = typeof read.value === 'string' ? Buffer.from(read.value) : read.value;
    if (value instanceof Uint8Array) return { done: false, value };
    throw new TypeError('A chunk of the response body is neither a Uint8Array nor a string');
  }
}
