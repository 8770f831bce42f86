import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { describe, it } from 'node:test';
import { rejectSelfConnection } from '../../../src/host/io/self-connection.ts';
import { needs } from '../../support/abilities.ts';
import { freeTcpPort } from '../../support/free-port.ts';

const host = '127.0.0.1';

describe('A connection from the port that it leads to', () => {
  it(
    'is refused when it leads to itself, and leaves the port free at once',
    needs.procfs,
    async () => {
      const port = await freeTcpPort();
      const inTable = `0100007F:${port.toString(16).toUpperCase()}`;
      const isHeld = (): boolean =>
        readFileSync('/proc/net/tcp', 'latin1').includes(`${inTable} ${inTable}`);
      const socket = connect({ host, port, localAddress: host, localPort: port });
      await once(socket, 'connect');
      const codes: unknown[] = [];
      socket.on('error', ({ code }: NodeJS.ErrnoException) => codes.push(code));
      assert.equal(isHeld(), true);
      assert.equal(rejectSelfConnection(socket), true);
      await once(socket, 'close');
      assert.deepEqual([codes, isHeld()], [['ECONNREFUSED'], false]);
    },
  );

  it('stays when it leads to another address', needs.loopbackAliases, async (t) => {
    const port = await freeTcpPort();
    const server = createServer().listen(port, host);
    t.after(() => server.close());
    await once(server, 'listening');
    const socket = connect({ host, port, localAddress: '127.0.0.2', localPort: port });
    t.after(() => socket.destroy());
    await once(socket, 'connect');
    assert.deepEqual([rejectSelfConnection(socket), socket.destroyed], [false, false]);
  });
});
