import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ReceivedRequest, RequestReceiver, ResponseReceiver } from '../../src/http/index.ts';
import { httpTimeouts } from '../../src/http/limits.ts';
import { ClientExchange } from '../../src/http-proxy/exchange/client-exchange.ts';
import type { ClientWriter, ExchangeContext } from '../../src/http-proxy/exchange/ports.ts';
import { RetryBudget } from '../../src/http-proxy/retry.ts';
import type { HttpRouting } from '../../src/http-proxy/routing.ts';
import {
  httpClient,
  httpRequest,
  httpResponse,
  journeyOf,
  roomRules,
} from '../support/http-journeys.ts';
import { clusterView } from '../support/pipeline-parts.ts';

const ignore = (): void => undefined;
const view = clusterView('p1', { p1: 'ready', p2: 'ready' });
const withFallback = { unavailableHost: { host: 'sorry.example:80', mode: 'proxy' } } as const;

/** A status that the client's writer cannot write. */
const unwritable = 299;

/** Creates an exchange between a recording client and servers whose responses the test writes. */
function exchangeOf(request: ReceivedRequest, routing: Partial<HttpRouting> = {}) {
  const { pipeline, counters } = journeyOf({ view, routing, rules: roomRules });
  const servers: { name: string; response: ResponseReceiver }[] = [];
  const statuses: number[] = [];
  const errors: Record<string, unknown>[] = [];
  const accept = (name: string, response: ResponseReceiver): RequestReceiver => {
    servers.push({ name, response });
    return { data: ignore, end: ignore, reset: ignore, pause: ignore, resume: ignore };
  };
  const context: ExchangeContext = {
    pipeline,
    counters,
    serve: (instance, _head, _envelope, response) => accept(instance, response),
    serveElsewhere: (_head, response) => accept('fallback', response),
    retries: new RetryBudget(20),
    whenNumberKnown: () => Promise.resolve(),
    whenIssuerAsked: ignore,
    passed: ignore,
    timeouts: httpTimeouts,
    rules: undefined,
    log: { info: ignore, warn: ignore, error: (members) => void errors.push({ ...members }) },
    nowMs: 0,
    date: '',
    isDraining: false,
  };
  const writer: ClientWriter = {
    get isStarted() {
      return statuses.length > 0;
    },
    isPersistent: true,
    interim: ignore,
    head: ({ status }) => {
      if (status === unwritable) throw new TypeError('invalid header');
      statuses.push(status);
    },
    data: () => true,
    end: () => true,
  };
  const host = {
    context,
    remote: httpClient,
    routed: ignore,
    holdBody: ignore,
    progressed: ignore,
    tunnelled: ignore,
    responseEnded: ignore,
    answered: ignore,
    broken: ignore,
  };
  const exchange = new ClientExchange(request, host, writer);
  return { exchange, host, pipeline, servers, statuses, errors };
}

describe('a response that cannot be written to the client', () => {
  it('is logged with the instance that sent it', () => {
    const { exchange, servers, statuses, errors } = exchangeOf(httpRequest('/'));
    exchange.start();
    servers[0]!.response.reset('refused');
    servers[1]!.response.head({ ...httpResponse(), status: unwritable });
    assert.deepEqual(statuses, [502]);
    assert.equal(errors[0]!['instance'], servers[1]!.name);
  });

  it('is logged without an instance if the fallback server sent it', () => {
    const { exchange, servers, statuses, errors } = exchangeOf(httpRequest('/'), withFallback);
    exchange.start();
    servers[0]!.response.reset('refused');
    servers[1]!.response.reset('refused');
    assert.equal(servers[2]!.name, 'fallback');
    servers[2]!.response.head({ ...httpResponse(), status: unwritable });
    assert.deepEqual(statuses, [502]);
    assert.equal(errors[0]!['instance'], undefined);
  });
});

describe('a request whose buffered body exceeds its limit when a retry begins', () => {
  it('gets one response, even if the next instance is unreachable', (t) => {
    const request = httpRequest('/', 'Transfer-Encoding: chunked\r\n', 'POST');
    const unavailableHost = { host: 'sorry.example', mode: 'redirect' } as const;
    const { exchange, host, pipeline, servers, statuses } = exchangeOf(request, {
      unavailableHost,
    });
    t.mock.method(pipeline, 'admit', () => 4);
    exchange.start();
    // A connection passes on the bytes that it has buffered as soon as the body is no longer held.
    host.holdBody = () => exchange.requestData(Buffer.alloc(5));
    t.mock.method(host.context, 'serve', () => undefined);
    servers[0]!.response.reset('refused');
    assert.deepEqual(statuses, [413]);
  });
});
