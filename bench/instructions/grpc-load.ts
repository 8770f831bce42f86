/** Plays a gRPC client and its server around one peer. The client uses HTTP/2 without TLS. */
import { once } from 'node:events';
import { connect, createServer, type ClientHttp2Session, type ServerHttp2Stream } from 'node:http2';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { users } from '../keys.ts';
import { httpPeer } from '../peers.ts';
import { ports } from '../ports.ts';
import { batchSize, Inbox, type Load } from './loads.ts';
import type { LockstepCluster } from './lockstep.ts';
import { grpcMessage } from './messages.ts';

const host = '127.0.0.1';
const message = grpcMessage(20);
const contentType = { 'content-type': 'application/grpc' };

/** node:http2 writes headers, data and trailers in successive turns, and a peer must find all of them when it runs. */
async function untilWritten(): Promise<void> {
  for (let turn = 0; turn < 8; turn++) await nextTurn();
}

export async function grpcLoad(cluster: LockstepCluster): Promise<Load> {
  const names = users().trimEnd().split('\n');
  const inbox = new Inbox<{ label: string; stream?: ServerHttp2Stream }>(cluster, 1);
  const origin = createServer().listen(ports.origins[0], host);
  origin.on('stream', (stream: ServerHttp2Stream, headers) => {
    stream.on('error', () => undefined).resume();
    // A health check is not part of a batch.
    if (headers[':method'] !== 'POST') stream.respond({}, { endStream: true });
    else stream.on('end', () => inbox.add({ label: `${headers[':path']!} at the origin`, stream }));
  });
  await once(origin, 'listening');

  function call(client: ClientHttp2Session, path: string): void {
    const stream = client.request({
      ':method': 'POST',
      ':path': path,
      te: 'trailers',
      ...contentType,
    });
    // A broken stream is reported as a missing message.
    stream.on('error', () => undefined).resume();
    stream.on('trailers', (trailers: Record<string, string>) =>
      inbox.add({ label: `${path} has status ${trailers['grpc-status'] ?? ''}` }),
    );
    stream.end(message);
  }

  function respond(stream: ServerHttp2Stream): void {
    stream.respond(contentType, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' })).end(message);
  }

  const { settings, ...file } = httpPeer('owner', 0, 0);
  const http = { listeners: [{ port: ports.subjectHttp, http2: true }] };
  const application = {
    kind: 'upstream',
    http: { host, port: ports.origins[0], protocol: 'http2' },
  };
  let client: ClientHttp2Session | undefined;
  let sent = 0;
  return {
    peers: [{ ...file, settings: { ...settings, http, application } }],
    warmupBatches: 100,
    countedBatches: 50,
    messagesPerBatch: batchSize,
    playBatch: async () => {
      client ??= connect(`http://${host}:${ports.subjectHttp}`).on('error', () => undefined);
      const paths = Array.from(
        { length: batchSize },
        () => `/bench.Echo/Echo?user=${names[sent++ % names.length]!}`,
      );
      for (const path of paths) call(client, path);
      await untilWritten();
      for (const { stream } of await inbox.expect(paths.map((path) => `${path} at the origin`)))
        respond(stream!);
      await untilWritten();
      await inbox.expect(paths.map((path) => `${path} has status 0`));
    },
    close: () => {
      client?.destroy();
      origin.close();
    },
  };
}
