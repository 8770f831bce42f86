import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer, get, type IncomingMessage } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test, type TestContext } from 'node:test';
import { pino } from 'pino';
import { parseConfig } from '../../src/host/config/index.ts';
import { startPeer, type PeerAddresses } from '../../src/host/peer/peer.ts';
import { makeCertificate, type CertificateFiles } from '../support/certificate.ts';
import { freeSipPorts, freeTcpPort } from '../support/free-port.ts';
import { runKamailio } from '../support/kamailio.ts';
import { findTool, requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';
const anyPort = { address: host, port: 0 };

interface Files {
  readonly folder: string;
  readonly server: CertificateFiles;
  readonly client: CertificateFiles;
}

async function makeFiles(t: TestContext): Promise<Files> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-server-tls-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const server = await makeCertificate(folder, 'server', 'DNS:app.test');
  return { folder, server, client: await makeCertificate(folder, 'peer') };
}

function tlsOf({ server, client }: Files): Record<string, string> {
  return { ca: server.certificate, serverName: 'app.test', ...client };
}

async function start(t: TestContext, more: object): Promise<PeerAddresses & { log: string[] }> {
  const listen = { listen: anyPort };
  const sip = { listeners: [], internal: anyPort };
  const file = { name: 'peer', gossip: listen, link: listen, admin: listen, sip, ...more };
  const parsed = parseConfig(JSON.stringify(file), 'peer.yaml');
  assert.ok(parsed.ok, JSON.stringify(parsed));
  const log: string[] = [];
  const write = (line: string): void => void log.push(line);
  const peer = await startPeer(parsed.config, pino({ level: 'warn' }, { write }));
  t.after(() => peer.stop());
  const { addresses } = peer;
  await asked(async () => (await fetch(`http://${addresses.admin}/livez`)).ok);
  return { ...addresses, log };
}

/** Starts nginx, which requires a client certificate and proxies WebSocket upgrades to an echo server. */
async function startNginx(t: TestContext, { folder, server, client }: Files): Promise<number> {
  const echo = createServer().on('upgrade', (_request, socket: Socket) => {
    socket.write('HTTP/1.1 101 OK\r\nConnection: upgrade\r\nUpgrade: websocket\r\n\r\n');
    socket.on('error', () => socket.destroy()).pipe(socket);
  });
  await once(echo.listen(0, host), 'listening');
  t.after(() => void echo.close());
  const port = await freeTcpPort();
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  const file = join(folder, 'nginx.conf');
  await writeFile(
    file,
    `daemon off; master_process off; pid ${folder}.pid; events {}
    http { access_log off; ${paths.map((name) => `${name}_temp_path ${folder};`).join(' ')}
      server { listen ${host}:${port} ssl http2; ssl_protocols TLSv1.2 TLSv1.3;
        ssl_certificate ${server.certificate}; ssl_certificate_key ${server.key};
        ssl_client_certificate ${client.certificate}; ssl_verify_client on;
        location / { return 200 "$server_protocol $ssl_server_name $ssl_client_s_dn"; }
        location /ws { proxy_pass http://${host}:${(echo.address() as AddressInfo).port}; proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection upgrade; } } }`,
  );
  const child = spawn(findTool('nginx')!, ['-e', 'stderr', '-c', file], { stdio: 'inherit' });
  t.after(() => void child.kill());
  await asked(async () => {
    const socket = connect(port, host);
    const isOpen = await once(socket, 'connect').then(Boolean, () => false);
    socket.destroy();
    return isOpen;
  });
  return port;
}

