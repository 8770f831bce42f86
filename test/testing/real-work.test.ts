import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import crypto from 'node:crypto';
import dgram from 'node:dgram';
import { on, once } from 'node:events';
import fs from 'node:fs';
import http from 'node:http';
import http2 from 'node:http2';
import net from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { scheduler, setInterval as ticks } from 'node:timers/promises';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import zlib from 'node:zlib';
import { simulate } from '../../src/testing/index.ts';
import { realWorkLimits } from '../../src/testing/real-work/pending.ts';

const scrypt = () => promisify(crypto.scrypt)('a', 'b', 16);
const largeFile = new URL('../../docs/config.schema.json', import.meta.url);
const bytes = crypto.randomBytes(200_000);

async function listen(t: TestContext, server: net.Server): Promise<number> {
  const sockets: net.Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return (server.address() as net.AddressInfo).port;
}

/** Runs the work twice in a handler, and returns the virtual time that it took. */
async function virtualMsOf(t: TestContext, work: () => Promise<unknown>): Promise<number> {
  const warn = t.mock.method(console, 'warn');
  const fetch = async () => {
    const beganMs = Date.now();
    await work();
    await work();
    return Response.json(Date.now() - beganMs);
  };
  const cluster = await simulate(() => ({ fetch }), { peers: 1 });
  const tookMs = (await (await cluster.fetch('/')).json()) as number;
  assert.equal(warn.mock.callCount(), 0);
  return tookMs;
}

function shortenReplyLimit(t: TestContext): void {
  const { replyMsMax } = realWorkLimits;
  realWorkLimits.replyMsMax = 50;
  t.after(() => Object.assign(realWorkLimits, { replyMsMax }));
}

describe('virtual time stands still during', () => {
  const works: Record<string, () => Promise<unknown>> = {
    scrypt,
    pbkdf2: () => promisify(crypto.pbkdf2)('a', 'b', 10_000, 16, 'sha256'),
    randomBytes: () => promisify(crypto.randomBytes)(16),
    generateKeyPair: () => promisify(crypto.generateKeyPair)('ed25519', undefined),
    'crypto.subtle': () => crypto.subtle.digest('SHA-256', bytes),
    gzip: () => promisify(zlib.gzip)(bytes),
    brotli: () => promisify(zlib.brotliCompress)(bytes.subarray(0, 1_000)),
    CompressionStream: () =>
      buffer(new Blob([bytes]).stream().pipeThrough(new CompressionStream('gzip'))),
    'a file stream': () => buffer(fs.createReadStream(largeFile).pipe(zlib.createGzip())),
    'a stream in memory': () => buffer(Readable.from([bytes, bytes, bytes])),
    'a directory listing': () => fs.promises.readdir('.'),
    'a Blob of a file': async () => (await fs.openAsBlob(largeFile)).text(),
    FormData: () => {
      const form = new FormData();
      form.set('file', new Blob([bytes]));
      return new Response(form).arrayBuffer();
    },
    'an import': () => import(`./keyed-site.ts?${crypto.randomUUID()}`),
    WebAssembly: () =>
      (
        Reflect.get(globalThis, 'WebAssembly') as { compile(code: Buffer): Promise<unknown> }
      ).compile(Buffer.from('0061736d01000000', 'hex')),
    'a child process with input': () => {
      const run = promisify(execFile)('cat');
      run.child.stdin!.end('a');
      return run;
    },
    'a child process': () => promisify(execFile)('sleep', ['0.05']),
  };
  for (const [name, work] of Object.entries(works))
    it(name, async (t) => assert.equal(await virtualMsOf(t, work), 0));

  it('requests to a slow mock server', async (t) => {
    const server = http.createServer((_request, response) => {
      response.write('a');
      setTimeout(() => response.end('b'), 60);
    });
    const url = `http://127.0.0.1:${await listen(t, server)}`;
    const post = async () => (await fetch(url, { method: 'POST', body: 'c' })).text();
    const get = async () => buffer(((await once(http.get(url), 'response')) as [Readable])[0]);
    // The client calls setImmediate, which takes a virtual millisecond.
    assert.ok((await virtualMsOf(t, post)) < 10);
    assert.equal(await virtualMsOf(t, get), 0);
  });

  it('requests over HTTP/2', async (t) => {
    const server = http2.createServer((_request, response) => {
      response.write('a');
      setTimeout(() => response.end('b'), 60);
    });
    const session = http2.connect(`http://127.0.0.1:${await listen(t, server)}`);
    t.after(() => {
      session.destroy();
    });
    session.on('error', () => undefined);
    const get = async () => {
      assert.equal(String(await buffer(session.request())), 'ab');
    };
    assert.ok((await virtualMsOf(t, get)) < 10);
  });

  it('queries on a connection that the test has opened', async (t) => {
    const server = net.createServer((it) =>
      it.on('data', () => setTimeout(() => it.write('r'), 60)),
    );
    const socket = net.connect(await listen(t, server), '127.0.0.1');
    assert.equal(await virtualMsOf(t, () => (socket.write('q'), once(socket, 'data'))), 0);
  });

  const queries = { simple: 'Q\0\0\0\x06;\0', extended: 'S\0\0\0\x04' };
  for (const [kind, query] of Object.entries(queries))
    it(`a pause in the reply of PostgreSQL to a query of the ${kind} protocol`, async (t) => {
      const server = net.createServer((it) =>
        it.on('data', () => {
          it.write('a notice, and then Z\0');
          setTimeout(() => it.write('\0\0\x05I'), 100);
        }),
      );
      const socket = net.connect(await listen(t, server), '127.0.0.1');
      const work = async () => {
        socket.write(Buffer.from(query));
        for await (const [chunk] of on(socket, 'data')) if (String(chunk).endsWith('I')) return;
      };
      assert.equal(await virtualMsOf(t, work), 0);
    });

  it("a request after the client's idle connection has expired", async (t) => {
    const url = `http://127.0.0.1:${await listen(
      t,
      http.createServer((_, it) => it.end()),
    )}`;
    const tookMs: number[] = [];
    const call = async () => {
      const beganMs = Date.now();
      await (await fetch(url)).text();
      tookMs.push(Date.now() - beganMs);
    };
    const module = () => (setInterval(() => void call(), 10_000), {});
    await (await simulate(module, { peers: 1 })).run(35_000);
    assert.ok(tookMs.length >= 3 && Math.max(...tookMs) < 10, tookMs.join());
  });

  it('the start, timers, alarms and the lookup of a password', async () => {
    const tookMs: Record<string, number> = {};
    const measure = async (name: string) => {
      const beganMs = Date.now();
      await scrypt();
      tookMs[name] = Date.now() - beganMs;
      return 'secret';
    };
    const cluster = await simulate(async () => {
      await measure('start');
      setTimeout(() => void measure('timer'), 500);
      return {
        async alarm() {
          await measure('alarm');
        },
        async sip(request) {
          const password = () => measure('password');
          if ((await request.authenticate({ realm: 'example.com', password })) === undefined)
            return;
          request.session.setAlarm('soon', Date.now() + 100);
          request.respond({ status: 200 });
        },
      };
    });
    const ann = cluster.phone('sip:ann@example.com');
    ann.credentials = { user: 'ann', password: 'secret' };
    assert.equal((await ann.register()).status, 200);
    await cluster.run(1_000);
    assert.deepEqual(tookMs, { start: 0, timer: 0, alarm: 0, password: 0 });
  });
});

