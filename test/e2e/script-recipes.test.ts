import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { createSocket } from 'node:dgram';
import { on, once } from 'node:events';
import { readFileSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { parse } from 'yaml';
import { TextMessage } from '../sim/site/text-message.ts';
import { temporaryTree } from '../support/file-tree.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { runKamailio } from '../support/kamailio.ts';
import { ManualPage } from '../support/manual-page.ts';
import { reloadPeerProcess, startPeerProcess } from '../support/peers.ts';
import { Postgres } from '../support/postgres.ts';
import { request, type RequestOptions } from '../support/sip-text.ts';
import { requireTool } from '../support/tools.ts';

/* Runs the scripts of the guide and the gateway example as they stand, with PostgreSQL and in front of Kamailio. */

const root = join(import.meta.dirname, '../..');
const guide = new ManualPage('guides/scripts.md');
const recipes = ['reject', 'allow', 'login', 'headers', 'numbers', 'redirect', 'auth'];
const address = '127.0.0.1';
const shownHeaders = ['X-Account', 'X-User', 'X-Caller', 'X-Callee', 'X-Port', 'X-Src-Ip'];

/** Kamailio responds to each request with the port, the Request-URI and the headers that it has received. */
const mirror = (ports: readonly number[]): string => `#!KAMAILIO
children=1
disable_tcp=yes
auto_aliases=no
debug=0
${ports.map((port) => `listen=udp:${address}:${port}`).join('\n')}
loadmodule "sl.so"
loadmodule "pv.so"
loadmodule "textops.so"
request_route {
  if (is_method("ACK")) exit;
  append_to_reply("X-Seen: $Rp $ru\\r\\n");
  ${shownHeaders.map((it) => `if (is_present_hf("${it}")) append_to_reply("X-Seen: ${it}=$hdr(${it})\\r\\n");`).join('\n  ')}
  sl_send_reply("200", "OK");
}`;

let serial = 0;

/** Sends one request, and returns its final response. */
async function exchange(
  port: number,
  options: RequestOptions,
  source = address,
): Promise<TextMessage> {
  await using socket = createSocket('udp4').bind(0, source);
  await once(socket, 'listening');
  const own = `${source}:${socket.address().port}`;
  const via = [`SIP/2.0/UDP ${own};branch=z9hG4bK${++serial};rport`];
  const extra = [`Contact: <sip:bob@${own}>`, ...(options.extra ?? [])];
  socket.send(request({ callId: `call${serial}`, ...options, via, extra }), port, address);
  for await (const [bytes] of on(socket, 'message', { signal: AbortSignal.timeout(20_000) })) {
    const response = new TextMessage(bytes as Buffer);
    if (response.status >= 200) return response;
  }
  throw new Error('the socket has closed');
}

/** Returns the status of a response, and what Kamailio has seen. */
async function seen(...parts: Parameters<typeof exchange>): Promise<string> {
  const response = await exchange(...parts);
  return [response.status, ...response.all('x-seen')].join(' ');
}

/** Starts PostgreSQL with these tables, and names it in the environment of the peers. */
async function database(t: TestContext, sql: string): Promise<Postgres> {
  const server = await Postgres.start();
  t.after(() => server.remove());
  await server.query(sql);
  const environment = { PGHOST: server.folder, PGPORT: `${server.port}`, PGUSER: 'postgres' };
  Object.assign(process.env, environment);
  return server;
}

it('The recipes of the guide do what it says', async (t) => {
  if (!requireTool('postgres', t) || !requireTool('kamailio', t)) return;
  const md5 = (...parts: string[]): string => hash('md5', parts.join(':'));
  await database(
    t,
    `CREATE TABLE sources (network cidr, account text);
     INSERT INTO sources VALUES ('127.0.0.0/30', 'wide'), ('127.0.0.1/32', 'acme');
     CREATE TABLE subscriber (username text, domain text, ha1 text);
     INSERT INTO subscriber VALUES ('bob', 'example.com', md5('bob:example.com:right'))`,
  );
  const web = createServer(({ url, headers }, response) => {
    if (url !== '/user') return response.end(`page for ${String(headers['x-user'])}`);
    return response.writeHead(headers.cookie === 'id=7' ? 200 : 401).end('bob');
  }).listen(0, address);
  t.after(() => {
    web.close().closeAllConnections();
  });
  await once(web, 'listening');
  const webAddress = `${address}:${(web.address() as AddressInfo).port}`;
  const files = recipes.map((name): [string, string] => [
    `${name}.ts`,
    guide.file(`${name}.ts`).replace('127.0.0.1:9000', webAddress),
  ]);
  const tsconfig = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: { rootDir: '/', paths: { sailring: [join(root, 'src/index.ts')] } },
    include: ['*.ts', join(root, 'src/**/*.d.ts')],
  };
  const folder = temporaryTree(t, {
    ...Object.fromEntries(files),
    'package.json': '{ "type": "module" }',
    'tsconfig.json': JSON.stringify(tsconfig),
  });
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'));
  execFileSync(join(root, 'node_modules/.bin/tsc'), { cwd: folder, stdio: 'inherit' });

  const [port, pbx, rooms] = (await freeSipPorts(3)) as [number, number, number];
  await runKamailio(t, pbx, mirror([rooms, pbx]));
  const list = [
    { name: 'pbx', sip: `${address}:${pbx}`, http: webAddress },
    { name: 'rooms', sip: `${address}:${rooms}`, pool: 'conferences' },
  ];
  const listeners = [{ name: 'main', transport: 'udp', address, port }];
  const config = { instances: { list }, sip: { listeners, internal: { address, port: 0 } } };
  const peer = await startPeerProcess(t, 'peer-1', config);
  const use = (name: string) =>
    reloadPeerProcess(peer, { rules: { script: join(folder, `${name}.ts`) } });
  const served = `200 ${pbx} sip:alice@example.com`;

  await use('reject');
  assert.equal(await seen(port, {}), served);
  assert.equal(await seen(port, { method: 'OPTIONS' }), '200');
  assert.equal(await seen(port, { method: 'MESSAGE' }), '405');
  assert.equal(await seen(port, { uri: 'sip:example.com' }), '484');

  await use('allow');
  assert.equal(await seen(port, { extra: ['X-Account: forged'] }), `${served} X-Account=acme`);
  assert.equal(await seen(port, {}, '127.0.0.9'), '403');

  await use('login');
  const logIn = async (method: string, password: string): Promise<string> => {
    const prefix = method === 'INVITE' ? 'proxy-' : '';
    const challenge = await exchange(port, { method });
    const [, nonce = ''] = /nonce="([^"]+)"/u.exec(
      challenge.all(`${prefix || 'www-'}authenticate`).join(),
    )!;
    const uri = 'sip:alice@example.com';
    const response = md5(md5('bob', 'example.com', password), nonce, md5(method, uri));
    const line = `${prefix}authorization: Digest username="bob", realm="example.com", nonce="${nonce}", uri="${uri}", response="${response}"`;
    return seen(port, { method, extra: [line] });
  };
  assert.equal(await logIn('INVITE', 'right'), `${served} X-User=bob`);
  assert.equal(await logIn('INVITE', 'wrong'), '403');
  assert.equal(await logIn('REGISTER', 'right'), '403', 'bob cannot register as alice');

  await use('headers');
  assert.equal(await seen(port, {}), `${served} X-Caller=bob X-Callee=alice X-Port=main`);

  await use('numbers');
  assert.equal(await seen(port, { uri: 'sip:004930@a' }), `200 ${pbx} sip:+4930@pbx.example.com`);
  assert.equal(await seen(port, { uri: 'sip:8001@a' }), `200 ${rooms} sip:8001@a`);

  await use('redirect');
  const redirect = await exchange(port, { uri: 'sip:+4930123456@a' });
  assert.equal(
    `${redirect.status} ${redirect.first('contact')}`,
    '302 <sip:+4930123456@carrier-b.example>',
  );

  await use('auth');
  const page = async (path: string, headers: Record<string, string>): Promise<string> => {
    const response = await fetch(`http://${peer.http}${path}`, { headers, redirect: 'manual' });
    return `${response.status} ${response.headers.get('location') ?? (await response.text())}`;
  };
  assert.equal(await page('/', { 'X-User': 'forged' }), '200 page for undefined');
  assert.equal(await page('/ADMIN', { 'X-User': 'forged' }), '302 /login');
  assert.equal(await page('/admin', { Cookie: 'id=7' }), '200 page for bob');
});

