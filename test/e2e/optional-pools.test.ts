import assert from 'node:assert/strict';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { it } from 'node:test';
import { freeSipPorts } from '../support/free-port.ts';
import { startPeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

it('fails /readyz and OPTIONS if only an optional HTTP server is left', async (t) => {
  const [sip, http] = (await freeSipPorts(2)).map((port) => `127.0.0.1:${port}`);
  const peer = await startPeerProcess(t, 'lb', {
    instances: {
      list: [
        { name: 'pbx', sip },
        { name: 'certbot', http, pool: 'acme' },
      ],
    },
    pools: { acme: { optional: true } },
    health: { probeUp: true },
    log: { level: 'error' },
  });
  await asked(async () =>
    (await (await fetch(`http://${peer.admin}/readyz`)).text()).includes('all instances are down'),
  );
  const socket = createSocket('udp4');
  t.after(() => socket.close());
  const lines = [
    `OPTIONS sip:${peer.sip.udp} SIP/2.0`,
    'Via: SIP/2.0/UDP 127.0.0.1;rport;branch=z9hG4bK1',
    'From: <sip:carrier@example.com>;tag=1',
    `To: <sip:${peer.sip.udp}>`,
    'Call-ID: 1',
    'CSeq: 1 OPTIONS',
    'Max-Forwards: 70',
  ];
  socket.send(`${lines.join('\r\n')}\r\n\r\n`, Number(peer.sip.udp.split(':')[1]), '127.0.0.1');
  assert.match(String((await once(socket, 'message'))[0]), /^SIP\/2.0 503/u);
});

it('is critical if an optional HTTP server is the only instance', async (t) => {
  const [port] = await freeSipPorts(1);
  const { admin } = await startPeerProcess(t, 'lb', {
    instances: { list: [{ name: 'certbot', http: `127.0.0.1:${port}`, pool: 'acme' }] },
    pools: { acme: { optional: true } },
  });
  const overview = await (await fetch(`http://${admin}/overview`)).text();
  assert.match(overview, /1 of 1 instance up; no instance accepts new sessions/u);
});

it('counts the 503 of an empty optional pool as no failed request', async (t) => {
  const [port] = await freeSipPorts(1);
  const { admin, http } = await startPeerProcess(t, 'lb', {
    instances: { list: [{ name: 'api', http: `127.0.0.1:${port}`, pool: 'api' }] },
    pools: { default: { optional: true } },
  });
  assert.equal((await fetch(`http://${http}/`)).status, 503);
  const metrics = await (await fetch(`http://${admin}/metrics`)).text();
  assert.match(metrics, /^sailring_http_errors_total\{reason="503"\} 1/mu);
  assert.doesNotMatch(metrics, /^sailring_requests_total.*"5xx".* [1-9]/mu);
});
