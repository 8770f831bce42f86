import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { describe, it, type TestContext } from 'node:test';
import { fileURLToPath } from 'node:url';
import { parse } from 'yaml';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { ManualPage } from '../support/manual-page.ts';
import { ringOf, startPeerProcess } from '../support/peers.ts';

const example = fileURLToPath(new URL('../../docs/examples/chat.mjs', import.meta.url));

interface Program {
  type(line: string): void;
  nextLine(): Promise<string>;
}

function run(t: TestContext, ...args: string[]): Program {
  const child = spawn(process.execPath, [example, ...args], { stdio: ['pipe', 'pipe', 'inherit'] });
  t.after(() => child.kill());
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    type: (line) => void child.stdin.write(`${line}\n`),
    nextLine: async () => String((await lines.next()).value),
  };
}

describe('The chat example of the guide to web applications', () => {
  it('keeps a room together when its server drains', async (t) => {
    let text = new ManualPage('guides/web-applications.md').file('chat.yaml').replace('8080', '0');
    const servers = ['9001', '9002'].map((port) => ({ port, server: run(t, 'server', '0') }));
    for (const { port, server } of servers) {
      text = text.replace(`:${port}'`, `:${(await server.nextLine()).split(' ').at(-1)!}'`);
    }
    const config = { ...(parse(text) as object), application: undefined, drainQuietMs: 0 };
    const peer = await startPeerProcess(t, 'peer-1', config);
    await ringOf([peer.admin], 2);
    const clients = [1, 2].map(() => run(t, 'client', `ws://${peer.http}/?room=standup`));
    const nextLine = async (): Promise<string> => {
      const [one = '', other] = await Promise.all(clients.map((client) => client.nextLine()));
      assert.equal(one, other);
      return one;
    };
    const first = (await nextLine()).replace('joined standup at ', '');
    const drain = await fetchAdmin(`http://${peer.admin}/instances/${first}`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: '{"status":"draining"}',
    });
    assert.ok(drain.ok, await drain.text());
    assert.equal(await nextLine(), 'closed with 1012, reconnecting');
    assert.equal(await nextLine(), `joined standup at ${first === 'chat-1' ? 'chat-2' : 'chat-1'}`);
    clients[0]!.type('hello');
    assert.equal(await nextLine(), 'hello');
  });
});
