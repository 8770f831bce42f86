import type { Clock } from '../../../base/clock.ts';
import { Timer } from '../../../base/timer.ts';
import type {
  MemoryConnection,
  Page,
  Visit,
} from '../../../proxy/http-proxy/exchange/memory-listener.ts';
import { applicationLimits } from '../limits.ts';
import type { Paces } from './embedded-body.ts';
import { bodilessStatuses, LazyResponse } from './lazy/lazy-response.ts';

interface ResponseTools extends Clock {
  readonly count: (reason: string) => void;
  readonly pacer: Paces;
}

type Head = Pick<Page, 'status' | 'headers'>;

/** Receives the response to `context.fetch`. A short body is buffered, so the request ends even if the module never reads it. */
export class InternalResponse {
  readonly #request: Request;
  readonly #tools: ResponseTools;
  readonly #connection: MemoryConnection;
  readonly #response = Promise.withResolvers<Response>();
  /** Limits the wait for the headers, and then each wait for the module to read. */
  readonly #timer: Timer;
  /** Set while the body is open. */
  #body: ReadableStreamDefaultController<Uint8Array> | undefined;
  #stream: ReadableStream<Uint8Array> | undefined;
  /** The chunks that have arrived in the same step as the head. It is undefined before and after that step. */
  #arrived: Buffer[] | undefined;
  #isFull = false;

  constructor(
    request: Request,
    tools: ResponseTools,
    open: (receiver: Pick<Visit, 'reader' | 'answered'>) => MemoryConnection,
  ) {
    this.#request = request;
    this.#tools = tools;
    this.#timer = new Timer(tools, () => this.#timedOut());
    this.#connection = open({
      reader: { head: (head) => this.#head(head), data: (chunk) => this.#data(chunk) },
      answered: (page) => this.#ended(page),
    });
  }

  start(timeoutMs: number): Promise<Response> {
    const { signal } = this.#request;
    signal.addEventListener('abort', () => this.#fail(signal.reason));
    this.#timer.set(this.#tools.now() + timeoutMs);
    this.#connection.begin();
    return this.#response.promise;
  }

  /** A short response arrives in one piece with its head, and then needs no stream. */
  #head(head: Head): void {
    this.#arrived = [];
    void Promise.resolve().then(() => this.#beginStream(head));
  }

  #beginStream({ status, headers }: Head): void {
    const chunks = this.#arrived;
    if (chunks === undefined) return;
    this.#arrived = undefined;
    if (this.#hasBody(status)) this.#stream = this.#openBody();
    this.#awaitRead();
    for (const chunk of chunks) this.#data(chunk);
    this.#response.resolve(
      new Response(this.#stream, {
        status,
        headers: headers.map(([name, value]) => [name, value]),
      }),
    );
  }

  #hasBody(status: number): boolean {
    return this.#request.method !== 'HEAD' && !bodilessStatuses.has(status);
  }

  /** The buffer is a stream of its own, because a stream cannot delay the reads of the chunks that it holds. */
  #openBody(): ReadableStream<Uint8Array> {
    const buffer = new ReadableStream<Uint8Array>(
      { start: (body) => void (this.#body = body), pull: () => this.#setFull(false) },
      { highWaterMark: applicationLimits.httpBodyPauseBytes, size: ({ length }) => length },
    ).getReader();
    const pace = this.#tools.pacer.forReader();
    const pull = async (body: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      await pace();
      const read = await buffer.read();
      if (read.done) body.close();
      else body.enqueue(read.value);
    };
    return new ReadableStream(
      { pull, cancel: (reason) => this.#fail(reason) },
      { highWaterMark: 0 },
    );
  }

  #data(chunk: Buffer): void {
    this.#arrived?.push(chunk);
    this.#body?.enqueue(chunk);
    this.#setFull((this.#body?.desiredSize ?? 0) < 0);
  }

  #setFull(isFull: boolean): void {
    if (isFull === this.#isFull) return;
    this.#isFull = isFull;
    if (isFull) this.#awaitRead();
    this.#connection.pauseResponse(isFull);
  }

  #awaitRead(): void {
    this.#timer.set(this.#tools.now() + applicationLimits.internalResponseMs);
  }

  #timedOut(): void {
    if (this.#stream?.locked === true && !this.#isFull) return;
    const seconds = applicationLimits.internalResponseMs / 1_000;
    this.#tools.count('internal-timeout');
    this.#response.resolve(
      new Response(`The session did not respond within ${seconds} s\n`, { status: 504 }),
    );
    this.#fail(new Error(`The response to context.fetch was not read for ${seconds} s`));
  }

  #ended(page: Head | undefined): void {
    const chunks = this.#arrived;
    this.#arrived = undefined;
    this.#timer.stop();
    if (page !== undefined && chunks !== undefined) {
      const body = this.#hasBody(page.status) ? Buffer.concat(chunks) : undefined;
      this.#response.resolve(LazyResponse.of(page.status, page.headers, body));
    } else if (page !== undefined) this.#body?.close();
    else {
      const text =
        'The response to context.fetch broke off, because its handler failed or a peer stopped';
      this.#response.resolve(new Response(`${text}\n`, { status: 502 }));
      this.#body?.error(new Error(text));
    }
    this.#body = undefined;
  }

  #fail(reason: unknown): void {
    this.#response.reject(reason);
    this.#body?.error(reason);
    this.#body = undefined;
    this.#connection.disconnect();
  }
}
