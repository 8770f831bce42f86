import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import type { MemoryConnection, Page, Visit } from '../../http-proxy/exchange/memory-listener.ts';
import { applicationLimits } from '../limits.ts';

interface ResponseTools extends Clock {
  readonly count: (reason: string) => void;
}

/** A `Response` with one of these statuses must have no body. */
const bodilessStatuses: ReadonlySet<number> = new Set([204, 205, 304]);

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
  #isPaused = false;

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
      answered: (page) => this.#ended(page !== undefined),
    });
  }

  start(timeoutMs: number): Promise<Response> {
    const { signal } = this.#request;
    signal.addEventListener('abort', () => this.#fail(signal.reason));
    this.#timer.set(this.#tools.now() + timeoutMs);
    this.#connection.begin();
    return this.#response.promise;
  }

  #head({ status, headers }: Pick<Page, 'status' | 'headers'>): void {
    const hasBody = this.#request.method !== 'HEAD' && !bodilessStatuses.has(status);
    this.#timer.set(Infinity);
    this.#response.resolve(
      new Response(hasBody ? this.#openBody() : null, {
        status,
        headers: headers.map(([name, value]) => [name, value]),
      }),
    );
  }

  #openBody(): ReadableStream<Uint8Array> {
    return new ReadableStream<Uint8Array>(
      {
        start: (body) => void (this.#body = body),
        pull: () => this.#pause(false),
        cancel: (reason) => this.#fail(reason),
      },
      { highWaterMark: applicationLimits.httpBodyPauseBytes, size: ({ length }) => length },
    );
  }

  #data(chunk: Buffer): void {
    this.#body?.enqueue(chunk);
    if ((this.#body?.desiredSize ?? 0) < 0) this.#pause(true);
  }

  #pause(isPaused: boolean): void {
    if (isPaused === this.#isPaused) return;
    this.#isPaused = isPaused;
    this.#timer.set(isPaused ? this.#tools.now() + applicationLimits.internalResponseMs : Infinity);
    this.#connection.pauseResponse(isPaused);
  }

  #timedOut(): void {
    const seconds = applicationLimits.internalResponseMs / 1_000;
    this.#tools.count('internal-timeout');
    this.#response.resolve(
      new Response(`The session did not respond within ${seconds} s\n`, { status: 504 }),
    );
    this.#fail(new Error(`The response to context.fetch was not read for ${seconds} s`));
  }

  #ended(isComplete: boolean): void {
    this.#timer.stop();
    if (isComplete) this.#body?.close();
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
