import assert from 'node:assert/strict';
import type { Socket } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { HeaderBlock, noBody, tunnelBody } from '../../../../src/protocol/http/index.ts';
import { UpstreamHttp } from '../../../../src/host/io/upstream-http/http1.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { startOrigin, upstreamConfig, type UpstreamOverrides } from '../http/http-rig.ts';
import { until } from '../http/listener-parts.ts';

useIdleClock();

interface Asked {
  /** {@link Envelope.client} */
  readonly client?: string;
  readonly authorization?: string;
  readonly target?: string;
  /** It asks for a tunnel. */
  readonly isTunnel?: boolean;
}

class Pool {
  readonly upstream: UpstreamHttp;
  /** Connections that the server has open, numbered from 1 as they came. */
  readonly open: ReadonlyMap<Socket, number>;

  constructor(upstream: UpstreamHttp, open: ReadonlyMap<Socket, number>) {
    this.upstream = upstream;
    this.open = open;
  }

  get numbers(): number[] {
    return [...this.open.values()];
  }

  /** @returns number of the connection that it went over */
  ask({ client, authorization, target = '/', isTunnel = false }: Asked = {}): Promise<number> {
    const headers = HeaderBlock.of([
      ['Host', 'a'],
      ...(isTunnel ? [['Upgrade', 'echo'] as const] : []),
      ...(authorization === undefined ? [] : [['Authorization', authorization] as const]),
    ]);
    const envelope = {
      keyDigest: '',
      instance: 'p1',
      reason: 'round-robin',
      ringVersion: '',
      ingressPeer: 'p1',
      hop: 0,
      transaction: '',
      ...(client === undefined ? {} : { client }),
    } as const;
    return new Promise((resolve, reject) => {
      let number = 0;
      const framing = isTunnel ? tunnelBody : noBody;
      const request = { method: 'GET', target, headers, framing } as const;
      const serving = this.upstream.serve(request, envelope, {
        head: (head) => {
          number = Number(head.headers.get('x-connection'));
          if (!isTunnel) return;
          serving.reset('cancelled');
          resolve(number);
        },
        data: () => undefined,
        end: () => {
          resolve(number);
        },
        reset: reject,
        pause: () => undefined,
        resume: () => undefined,
      });
      if (!isTunnel) serving.end([]);
    });
  }
}

/** The server asks for a login at `/asks`, and tells the number of each connection. */
async function startPool(t: TestContext, overrides: UpstreamOverrides = {}): Promise<Pool> {
  const open = new Map<Socket, number>();
  let accepted = 0;
  const port = await startOrigin(
    t,
    ({ url, socket }, response) => {
      const headers = { 'X-Connection': open.get(socket), 'Content-Length': 0 };
      if (url !== '/asks') response.writeHead(200, headers).end();
      else response.writeHead(401, { ...headers, 'WWW-Authenticate': 'Negotiate' }).end();
    },
    (server) => {
      server.keepAliveTimeout = 0;
      server.on('connection', (socket: Socket) => {
        open.set(socket, ++accepted);
        socket.on('close', () => open.delete(socket));
      });
      server.on('upgrade', (_, socket: Socket) => {
        socket.on('error', () => undefined);
        const lines = ['Connection: Upgrade', 'Upgrade: echo', `X-Connection: ${open.get(socket)}`];
        socket.write(`HTTP/1.1 101 Switching Protocols\r\n${lines.join('\r\n')}\r\n\r\n`);
      });
    },
  );
  const upstream = new UpstreamHttp({
    config: upstreamConfig(port, overrides),
    counters: new Counters(),
    log: { warn: () => undefined },
    sweepIntervalMs: 5,
  });
  t.after(() => upstream.stop());
  return new Pool(upstream, open);
}

const authorization = 'NTLM TlRMTVNTUAADAAAA';

describe('a connection that a client has logged in on', () => {
  it('serves all that this client asks for, and nobody else', async (t) => {
    const pool = await startPool(t);
    assert.equal(await pool.ask({ client: 'a', authorization }), 1);
    assert.equal(await pool.ask(), 2);
    assert.equal(await pool.ask({ client: 'b', authorization }), 2);
    assert.equal(await pool.ask(), 3);
    for (const [client, number] of [
      ['a', 1],
      ['b', 2],
      ['a', 1],
    ] as const)
      assert.equal(await pool.ask({ client }), number);
    assert.equal(await pool.ask({ client: 'c' }), 3);
    assert.equal(await pool.ask(), 3);
  });

  it('becomes the tunnel that the client asks for', async (t) => {
    const pool = await startPool(t);
    await pool.ask({ client: 'a', authorization });
    assert.equal(await pool.ask({ client: 'a', isTunnel: true }), 1);
    assert.equal(await pool.ask({ client: 'a' }), 2);
  });

  it('is used for one request where the client cannot be told from others', async (t) => {
    const pool = await startPool(t);
    assert.equal(await pool.ask({ authorization }), 1);
    assert.equal(await pool.ask({ authorization }), 2);
    assert.equal(await pool.ask(), 3);
    await until(() => pool.open.size === 1);
    assert.deepEqual(pool.numbers, [3]);
  });

  it('may be one on which the server asked for that', async (t) => {
    const pool = await startPool(t);
    assert.equal(await pool.ask({ target: '/asks' }), 1);
    assert.equal(await pool.ask({ client: 'a', target: '/asks' }), 2);
    assert.equal(await pool.ask(), 3);
    assert.equal(await pool.ask({ client: 'a' }), 2);
  });

  it('ends with that of the client, not with the time of those that rest', async (t) => {
    const pool = await startPool(t, { timeouts: { idleMs: 1 } });
    await pool.ask({ client: 'a', authorization });
    await pool.ask({ client: 'b', authorization });
    await pool.ask();
    await until(() => pool.open.size === 2);
    assert.deepEqual(pool.numbers, [1, 2]);
    pool.upstream.clientGone('a');
    await until(() => pool.open.size === 1);
    assert.deepEqual(pool.numbers, [2]);
    assert.equal(await pool.ask({ client: 'b' }), 2);
  });

  it('makes room when there is no other: that of the client that has rested for longest', async (t) => {
    const pool = await startPool(t, { connectionsMax: 2 });
    await pool.ask({ client: 'a', authorization });
    await pool.ask({ client: 'b', authorization });
    await pool.ask({ client: 'a' });
    assert.equal(await pool.ask(), 3);
    assert.equal(await pool.ask({ client: 'a' }), 1);
  });
});
