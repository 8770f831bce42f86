/**
 * Serves HTTP/2 without TLS. A POST is a unary gRPC call that returns its message, and `GET /N` returns N bytes.
 * Usage: http2-origin.ts PORT
 */
import { createServer, type ServerHttp2Stream } from 'node:http2';

const filler = Buffer.alloc(1_048_576, 'x');
const server = createServer({ maxSessionMemory: 100 });
server.on('stream', (stream: ServerHttp2Stream, headers) => {
  stream.on('error', () => undefined);
  if (headers[':method'] === 'POST') {
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': '0' }));
    stream.pipe(stream);
  } else {
    const bytes = Number(/^\/(\d+)/.exec(headers[':path'] ?? '')?.[1] ?? 1);
    stream.respond({ 'content-type': 'text/plain', 'content-length': bytes });
    stream.end(filler.subarray(0, bytes));
  }
});
server.listen(Number(process.argv[2]), '127.0.0.1', () => console.log('ready'));