test('HTTP reaches nginx over mutual TLS', async (t) => {
  if (!requireTool('nginx', t) || !requireTool('openssl', t)) return;
  const files = await makeFiles(t);
  const port = await startNginx(t, files);
  const tls = tlsOf(files);
  const http = { listeners: [anyPort] };
  const remote = (own: object): object => ({
    http,
    instances: {
      list: [{ name: 'web', http: `${host}:${port}` }],
      defaults: { http: { tls } },
      overrides: [{ name: 'web', http: own }],
    },
  });
  const sidecar = { http, application: { kind: 'upstream', http: { host, port, tls } } };
  const working = { 'HTTP/1.1': sidecar, 'HTTP/2.0': remote({ protocol: 'http2' }) };
  for (const [version, config] of Object.entries(working)) {
    await t.test(`${version} and a WebSocket upgrade`, async (t) => {
      const peer = await start(t, config);
      const url = `http://${peer.http!}`;
      assert.equal(await (await fetch(url)).text(), `${version} app.test CN=peer`);
      const upgrade = get(`${url}/ws`, {
        headers: { connection: 'upgrade', upgrade: 'websocket' },
      });
      const [, socket] = (await once(upgrade, 'upgrade')) as [IncomingMessage, Socket];
      socket.write('hello');
      assert.equal(String(await once(socket, 'data')), 'hello');
      socket.resetAndDestroy();
      assert.equal((await fetch(url)).status, 200);
      assert.deepEqual(
        peer.log.filter((line) => line.includes('failed')),
        [],
      );
    });
  }
  const failing = {
    ALTNAME_INVALID: { tls: { serverName: 'other.test' } },
    SELF_SIGNED: { protocol: 'http2', tls: { ca: files.client.certificate } },
  };
  for (const [cause, own] of Object.entries(failing)) {
    await t.test(`${cause} is logged with the server's name`, async (t) => {
      const peer = await start(t, remote(own));
      assert.ok((await fetch(`http://${peer.http!}`)).status >= 502);
      assert.match(peer.log.join(''), new RegExp(`"instance":"web".*${cause}.*TLS handshake`));
      if (cause === 'SELF_SIGNED') assert.match(peer.log.join(''), /NODE_EXTRA_CA_CERTS/u);
    });
  }
});

/** Starts Kamailio as a record-routing proxy. It marks each request with the transport on which it arrived. */
async function startProxy(
  t: TestContext,
  files: Files,
  callee: number,
  settings: string,
): Promise<number> {
  const [udp, port] = (await freeSipPorts(2)) as [number, number];
  const modules = ['tls', 'tm', 'sl', 'rr', 'pv', 'textops', 'siputils'];
  await runKamailio(
    t,
    udp,
    `#!KAMAILIO
debug=-2
children=1
tcp_children=1
enable_tls=yes
auto_aliases=no
listen=udp:${host}:${udp}
listen=tls:${host}:${port}
${settings.includes('modparam') ? '' : settings}
${modules.map((name) => `loadmodule "${name}.so"`).join('\n')}
modparam("tls", "tls_method", "TLSv1.2+")
modparam("tls", "certificate", "${files.server.certificate}")
modparam("tls", "private_key", "${files.server.key}")
${settings.includes('modparam') ? settings : ''}
request_route {
  if (method == "OPTIONS") { sl_send_reply("200", "OK"); exit; }
  append_hf("X-Arrived: $pr\\r\\n");
  if (has_totag()) { loose_route(); } else { record_route(); $du = "sip:${host}:${callee}"; }
  t_relay();
}
`,
  );
  return port;
}

/** A user agent on UDP that sends the given header lines. */
async function phone(t: TestContext): Promise<{
  port: number;
  send: (port: number, lines: readonly string[]) => void;
  next: (start: string) => Promise<{ lines: string[]; port: number }>;
}> {
  const socket = createSocket('udp4');
  const inbox: { lines: string[]; port: number }[] = [];
  socket.on('message', (bytes, { port }) =>
    inbox.push({ lines: bytes.toString().split('\r\n'), port }),
  );
  await once(socket.bind(0, host), 'listening');
  t.after(() => void socket.close());
  return {
    port: socket.address().port,
    send: (port, lines) =>
      socket.send([...lines, 'Content-Length: 0', '', ''].join('\r\n'), port, host),
    next: async (start) => {
      const find = (): (typeof inbox)[number] | undefined =>
        inbox.find(({ lines }) => lines[0]!.startsWith(start));
      await asked(() => t.signal.aborted || find() !== undefined);
      return find()!;
    },
  };
}

const verifying = ({ client }: Files): string =>
  `modparam("tls", "ca_list", "${client.certificate}")
modparam("tls", "verify_certificate", 1)
modparam("tls", "require_certificate", 1)`;

