import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { SourceQuota } from '../../../src/base/source-quota.ts';
import type {
  ReceivedRequest,
  RequestReceiver,
  ResponseReceiver,
} from '../../../src/protocol/http/index.ts';
import { httpLimits, httpTimeouts } from '../../../src/protocol/http/limits.ts';
import { BodyKeySearch } from '../../../src/proxy/http-proxy/exchange/body-key-search.ts';
import { ClientExchange } from '../../../src/proxy/http-proxy/exchange/client-exchange.ts';
import type {
  ClientWriter,
  ExchangeContext,
} from '../../../src/proxy/http-proxy/exchange/ports.ts';
import { RetryBudget } from '../../../src/proxy/http-proxy/retry.ts';
import type { HttpRouting } from '../../../src/proxy/http-proxy/routing.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  httpClient,
  httpRequest,
  httpResponse,
  journeyOf,
  routed,
} from '../../support/http-journeys.ts';
import { clusterView } from '../../support/pipeline-parts.ts';

const ignore = (): void => undefined;
const view = clusterView('p1', { p1: 'ready', p2: 'ready' });
const withFallback = { unavailableHost: { host: 'sorry.example:80', mode: 'proxy' } } as const;

/** A status that the client's writer cannot write. */
const unwritable = 299;

/** Creates an exchange between a recording client and servers whose responses the test writes. */
function exchangeOf(request: ReceivedRequest, routing: Partial<HttpRouting> = {}) {
  const { pipeline, counters } = journeyOf({ view, routing });
  const servers: { name: string; response: ResponseReceiver; body: Uint8Array[] }[] = [];
  const statuses: number[] = [];
  const errors: Record<string, unknown>[] = [];
  const accept = (name: string, response: ResponseReceiver): RequestReceiver => {
    const body: Uint8Array[] = [];
    servers.push({ name, response, body });
    const data = (chunk: Uint8Array): void => void body.push(chunk);
    return { data, end: ignore, reset: ignore, pause: ignore, resume: ignore };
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

describe('the delivery of a request', () => {
  it('does not retry once the client has got a 1xx response', () => {
    const { exchange, servers, statuses } = exchangeOf(httpRequest('/'));
    exchange.start();
    servers[0]!.response.head({ ...httpResponse(), status: 103 });
    servers[0]!.response.reset('refused');
    assert.deepEqual([servers.length, statuses], [1, [502]]);
  });

  it('ends the poll of a failed attempt when the next attempt or the fallback begins', (t) => {
    const { exchange, pipeline, servers } = exchangeOf(httpRequest('/'), withFallback);
    const open = new Set<object>();
    t.mock.method(pipeline, 'poll', () => {
      const poll = { ended: (): void => void open.delete(poll) };
      open.add(poll);
      return poll;
    });
    exchange.start();
    servers[0]!.response.reset('refused');
    assert.equal(open.size, 1);
    servers[1]!.response.reset('refused');
    assert.equal(open.size, 0);
  });

  it('keeps a response that has begun, even if its server is reported down', (t) => {
    const { exchange, host, pipeline, servers } = exchangeOf(httpRequest('/'));
    t.mock.method(pipeline, 'isStranded', () => true);
    const broken = t.mock.method(host, 'broken');
    exchange.start();
    servers[0]!.response.head(httpResponse());
    exchange.sweep();
    assert.equal(broken.mock.callCount(), 0);
  });

  it('repeats an attempt while the link is in doubt, and stops waiting when the client leaves', (t) => {
    const { exchange, pipeline, servers } = exchangeOf(httpRequest('/'));
    const route = { ...routed(pipeline, '/'), isBound: true };
    t.mock.method(pipeline, 'decide', () => route);
    const linkWaits = { reset: () => 'stay', cancel: t.mock.fn() };
    t.mock.getter(pipeline, 'linkWaits', () => linkWaits);
    exchange.start();
    servers[0]!.response.reset('refused');
    assert.equal(servers[1]!.name, servers[0]!.name);
    exchange.abort();
    assert.equal(linkWaits.cancel.mock.callCount(), 1);
  });
});

describe('a deferred routing decision', () => {
  it('fails with 503 if it keeps asking, and reports to the pipeline that it has asked', (t) => {
    const { exchange, host, pipeline, statuses } = exchangeOf(httpRequest('/'));
    const asking = {
      kind: 'asking',
      question: digestOf('id'),
      client: httpClient.address,
    } as const;
    const decide = t.mock.method(pipeline, 'decide', () => asking);
    t.mock.method(
      host.context,
      'whenIssuerAsked',
      (_id: string, _client: string, done: () => void) => done(),
    );
    exchange.start();
    assert.deepEqual(statuses, [503]);
    assert.deepEqual(
      decide.mock.calls.map((call) => call.arguments[2] === true),
      [false, ...Array<boolean>(httpLimits.pendingRoundsMax).fill(true)],
    );
  });

  it('sends the searched body and its rest to the server, and frees its memory at the response', (t) => {
    const request = httpRequest('/', 'Transfer-Encoding: chunked\r\n', 'POST');
    const { exchange, pipeline, servers } = exchangeOf(request);
    const memory = new SourceQuota(Infinity);
    const parts = {
      member: 'id',
      memory,
      client: httpClient.address,
      counters: new Counters(),
      mayWait: true,
    };
    t.mock.method(pipeline, 'decide', () => new BodyKeySearch(request, parts), { times: 1 });
    const chunks = [`{"a":"${'x'.repeat(httpLimits.replayBytesMax)}",`, '"id":"room",', '"b":1}'];
    exchange.start();
    for (const chunk of chunks) exchange.requestData(Buffer.from(chunk));
    exchange.requestEnd([]);
    assert.equal(Buffer.concat(servers[0]!.body).toString(), chunks.join(''));
    assert.ok(memory.bytes > 0);
    servers[0]!.response.head(httpResponse());
    assert.equal(memory.bytes, 0);
  });
});
