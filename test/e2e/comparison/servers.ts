/** Starts the backends. Their work is sleep, so their capacity is the same on a fast and on a slow machine. */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import type { TestContext } from 'node:test';
import { stopAfter } from '../../support/cluster.ts';
import { freeTcpPort, freeUdpPort } from '../../support/free-port.ts';
import { runKamailio } from '../../support/kamailio.ts';
import { sip } from '../../support/sip-text.ts';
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
 * While the script sleeps, further messages wait in the socket.
 */
export async function startSipServer(t: TestContext, script = ''): Promise<string> {
  const port = await freeUdpPort();
  const configuration = `${kamailioHead(port, ['cfgutils'])}
request_route {
  if (is_method("CANCEL") && t_check_trans()) { t_relay(); exit; }
  if (!is_method("BYE|OPTIONS")) t_check_trans();
  if (is_method("ACK")) exit;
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
    const headers = lines
      .filter((line) => /^(Via|From|To|Call-ID|CSeq):/.test(line))
      .map((line) => (line.startsWith('To:') ? `${line};tag=carrier` : line));
    const response = sip(['SIP/2.0 503 Service Unavailable', ...headers, 'Content-Length: 0']);
    setTimeout(() => socket.send(response, port, address), 300);
  });
  return { port: socket.address().port, dials };
}
