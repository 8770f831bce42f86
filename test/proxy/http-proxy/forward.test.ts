import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Counters } from '../../../src/base/counters.ts';
import { type ReceivedRequest, serializeRequestHead } from '../../../src/protocol/http/index.ts';
import { forwardHead, type HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import { httpClient, httpRequest } from '../../support/http-journeys.ts';

const tools = { counters: new Counters(), routing: { trustedProxies: ['192.0.2.0/24'] } };

it('forwards the same headers with and without the cache of a connection', () => {
  const caching: HttpRemote = { ...httpClient, cachedHeaders: { last: undefined } };
  const plain = httpRequest('/');
  const variants: readonly (readonly [ReceivedRequest, viaName: string])[] = [
    [plain, 'sailring'],
    [plain, ''],
    [{ ...plain, version: '1.0' }, 'sailring'],
    [{ ...plain, host: 'other.example' }, 'sailring'],
    [httpRequest('/', 'TE: trailers\r\n'), 'sailring'],
  ];
  for (const [request, viaName] of variants) {
    forwardHead(plain, caching, 'sailring', tools);
    assert.equal(
      serializeRequestHead(forwardHead(request, caching, viaName, tools)),
      serializeRequestHead(forwardHead(request, httpClient, viaName, tools)),
    );
  }
});

it('forwards X-Real-IP only from a trusted proxy whose other headers do not contradict it', () => {
  const [own, forged] = ['X-Real-IP: 198.51.100.1', 'X-Real-IP: 203.0.113.6'];
  for (const [isTrusted, expected, ...lines] of [
    [false, [], own, 'X-Forwarded-For: 198.51.100.1'],
    [true, ['198.51.100.1'], own],
    [true, ['198.51.100.1'], forged, own],
    [true, ['198.51.100.1'], own, 'X-Forwarded-For: 203.0.113.6, 198.51.100.1:4711, 192.0.2.9'],
    [true, ['2001:DB8::1'], 'X-Real-IP: 2001:DB8::1', 'Forwarded: for="[2001:db8:0::1]"'],
    [true, [], forged, 'X-Forwarded-For: 203.0.113.6, 198.51.100.1'],
    [true, [], 'X-Real-IP: forged', 'X-Forwarded-For: unknown'],
    [true, [], 'X_Real_IP: 203.0.113.6'],
  ] as const) {
    const request = httpRequest('/', `${lines.join('\r\n')}\r\n`);
    const { headers } = forwardHead(request, { ...httpClient, isTrusted }, '', tools);
    assert.deepEqual(
      [...headers.all('x-real-ip'), ...headers.all('x_real_ip')],
      expected,
      lines.join(),
    );
  }
});
