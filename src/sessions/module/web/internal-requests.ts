import {
  receivedRequestOf,
  type MemoryListener,
} from '../../../proxy/http-proxy/exchange/memory-listener.ts';
import type { KeyDigest } from '../../../base/key-digest.ts';
import type { Outcome } from '../../store/round.ts';
import type { Gates } from '../gates.ts';
import type { Failure } from '../visit.ts';
import { isSessionDigest } from '../../../protocol/ring/index.ts';
import type { InternalRequestInit, Session } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import type { Pace, Paces } from './embedded-body.ts';
import { InternalResponse } from './internal-response.ts';
import { RequestPacer, type TurnClock } from './request-pacer.ts';

/*
 * Implements `context.fetch`. The request enters this peer's HTTP pipeline with a fixed routing key, so it finds its
 * session's primary, waits for a move and fails over like the request of a client.
 */

export interface InternalRequestsOptions extends TurnClock {
  readonly listener: MemoryListener;
  readonly pool: string;
  readonly gates: Gates;
  readonly count: (reason: string) => void;
  readonly pacer: Paces;
}

/** A module may pass a client's request on, whose headers about its connection, framing and compression then no longer apply. */
const connectionHeaders = [
  'accept-encoding',
  'connection',
  'content-length',
  'expect',
  'host',
  'transfer-encoding',
  'upgrade',
];

const unsent: Readonly<Record<Failure, string>> = {
  conflict: 'The sending session has moved to another instance\n',
  down: 'The database of the sending session is not available\n',
};

export class InternalRequests {
  readonly #options: InternalRequestsOptions;
  readonly #pacer: RequestPacer;
  /** The number of requests that have not entered the listener yet. */
  #preparingCount = 0;

  constructor(options: InternalRequestsOptions) {
    this.#options = options;
    this.#pacer = new RequestPacer(options);
  }

  async send(
    routingKey: string,
    input: string | URL | Request,
    given?: InternalRequestInit | null,
  ): Promise<Response> {
    const isInput = typeof input === 'string' || [URL, Request].some((it) => input instanceof it);
    if (typeof routingKey !== 'string' || routingKey === '' || !isInput)
      throw new TypeError(
        "context.fetch needs a routing key and a path, as in context.fetch('wallboard', '/state')",
      );
    this.#checkRoom();
    const { listener, pool } = this.#options;
    const request = requestOf(input, given ?? {});
    const init: InternalRequestInit = given instanceof Request ? {} : (given ?? {});
    this.#preparingCount++;
    const body = await this.#prepare(request, init.session).finally(() => this.#preparingCount--);
    if (typeof body === 'string') return new Response(unsent[body], { status: 503 });
    request.signal.throwIfAborted();
    const isTls = request.url.startsWith('https:');
    const remote = {
      address: '127.0.0.1',
      port: 0,
      isTls,
      isTrusted: false,
      internal: { routingKey, pool },
    };
    const visit = { request: receivedRequestOf(request, body.length), body, remote };
    const response = new InternalResponse(request, this.#options, (receiver) =>
      listener.open({ ...visit, ...receiver }),
    );
    return response.start(init.signal ? Infinity : applicationLimits.internalResponseMs);
  }

  #checkRoom(): void {
    const { listener, count } = this.#options;
    const { internalRequestsMax } = applicationLimits;
    if (this.#pacer.admits(this.#preparingCount + listener.size)) return;
    count('internal-request-limit');
    throw new RangeError(
      `context.fetch has reached ${internalRequestsMax} open requests at this instance, and pauses for a few seconds; send fewer at once, and check that no sessions call each other in a loop`,
    );
  }

  /** Returns the request's body once it has passed the output gate. */
  async #prepare(request: Request, session: Session | undefined): Promise<Buffer | Failure> {
    const { gates } = this.#options;
    const key = session ? keyOf(session) : undefined;
    const gate = gates.gateOf({ key });
    const body = await this.#bodyOf(request);
    await this.#pacer.turn();
    let outcome = await new Promise<Outcome>(gate);
    if (outcome === 'kept' && key !== undefined)
      outcome = await new Promise<Outcome>((done) => gates.whenSynced(key, done));
    return outcome === 'kept' ? body : outcome;
  }

  async #bodyOf({ body, signal }: Request): Promise<Buffer> {
    const { internalBodyBytesMax } = applicationLimits;
    const chunks: Uint8Array[] = [];
    let bytes = 0;
    const pace = this.#options.pacer.forProducer();
    const write = (chunk: Uint8Array): ReturnType<Pace> => {
      // The limit does not bound the number of empty chunks.
      if (chunk.length !== 0) chunks.push(chunk);
      bytes += chunk.length;
      if (bytes <= internalBodyBytesMax) return pace();
      this.#options.count('internal-body-limit');
      throw new RangeError(
        `The body for context.fetch exceeds ${internalBodyBytesMax} bytes; split it into several requests`,
      );
    };
    await body?.pipeTo(new WritableStream({ write }), { signal });
    return Buffer.concat(chunks);
  }
}

function keyOf({ key }: Session): KeyDigest {
  if (isSessionDigest(key)) return key;
  throw new TypeError('The session for context.fetch must be one that a handler has received');
}

/** @param init may be a `Request`, as for the standard `fetch` */
function requestOf(input: string | URL | Request, init: RequestInit): Request {
  const source = input instanceof Request ? input : new URL(input, 'http://localhost');
  const request = new Request(source, init instanceof Request ? init : { duplex: 'half', ...init });
  for (const name of connectionHeaders) request.headers.delete(name);
  return request;
}
