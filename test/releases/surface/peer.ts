import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { fetchAdmin } from '../../../src/host/admin/generated-token.ts';
import { startPeerProcess } from '../../support/peers.ts';
import { asked } from '../../support/waiting.ts';
import type { OpenApi } from './routes.ts';

const key = (fill: number): string => Buffer.alloc(32, fill).toString('base64');
const rules =
  '<user-centric-rules><sip-rules><header name="Room" return="request.Room"><exist/></header></sip-rules></user-centric-rules>';

/** The routes whose actual responses are recorded. The changes come first, so that the lists are not empty. */
const requests: readonly (readonly [method: string, path: string, body?: string | object])[] = [
  ['PUT', '/rules', rules],
  ['PUT', '/instances/peer-1', { status: 'enabled', weight: 2, quiesceMs: 1_000 }],
  ['PUT', '/policy', { algorithm: 'round-robin' }],
  ['POST', '/gossip/keys', { change: 'install', key: key(2) }],
  ...'livez readyz status metrics rules instances policy state gossip/keys nothing'
    .split(' ')
    .map((page) => ['GET', `/${page}`] as const),
  ['DELETE', '/rules'],
  ['DELETE', '/instances/peer-1'],
  ['DELETE', '/policy'],
  ['POST', '/drain'],
  ['POST', '/undrain'],
];

/** The content of these members depends on the moment. */
const momentary = new Set(['.counters', '.warnings', '.differences']);

/** Starts a peer, and returns the members of its admin responses, of `start --json` and of its first log line. */
export async function observePeer(
  t: TestContext,
  tree: string,
): Promise<{ facts: string[]; openApi: OpenApi; level: number }> {
  let log = '';
  const config = {
    application: { kind: 'embedded', module: 'demo' },
    gossip: { listen: { address: '127.0.0.1', port: 0 }, keys: [key(1)] },
    log: { level: 'info' },
  };
  const main = join(tree, 'src/main.ts');
  const peer = await startPeerProcess(t, 'peer-1', config, main, (text) => (log += text));
  const get = (path: string): Promise<Response> => fetch(`http://${peer.admin}${path}`);
  await asked(async () => log.includes('\n') && (await get('/readyz')).ok);
  const { level, name, time, msg } = JSON.parse(log.split('\n')[0]!) as Record<string, unknown>;
  const facts = [
    ...membersOf('output of start --json ', peer),
    ...membersOf('log every line ', { level, name, time, msg }),
  ];
  for (const [method, path, content] of requests) {
    const body = typeof content === 'object' ? JSON.stringify(content) : (content ?? null);
    const response = await fetchAdmin(`http://${peer.admin}${path}`, { method, body });
    const [type] = response.headers.get('content-type')!.split(';');
    const text = await response.text();
    facts.push(`response ${method} ${path}: is ${response.status} ${type!}`);
    if (type === 'application/json')
      facts.push(...membersOf(`response ${method} ${path} `, JSON.parse(text)));
  }
  const status = (await (await get('/status')).json()) as { level: number };
  const openApi = (await (await get('/openapi.json')).json()) as OpenApi;
  return { facts, openApi, level: status.level };
}

function membersOf(subject: string, value: unknown, path = ''): string[] {
  // A member that is null may have any type at another time.
  if (value === undefined || value === null) return [];
  const kind = Array.isArray(value) ? 'array' : typeof value;
  const own = path === '' ? [] : [`${subject}${path}: is ${kind}`];
  if (typeof value !== 'object' || momentary.has(path)) return own;
  const below = Object.entries(value).flatMap(([name, inner]) =>
    membersOf(subject, inner, path + (kind === 'array' ? '[]' : `.${name}`)),
  );
  return [...own, ...below];
}
