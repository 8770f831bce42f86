import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import { connect, type AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { stop } from '../support/cluster.ts';
import { freeTcpPort, freeUdpPort } from '../support/free-port.ts';
import { startPeers } from '../support/peers.ts';
import { listens } from '../support/sipp-process.ts';
import { runSipp, type SippResult } from '../support/sipp.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

/** SIPp's own UAS scenario; gives its port when it is ready. */
async function startUas(t: TestContext, transport: 'udp' | 'tcp'): Promise<number> {
  const port = transport === 'udp' ? await freeUdpPort() : await freeTcpPort();
  const mode = transport === 'udp' ? 'u1' : 't1';
  const child = spawn(
    'sipp',
    ['-sn', 'uas', '-i', '127.0.0.1', '-p', String(port), '-t', mode, '-nostdin'],
    {
      stdio: 'ignore',
    },
  );
  t.after(() => stop(child));
  if (transport === 'udp') await listens(port);
  else await accepts(port);
  return port;
}

async function accepts(port: number): Promise<void> {
  await asked(async () => {
    const socket = connect(port, '127.0.0.1');
    const isOpen = await once(socket, 'connect').then(
      () => true,
      () => false,
    );
    socket.destroy();
    return isOpen;
  });
}

async function startWeb(t: TestContext, name: string): Promise<{ server: Server; port: number }> {
  const server = createServer((request, response) => {
    response.setHeader('x-served-by', name);
    if (request.url?.startsWith('/login') === true) {
      response.setHeader('set-cookie', `JSESSIONID=${name}-session; Path=/`);
    }
    response.end(JSON.stringify({ name, headers: request.headers }));
  }).listen(0, '127.0.0.1');
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  await once(server, 'listening');
  return { server, port: (server.address() as AddressInfo).port };
}

const host = '127.0.0.1';
/** The half of an application that a test does not use; the discard port. */
const unused = { host, port: 9 };

describe('An upstream application beside each of three peers', () => {
  for (const transport of ['udp', 'tcp'] as const) {
    it(`SIPp's UAS over ${transport}: 200 calls, none fails, all three serve`, async (t) => {
      if (!requireTool('sipp', t)) return;
      const ports = [];
      for (let peer = 0; peer < 3; peer++) ports.push(await startUas(t, transport));
      const cluster = await startPeers(
        t,
        ports.map((port) => ({
          application: { kind: 'upstream', sip: { host, port, transport }, http: unused },
        })),
      );
      // SIPp's UAS gives a call up when the BYE overtakes the ACK, as it may where each takes its own way, and over
      // TCP when an INVITE comes again. So calls last a while, and callers use TCP, too, where nothing is repeated.
      const way = { udp: '-t u1', tcp: '-t tn -max_socket 300' }[transport];
      const call = (load: string): Promise<SippResult> =>
        runSipp(t, cluster.public.sip[transport], [
          ...['-sn', 'uac', '-d', '500'],
          ...`${way} ${load}`.split(' '),
        ]);
      const starvation = new StarvationWatch(t);
      await call('-r 20 -m 60 -recv_timeout 2000');
      const result = await call('-r 25 -m 200 -recv_timeout 20000');
      const unfinished = result.calls.filter(({ received }) => !received.includes('BYE 200'));
      const details = `${JSON.stringify(unfinished.slice(0, 3))}\n${result.complaints}`;
      starvation.judge(t, () => {
        assert.deepEqual([result.successful, result.failed], [200, 0], details);
        assert.ok(result.retransmissions < 200, 'no answer came at once');
      });
      for (const { admin } of cluster.peers) {
        const page = await (await fetch(`http://${admin}/metrics`)).text();
        // A peer that the rotation gives ACKs alone knows their calls from others.
        assert.match(page, /sailring_sip_requests_total\{reason="(fallback|memory)"\} [1-9]/);
      }
    });
  }

  it('a plain HTTP server: sessions stick, stamps travel as headers, what clients forge does not', async (t) => {
    const webs = [];
    for (let peer = 1; peer <= 3; peer++) webs.push(await startWeb(t, `web-${peer}`));
    const cluster = await startPeers(
      t,
      webs.map(({ port }) => ({
        application: {
          kind: 'upstream',
          sip: { ...unused, transport: 'udp' },
          http: { host, port },
        },
      })),
    );
    const base = `http://${cluster.public.http}`;
    const received: Record<string, string>[] = [];
    await new StarvationWatch(t).judgeSteps(t, async () => {
      const firsts = new Set<string | null>();
      for (let visit = 0; visit < 6; visit++) {
        const first = await fetch(`${base}/login`, { headers: { connection: 'close' } });
        const servedBy = first.headers.get('x-served-by');
        firsts.add(servedBy);
        const cookie = first.headers
          .getSetCookie()
          .map((line) => line.split(';')[0])
          .join('; ');
        assert.match(cookie, /JSESSIONID=web-\d-session.*BEKEY=.*BEROUTE=peer-\d\./);
        for (let again = 0; again < 5; again++) {
          const next = await fetch(`${base}/page`, {
            headers: {
              cookie,
              connection: 'close',
              'proxy-beroute': 'forged',
              'x-forwarded-for': '203.0.113.9',
            },
          });
          assert.equal(next.headers.get('x-served-by'), servedBy);
          received.push(((await next.json()) as { headers: Record<string, string> }).headers);
        }
      }
      assert.equal(firsts.size, 3);
    });
    // Starvation is no excuse for a forged header that reaches a server.
    for (const headers of received) {
      assert.match(headers['proxy-beroute'] ?? '', /^peer-\d$/);
      assert.equal(headers['x-forwarded-for'], '127.0.0.1');
    }
  });

  it('answers 500 for SIP and 502 or 504 for HTTP when nobody is there', async (t) => {
    if (!requireTool('sipp', t)) return;
    const [sipPort, httpPort] = [await freeUdpPort(), await freeTcpPort()];
    const cluster = await startPeers(t, [
      {
        application: {
          kind: 'upstream',
          sip: { host, port: sipPort, transport: 'udp' },
          http: { host, port: httpPort },
        },
      },
    ]);
    const starvation = new StarvationWatch(t);
    const response = await fetch(`http://${cluster.public.http}/`);
    assert.ok([502, 503, 504].includes(response.status), String(response.status));
    assert.doesNotMatch(await response.text(), /at .*\.ts|node:/);
    // Without `abortunexp`, SIPp would ignore the 500 and retransmit its INVITE for 32 s.
    const args = '-sn uac -m 3 -r 10 -default_behaviors all'.split(' ');
    const result = await runSipp(t, cluster.public.sip.udp, args);
    assert.equal(result.failed, 3);
    starvation.judge(t, () => {
      for (const call of result.calls)
        assert.ok(call.received.includes('INVITE 500'), call.received.join());
    });
  });
});
