import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { buildResponse, parseSipMessage } from '../../../src/protocol/sip/index.ts';
import { useIdleClock } from '../../support/idle-clock.ts';
import { udpNode } from '../io/upstream-http/rig.ts';
import { freeUdpPort } from '../../support/free-port.ts';
import { startCapture } from '../../support/hep.ts';
import { startPeerHere } from '../../support/peer-here.ts';
import { ringOf } from '../../support/peers.ts';
import { openUdpCaller } from '../../support/sip-caller.ts';
import { request } from '../../support/sip-text.ts';
import { asked } from '../../support/waiting.ts';

useIdleClock({ isFast: true });

const host = '127.0.0.1';

/** A SIP server that accepts everything. */
async function startServer(t: TestContext): Promise<number> {
  const socket = await udpNode(t, host);
  socket.on('message', (bytes, { port }) => {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok || parsed.message.method === 'ACK') return;
    const contact = `<sip:${host}:${socket.address().port}>`;
    const headers = [['Contact', contact]] as const;
    socket.send(buildResponse(parsed.message, { status: 200, toTag: 'to1', headers }), port, host);
  });
  return socket.address().port;
}

describe('A capture server', { timeout: 60_000 }, () => {
  it('sees a call that two peers carry, each message once at each end', async (t) => {
    const capture = await startCapture(t);
    const port = await startServer(t);
    const hep = { address: `${host}:${capture.port}` };
    const first = await startPeerHere(t, 'peer-1', {
      hep,
      application: { kind: 'upstream', sip: { host, port } },
    });
    const sipPort = await freeUdpPort();
    const second = await startPeerHere(t, 'peer-2', {
      hep,
      gossip: { seeds: [first.gossip] },
      sip: { listeners: [{ transport: 'udp', port: sipPort }], internal: { port: 0 } },
      // A standby gets no call while the other one is there.
      priority: 2,
    });
    await ringOf(
      [first, second].map(({ admin }) => new URL(admin).host),
      2,
    );
    await asked(async () => (await fetch(`${second.admin}/readyz`)).ok);
    const ingress = `${host}:${sipPort}`;
    await (await openUdpCaller(t)).call('alice', ingress);
    const seen: string[] = [];
    while (seen.length < 6) {
      const { node, from, to, payload } = await capture.packets.take();
      const ends = [from, to].map((end) => {
        if (end === ingress) return 'peer';
        return end === `${host}:${port}` ? 'server' : 'other';
      });
      seen.push(`${node}: ${ends.join(' > ')} ${/^(?:SIP\/2.0 )?\S+/u.exec(payload)?.[0]}`);
    }
    assert.deepEqual(seen.sort(), [
      'peer-1: other > server ACK',
      'peer-1: other > server INVITE',
      'peer-1: server > other SIP/2.0 200',
      'peer-2: other > peer ACK',
      'peer-2: other > peer INVITE',
      'peer-2: peer > other SIP/2.0 200',
    ]);
  });

  it('gets no key and no header of a trunk, also after a reload, while the server gets both', async (t) => {
    const capture = await startCapture(t);
    const [server, carrier] = [await udpNode(t, host), await udpNode(t, host)];
    let received = '';
    server.on('message', (bytes) => (received += bytes.toString()));
    const trunksWith = (name: string) => ({
      trunks: [{ name: 'acme', sources: [host], incomingHeaders: { set: { [name]: 'hidden' } } }],
    });
    const sipPort = await freeUdpPort();
    const peer = await startPeerHere(t, 'peer-1', {
      hep: { address: `${host}:${capture.port}` },
      sip: { listeners: [{ transport: 'udp', port: sipPort }], internal: { port: 0 } },
      application: { kind: 'upstream', sip: { host, port: server.address().port } },
      ...trunksWith('X-First'),
    });
    await asked(async () => (await fetch(`${peer.admin}/readyz`)).ok);
    for (const name of ['X-First', 'X-Second']) {
      if (name === 'X-Second') await peer.reload(trunksWith(name));
      const via = [`SIP/2.0/UDP ${host};branch=z9hG4bK${name};rport`];
      const body = 'a=crypto:1 F8 inline:hidden\r\n';
      carrier.send(request({ callId: name, via, body }), sipPort, host);
      let payload = '';
      while (!payload.includes(`\n${name}:`)) {
        ({ payload } = await capture.packets.take());
        assert.doesNotMatch(payload, /hidden/u);
      }
      await asked(() => received.includes(`${name}: hidden\r\n\r\n${body}`));
    }
  });

  it('gets copies only between the reloads that add and remove it', async (t) => {
    const [capture, phone] = [await udpNode(t, host), await udpNode(t, host)];
    const sipPort = await freeUdpPort();
    const peer = await startPeerHere(t, 'peer-1', {
      sip: { listeners: [{ transport: 'udp', port: sipPort }], internal: { port: 0 } },
    });
    await asked(async () => (await fetch(`${peer.admin}/readyz`)).ok);
    let responses = '';
    phone.on('message', (bytes) => (responses += bytes.toString()));
    let branch = 0;
    const send = (callId: string): void => {
      const via = [`SIP/2.0/UDP ${host};branch=z9hG4bK${branch++};rport`];
      phone.send(request({ method: 'OPTIONS', callId, via }), sipPort, host);
    };
    let copies = '';
    capture.on('message', (bytes) => (copies += bytes.toString()));
    for (const round of [1, 2]) {
      send(`private-${round}`);
      await asked(() => responses.includes(`private-${round}`));
      await peer.reload({ hep: { address: `${host}:${capture.address().port}` } });
      // The peer drops its copies until it has looked up the server's address.
      await asked(() => {
        send(`copied-${round}`);
        return copies.includes(`copied-${round}`);
      });
      await peer.reload({});
    }
    assert.doesNotMatch(copies, /private/u);
  });
});
