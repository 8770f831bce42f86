import type { HeaderList } from '../../../../protocol/http/index.ts';
import type { EmbeddedHttpResponse } from '../../interface.ts';
import { claim, lazyBaseOf, type LazyMessage, type MessageSource } from './lazy-message.ts';

const { Response: StandardResponse } = globalThis;

/** A `Response` with one of these statuses must have no body. */
export const bodilessStatuses: ReadonlySet<number> = new Set([204, 205, 304]);

type WholeBody = string | Uint8Array | undefined;

class ResponseSource implements MessageSource<Response> {
  readonly status: number;
  readonly body: WholeBody;
  #headers: HeaderList | Headers;

  constructor(status: number, headers: HeaderList | Headers, body: WholeBody) {
    this.status = status;
    this.#headers = headers;
    this.body = body;
  }

  get hasBody(): boolean {
    return this.body !== undefined;
  }

  /** The headers, with the changes that the module has made. */
  get headerList(): HeaderList {
    return this.#headers instanceof Headers ? [...this.#headers] : this.#headers;
  }

  headers(): Headers {
    if (this.#headers instanceof Headers) return this.#headers;
    const headers = new Headers();
    for (const [name, value] of this.#headers) headers.append(name, value);
    return (this.#headers = headers);
  }

  chunks(): Promise<Uint8Array[]> {
    return Promise.resolve([this.#bytes()]);
  }

  standard(headers: Headers, _isRead: boolean, Class = StandardResponse): Response {
    // Text would bring back a Content-Type that the module has deleted.
    const body = this.hasBody ? this.#bytes() : null;
    return new Class(body, { status: this.status, headers });
  }

  #bytes(): Uint8Array {
    return typeof this.body === 'object' ? this.body : Buffer.from(this.body ?? '');
  }
}

const Base: new (source: ResponseSource) => LazyMessage<Response, ResponseSource> = lazyBaseOf<
  Response,
  ResponseSource
>(StandardResponse.prototype);

/** A response whose whole body is known. */
export class LazyResponse extends Base {
  readonly #status: number;

  /** The arguments must be valid for a standard `Response`, and must not change afterwards. */
  static of(status: number, headers: HeaderList | Headers, body: WholeBody): Response {
    const source = new ResponseSource(status, headers, body);
    // A library may have installed a class of its own, from which a lazy response does not inherit.
    return Response.prototype === StandardResponse.prototype
      ? (new LazyResponse(source) as unknown as Response)
      : source.standard(source.headers(), false, Response);
  }

  /** Consumes a response and returns its parts, unless its body must be read as a stream. */
  static partsOf(response: unknown): EmbeddedHttpResponse | undefined {
    // A library may have covered a member with an own property.
    const isPlain =
      response instanceof LazyResponse && Object.getOwnPropertyNames(response).length === 0;
    const source = isPlain ? response[claim]() : undefined;
    if (source === undefined) return undefined;
    const { status, headerList: headers, body } = source;
    return body === undefined ? { status, headers } : { status, headers, body };
  }

  private constructor(source: ResponseSource) {
    super(source);
    this.#status = source.status;
  }

  get status(): number {
    return this.#status;
  }

  // oxlint-disable-next-line typescript/class-literal-property-style -- A standard response has no own members.
  get statusText(): string {
    return '';
  }

  get ok(): boolean {
    return this.#status < 300;
  }
}
