/**
 * The least that a proxy on node:http2 can do: it ends TLS and pipes each stream to one server.
 * Usage: http2-proxy.ts PORT ORIGIN_PORT CERTIFICATE KEY
 */
import { readFileSync } from 'node:fs';
import {
  connect,
  createSecureServer,
  type IncomingHttpHeaders,
  type ServerHttp2Stream,
} from 'node:http2';

const [port, originPort, certificate = '', key = ''] = process.argv.slice(2);
const origin = connect(`http://127.0.0.1:${Number(originPort)}`, { maxSessionMemory: 100 });
const server = createSecureServer({ cert: readFileSync(certificate), key: readFileSync(key) });
server.on('stream', (client: ServerHttp2Stream, headers) => {
  const { endAfterHeaders: endStream } = client;
  const upstream = origin.request({ ...headers, ':scheme': 'http' }, { endStream });
  client.on('error', () => upstream.destroy());
  upstream.on('error', () => client.destroy());
  if (!endStream) client.pipe(upstream);
  upstream.on('response', (response) => {
    if (client.destroyed) return;
    const waitForTrailers = response['content-type'] === 'application/grpc';
    client.respond(response, { waitForTrailers });
    upstream.pipe(client);
    if (!waitForTrailers) return;
    let trailers: IncomingHttpHeaders = {};
    upstream.on('trailers', (received: IncomingHttpHeaders) => (trailers = received));
    client.on('wantTrailers', () => client.sendTrailers(trailers));
  });
});
server.listen(Number(port), '127.0.0.1');
