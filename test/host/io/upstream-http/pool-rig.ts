import { once } from 'node:events';
import type { AddressInfo, Server, Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { HeaderBlock, type HeaderList } from '../../../../src/protocol/http/index.ts';
import type { UpstreamHttpPool } from '../../../../src/host/io/upstream-http/pool.ts';
import { emptyEnvelope, type Envelope } from '../../../../src/cluster/routing/envelope.ts';

/** Starts a server on loopback for the length of a test, and returns its port. */
export async function listen(t: TestContext, server: Server): Promise<number> {
  server.on('connection', (socket: Socket) => t.after(() => void socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => void server.close());
  return (server.address() as AddressInfo).port;
}

interface Extras {
  readonly headers?: HeaderList;
  readonly envelope?: Partial<Envelope>;
}

/** Sends a GET. Resolves with the body of the response, or with the reset code. */
export function get(
  pool: UpstreamHttpPool,
  host: string,
  target = '/',
  extras: Extras = {},
): Promise<string> {
  const headers = HeaderBlock.of([['Host', host], ...(extras.headers ?? [])]);
  const kind = headers.get('upgrade') === undefined ? 'none' : 'tunnel';
  const ignore = (): void => undefined;
  return new Promise((resolve) => {
    let body = '';
    const request = pool.serve(
      { method: 'GET', target, headers, framing: { kind } },
      { ...emptyEnvelope, ...extras.envelope },
      {
        head: ignore,
        pause: ignore,
        resume: ignore,
        reset: resolve,
        data: (chunk) => void (body += Buffer.from(chunk).toString()),
        // The connection returns to the pool after the response has ended.
        end: () => void setImmediate(resolve, body),
      },
    );
    if (kind === 'none') request.end([]);
  });
}
