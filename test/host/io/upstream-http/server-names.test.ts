import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { createSecureServer } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { Counters } from '../../../../src/base/counters.ts';
import { upstreamHttp } from '../../../../src/host/config/sections/application.ts';
import { createUpstreamHttp } from '../../../../src/host/io/application/upstream.ts';
import type { UpstreamHttpPool } from '../../../../src/host/io/upstream-http/pool.ts';
import { serverNameOfHost } from '../../../../src/host/io/upstream-tls/server-name.ts';
import { UpstreamTls } from '../../../../src/host/io/upstream-tls/upstream-tls.ts';
import { healthDefaults } from '../../config/defaults.ts';
import { makeCertificate } from '../../../support/certificate.ts';
import { requireTool } from '../../../support/tools.ts';
import { closedPort } from '../http/http-rig.ts';
import { Inbox } from '../sip/sip-rig.ts';
import { get, listen } from './pool-rig.ts';

interface Rig {
  readonly pool: UpstreamHttpPool;
  readonly log: string[];
  /** Has a function for each request to `/hold`, which sends the response. */
  readonly held: Inbox<() => void>;
  /** The server names of the health checks. */
  readonly probes: Inbox<string>;
}

interface Keys {
  readonly tls?: object;
  readonly [key: string]: unknown;
}

/** Starts a pool whose server responds with the server name and the ordinal number of the connection. */
async function start(t: TestContext, keys: Keys): Promise<Rig> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-server-names-'));
  t.after(() => rm(folder, { recursive: true }));
  const files = await makeCertificate(folder, 'sites', 'DNS:a.test,DNS:b.test,DNS:main.test');
  const server = createSecureServer({
    cert: await readFile(files.certificate),
    key: await readFile(files.key),
    allowHTTP1: true,
    settings: { maxConcurrentStreams: 2 },
    SNICallback: (name, done) => {
      if (name !== 'hang.test') done(name.startsWith('close') ? new Error('unknown') : null);
    },
  });
  const held = new Inbox<() => void>();
  const probes = new Inbox<string>();
  const ports: unknown[] = [];
  server.on('request', ({ socket, url, headers }, response) => {
    const { servername, remotePort } = socket as TLSSocket;
    if (!ports.includes(remotePort)) ports.push(remotePort);
    if (headers['user-agent'] !== undefined) probes.put(String(servername));
    const respond = (): void =>
      void response.end(`${String(servername)} ${ports.indexOf(remotePort)}`);
    if (url === '/hold') held.put(respond);
    else respond();
  });
  const config = upstreamHttp.parse({
    host: '127.0.0.1',
    port: await listen(t, server),
    ejection: { failures: 1 },
    timeouts: { idleMs: 60_000, queueMs: 60_000, connectMs: 60_000 },
    ...keys,
    tls: { ca: files.certificate, serverName: 'main.test', serverNameFromHost: true, ...keys.tls },
  });
  const log: string[] = [];
  const common = {
    counters: new Counters(),
    log: { warn: (_: object, message: string) => void log.push(message) },
  };
  const tls = new UpstreamTls({ ...common, now: () => 0 });
  const tuning = { sweepIntervalMs: 5, softLimits: { initial: 3 } };
  const pool = createUpstreamHttp({
    ...common,
    ...tuning,
    config,
    health: healthDefaults,
    connectTls: (protocol, socket, requestedName) =>
      tls.connect({ ...config, instance: 'web', requestedName }, protocol, socket),
  });
  t.after(() => pool.stop().then(() => tls.stop()));
  return { pool, log, held, probes };
}

function withPool(title: string, keys: Keys, run: (rig: Rig) => Promise<void>): void {
  it(title, { timeout: 20_000 }, async (t) => {
    if (requireTool('openssl', t)) await run(await start(t, keys));
  });
}

it('A Host header yields a server name only if it holds a DNS name', () => {
  for (const host of ['a.test', 'A.Test:8443', 'a.test.', 'a.test.:1', 'a.test:'])
    assert.equal(serverNameOfHost(host), 'a.test');
  const long = ['a'.repeat(64), 'a.'.repeat(200)];
  for (const host of [
    undefined,
    '',
    '.',
    '127.0.0.1:80',
    '127.0.0.1.',
    '[::1]:80',
    '*.test',
    'a..',
    'a%20b',
    ...long,
  ])
    assert.equal(serverNameOfHost(host), undefined, host);
});

