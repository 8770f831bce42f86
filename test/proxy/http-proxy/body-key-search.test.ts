import assert from 'node:assert/strict';
import { it } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import { Counters } from '../../../src/base/counters.ts';
import { SourceQuota } from '../../../src/base/source-quota.ts';
import { BodyKeySearch } from '../../../src/proxy/http-proxy/exchange/body-key-search.ts';
import { bodyKeyLimits } from '../../../src/proxy/http-proxy/limits.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { httpClient, httpRequest, journeyOf, viewWithRoutes } from '../../support/http-journeys.ts';

function search(
  body: string | Buffer,
  { step = 4_096, headers = '', memory = new SourceQuota(Infinity) } = {},
) {
  const bytes = Buffer.from(body);
  const parts = { member: 'a.id', memory, client: '192.0.2.1', counters: new Counters() };
  const running = new BodyKeySearch(httpRequest('/', headers), parts);
  let at = 0;
  while (at < bytes.length && running.add(bytes.subarray(at, (at += step))));
  const result = running.finish();
  running.release();
  assert.ok(result.body.equals(bytes.subarray(0, at)));
  assert.equal(memory.bytes, 0);
  return result.limit ?? result.request.bodyKey;
}

it('finds the key behind any JSON, however the body is divided', async () => {
  await fc.assert(
    fc.property(
      fc.jsonValue(),
      fc.string({ unit: 'grapheme' }),
      fc.integer({ min: 1, max: 40 }),
      (data, id, step) => {
        assert.equal(
          search(JSON.stringify({ data, id: 'other', a: { data, id } }, null, step % 3), { step }),
          id,
        );
      },
    ),
  );
});

it('takes the first value of an array, an integer, and a compressed or marked body', () => {
  assert.equal(search('{"a":[{"id":7},{"id":8}]}'), '7');
  assert.equal(search('\ufeff{"a":{"id":"x"}}', { step: 1 }), 'x');
  assert.equal(
    search(gzipSync('{"a":{"id":"x"}}'), { step: 3, headers: 'Content-Encoding: gzip\r\n' }),
    'x',
  );
});

it('takes the start of a long value, wherever an escape is cut', () => {
  for (let shift = 0; shift < 6; shift++)
    assert.match(
      search(`{"a":{"id":"${'x'.repeat(shift)}${'\\u00e9'.repeat(2_000)}"}}`)!,
      /^x*é{600,}$/u,
    );
});

it('finds no key in other bodies', () => {
  for (const body of ['', 'id=1', '{"a":{"id":null}}', '{"a":{"id":"x', '{"a":{"id":"\\x"}}'])
    assert.equal(search(body), '');
});

it('ends at its limits', () => {
  const behind = (bytes: number) => JSON.stringify({ data: 'x'.repeat(bytes), a: { id: 'x' } });
  assert.equal(search(behind(bodyKeyLimits.bytesMax - 30)), 'x');
  assert.equal(search(behind(bodyKeyLimits.bytesMax)), 'size');
  assert.equal(
    search(gzipSync(behind(bodyKeyLimits.bytesMax)), { headers: 'Content-Encoding: gzip\r\n' }),
    'size',
  );
  const memory = new SourceQuota(Infinity, 0);
  assert.deepEqual(
    [60_000, 200_000].map((bytes) => search(behind(bytes), { memory })),
    ['x', 'memory'],
  );
});

it('routes a session ID in the body to its issuer', () => {
  const routing = {
    affinityKeys: ['sid'],
    contextRoots: [{ path: '/', kind: 'web', jsonKey: 'a.sid' }],
  } as const;
  for (const issuer of ['p1', 'p2']) {
    const { pipeline } = journeyOf({
      view: viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''] }),
      routing,
    });
    pipeline.issuedIds.learn(digestOf('abc'), issuer);
    const route = pipeline.decide({ ...httpRequest('/x'), bodyKey: 'abc' }, httpClient);
    assert.ok(route.kind === 'route');
    assert.deepEqual([route.candidates[0], route.head.target], [issuer, '/x']);
  }
});