const sidecarOf = (port: number, tls: object): object => ({
  application: { kind: 'upstream', sip: { host, port, transport: 'tls', tls } },
});
const remoteOf = (port: number, tls: object): object => ({
  instances: {
    list: [{ name: 'pbx', sip: `${host}:${port}`, transport: 'tls' }],
    defaults: { sip: { tls } },
  },
});
const withoutClient = ({ server }: Files): object => ({
  ca: server.certificate,
  serverName: 'app.test',
});
const sip = { listeners: [{ transport: 'udp', ...anyPort }], internal: anyPort };

const calls = [
  ['on its own connection, with mutual TLS', verifying, sidecarOf, tlsOf],
  ['on its own connection, to a peer without a certificate', () => '', remoteOf, withoutClient],
  ["on the peer's connection", () => 'tcp_accept_aliases=yes\ntcp_no_connect=yes', remoteOf, tlsOf],
] as const;

for (const [name, settings, configOf, tls] of calls) {
  test(`Kamailio gets a call over TLS and sends the BYE ${name}`, async (t) => {
    if (!requireTool('kamailio', t) || !requireTool('openssl', t)) return;
    const files = await makeFiles(t);
    const [caller, callee] = [await phone(t), await phone(t)];
    const port = await startProxy(t, files, callee.port, settings(files));
    const peer = await start(t, { sip, ...configOf(port, tls(files)) });
    const request = (line: string, from: number, ...more: string[]): string[] => [
      `${line} SIP/2.0`,
      `Via: SIP/2.0/UDP ${host}:${from};branch=z9hG4bK${from}`,
      `Contact: <sip:${host}:${from}>`,
      'Max-Forwards: 70',
      'Call-ID: tls-call',
      ...more,
    ];
    const ok = (lines: readonly string[]): string[] => [
      'SIP/2.0 200 OK',
      ...lines
        .filter((line) => /^(Via|Record-Route|From|To|Call-ID|CSeq):/.test(line))
        .map((line) => (line === 'To: <sip:b@test>' ? `${line};tag=b` : line)),
    ];
    caller.send(
      Number(peer.sip.udp!.split(':')[1]),
      request(
        'INVITE sip:b@test',
        caller.port,
        'From: <sip:a@test>;tag=a',
        'To: <sip:b@test>',
        'CSeq: 1 INVITE',
      ),
    );
    const invite = await callee.next('INVITE');
    assert.match(invite.lines.join('\n'), /^Via: SIP\/2.0\/TLS .*;alias/m);
    assert.ok(invite.lines.includes('X-Arrived: tls'));
    callee.send(invite.port, ok(invite.lines));
    await caller.next('SIP/2.0 200');
    const routes = invite.lines
      .filter((line) => line.startsWith('Record-Route'))
      .map((line) => line.replace('Record-', ''));
    assert.match(routes.at(-2)!, /transport=tls;lr;bekey/);
    callee.send(
      invite.port,
      request(
        `BYE sip:${host}:${caller.port}`,
        callee.port,
        ...routes,
        'From: <sip:b@test>;tag=b',
        'To: <sip:a@test>;tag=a',
        'CSeq: 1 BYE',
      ),
    );
    const bye = await caller.next('BYE');
    assert.match(bye.lines.join('\n'), /^Via: SIP\/2.0\/TLS /m);
    caller.send(bye.port, ok(bye.lines));
    await callee.next('SIP/2.0 200');
  });
}

test('a SIP server that requires a client certificate is logged as the cause', async (t) => {
  if (!requireTool('kamailio', t) || !requireTool('openssl', t)) return;
  const files = await makeFiles(t);
  const port = await startProxy(t, files, 9, verifying(files));
  const {
    log,
    sip: { udp },
  } = await start(t, { sip, ...remoteOf(port, withoutClient(files)) });
  const caller = await phone(t);
  caller.send(Number(udp!.split(':')[1]), [
    'MESSAGE sip:b@test SIP/2.0',
    `Via: SIP/2.0/UDP ${host}:${caller.port};branch=z9hG4bK1`,
    'From: <sip:a@test>;tag=a',
    'To: <sip:b@test>',
    'Call-ID: rejected',
    'CSeq: 1 MESSAGE',
  ]);
  await asked(() => t.signal.aborted || log.some((line) => line.includes('is unreachable')));
  assert.match(log.join(''), /"instance":"pbx".*CERTIFICATE_REQUIRED.*set tls.certificate/);
});
