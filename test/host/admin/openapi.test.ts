import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { operations } from '../../../src/host/admin/openapi/operations.ts';
import { shapes } from '../../../src/host/admin/openapi/shapes.ts';
import { useIdleClock } from '../../support/idle-clock.ts';
import { startPeerHere, type PeerHere } from '../../support/peer-here.ts';
import { asked } from '../../support/waiting.ts';

useIdleClock();

const rules =
  '<user-centric-rules><sip-rules><header name="Room" return="request.Room"><exist/></header></sip-rules></user-centric-rules>';
const invite = [
  'INVITE sip:42@127.0.0.1 SIP/2.0',
  'Via: SIP/2.0/UDP 127.0.0.1:5099;branch=z9hG4bK1',
  'Max-Forwards: 70',
  'From: <sip:me@127.0.0.1>;tag=1',
  'To: <sip:42@127.0.0.1>',
  'Call-ID: 1',
  'CSeq: 1 INVITE',
  'Content-Length: 0',
  '',
  '',
].join('\r\n');
const key = Buffer.alloc(32, 7).toString('base64');

const all = 'a-token-for-everything';
const read = 'a-token-for-readers';

/** Place, path with query, body and status: what an operator sends, and wrong things. In this order. */
const requests: readonly (readonly [place: string, url: string, status: number, body?: unknown])[] =
  [
    ['GET /livez', '/livez', 200],
    ['GET /readyz', '/readyz', 200],
    ['GET /status', '/status', 200],
    ['GET /overview', '/overview', 200],
    ['GET /overview', '/overview?history=1', 200],
    ['GET /overview', '/overview?history=all', 400],
    ['GET /metrics', '/metrics', 200],
    ['GET /openapi.json', '/openapi.json', 200],
    ['GET /gossip/keys', '/gossip/keys', 200],
    ['POST /gossip/keys', '/gossip/keys', 200, { change: 'install', key }],
    ['POST /gossip/keys', '/gossip/keys', 400, {}],
    ['GET /rules', '/rules', 200],
    ['POST /rules/rollback', '/rules/rollback', 409],
    ['PUT /rules', '/rules?file=rooms.xml', 200, rules],
    ['PUT /rules', '/rules', 422, '<rules/>'],
    ['GET /rules', '/rules', 200],
    ['POST /explain', '/explain', 200, invite],
    ['POST /explain', '/explain?from=127.0.0.1:5099', 200, 'GET / HTTP/1.1\r\nHost: a\r\n\r\n'],
    ['POST /explain', '/explain', 422, 'nothing'],
    ['POST /explain', '/explain?from=nobody', 400, invite],
    ['POST /rules/try', '/rules/try', 200, { draft: rules, requests: [invite, 'nothing'] }],
    ['POST /rules/try', '/rules/try', 400, {}],
    ['DELETE /rules', '/rules', 200],
    ['POST /rules/rollback', '/rules/rollback', 200],
    ['DELETE /rules', '/rules', 200],
    ['GET /locate', '/locate?key=42', 200],
    ['GET /locate', '/locate', 400],
    ['PUT /instances/', '/instances/here', 200, { weight: 2 }],
    ['PUT /instances/', '/instances/server', 200, { sip: '127.0.0.1:9', http: '127.0.0.1:9' }],
    ['PUT /instances/', '/instances/server', 200, { sip: '127.0.0.1:9', http: '127.0.0.1:9' }],
    ['PUT /instances/', '/instances/here', 400, { weight: 'much' }],
    ['PUT /instances/', '/instances/here', 409, { sip: '127.0.0.1:9' }],
    ['PUT /instances/', '/instances/nobody', 404, { weight: 2 }],
    ['GET /instances', '/instances', 200],
    ['DELETE /instances/', '/instances/here', 200],
    ['DELETE /instances/', '/instances/server', 200],
    ['DELETE /instances/', '/instances/nobody', 404],
    ['PUT /policy', '/policy', 200, { algorithm: 'round-robin' }],
    ['PUT /policy', '/policy', 400, { algorithm: 'dice' }],
    ['GET /policy', '/policy', 200],
    ['DELETE /policy', '/policy', 200],
    ['PUT /pins', '/pins', 200, { key: '42', instance: 'here' }],
    ['PUT /pins', '/pins', 400, {}],
    ['PUT /pins', '/pins', 404, { key: '42', instance: 'nobody' }],
    ['GET /pins', '/pins', 200],
    ['GET /state', '/state', 200],
    ['GET /locate', '/locate?key=42', 200],
    ['DELETE /pins', '/pins?key=42', 200],
    ['DELETE /pins', '/pins?key=42', 404],
    ['DELETE /pins', '/pins', 400],
    ['PUT /bans', '/bans', 200, { address: '203.0.113.7', forMs: 60_000 }],
    ['PUT /bans', '/bans', 400, {}],
    ['PUT /bans', '/bans', 409, { address: '127.0.0.1' }],
    ['GET /bans', '/bans', 200],
    ['DELETE /bans', '/bans?address=203.0.113.7', 200],
    ['DELETE /bans', '/bans?address=203.0.113.7', 404],
    ['DELETE /bans', '/bans', 400],
    ['GET /calls', '/calls?instance=here', 200],
    ['GET /calls', '/calls?trunk=nobody', 404],
    ['POST /calls/check', '/calls/check', 200],
    ['DELETE /calls', '/calls?key=42', 200],
    ['DELETE /calls', '/calls', 400],
    ['POST /sessions/set', '/sessions/set', 404, { key: '42', name: 'a', value: 1 }],
    ['POST /sessions/set', '/sessions/set', 200, { key: '42', name: 'a', value: 1, create: true }],
    ['POST /sessions/set', '/sessions/set', 400, { key: '42', name: 'a' }],
    ['POST /sessions/set', '/sessions/set', 422, { key: '42', name: 'a'.repeat(300), value: 1 }],
    ['POST /sessions/get', '/sessions/get', 200, { key: '42' }],
    ['POST /sessions/get', '/sessions/get', 404, { key: '42', pool: 'nowhere' }],
    ['POST /sessions/get', '/sessions/get', 400, { digest: '42' }],
    ['POST /sessions/list', '/sessions/list', 200, { hasData: true }],
    ['POST /sessions/list', '/sessions/list', 409, { next: 'forgotten' }],
    ['POST /sessions/delete', '/sessions/delete', 400, { key: '42', value: 'a' }],
    ['POST /sessions/delete', '/sessions/delete', 200, { key: '42', name: 'a' }],
    ['POST /sessions/import', '/sessions/import', 200, { sessions: [{ digest: 'A'.repeat(22) }] }],
    [
      'POST /sessions/import',
      '/sessions/import',
      422,
      { sessions: [{ digest: 'A'.repeat(22), name: 'a' }] },
    ],
    ['POST /sessions/move', '/sessions/move', 400, { from: 'a', to: 'a' }],
    ['POST /sessions/move', '/sessions/move', 409, { from: 'a', to: 'b' }],
    ['GET /engines/', '/engines/nobody', 404],
    ['PUT /engines/', '/engines/nobody', 404, { status: 'draining' }],
    ['PUT /engines/', '/engines/nobody', 400, { status: 'off' }],
    ['GET /trace', '/trace', 200],
    ['GET /trace', '/trace?nobody=1', 400],
    ['GET /config', '/config', 200],
    ['POST /reload', '/reload', 200],
    ['GET /log', '/log', 200],
    ['PUT /log', '/log', 200, { level: 'warn' }],
    ['PUT /log', '/log', 400, { level: 'loud' }],
    ['GET /', '/', 200],
    ['POST /', '/', 200, `message=${encodeURIComponent(invite)}`],
    ['POST /', '/', 303, 'instance=here&status=enabled'],
    ['POST /drain', '/drain', 202],
    ['GET /status', '/status', 200],
    ['GET /readyz', '/readyz', 503],
    ['POST /undrain', '/undrain', 202],
    ['POST /handover', '/handover', 409],
  ];

