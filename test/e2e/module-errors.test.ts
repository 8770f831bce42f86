import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { applicationLimits } from '../../src/sessions/module/limits.ts';
import { firstLine, stopAfter } from '../support/cluster.ts';
import type { PeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

const main = fileURLToPath(new URL('../../src/main.ts', import.meta.url));
const anyPort = { address: '127.0.0.1', port: 0 };

const faultyModule = `
import { EventEmitter } from 'node:events';
import { readFile } from 'node:fs';
const fail = (text) => { throw new Error(text); };
const mistakes = {
  '/rejection': () => void Promise.reject(new Error('rejection failed')),
  '/timer': () => void setTimeout(() => fail('timer failed')),
  '/emitter': () => readFile('.', () => new EventEmitter().emit('error', new Error('emitter failed'))),
  '/unprintable': () => void Promise.reject(Object.create(null)),
  '/late': async () => {
    const late = Promise.reject(new Error('late failed'));
    await new Promise((resolve) => setImmediate(resolve));
    await late.catch(() => {});
  },
  '/flood': () => { for (let i = 0; i < 500; i++) Promise.reject(new Error('flood failed')); },
};
export const createApplication = () => ({
  async http({ target }) {
    await mistakes[target]?.();
    return { status: 200 };
  },
});`;

interface Started {
  readonly child: ChildProcess;
  readonly peer: PeerProcess;
  readonly log: () => string;
}

/** Starts a peer in a folder that holds `code.mjs`, and collects its log. */
async function start(
  t: TestContext,
  code: string,
  config: Readonly<Record<string, unknown>>,
  nodeOptions: readonly string[] = [],
): Promise<Started> {
  const cwd = await mkdtemp(join(tmpdir(), 'sailring-module-errors-'));
  t.after(() => rm(cwd, { recursive: true, force: true }));
  const complete = {
    name: 'peer-1',
    gossip: { listen: anyPort },
    link: { listen: anyPort },
    stamps: { keys: [{ id: 'test', secret: 'a secret of the tests alone' }] },
    http: { listeners: [anyPort] },
    admin: { listen: anyPort },
    drainTimeoutMs: 0,
    ...config,
  };
  await writeFile(join(cwd, 'code.mjs'), code);
  await writeFile(join(cwd, 'peer.yaml'), JSON.stringify(complete));
  const args = [...nodeOptions, main, 'start', '-c', 'peer.yaml', '--json'];
  const child = spawn(process.execPath, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  stopAfter(t, child);
  let log = '';
  child.stderr.on('data', (chunk: Buffer) => (log += chunk.toString()));
  const line = await firstLine(child);
  assert.ok(line !== undefined, log);
  return { child, peer: JSON.parse(line) as PeerProcess, log: () => log };
}

/** Starts an HTTP server and returns the configuration of an application that is not a module. */
async function upstream(t: TestContext): Promise<unknown> {
  const server = createServer((_request, response) => response.end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.after(() => server.close());
  const { port } = server.address() as AddressInfo;
  return { kind: 'upstream', http: { host: '127.0.0.1', port } };
}

async function counted({ admin }: PeerProcess, name: string, reason: string): Promise<number> {
  const metrics = await (await fetch(`http://${admin}/metrics`)).text();
  const series = new RegExp(`^sailring_${name}_total\\{.*reason="${reason}".*\\} (\\d+)$`, 'm');
  return Number(series.exec(metrics)?.[1] ?? 0);
}

async function statusOf({ http }: PeerProcess, path: string): Promise<number> {
  const response = await fetch(`http://${http}${path}`);
  await response.arrayBuffer();
  return response.status;
}

describe('an error that nothing catches', () => {
  const embedded = { application: { kind: 'embedded', module: 'code.mjs', store: 'memory' } };

  it('is logged and counted when a module causes it, and the peer keeps serving', async (t) => {
    const { peer, log } = await start(t, faultyModule, embedded);
    for (const [path, reason, count, text] of [
      ['/rejection', 'unhandled-rejection', 1, 'rejection failed'],
      ['/late', 'unhandled-rejection', 2, 'late failed'],
      ['/unprintable', 'unhandled-rejection', 3, 'cannot be printed'],
      ['/timer', 'uncaught-exception', 1, 'timer failed'],
      ['/emitter', 'uncaught-exception', 2, 'emitter failed'],
    ] as const) {
      assert.equal(await statusOf(peer, path), 200);
      await asked(async () => (await counted(peer, 'module_errors', reason)) === count);
      await asked(() => log().includes(text));
    }
    assert.equal(await statusOf(peer, '/'), 200);
    assert.match(log(), /timer failed.*code\.mjs:\d+/);
    for (const name of ['rejection', 'timer', 'emitter'])
      assert.match(log(), new RegExp(`"method":"GET","path":"/${name}","msg":.*${name} failed`));
    await asked(async () => {
      const response = await fetch(`http://${peer.admin}/overview`);
      const { summary } = (await response.json()) as { summary: string };
      return summary.endsWith('module had errors at peer-1 in the last 2 min: 5 uncaught');
    });
    assert.doesNotMatch(log(), /PromiseRejectionHandledWarning/);
  });

  it('is counted every time, but logged at a limited rate', async (t) => {
    const { child, peer, log } = await start(t, faultyModule, embedded);
    const { errorLogLinesMax } = applicationLimits;
    await statusOf(peer, '/flood');
    assert.equal(await counted(peer, 'module_errors', 'unhandled-rejection'), 500);
    assert.equal(await counted(peer, 'module_log_drops', 'rate-limit'), 500 - errorLogLinesMax);
    child.kill('SIGTERM');
    assert.deepEqual(await once(child, 'close'), [0, null]);
    assert.equal(log().match(/flood failed/g)?.length, errorLogLinesMax);
  });

  it('does not end a peer with a rule plug-in', async (t) => {
    const plugin = `export async function httpKey() { throw new Error('plug-in failed'); }`;
    const config = { application: await upstream(t), rules: { file: 'code.mjs' } };
    const { peer, log } = await start(t, plugin, config);
    await statusOf(peer, '/');
    await asked(async () => (await counted(peer, 'module_errors', 'unhandled-rejection')) > 0);
    await asked(() => log().includes('Error: plug-in failed'));
  });

  it('ends a peer that runs neither a module nor a plug-in', async (t) => {
    const defect = `process.on('SIGWINCH', () => { throw new Error('planted defect'); });`;
    const options = ['--import', './code.mjs'];
    const { child, log } = await start(t, defect, { application: await upstream(t) }, options);
    child.kill('SIGWINCH');
    assert.deepEqual(await once(child, 'close'), [1, null]);
    assert.match(log(), /planted defect/);
  });
});

describe('a stream that never waits', () => {
  const endlessModule = `
import { Hono } from '${import.meta.resolve('hono')}';
import { compress } from '${import.meta.resolve('hono/compress')}';
import { stream } from '${import.meta.resolve('hono/streaming')}';
const state = { isAborted: false, writesAfterAbort: 0 };
const app = new Hono().get('/state', (c) => c.json(state)).get('/endless', (c) =>
  stream(c, async (out) => {
    out.onAbort(() => (state.isAborted = true));
    for (;;) {
      await out.write('');
      if (state.isAborted) state.writesAfterAbort++;
    }
  }),
);
app.get('/compressed', compress(), (c) => {
  c.header('Content-Type', 'text/plain');
  return stream(c, async (out) => {
    let hasPaused = false;
    setImmediate(() => (hasPaused = true));
    let rows = 0;
    for (; !hasPaused; rows++) await out.write('row ');
    await out.write(String(rows));
  });
});
export const createApplication = () => ({ fetch: app.fetch });`;

  it('lets the event loop turn long before it has filled the queue of a CompressionStream', async (t) => {
    const application = { kind: 'embedded', module: 'code.mjs', store: 'memory' };
    const { peer } = await start(t, endlessModule, { application });
    const response = await fetch(`http://${peer.http}/compressed`);
    const words = (await response.text()).split(' ');
    assert.equal(response.headers.get('content-encoding'), 'gzip');
    assert.equal(Number(words.at(-1)), words.length - 1);
    assert.ok(words.length < 16_384, `${words.length} rows were produced without a pause`);
  });

  it('keeps the peer serving, also when it ignores that its client has disconnected', async (t) => {
    const application = { kind: 'embedded', module: 'code.mjs', store: 'memory' };
    const { child, peer } = await start(t, endlessModule, { application });
    const state = async () =>
      (await (await fetch(`http://${peer.http}/state`)).json()) as Record<string, unknown>;
    const download = await fetch(`http://${peer.http}/endless`);
    assert.equal((await state()).isAborted, false);
    await download.body!.cancel();
    await asked(async () => Number((await state()).writesAfterAbort) > 100);
    child.kill('SIGTERM');
    assert.deepEqual(await once(child, 'close'), [0, null]);
  });
});