const port = await closedPort();
for (const protocol of ['http1', 'http2']) {
  describe(`serverNameFromHost over ${protocol}`, () => {
    withPool(
      'reuses a connection only for its own name',
      { protocol, connectionsMax: 9 },
      async ({ pool }) => {
        const seen = [];
        for (const host of ['a.test', 'b.test', 'A.test.:1', '127.0.0.1', 'b.test', ''])
          seen.push(await get(pool, host));
        assert.equal(seen.join(), 'a.test 0,b.test 1,a.test 0,main.test 2,b.test 1,main.test 2');
        assert.equal(
          await get(pool, 'a.test', '/', { headers: [['Upgrade', 'websocket']] }),
          'a.test 3',
        );
      },
    );

    withPool(
      'can be turned off',
      { protocol, tls: { serverNameFromHost: false } },
      async ({ pool }) => {
        assert.equal(await get(pool, 'a.test'), 'main.test 0');
      },
    );

    withPool('makes room at connectionsMax', { protocol, connectionsMax: 1 }, async ({ pool }) => {
      const all = await Promise.all(['a.test', 'x.test', 'b.test'].map((host) => get(pool, host)));
      assert.deepEqual(all, ['a.test 0', 'refused', 'b.test 1']);
      assert.equal(await get(pool, 'a.test'), 'a.test 2');
      assert.equal(pool.connections, 1);
    });

    withPool(
      'fails only the requests for unknown names',
      { protocol, tls: { serverName: 'wrong.test' } },
      async ({ pool, log }) => {
        for (let n = 0; n < 8; n++) {
          for (const host of [`x${n}.test`, `close${n}.test`, '127.0.0.1'])
            assert.equal(await get(pool, host), 'refused');
          assert.equal(await get(pool, 'a.test'), 'a.test 0');
        }
        assert.deepEqual(log, Array(3).fill('TLS handshake with an upstream server failed'));
        assert.equal(pool.connections, 1);
      },
    );

    withPool(
      'lets a probe judge a handshake that hangs',
      { protocol, timeouts: { connectMs: 1_000 } },
      async ({ pool, probes }) => {
        assert.equal(await get(pool, 'hang.test'), 'refused');
        assert.equal(pool.health, 'up');
        assert.equal(await probes.take(), 'main.test');
      },
    );

    withPool(
      'responds with 421 if the last server lacks the name',
      { protocol },
      async ({ pool }) => {
        assert.match(
          await get(pool, 'x.test', '/', { envelope: { isLastAttempt: true } }),
          /^421/u,
        );
      },
    );

    withPool('ejects a server whose port is closed', { protocol, port }, async ({ pool }) => {
      await get(pool, 'a.test');
      assert.equal(pool.health, 'avoided');
    });
  });
}

describe('serverNameFromHost', () => {
  withPool('keeps an NTLM connection to its name', {}, async ({ pool }) => {
    const login = {
      headers: [['Authorization', 'NTLM TlRMTVNTUAAB']],
      envelope: { client: 'c' },
    } as const;
    assert.equal(await get(pool, 'a.test', '/', login), 'a.test 0');
    assert.equal(await get(pool, 'b.test', '/', login), 'b.test 1');
    assert.equal(await get(pool, 'b.test'), 'b.test 2');
    assert.equal(await get(pool, 'b.test', '/', login), 'b.test 1');
  });

  withPool(
    'does not take the rejection of an unknown name for a full server',
    { tls: { serverName: 'wrong.test' } },
    async ({ pool, held }) => {
      for (let n = 0; n < 3; n++) {
        void get(pool, 'a.test', '/hold');
        await held.take();
      }
      assert.deepEqual(await Promise.all([get(pool, 'x.test'), get(pool, 'b.test')]), [
        'refused',
        'b.test 3',
      ]);
    },
  );

  withPool(
    'lets a request overtake a name that has no HTTP/2 connection',
    { protocol: 'http2', connectionsMax: 1 },
    async ({ pool, held }) => {
      for (let n = 0; n < 2; n++) void get(pool, 'a.test', '/hold');
      const [first, second] = [await held.take(), await held.take()];
      const [other, same] = [get(pool, 'b.test'), get(pool, 'a.test')];
      first();
      assert.equal(await same, 'a.test 0');
      second();
      assert.equal(await other, 'b.test 1');
    },
  );
});
