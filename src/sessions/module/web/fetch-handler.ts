import type { Clock } from '../../../base/clock.ts';
import type { RequestHead } from '../../../protocol/http/index.ts';
import { hasAmbiguousPath } from '../../../proxy/http-proxy/module-keys/path.ts';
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
import { hasLazyGlobals } from './lazy/lazy-globals.ts';
import { toStandard } from './lazy/lazy-message.ts';
import { LazyRequest } from './lazy/lazy-request.ts';
import { LazyResponse } from './lazy/lazy-response.ts';
import { computedMember } from './module-request.ts';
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

/** Matches a target that the URL Standard leaves as it is. */
const plainTarget = /^[\w\-./?=&%:@+,;~]*$/u;

const request: unique symbol = Symbol('request');

/** The second argument of the handler. */
class Bindings implements FetchBindings {
  declare readonly session: FetchBindings['session'];
  readonly isInternal: boolean;
  readonly clientAddress: string;
  readonly upgrade: FetchBindings['upgrade'];
  declare readonly [request]: EmbeddedHttpRequest;

  constructor(embedded: EmbeddedHttpRequest, upgrade: FetchBindings['upgrade']) {
    this.isInternal = embedded.isInternal;
    this.clientAddress = embedded.clientAddress;
    this.upgrade = upgrade;
    this[request] = embedded;
    defineSession(this);
  }
}

const defineSession = computedMember<Bindings>('session', (it) => it[request].session);

export async function serveFetch(
  head: RequestHead,
  embedded: EmbeddedHttpRequest,
  tools: FetchTools,
): Promise<EmbeddedHttpResponse> {
  const lazy = requestOf(head, embedded);
  if (!(lazy instanceof LazyRequest)) {
    tools.count('unsupported-request');
    return lazy;
  }
  if (embedded.body instanceof EmbeddedBody) embedded.body.isStrict = true;
  let webSocket: EmbeddedHttpResponse['webSocket'];
  const bindings = new Bindings(embedded, (opened) => {
    webSocket = opened;
    return new Response(null, { status: upgradeStatus });
  });
  const given = hasLazyGlobals() ? (lazy as unknown as Request) : lazy[toStandard]();
  const response = await tools.application.fetch!(given, bindings, {
    waitUntil: tools.waitUntil,
    passThroughOnException,
    props: {},
  });
  if (webSocket !== undefined && response.status === upgradeStatus)
    return { status: 101, headers: [...headersOf(response)], webSocket };
  // The response to HEAD may state the length of a body that it lacks.
  const whole = head.method === 'HEAD' ? undefined : LazyResponse.partsOf(response);
  if (whole !== undefined) return whole;
  const stated = headersOf(response);
  const headers = [...stated];
  const body = new StreamedBody(response.body, statedLengthOf(response.body, stated));
  embedded.signal.addEventListener('abort', () => void body.return());
  const isOmitted = head.method === 'HEAD' && response.body === null;
  return {
    status: response.status,
    headers,
    body: isOmitted ? body : await body.wholeIfReady(tools),
  };
}

function passThroughOnException(): void {
  // No origin server stands behind a module.
}

/** Returns the request for the handler, or the rejection of one that a `Request` cannot express. */
function requestOf(
  head: RequestHead,
  embedded: EmbeddedHttpRequest,
): LazyRequest | EmbeddedHttpResponse {
  const { method, target } = head;
  if (forbiddenMethod.test(method)) return plainResponse(501, 'This method is not supported');
  if (!target.startsWith('/') || hasAmbiguousPath(target))
    return plainResponse(400, 'The path must begin with "/", and have no dot segment or backslash');
  const origin = originOf(head.headers);
  if (origin === undefined) return plainResponse(400, 'The Host header is not a valid host');
  // The target is appended and not resolved, because it may begin with two slashes.
  const url = origin + target;
  return new LazyRequest(head, plainTarget.test(target) ? url : new URL(url).href, embedded);
}

function headersOf(response: Response): Headers {
  if (Object.prototype.toString.call(response) !== '[object Response]')
    throw new TypeError('The fetch handler must return a Response, such as new Response("Hello")');
  // The package `undici` has a `Response` class of its own, whose headers are not corrected yet.
  return headersOfBody(response, response.headers);
}
