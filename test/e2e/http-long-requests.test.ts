import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { connect } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { describe, it } from 'node:test';
import {
  Client,
  credentials,
  Server,
  ServerCredentials,
  type ServerWritableStream,
} from '@grpc/grpc-js';
import { WebSocket, WebSocketServer } from 'ws';
import { startPeers } from '../support/peers.ts';

const host = '127.0.0.1';
const listeners = [{ address: host, port: 0, http2: true }];
/** These tests send no SIP request. */
const sip = { host, port: 9 };
const encode = (message: string): Buffer => Buffer.from(message);
const decode = (bytes: Buffer): string => bytes.toString();

describe('requests at a peer and over the link', () => {
  it('let a silent gRPC watch outlive the timeouts of other paths', async (t) => {
    const server = new Server();
    const watches: ServerWritableStream<string, string>[] = [];
    const waiting = Promise.withResolvers<undefined>();
    const handle = (call: ServerWritableStream<string, string>): void => {
      if (call.request === 'begun') call.write('first');
      if (call.getPath() === '/test.Watch/Get' && watches.push(call) === 4)
        waiting.resolve(undefined);
    };
    for (const path of ['/test.Watch/Get', '/test.Other/Get'])
      server.register(path, handle, encode, decode, 'serverStream');
    const port = await new Promise<number>((resolve) =>
      server.bindAsync(`${host}:0`, ServerCredentials.createInsecure(), (_error, bound) =>
        resolve(bound),
      ),
    );
    t.after(() => {
      server.forceShutdown();
    });
    const timeouts = { responseMs: 1_000, bodyMs: 1_000 };
    const contextRoots = [
      { path: '/test.Watch', kind: 'web', timeouts: { responseMs: 0, bodyMs: 0 } },
    ];
    const http = { listeners, timeouts, contextRoots };
    const application = {
      kind: 'upstream',
      sip,
      http: { host, port, protocol: 'http2', timeouts },
    };
    const { peers } = await startPeers(t, [
      { http, application },
      { http, application },
    ]);
    const client = new Client(peers[0]!.http, credentials.createInsecure());
    t.after(() => {
      client.close();
    });
    // Round robin sends one call of each pair over the link.
    const call = (path: string): Promise<string[]> =>
      Promise.all(
        ['silent', 'silent', 'begun', 'begun'].map((request) =>
          client
            .makeServerStreamRequest(path, encode, decode, request)
            .toArray()
            .then(String, () => 'failed'),
        ),
      );
    const watched = call('/test.Watch/Get');
    await waiting.promise;
    assert.deepEqual(await call('/test.Other/Get'), ['failed', 'failed', 'failed', 'failed']);
    for (const watch of watches) {
      watch.write('event');
      watch.end();
    }
    assert.deepEqual(await watched, ['event', 'event', 'first,event', 'first,event']);
  });

  it('carry a token of 10 kB in the URL', async (t) => {
    const path = `/a?token=${'x'.repeat(10_240)}`;
    const server = createServer((request, response) =>
      response.end(`${String(request.headers['proxy-beroute'])} ${String(request.url === path)}`),
    );
    new WebSocketServer({ server }).on('connection', (socket, request) =>
      socket.close(
        1_000,
        `${String(request.headers['proxy-beroute'])} ${String(request.url === path)}`,
      ),
    );
    await once(server.listen(0, host), 'listening');
    t.after(() => server.close());
    const { port } = server.address() as AddressInfo;
    const config = {
      http: { listeners },
      application: { kind: 'upstream', sip, http: { host, port } },
    };
    const { peers } = await startPeers(t, [config, config]);
    const address = peers[0]!.http;
    const session = connect(`http://${address}`);
    t.after(() => {
      session.destroy();
    });
    session.on('error', () => undefined);
    for (const send of [
      async () => (await fetch(`http://${address}${path}`)).text(),
      () => text(session.request({ ':path': path })),
      async () => String((await once(new WebSocket(`ws://${address}${path}`), 'close'))[1]),
    ])
      assert.deepEqual([await send(), await send()].sort(), ['peer-1 true', 'peer-2 true']);
  });
});
