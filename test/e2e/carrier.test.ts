import assert from 'node:assert/strict';
import type { ChildProcess } from 'node:child_process';
import { describe, it, type TestContext } from 'node:test';
import { parse } from 'yaml';
import { stop } from '../support/cluster.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { runKamailio } from '../support/kamailio.ts';
import { ManualPage } from '../support/manual-page.ts';
import { startPeerProcess } from '../support/peers.ts';
import { openUdpCaller } from '../support/sip-caller.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const preamble = (address: string): string => `#!KAMAILIO
children=1
disable_tcp=yes
auto_aliases=no
log_stderror=yes
debug=0
listen=udp:${address}
${['tm', 'sl', 'pv', 'rr', 'textops', 'siputils'].map((name) => `loadmodule "${name}.so"`).join('\n')}

route[ANSWER] {
  append_to_reply("Contact: <sip:answerer@${address}>\\r\\n");
  sl_send_reply("200", "OK");
  exit;
}
route[IN_DIALOG] {
  if (loose_route() || uri != myself) t_relay();
  else if (!is_method("ACK")) route(ANSWER);
  exit;
}
`;

/** A gateway rejects probes, as many carriers do. It relays the test's own calls to the peer, and answers the peer's. */
const gateway = (address: string, name: string, peer: string): string => `${preamble(address)}
request_route {
  if (is_method("OPTIONS")) { sl_send_reply("403", "Forbidden"); exit; }
  append_to_reply("X-Served-By: ${name} $rd $hdr(X-Account) $hdr(X-Internal)\\r\\n");
  if (has_totag()) route(IN_DIALOG);
  if ($rU != "incoming") route(ANSWER);
  record_route();
  $du = "sip:${peer}";
  t_relay();
}
`;

/** The server answers incoming calls with the trunk's name, and sends other calls through the route of the guide. */
const server = (address: string, route: string): string => `${preamble(address)}
${route}
request_route {
  if (is_method("OPTIONS")) route(ANSWER);
  append_to_reply("X-Served-By: $hdr(X-Sailring-Trunk)\\r\\n");
  if (has_totag()) route(IN_DIALOG);
  if ($rU == "incoming") route(ANSWER);
  record_route();
  route(TO_ACME);
}
`;

function startKamailio(t: TestContext, address: string, text: string): Promise<ChildProcess> {
  const [host, port] = address.split(':');
  return runKamailio(t, Number(port), text, host);
}

describe('the guide "Connect a carrier"', () => {
  it('carries calls in both directions, and fails over to the second gateway', async (t) => {
    if (!requireTool('kamailio', t)) return;
    const page = new ManualPage('guides/trunks.md');
    const [sipPort, internalPort, serverPort] = await freeSipPorts(3);
    const onLoopback = (text: string): string =>
      text
        .replaceAll('198.51.100.', '127.0.37.')
        .replaceAll('192.0.2.10', '127.0.0.1')
        .replaceAll('5060', String(sipPort))
        .replaceAll(':5070', `:${internalPort}`);
    const [peer, pbx] = [`127.0.0.1:${sipPort}`, `127.0.0.1:${serverPort}`];
    const [first, second] = [`127.0.37.1:${sipPort}`, `127.0.37.2:${sipPort}`];
    const [firstProcess] = await Promise.all([
      startKamailio(t, first, gateway(first, 'first', peer)),
      startKamailio(t, second, gateway(second, 'second', peer)),
      startKamailio(t, pbx, server(pbx, onLoopback(page.file('kamailio.cfg')))),
    ]);
    const guide = parse(onLoopback(page.file('peer.yaml'))) as { sip: object; trunks: object[] };
    process.env['ACME_ACCOUNT'] = '4711';
    const { admin } = await startPeerProcess(t, 'peer-1', {
      // A rate limit of one request for each source must not affect the carrier.
      sip: {
        ...guide.sip,
        internal: { port: internalPort },
        protection: { requestsPerSecond: 1, burst: 1 },
      },
      trunks: guide.trunks.map((trunk) => ({ ...trunk, probeIntervalMs: 1_000 })),
      application: { kind: 'upstream', sip: { host: '127.0.0.1', port: serverPort } },
      http: { listeners: [] },
    });
    const probesShow = (...values: number[]): Promise<void> =>
      asked(async () => {
        const metrics = await (await fetch(`http://${admin}/metrics`)).text();
        const found = [...metrics.matchAll(/^sailring_trunk_gateway_up\{.*\} (\d)$/gm)];
        return found.map(([, value]) => value).join() === values.join();
      });
    await probesShow(1, 1);
    const phone = await openUdpCaller(t);

    const forged = ['X-Sailring-Trunk: forged'];
    const incoming = await phone.call('incoming', second, forged);
    assert.equal(incoming.instance, 'acme');
    const bye = await phone.within(incoming, 'BYE', second);
    assert.deepEqual([bye.status, bye.headers('X-Served-By')], [200, ['acme']]);
    await assert.rejects(phone.call('incoming', peer, forged), /INVITE 403/);

    const callsOutThrough = async (name: string): Promise<void> => {
      const call = await phone.call('+15550100', pbx, ['X-Internal: private']);
      assert.equal(call.instance, `${name} sip.acme.example 4711 <null>`);
      const ended = await phone.within(call, 'BYE', pbx);
      assert.equal(ended.status, 200);
      assert.match(ended.headers('X-Served-By').join(), new RegExp(`^${name} \\S+ 4711`));
    };
    await callsOutThrough('first');
    await stop(firstProcess);
    await callsOutThrough('second');
    await probesShow(0, 1);
    await callsOutThrough('second');
  });
});
