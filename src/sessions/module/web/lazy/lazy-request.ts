import type { RequestHead } from '../../../../protocol/http/index.ts';
import type { EmbeddedHttpRequest } from '../../interface.ts';
import { lazyBaseOf, type LazyMessage, type MessageSource } from './lazy-message.ts';

/** Keeps each `Request` for as long as its exchange, because its signal stops working once it has been garbage collected. */
const liveRequests = new WeakMap<AbortSignal, Request>();

class RequestSource implements MessageSource<Request> {
  readonly hasBody: boolean;
  readonly #head: RequestHead;
  readonly #url: string;
  readonly #embedded: EmbeddedHttpRequest;

  constructor(head: RequestHead, url: string, embedded: EmbeddedHttpRequest) {
    const { framing } = head;
    const isFramed = framing.kind === 'length' ? framing.bytes > 0 : framing.kind === 'chunked';
    this.hasBody = isFramed && !/^(?:GET|HEAD)$/iu.test(head.method);
    this.#head = head;
    this.#url = url;
    this.#embedded = embedded;
  }

  headers(): Headers {
    const { headers: block, framing } = this.#head;
    const headers = new Headers();
    for (const [name, value] of block.list()) headers.append(name, value);
    if (framing.kind === 'length') headers.set('content-length', String(framing.bytes));
    if (framing.kind === 'chunked') headers.set('transfer-encoding', 'chunked');
    return headers;
  }

  async chunks(): Promise<Uint8Array[]> {
    const chunks: Uint8Array[] = [];
    if (this.hasBody) for await (const chunk of this.#embedded.body) chunks.push(chunk);
    return chunks;
  }

  standard(headers: Headers, isRead: boolean): Request {
    const { signal, body } = this.#embedded;
    // A library may have installed a class of its own, which accepts no other.
    const request = new Request(this.#url, {
      method: this.#head.method,
      headers,
      signal,
      body: this.hasBody ? ReadableStream.from(isRead ? [] : body) : null,
      duplex: 'half',
    });
    liveRequests.set(signal, request);
    return request;
  }
}

const Base: new (source: RequestSource) => LazyMessage<Request, unknown> = lazyBaseOf<
  Request,
  RequestSource
>(Request.prototype);

/** The request that a `fetch` handler gets. */
export class LazyRequest extends Base {
  readonly #method: string;
  readonly #url: string;
  readonly #embedded: EmbeddedHttpRequest;

  /** @param url a URL as the URL Standard serializes it */
  constructor(head: RequestHead, url: string, embedded: EmbeddedHttpRequest) {
    super(new RequestSource(head, url, embedded));
    const { method } = head;
    // The Fetch Standard normalizes only these methods.
    this.#method = /^(?:DELETE|GET|HEAD|OPTIONS|POST|PUT)$/iu.test(method)
      ? method.toUpperCase()
      : method;
    this.#url = url;
    this.#embedded = embedded;
  }

  get method(): string {
    return this.#method;
  }

  get url(): string {
    return this.#url;
  }

  get signal(): AbortSignal {
    return this.#embedded.signal;
  }
}
