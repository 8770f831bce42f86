import type { Clock } from '../../../base/clock.ts';
import type { RequestHead } from '../../../protocol/http/index.ts';
import { hasAmbiguousPath } from '../../../proxy/http-proxy/module-path.ts';
import type {
  EmbeddedApplication,
  EmbeddedHttpRequest,
  EmbeddedHttpResponse,
  FetchBindings,
  FetchContext,
} from '../interface.ts';
import { headersOfBody, statedLengthOf } from './body-headers.ts';
import { originOf } from './client-url.ts';
import { EmbeddedBody } from './embedded-body.ts';
import { plainResponse } from './plain-response.ts';
import { StreamedBody } from './streamed-body.ts';

/* Runs a module's `fetch` handler as an `http` handler, so that both have the same sessions, limits and failover. */

export interface FetchTools extends Clock, Pick<FetchContext, 'waitUntil'> {
  readonly application: Pick<EmbeddedApplication, 'fetch'>;
  readonly count: (reason: string) => void;
}

/** A `Response` cannot have the status 101, so this one stands in for it on its way through the middleware. */
const upgradeStatus = 204;

/** The Fetch Standard forbids these methods in a `Request`. */
const forbiddenMethod = /^(?:CONNECT|TRACE|TRACK)$/iu;

/** Keeps each `Request` for as long as its exchange, because its signal stops working once it has been garbage collected. */
const liveRequests = new WeakMap<AbortSignal, Request>();

export async function serveFetch(
  head: RequestHead,
  embedded: EmbeddedHttpRequest,
  tools: FetchTools,
): Promise<EmbeddedHttpResponse> {
  const request = requestOf(head, embedded);
  if (!(request instanceof Request)) {
    tools.count('unsupported-request');
    return request;
  }
  if (embedded.body instanceof EmbeddedBody) embedded.body.isStrict = true;
  liveRequests.set(embedded.signal, request);
  let webSocket: EmbeddedHttpResponse['webSocket'];
  const bindings: FetchBindings = {
    get session() {
      return embedded.session;
    },
    isInternal: embedded.isInternal,
    clientAddress: embedded.clientAddress,
    upgrade: (opened) => {
      webSocket = opened;
      return new Response(null, { status: upgradeStatus });
    },
  };
  const response = await tools.application.fetch!(request, bindings, {
    waitUntil: tools.waitUntil,
    passThroughOnException: () => undefined,
    props: {},
  });
  const stated = headersOf(response);
  const headers = [...stated];
  const { status } = response;
  if (webSocket !== undefined && status === upgradeStatus)
    return { status: 101, headers, webSocket };
  const body = new StreamedBody(response.body, statedLengthOf(response.body, stated));
  embedded.signal.addEventListener('abort', () => void body.return());
  const isOmitted = head.method === 'HEAD' && response.body === null;
  return { status, headers, body: isOmitted ? body : await body.wholeIfReady(tools) };
}

/** Returns the request for the handler, or the rejection of one that a `Request` cannot express. */
function requestOf(
  head: RequestHead,
  { body, signal }: EmbeddedHttpRequest,
): Request | EmbeddedHttpResponse {
  const { method, target, framing } = head;
  if (forbiddenMethod.test(method)) return plainResponse(501, 'This method is not supported');
  if (!target.startsWith('/') || hasAmbiguousPath(target))
    return plainResponse(400, 'The path must begin with "/", and have no dot segment or backslash');
  const origin = originOf(head.headers);
  if (origin === undefined) return plainResponse(400, 'The Host header is not a valid host');
  const headers = new Headers(head.headers.list().map(([name, value]) => [name, value]));
  if (framing.kind === 'length') headers.set('content-length', String(framing.bytes));
  if (framing.kind === 'chunked') headers.set('transfer-encoding', 'chunked');
  // The target is appended and not resolved, because it may begin with two slashes.
  return new Request(origin + target, {
    method,
    headers,
    signal,
    body: hasBody(head) ? ReadableStream.from(body) : null,
    duplex: 'half',
  });
}

function hasBody({ method, framing }: RequestHead): boolean {
  if (/^(?:GET|HEAD)$/iu.test(method)) return false;
  return framing.kind === 'length' ? framing.bytes > 0 : framing.kind === 'chunked';
}

function headersOf(response: Response): Headers {
  if (Object.prototype.toString.call(response) !== '[object Response]')
    throw new TypeError('The fetch handler must return a Response, such as new Response("Hello")');
  // The package `undici` has a `Response` class of its own, whose headers are not corrected yet.
  return headersOfBody(response, response.headers);
}