describe('virtual time does not wait for', () => {
  it('idle sockets, servers, watchers and streams, or work that has failed', async (t) => {
    const port = await listen(t, net.createServer());
    const work = async () => {
      const server = net.createServer().listen(0, '127.0.0.1');
      const [watcher, gzip] = [fs.watch(largeFile), zlib.createGzip()];
      t.after(() => {
        server.close();
        watcher.close();
        gzip.destroy();
      });
      gzip.write('a');
      crypto.randomBytes(1);
      await assert.rejects(fs.promises.readFile('/missing'));
      await assert.rejects(promisify(zlib.gunzip)(bytes));
      await once(net.connect(port, '127.0.0.1'), 'connect');
    };
    assert.equal(await virtualMsOf(t, work), 0);
  });

  for (const creator of ['test', 'module'])
    it(`a worker that the ${creator} has started, which the error names`, async (t) => {
      const warn = t.mock.method(console, 'warn', () => undefined);
      const start = () => {
        const worker = new Worker('setInterval(() => {}, 1_000)', { eval: true });
        t.after(() => worker.terminate());
        return worker;
      };
      const shared = creator === 'test' ? start() : undefined;
      async function fetch() {
        shared?.postMessage('job');
        await once(shared ?? start(), 'message');
        return new Response();
      }
      const cluster = await simulate(() => ({ fetch }), { peers: 1 });
      for (const method of ['POST', 'PUT'])
        await assert.rejects(cluster.fetch('/', { method }), /could not wait for a worker thread$/);
      assert.equal(warn.mock.callCount(), 1);
    });

  it('the timers of node:timers/promises, which are virtual', async (t) => {
    assert.equal(await virtualMsOf(t, () => scheduler.wait(500)), 1_000);
    assert.equal(await virtualMsOf(t, () => ticks(700).next()), 1_400);
  });

  it('a reply over UDP, which the error names', async (t) => {
    t.mock.method(console, 'warn', () => undefined);
    const [server, client] = [dgram.createSocket('udp4'), dgram.createSocket('udp4')];
    t.after(() => [server.close(), client.close()]);
    await once(server.bind(0, '127.0.0.1'), 'listening');
    async function fetch() {
      client.send('q', server.address().port, '127.0.0.1');
      await once(client, 'message');
      return new Response();
    }
    const cluster = await simulate(() => ({ fetch }), { peers: 1 });
    await assert.rejects(cluster.fetch('/', { method: 'POST' }), /a reply to a UDP datagram$/);
  });

  it('a server that never replies, which the error names', async (t) => {
    shortenReplyLimit(t);
    const warn = t.mock.method(console, 'warn', () => undefined);
    const port = await listen(t, net.createServer());
    const socket = net.connect(port, '127.0.0.1');
    await once(socket, 'connect');
    const fetch = async () => (socket.write('q'), await once(socket, 'data'), new Response());
    const cluster = await simulate(() => ({ fetch }), { peers: 1 });
    const name = new RegExp(`for a reply on the connection to 127.0.0.1:${port}`);
    await assert.rejects(cluster.fetch('/', { method: 'POST' }), name);
    await cluster.fetch('/', { method: 'POST' }).catch(() => undefined);
    assert.equal(warn.mock.callCount(), 1);
    assert.match(String(warn.mock.calls[0]!.arguments[0]), name);
  });
});
