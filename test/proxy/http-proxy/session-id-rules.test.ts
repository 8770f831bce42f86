import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { describe, it } from 'node:test';
import { brotliCompressSync, deflateSync, gzipSync, zstdCompressSync } from 'node:zlib';
import * as fc from 'fast-check';
import { sessionIdErrors } from '../../../src/host/config/sections/http-session-ids.ts';
import { HeaderBlock, type HeaderList } from '../../../src/protocol/http/index.ts';
import { httpLimits } from '../../../src/protocol/http/limits.ts';
import { JsonScanner } from '../../../src/proxy/http-proxy/issuers/json-scanner.ts';
import { pathRedactor } from '../../../src/proxy/http-proxy/issuers/id-rules.ts';
import { IssuerTable } from '../../../src/proxy/http-proxy/issuers/issuer-table.ts';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import {
  httpClient,
  httpRequest,
  httpResponse,
  journeyOf,
  routed,
  stampLine,
  stampsOf,
  viewWithRoutes,
  type JourneyRig,
} from '../../support/http-journeys.ts';

const sessionIds = [
  {
    response: { header: 'Location', match: '/files/([^/?]+)' },
    request: { path: '^/files/([^/?]+)' },
  },
  { response: { json: 'connectionToken' }, request: { parameter: 'id' } },
];
const view = viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''], p3: ['ready', ''] });
const rig = (): JourneyRig => journeyOf({ view, routing: { sessionIds } });

/** Returns a peer that has forwarded this response of instance p3. */
function after(
  headers: HeaderList,
  body: Buffer = Buffer.alloc(0),
  chunkBytes = 65_536,
): JourneyRig {
  const peer = rig();
  const head = { ...httpResponse(), headers: HeaderBlock.of(headers) };
  for (const reader of peer.pipeline.issuedIds.readers('p3', httpRequest('/'), head) ?? []) {
    for (let at = 0; at < body.length; at += chunkBytes)
      reader.piece(body.subarray(at, at + chunkBytes));
    reader.end();
  }
  return peer;
}

function issuerFor({ pipeline }: JourneyRig, target: string, headers = ''): string | undefined {
  const decision = pipeline.decide(httpRequest(target, headers), httpClient, true);
  assert.ok(decision.kind === 'route');
  return decision.home?.by === 'issuer' ? decision.candidates[0] : undefined;
}