it('The gateway example routes by source and port, and closes while its database is down', async (t) => {
  if (!requireTool('postgres', t) || !requireTool('kamailio', t)) return;
  const example = join(root, 'docs/examples/gateway');
  const text = readFileSync(join(example, 'settings.yaml'), 'utf8');
  const server = await database(t, /CREATE TABLE.*/u.exec(text)![0]);
  const [main, nat, ...ports] = (await freeSipPorts(6)) as [number, number, ...number[]];
  await runKamailio(t, ports[3]!, mirror(ports));
  const { sip, instances } = parse(text) as {
    sip: { listeners: object[] };
    instances: { list: { sip: string }[] };
  };
  for (const [at, port] of [main, nat].entries())
    Object.assign(sip.listeners[at]!, { address, port });
  for (const [at, port] of ports.entries()) instances.list[at]!.sip = `${address}:${port}`;
  const config = {
    rules: { script: join(example, 'route.ts'), file: join(example, 'rules.xml') },
    sip: { ...sip, internal: { address, port: 0 } },
    instances,
  };
  await startPeerProcess(t, 'peer-1', config, undefined, () => undefined);

  assert.equal(await seen(main, {}), '403');
  await server.query("INSERT INTO sources VALUES ('127.0.0.1/32', 'eu')");
  const headers = `sip:alice@example.com X-Caller=bob X-Callee=alice X-Src-Ip=${address}`;
  assert.match(await seen(main, {}), RegExp(`^200 (${ports[0]}|${ports[1]}) ${headers}$`, 'u'));
  assert.match(await seen(nat, {}), RegExp(`^200 (${ports[2]}|${ports[3]}) ${headers}$`, 'u'));
  assert.equal(await seen(main, {}, '127.0.0.9'), '403');
  assert.equal(await seen(main, { method: 'REGISTER' }), '405');
  assert.equal(await seen(main, { uri: 'sip:example.com' }), '484');

  await server.crash();
  assert.equal(await seen(main, {}), '500');
  assert.equal(await seen(main, { method: 'OPTIONS' }), '200');
  assert.match(await seen(main, { uri: 'sip:112@example.com' }), /^200 /u);
  await server.resume();
  assert.match(await seen(main, {}), /^200 /u);
});
