/** Starts the backends. Their work is sleep, so their capacity is the same on a fast and on a slow machine. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { stopAfter } from '../../support/cluster.ts';
import { freeTcpPort, freeUdpPort } from '../../support/free-port.ts';
import { runKamailio } from '../../support/kamailio.ts';
import { sip } from '../../support/sip-text.ts';
import { findTool } from '../../support/tools.ts';
import { asked } from '../../support/waiting.ts';

export const gunicorn = '/usr/bin/gunicorn';

/** Starts gunicorn with `application.py`, and returns its address. */
export async function startWebServer(t: TestContext, options: string): Promise<string> {
  const address = `127.0.0.1:${await freeTcpPort()}`;
  // Idle connections outlast the test, so that no request meets one that the server is closing.
  const args = `${options} --bind ${address} --keep-alive 300 --graceful-timeout 0 --log-level error`;
  const child = spawn(gunicorn, [...args.split(' '), '--preload', 'application'], {
    cwd: import.meta.dirname,
    env: { ...process.env, PYTHONDONTWRITEBYTECODE: '1' },
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  stopAfter(t, child);
  await asked(async () => {
    assert.equal(child.exitCode, null, `gunicorn ${args} has exited; see its output above`);
    return (await fetch(`http://${address}/`).catch(() => undefined))?.ok === true;
  });
  return address;
}

/** Starts nginx with Debian's limit of 768 connections, and returns its address. A download of `/film` takes minutes. */
export async function startFileServer(t: TestContext): Promise<string> {
  const address = `127.0.0.1:${await freeTcpPort()}`;
  const folder = await mkdtemp(join(tmpdir(), 'sailring-nginx-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'];
  const configuration = `daemon off; master_process off; pid ${folder}/pid;
events { worker_connections 768; }
http {
  access_log off; ${paths.map((name) => `${name}_temp_path ${folder};`).join(' ')}
  server { listen ${address}; root ${folder}; limit_rate 1k; location = / { return 200; } }
}`;
  await writeFile(join(folder, 'film'), Buffer.alloc(200_000));
  await writeFile(join(folder, 'nginx.conf'), configuration);
  const args = ['-e', 'stderr', '-c', join(folder, 'nginx.conf')];
  stopAfter(t, spawn(findTool('nginx')!, args, { stdio: 'inherit' }));
  await asked(async () => (await fetch(`http://${address}/`).catch(() => undefined))?.ok === true);
  return address;
}

/** The start of a configuration for a stateful Kamailio with one worker. */
export function kamailioHead(port: number, modules: readonly string[]): string {
  return `#!KAMAILIO
debug=-1
children=1
disable_tcp=yes
auto_aliases=no
listen=udp:127.0.0.1:${port}
${['tm', 'sl', 'pv', 'textops', 'siputils', ...modules].map((name) => `loadmodule "${name}.so"`).join('\n')}
modparam("tm", "remap_503_500", 0)`;
}

/**
 * Starts a Kamailio that runs `script` for each new INVITE and then answers the call, and returns its address.
 * A REGISTER takes 50 ms. While the script sleeps, further messages wait in the socket.
 */
export async function startSipServer(t: TestContext, script = ''): Promise<string> {
  const port = await freeUdpPort();
  const configuration = `${kamailioHead(port, ['cfgutils', 'pipelimit'])}
modparam("pipelimit", "timer_interval", 1)
modparam("pipelimit", "load_fetch", 0)
request_route {
  if (is_method("CANCEL") && t_check_trans()) { t_relay(); exit; }
  if (!is_method("BYE|OPTIONS")) t_check_trans();
  if (is_method("ACK")) exit;
  if (is_method("REGISTER")) usleep(50000);
  if (!is_method("INVITE")) { sl_send_reply("200", "OK"); exit; }
  ${script}
  t_newtran();
  append_to_reply("Contact: <sip:127.0.0.1:${port}>\\r\\n");
  t_reply("200", "OK");
}
`;
  await runKamailio(t, port, configuration);
  return `127.0.0.1:${port}`;
}

/** Starts a carrier that rejects each INVITE with 503 after 300 ms. `dials` has the top Via of each INVITE. */
export async function startCarrier(t: TestContext): Promise<{ port: number; dials: Set<string> }> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  await once(socket, 'listening');
  t.after(() => socket.close());
  const dials = new Set<string>();
  socket.on('message', (message, { port, address }) => {
    const lines = message.toString().split('\r\n');
    if (!lines[0]!.startsWith('INVITE ')) return;
    dials.add(lines.find((line) => line.startsWith('Via:'))!);
    setTimeout(() => socket.send(responseTo(lines, 503), port, address), 300);
  });
  return { port: socket.address().port, dials };
}

/**
 * Starts a server with one worker that protects itself, and returns its address. A call takes 200 ms, unless it has
 * waited for over 600 ms and gets 503, which takes 40 ms.
 */
export async function startRejectingServer(t: TestContext): Promise<string> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  await once(socket, 'listening');
  const own = `127.0.0.1:${socket.address().port}`;
  let isClosed = false;
  t.after(() => socket.close(() => (isClosed = true)));
  const statuses = new Map<string, number>();
  let freeAtMs = 0;
  socket.on('message', (message, { port, address }) => {
    const lines = message.toString().split('\r\n');
    if (lines[0]!.startsWith('ACK ')) return;
    const nowMs = performance.now();
    const callId = lines.find((line) => line.startsWith('Call-ID:'))!;
    const isInvite = lines[0]!.startsWith('INVITE ');
    freeAtMs = Math.max(freeAtMs, nowMs);
    if (isInvite && !statuses.has(callId)) {
      const isLate = freeAtMs - nowMs > 600;
      statuses.set(callId, isLate ? 503 : 200);
      freeAtMs += isLate ? 40 : 200;
    }
    const response = responseTo(lines, isInvite ? statuses.get(callId)! : 200, own);
    setTimeout(() => isClosed || socket.send(response, port, address), freeAtMs - nowMs).unref();
  });
  return own;
}

function responseTo(request: readonly string[], status: number, contact?: string): Buffer {
  const headers = request
    .filter((line) => /^(Via|Record-Route|From|To|Call-ID|CSeq):/.test(line))
    .map((line) => (/^To:(?!.*;tag=)/.test(line) ? `${line};tag=server` : line));
  if (contact !== undefined) headers.push(`Contact: <sip:${contact}>`);
  const reason = status === 200 ? 'OK' : 'Service Unavailable';
  return sip([`SIP/2.0 ${status} ${reason}`, ...headers, 'Content-Length: 0']);
}