describe('http.sessionIds', () => {
  it('follows Mcp-Session-Id without an entry, and leaves the stamp of another session alone', () => {
    const { pipeline } = after([['mcp-session-id', 'a.b']]);
    const route = routed(pipeline, '/', `Mcp-Session-Id: a.b\r\n${stampLine(digestOf('x'), 'p2')}`);
    assert.equal(route.candidates[0], 'p3');
    assert.deepEqual(stampsOf(pipeline, route, 'p3'), []);
  });

  it('follows an ID in the path, and only there', () => {
    const peer = after([['Location', 'https://example.org/files/a%2Bb?x=1']]);
    assert.equal(issuerFor(peer, '/files/a+b?y=2'), 'p3');
    assert.equal(issuerFor(peer, '/?id=a%2Bb'), undefined);
  });

  it('queries the peers for an unknown ID, and then hashes it', () => {
    const request = httpRequest('/hub?id=7');
    const { pipeline, counters } = rig();
    assert.equal(pipeline.decide(request, httpClient).kind, 'asking');
    pipeline.decide(request, httpClient, true);
    assert.equal(counters.get('http_routed', 'session-id'), 1);
  });

  it('does not learn an ID that an error response echoes', () => {
    const peer = rig();
    const head = {
      ...httpResponse(),
      status: 404,
      headers: HeaderBlock.of([['Mcp-Session-Id', 'a']]),
    };
    peer.pipeline.issuedIds.readers('p2', httpRequest('/', 'Mcp-Session-Id: a\r\n'), head);
    assert.equal(issuerFor(peer, '/', 'Mcp-Session-Id: a\r\n'), undefined);
  });

  const codings = {
    identity: (bytes: Buffer): Buffer => bytes,
    gzip: gzipSync,
    deflate: deflateSync,
    br: brotliCompressSync,
    zstd: zstdCompressSync,
  };
  for (const [coding, encode] of Object.entries(codings)) {
    it(`finds a JSON member at the end of a chunked body with the coding ${coding}`, () => {
      const json = JSON.stringify({
        pad: randomBytes(20_000).toString('hex'),
        connectionToken: 'a/b',
      });
      const peer = after([['Content-Encoding', coding]], encode(Buffer.from(json)), 700);
      assert.equal(issuerFor(peer, '/hub?id=a%2Fb'), 'p3');
    });
  }

  it('searches only the start of an oversized body, and counts a miss', () => {
    const pad = 'x'.repeat(httpLimits.issuedIdJsonBytesMax);
    const gzipped = (value: object): JourneyRig =>
      after([['Content-Encoding', 'gzip']], gzipSync(JSON.stringify(value)));
    assert.equal(issuerFor(gzipped({ connectionToken: 'a', pad }), '/?id=a'), 'p3');
    const late = { pad, connectionToken: 'a' };
    for (const peer of [gzipped(late), after([], Buffer.from(JSON.stringify(late)))]) {
      assert.equal(issuerFor(peer, '/?id=a'), undefined);
      assert.equal(peer.counters.get('http_overlooked', 'response-body'), 1);
    }
  });

  it('ignores and counts an oversized ID', () => {
    const id = 'x'.repeat(httpLimits.issuedIdCharactersMax + 1);
    assert.equal(after([['Mcp-Session-Id', id]]).counters.get('http_overlooked', 'session-id'), 1);
  });

  it('finds exactly the named members, wherever the chunks end', async () => {
    const ids = fc.array(
      fc.oneof(fc.string({ minLength: 1, unit: 'grapheme' }), fc.constant('\\"\\'), fc.nat()),
    );
    await fc.assert(
      fc.property(ids, fc.jsonValue(), fc.integer({ min: 1, max: 9 }), (values, noise, size) => {
        const data = values.map((id) => ({ i: 'no', other: { id: 'no', noise }, id, idle: 1 }));
        const bytes = Buffer.from(JSON.stringify({ id: 'no', noise, data }, null, size % 2));
        const found: string[] = [];
        const scanner = new JsonScanner('data.id', (id) => found.push(id));
        for (let at = 0; at < bytes.length; at += size) scanner.scan(bytes.subarray(at, at + size));
        assert.deepEqual(found, values.map(String));
      }),
    );
  });

  it('removes IDs from traced paths', () => {
    assert.equal(pathRedactor(sessionIds)?.('/files/secret/part'), '/files/*/part');
  });

  it('rejects ambiguous entries and unusable expressions', () => {
    assert.deepEqual(sessionIdErrors(sessionIds), []);
    const errors = sessionIdErrors([
      { response: { header: 'A', json: 'a', match: '(a)\\1' }, request: { path: '/files/' } },
      { response: { json: 'a', match: '(a{1000}b{1000}c{1000})' }, request: {} },
    ]);
    assert.deepEqual(
      errors.map(({ path }) => path.slice(2).join('.')),
      ['0.response', '0.response.match', '0.request.path', '1.request', '1.response.match'],
    );
  });
});

describe('the table of issuers', () => {
  it('keeps a used ID during a flood of unused ones', () => {
    const table = new IssuerTable(4);
    table.store({ digest: 'idle', instance: 'p1', isUsed: true });
    for (let at = 0; at < 20; at++) table.store({ digest: `${at}`, instance: 'p2', isUsed: false });
    assert.deepEqual([table.issuerOf('idle'), table.issuerOf('0')], ['p1', undefined]);
  });
});
