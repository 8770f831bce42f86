import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { it } from 'node:test';
import { brotliCompressSync, deflateSync, gunzipSync, gzipSync, zstdCompressSync } from 'node:zlib';
import { startPeerProcess } from '../support/peers.ts';

const text = 'a line of text\n'.repeat(20_000);

const bodies: Readonly<Record<string, Buffer>> = {
  '': Buffer.from(text),
  gzip: gzipSync(text),
  deflate: deflateSync(text),
  zstd: zstdCompressSync(text),
  'gzip, br': brotliCompressSync(gzipSync(text)),
  'gzip, unknown': gzipSync(text),
};

const moduleOf = (port: number): string => `
import { gzipSync } from 'node:zlib';
import { Hono } from '${import.meta.resolve('hono')}';
import { compress } from '${import.meta.resolve('hono/compress')}';
import { cors } from '${import.meta.resolve('hono/cors')}';
const upstream = ({ req }) => fetch('http://127.0.0.1:${port}/' + new URL(req.url).search, { method: req.raw.method });
const changed = (change) => async (c) => change(await upstream(c));
const longer = () => new TransformStream({ flush: (output) => output.enqueue(Buffer.from('!')) });
export const createApplication = (context) => new Hono()
  .get('/same', upstream)
  .get('/cors', cors(), upstream)
  .get('/copy', changed((it) => new Response(it.body, it)))
  .get('/clone', changed((it) => it.clone()))
  .get('/read', changed(async (it) => new Response(await it.text(), it)))
  .get('/piped', changed((it) => new Response(it.body.pipeThrough(longer()), it)))
  .get('/piped-clone', changed((it) => new Response(it.body.pipeThrough(longer()), it).clone()))
  .get('/pumped', changed((it, pipe = longer()) => (it.body.pipeTo(pipe.writable), new Response(pipe.readable, it))))
  .get('/compressed', compress(), upstream)
  .get('/stored', changed(async (it) => new Response(gzipSync(await it.text()), { headers: { 'Content-Encoding': 'gzip' } })))
  .get('/inner', (c) => context.fetch('other', '/stored' + new URL(c.req.url).search));`;

it("a response of the global fetch keeps only the headers that fit the module's body", async (t) => {
  const server = createServer(({ url = '' }, response) => {
    const query = new URLSearchParams(url.slice(1));
    const coding = query.get('coding')!;
    const body = bodies[coding]!;
    const headers = { 'content-type': 'text/plain', 'content-length': body.length };
    const encoding = coding === '' ? {} : { 'content-encoding': coding };
    response.writeHead(Number(query.get('status')), { ...headers, ...encoding }).end(body);
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const folder = await mkdtemp(join(tmpdir(), 'sailring-module-bodies-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const module = join(folder, 'module.mjs');
  await writeFile(module, moduleOf((server.address() as AddressInfo).port));
  const peer = await startPeerProcess(t, 'peer-1', {
    application: { kind: 'embedded', module, store: 'memory' },
    http: { listeners: [{ address: '127.0.0.1', port: 0 }] },
  });
  const ask = async (path: string, coding: string, method = 'GET', status = '200') => {
    const url = `http://${peer.http}${path}?${new URLSearchParams({ coding, status }).toString()}`;
    const sent = request(url, { method, agent: false, headers: { 'Accept-Encoding': 'gzip' } });
    const [response] = (await once(sent.end(), 'response')) as [IncomingMessage];
    assert.equal(String(response.statusCode), status, url);
    const { 'content-encoding': encoding, 'content-length': length } = response.headers;
    return { encoding, length, body: await buffer(response) };
  };

  for (const coding of ['', 'gzip', 'deflate', 'zstd', 'gzip, br']) {
    for (const path of [
      '/same',
      '/cors',
      '/copy',
      '/clone',
      '/read',
      '/piped',
      '/piped-clone',
      '/pumped',
    ]) {
      const { encoding, body } = await ask(path, coding);
      const expected = path.startsWith('/p') ? `${text}!` : text;
      assert.ok(encoding === undefined && String(body) === expected, `${path} ${coding}`);
    }
    for (const path of ['/compressed', '/stored', '/inner']) {
      const { encoding, body } = await ask(path, coding);
      assert.ok(encoding === 'gzip' && String(gunzipSync(body)) === text, `${path} ${coding}`);
    }
  }
  const bodiless = { encoding: undefined, length: undefined, body: Buffer.alloc(0) };
  assert.deepEqual(await ask('/copy', 'gzip', 'HEAD'), bodiless);
  assert.deepEqual(await ask('/copy', 'gzip', 'GET', '304'), bodiless);
  assert.equal(String((await ask('/copy', 'gzip', 'GET', '206')).body), text);
  assert.equal((await ask('/copy', '', 'GET', '206')).length, String(text.length));
  assert.equal((await ask('/copy', '', 'HEAD')).length, String(text.length));
  const { encoding, body } = await ask('/copy', 'gzip, unknown');
  assert.deepEqual([encoding, body], ['gzip, unknown', bodies['gzip, unknown']]);
});
