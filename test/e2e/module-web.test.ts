import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { temporaryTree } from '../support/file-tree.ts';
import { startPeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { asked } from '../support/waiting.ts';

function start(t: TestContext, source: string) {
  const module = join(temporaryTree(t, { 'module.mjs': source }), 'module.mjs');
  const local = { address: '127.0.0.1', port: 0 };
  return startPeerProcess(t, 'peer-1', {
    application: { kind: 'embedded', module, store: 'memory' },
    http: { listeners: [local] },
    sip: { listeners: [{ transport: 'udp', ...local }] },
  });
}

it('a fetch handler can pass on its request and its bindings, also to code that has kept a global', async (t) => {
  const peer = await start(
    t,
    `const kept = fetch;
class Own extends Request {}
export const createApplication = (context) => ({
  async fetch(request, bindings) {
    const way = request.headers.get('way');
    request.headers.set('way', 'arrived');
    if (way === 'fetch') return kept(request);
    if (way === 'subclass') return context.fetch('other', new Own(request));
    if (way === 'context') return context.fetch('other', request);
    const { session, clientAddress } = { ...bindings };
    return new Response([await request.text(), clientAddress, typeof session.get].join());
  },
});`,
  );
  for (const way of ['fetch', 'subclass', 'context']) {
    const response = await fetch(`http://${peer.http}/`, {
      method: 'POST',
      body: 'é',
      headers: { way },
    });
    assert.equal(await response.text(), 'é,127.0.0.1,function', way);
  }
});

it("a module can install another library's classes", async (t) => {
  const peer = await start(
    t,
    `import { install } from '${import.meta.resolve('undici')}';
install();
export const createApplication = (context) => ({
  async fetch(request, { isInternal }) {
    if (isInternal) return new Response(request.method + (await request.text()));
    const response = await context.fetch('other', '/', request);
    return new Response((await response.text()) + (response instanceof Response));
  },
});`,
  );
  const response = await fetch(`http://${peer.http}/`, { method: 'POST', body: ' é ' });
  assert.equal(await response.text(), 'POST é true');
});

it('sessions that call each other in a loop leave room for SIP, and keep the standard globals', async (t) => {
  const peer = await start(
    t,
    `import { types } from 'node:util';
let hops = 0;
export const createApplication = (context) => ({
  sip: (request) => void (request.method === 'INVITE' && request.accept()),
  http(request) {
    request.signal = AbortSignal.any([request.signal]);
    const { target, signal, session } = { ...request };
    if (target === '/hop') void context.fetch('key' + (hops++ % 2), '/hop');
    return { status: 200, body: JSON.stringify([hops, types.isProxy(Response), signal.aborted, typeof session.get]) };
  },
});`,
  );
  const ask = async (path: string) =>
    (await (await fetch(`http://${peer.http}${path}`)).json()) as [number, ...unknown[]];
  for (let loops = 0; loops < 8; loops++)
    assert.deepEqual((await ask('/hop')).slice(1), [false, false, 'function']);
  const caller = await openUdpCaller(t);
  for (let calls = 0; calls < 20; calls++) {
    const call = await caller.call(`user${calls}`, peer.sip.udp);
    assert.equal((await caller.within(call, 'BYE', peer.sip.udp)).status, 200);
  }
  const [hops] = await ask('/');
  await asked(async () => (await ask('/'))[0] > hops + 1_000);
});
