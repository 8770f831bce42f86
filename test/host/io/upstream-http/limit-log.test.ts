import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { freeTcpPort } from '../../../support/free-port.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { startPeerHere } from '../../../support/peer-here.ts';
import { asked } from '../../../support/waiting.ts';

useIdleClock();

test('the limits of a remote server are logged once each', { timeout: 60_000 }, async (t) => {
  const server = createServer((_request, response) => response.write('data: hello\n\n'));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => {
    server.close().closeAllConnections();
  });
  const port = await freeTcpPort();
  const { admin, log } = await startPeerHere(t, 'peer', {
    application: undefined,
    sip: { listeners: [], internal: { port: 0 } },
    http: { listeners: [{ address: '127.0.0.1', port }] },
    instances: {
      list: [{ name: 'web', http: `127.0.0.1:${(server.address() as AddressInfo).port}` }],
      defaults: { http: { connectionsMax: 1, queueMax: 0 } },
    },
  });
  await asked(async () => (await fetch(`${admin}/readyz`)).ok);
  const open = (): Promise<Response> => fetch(`http://127.0.0.1:${port}/`);
  const responses = [await open(), await open(), await open()];
  assert.deepEqual(
    responses.map(({ status }) => status),
    [200, 503, 503],
  );
  const limits = log.flatMap((line) => /has reached (\w+)/.exec(line)?.[1] ?? []);
  assert.deepEqual(limits, ['connectionsMax', 'queueMax']);
});
