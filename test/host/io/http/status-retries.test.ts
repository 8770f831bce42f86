import assert from 'node:assert/strict';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { discardBody } from '../../../../src/protocol/http/index.ts';
import { statusRetryLimits } from '../../../../src/proxy/http-proxy/limits.ts';
import { RetryBudget } from '../../../../src/proxy/http-proxy/retry.ts';
import { httpResponse } from '../../../support/http-journeys.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import {
  closedPort,
  exchange,
  type Instance,
  type RigOptions,
  startOrigin,
  startRig,
} from './http-rig.ts';

useIdleClock();

/** Starts the servers a, b, c and d. Each responds with its status, its name and the request's body. */
async function site(
  t: TestContext,
  statuses: readonly number[],
  options: Partial<RigOptions> = {},
) {
  const seen: string[] = [];
  const instances: Record<string, Instance> = {};
  for (const [at, status] of statuses.entries()) {
    const name = 'abcd'[at]!;
    instances[name] = await startOrigin(t, (request, response) => {
      seen.push(name);
      response.statusCode = status;
      void text(request).then((body) => response.end(`from ${name}${body}`));
    });
  }
  const rig = await startRig(t, {
    ...options,
    instances: { ...instances, ...options.instances },
    routing: { retryStatuses: [503], affinityKeys: ['room'], ...options.routing },
  });
  const send = (line = 'GET /', headers = '', body = ''): Promise<string> =>
    exchange(
      t,
      rig.port,
      `${line} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n${headers}Content-Length: ${body.length}\r\n\r\n${body}`,
    );
  return { ...rig, seen, send };
}

/** A server that responds with 503 before the call returns, as an embedded module may. */
const rejecting =
  (chunks: readonly Buffer[]): Instance =>
  (_name, _request, _envelope, response) => {
    response.head({ ...httpResponse(), status: 503, framing: { kind: 'chunked' } });
    for (const chunk of chunks) response.data(chunk);
    response.end([]);
    return discardBody;
  };

describe('A status in http.retries.statuses', () => {
  it('sends the request and its body to the next instance', async (t) => {
    const { send, counters } = await site(t, [503, 200]);
    assert.match(await send('PUT /', '', '!'), /^HTTP\/1.1 200.*\r\n\r\nfrom b!$/s);
    assert.equal(counters.get('http_retries', 'status'), 1);
  });

  it('is retried if it arrives synchronously', async (t) => {
    const { send } = await site(t, [503, 200], { instances: { a: rejecting([]) } });
    assert.match(await send('PUT /', '', '!'), /^HTTP\/1.1 200.*from b!$/s);
  });

  it('reaches the client after attemptsMax instances', async (t) => {
    const { send, seen } = await site(t, [503, 503, 503, 200]);
    assert.match(await send(), /^HTTP\/1.1 503.*\r\n\r\nfrom c$/s);
    assert.deepEqual(seen, ['a', 'b', 'c']);
  });

  const failures: Record<string, () => Instance | Promise<Instance>> = {
    'refuses the connection': closedPort,
    'has no link': () => () => undefined,
    'times out': () => (_name, _request, _envelope, response) => {
      setImmediate(() => response.reset('timeout'));
      return discardBody;
    },
  };
  for (const [failure, create] of Object.entries(failures)) {
    it(`reaches the client with its server's stamp if the next instance ${failure}`, async (t) => {
      const { send, counters } = await site(t, [503], {
        instances: { b: await create() },
        routing: { stampMode: 'always' },
      });
      assert.match(await send(), /^HTTP\/1.1 503.*BEROUTE=a\b.*from a$/s);
      assert.equal(counters.get('http_retries', 'status'), 1);
    });
  }

  const unsafe: Record<string, [string, string?, string?]> = {
    'a POST': ['POST /'],
    'a routing key': ['GET /?room=1'],
    'a session': ['GET /', 'Cookie: JSESSIONID=0123456789abcdef\r\n'],
    'a connection login': ['GET /', 'Authorization: NTLM TlRMTVNTUAAB\r\n'],
    'a large upload': ['PUT /', '', 'x'.repeat(500_000)],
  };
  for (const [kind, request] of Object.entries(unsafe)) {
    it(`is not retried for ${kind}`, async (t) => {
      const { send, seen } = await site(t, [503, 503]);
      assert.match(await send(...request), /^HTTP\/1.1 503.*from /s);
      assert.equal(seen.length, 1);
    });
  }

  it('is the only status that is retried', async (t) => {
    assert.match(await (await site(t, [500, 200])).send(), /from a$/);
    assert.match(
      await (await site(t, [503, 200], { routing: { retryStatuses: [] } })).send(),
      /from a$/,
    );
  });

  it('reaches the client if the retry budget is exhausted', async (t) => {
    const { send, counters } = await site(t, [503, 200], {
      listener: { retries: new RetryBudget(0, 0) },
    });
    assert.match(await send(), /^HTTP\/1.1 503.*from a$/s);
    assert.equal(counters.get('http_retry_budget', 'exhausted'), 1);
  });

  const large = {
    bytes: [Buffer.alloc(statusRetryLimits.bodyBytesMax + 1, '#'), Buffer.from('#')],
    chunks: Array<Buffer>(statusRetryLimits.chunksMax + 2).fill(Buffer.from('#')),
  };
  for (const [unit, chunks] of Object.entries(large)) {
    it(`reaches the client if its body has too many ${unit} to hold`, async (t) => {
      const { send, counters } = await site(t, [503, 200], { instances: { a: rejecting(chunks) } });
      assert.equal((await send()).replaceAll(/[^#]/g, ''), chunks.join(''));
      assert.equal(counters.get('http_retry_budget', 'response-size'), 1);
    });
  }
});