const ask = (
  { admin }: PeerHere,
  method: string,
  path: string,
  token?: string,
  body?: unknown,
): Promise<Response> =>
  fetch(`${admin}${path}`, {
    method,
    redirect: 'manual',
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    ...(body === undefined ? {} : { body: typeof body === 'string' ? body : JSON.stringify(body) }),
  });

/** Places that a running peer serves, as its own refusals tell them. */
async function placesOf(peer: PeerHere): Promise<string[]> {
  const { pages } = (await (await ask(peer, 'GET', '/nothing', all)).json()) as {
    pages: string[];
  };
  const places = pages.map(async (path) => {
    const { headers } = await ask(peer, 'PATCH', path, all);
    const methods = headers.get('allow')!.split(', ');
    return methods.filter((method) => method !== 'HEAD').map((method) => `${method} ${path}`);
  });
  return (await Promise.all(places)).flat();
}

describe('the OpenAPI description of the admin server', { timeout: 60_000 }, () => {
  it('says what a running peer serves, to whom, and what it answers', async (t) => {
    const folder = await mkdtemp(join(tmpdir(), 'sailring-openapi-'));
    t.after(() => rm(folder, { recursive: true }));
    writeFileSync(join(folder, 'rules.xml'), rules);
    const peer = await startPeerHere(t, 'here', {
      gossip: { keys: [key] },
      admin: { token: all, readToken: read },
      rules: { file: join(folder, 'rules.xml') },
      http: { listeners: [{ address: '127.0.0.1', port: 0 }] },
    });
    await asked(async () => (await ask(peer, 'GET', '/readyz')).status === 200);

    const described = Object.keys(operations).sort();
    const hint = 'describe pages in src/host/admin/openapi/operations.ts';
    assert.deepEqual((await placesOf(peer)).sort(), described, hint);
    assert.deepEqual([...new Set(requests.map(([place]) => place))].sort(), described);

    for (const [place, operation] of Object.entries(operations)) {
      const [method, path] = place.split(' ') as [string, string];
      const { isOpen = false, isReading = method === 'GET' } = operation;
      const stranger = await ask(peer, method, path);
      assert.equal(stranger.status !== 401, isOpen, `${place} without a token`);
      const reader = await ask(peer, method, path, read);
      assert.equal(reader.status !== 403, isReading, `${place} for readers`);
    }

    for (const [place, url, status, body] of requests) {
      const answer = await ask(peer, place.split(' ')[0]!, url, all, body);
      const text = await answer.text();
      const told = `${place} ${url}: ${answer.status} ${text}`;
      assert.equal(answer.status, status, told);
      const content = operations[place as keyof typeof operations]!.answers[status];
      assert.notEqual(content, undefined, told);
      const type = typeof content === 'string' ? 'application/json' : content![0];
      assert.ok(answer.headers.get('content-type')?.startsWith(type), told);
      if (typeof content !== 'string') continue;
      // What a shape does not name is left out of what it gives.
      const json: unknown = JSON.parse(text);
      assert.deepEqual(shapes[content].parse(json), json, told);
    }
  });
});
