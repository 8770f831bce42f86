import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';
import { WebSocket } from 'ws';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { ModuleSite } from '../support/module-site.ts';

it('the WebSockets of the conference example open at every peer, and close with 1012 in a drain', async (t) => {
  const rules = readFileSync(new URL('../../dcr-examples/conference.xml', import.meta.url), 'utf8');
  const site = await ModuleSite.start(t, { module: 'docs/examples/conference.mjs', rules });
  const peers = [...site.peers.values()];
  const closed: Promise<unknown[]>[] = [];
  for (const { http } of peers) {
    const socket = new WebSocket(`ws://${http}/?ConferenceName=42`);
    t.after(() => {
      socket.terminate();
    });
    closed.push(once(socket, 'close'));
    assert.equal(String((await once(socket, 'message'))[0]), '[]');
  }
  for (const { admin } of peers) await fetchAdmin(`http://${admin}/drain`, { method: 'POST' });
  assert.deepEqual(
    (await Promise.all(closed)).map(([code]) => code),
    [1012, 1012, 1012],
  );
});
