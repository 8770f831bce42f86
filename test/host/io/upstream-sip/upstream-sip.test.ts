import assert from 'node:assert/strict';
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { healthDefaults } from '../../config/defaults.ts';
import { sipLimits, sipSocketLimits } from '../../../../src/protocol/sip/limits.ts';
import { upstreamLimits } from '../../../../src/host/io/upstream-sip/limits.ts';
import { buildResponse, parseSipMessage } from '../../../../src/protocol/sip/index.ts';
import { needs } from '../../../support/abilities.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { portThatEchoes } from '../../../support/self-connection.ts';
import { request } from '../../../support/sip-text.ts';
import { readText } from '../sip/sip-rig.ts';
import {
  answerTo,
  datagram,
  instance,
  started,
  tcpNode,
  udpNode,
  UpstreamRig,
} from '../upstream-http/rig.ts';

useIdleClock();

const invite = request({ body: 'v=0' });
const text = invite.toString('latin1');
const parsed = parseSipMessage(invite);
assert.ok(parsed.ok);
const ok = buildResponse(parsed.message, { status: 200, toTag: 'to1' });

/** A port on which nobody listens. */
async function freePort(t: TestContext): Promise<number> {
  const { server, port } = await tcpNode(t);
  server.close();
  await once(server, 'close');
  return port;
}

describe('Upstream SIP over UDP', () => {
  it('delivers from the address that it names, and takes the response', async (t) => {
    const server = await udpNode(t, '127.0.0.1');
    const { sip, responses, counters } = await started(t, { port: server.address().port });
    const delivered = once(server, 'message');
    assert.ok(sip.deliver(instance, invite));
    const [bytes, source] = (await delivered) as [Buffer, { port: number }];
    assert.equal(bytes.toString('latin1'), text);
    assert.equal(sip.localAddress, `127.0.0.1:${source.port}`);
    server.send('\r\n\r\n', source.port, '127.0.0.1');
    server.send(ok, source.port, '127.0.0.1');
    assert.equal(await responses.take(), ok.toString('latin1'));
    assert.equal(counters.get('sip_drops', 'keep-alive'), 1);
  });

  it('turns requests away while the server is not there, and asks until it is', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const port = await freePort(t);
    const rig = await started(t, { port });
    const { sip } = rig;
    assert.ok(sip.deliver(instance, invite));
    await rig.counted('application_failures udp-unreachable');
    assert.equal(await rig.refused.take(), text);
    assert.ok(!sip.deliver(instance, invite) && !sip.deliverResponse(instance, ok));
    rig.pass(t, healthDefaults.probeMs);
    await rig.counted('application_failures udp-unreachable');
    assert.deepEqual([rig.health, rig.logged.length], [['gone'], 1]);
    const server = await udpNode(t, '127.0.0.1', port);
    const asked = datagram(server);
    rig.pass(t, healthDefaults.probeMs);
    server.send(answerTo(await asked, 200), rig.port, '127.0.0.1');
    await rig.counted('sip_upstream returned');
    assert.deepEqual(rig.health, ['gone', 'up']);
    assert.ok(sip.deliver(instance, invite));
  });

  it('refuses what no datagram holds, and serves the next request', async (t) => {
    const server = await udpNode(t, '127.0.0.1');
    const { sip, refused } = await started(t, { port: server.address().port });
    const large = request({ body: 'x'.repeat(sipSocketLimits.datagramBytesMax) });
    assert.ok(sip.deliver(instance, large));
    assert.equal(await refused.take(), large.toString('latin1'));
    const delivered = once(server, 'message');
    assert.ok(sip.deliver(instance, invite));
    assert.equal(String((await delivered)[0]), text);
    assert.ok(!sip.deliverResponse(instance, large));
  });

  it('delivers responses that another peer hands over', async (t) => {
    const server = await udpNode(t, '127.0.0.1');
    const { sip } = await started(t, { port: server.address().port });
    const delivered = datagram(server);
    assert.ok(sip.deliverResponse(instance, ok));
    assert.equal(await delivered, ok.toString('latin1'));
  });

  it('finds a server again that has got another address', needs.loopbackAliases, async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const server = await udpNode(t, '127.0.0.2');
    const found = [[], ['::1', '127.0.0.1'], ['127.0.0.2']];
    const rig = await started(t, {
      host: 'application.test',
      port: server.address().port,
      local: { address: '0.0.0.0', port: 0 },
      lookup: () => Promise.resolve(found.shift() ?? []),
    });
    assert.ok(!rig.sip.deliver(instance, invite), 'the name is not known yet');
    // Look-up and connect need no more than a turn of the event loop.
    await setImmediate();
    rig.pass(t, healthDefaults.probeMs);
    await setImmediate();
    const asked = datagram(server);
    rig.pass(t, healthDefaults.probeMs);
    server.send(answerTo(await asked, 200), rig.port, '127.0.0.1');
    await rig.counted('sip_upstream returned');
    const delivered = datagram(server);
    assert.ok(rig.sip.deliver(instance, invite));
    assert.equal(await delivered, text);
  });

  it('asks for a name once at a time, however long that takes', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const asked: ((found: string[]) => void)[] = [];
    const rig = await started(t, {
      host: 'application.test',
      port: 5_060,
      local: { address: '0.0.0.0', port: 0 },
      lookup: () =>
        asked.length === 0
          ? (asked.push(() => undefined), Promise.resolve([]))
          : new Promise((resolve) => asked.push(resolve)),
    });
    for (let at = 0; at < 5; at++) {
      rig.clock.run(healthDefaults.probeMs);
      assert.ok(!rig.sip.deliver(instance, invite));
      t.mock.timers.tick(upstreamLimits.resolveIntervalMs);
    }
    assert.equal(asked.length, 2, 'the start and one more');
    asked[1]!([]);
    await setImmediate();
    t.mock.timers.tick(upstreamLimits.resolveIntervalMs);
    assert.equal(asked.length, 3);
  });

  it('looks a name up from time to time', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const server = await udpNode(t, '127.0.0.1');
    const found = [['127.0.0.2'], ['127.0.0.1'], []];
    const rig = await started(t, {
      host: 'application.test',
      port: server.address().port,
      local: { address: '0.0.0.0', port: 0 },
      lookup: () => Promise.resolve(found.shift() ?? []),
    });
    for (let at = 0; at < 2; at++) {
      t.mock.timers.tick(upstreamLimits.resolveIntervalMs);
      await setImmediate();
      const delivered = datagram(server);
      assert.ok(rig.sip.deliver(instance, invite));
      assert.equal(await delivered, text);
    }
    assert.equal(found.length, 0);
  });
});

describe('A capture server is shown what an application gets and sends', () => {
  const lines = ['INVITE sip:alice@example.com SIP/2.0', 'SIP/2.0 200 OK'];

  it('over UDP, also where its peer listens on all addresses', async (t) => {
    const server = await udpNode(t, '127.0.0.1');
    const { port } = server.address();
    const rig = await started(t, { port, local: { address: '0.0.0.0', port: 0 } });
    const delivered = datagram(server);
    assert.ok(rig.sip.deliver(instance, invite));
    await delivered;
    server.send(ok, rig.port, '127.0.0.1');
    await rig.responses.take();
    assert.deepEqual(rig.mirror.copies, [
      `udp 127.0.0.1:${rig.port} > 127.0.0.1:${port} ${lines[0]}`,
      // Which of its addresses a datagram came to, the system does not say.
      `udp 127.0.0.1:${port} > 0.0.0.0:${rig.port} ${lines[1]}`,
    ]);
  });

  it('over TCP, without keep-alives', async (t) => {
    const { port, accepted } = await tcpNode(t);
    const rig = await started(t, { transport: 'tcp', port });
    assert.ok(rig.sip.deliver(instance, invite));
    const socket = await accepted.take();
    const near = `127.0.0.1:${socket.remotePort}`;
    socket.write('\r\n\r\n');
    socket.write(ok);
    await rig.responses.take();
    assert.deepEqual(rig.mirror.copies, [
      `tcp ${near} > 127.0.0.1:${port} ${lines[0]}`,
      `tcp 127.0.0.1:${port} > ${near} ${lines[1]}`,
    ]);
  });
});

describe('Upstream SIP over TCP', () => {
  it('delivers what waited for the connection, takes responses, answers keep-alives', async (t) => {
    const { port, accepted } = await tcpNode(t);
    const { sip, responses } = await started(t, { transport: 'tcp', port });
    assert.ok(sip.deliver(instance, invite) && sip.deliver(instance, invite));
    const socket = await accepted.take();
    assert.equal(await readText(socket, 2 * text.length), text + text);
    socket.write(ok.subarray(0, 10));
    socket.write(Buffer.concat([ok.subarray(10), Buffer.from('\r\n\r\n')]));
    assert.equal(await responses.take(), ok.toString('latin1'));
    assert.equal(await readText(socket, 2), '\r\n');
  });

  it(
    'does not take a connection to itself for one to the server',
    { timeout: 30_000 },
    async (t) => {
      const rig = await started(t, { transport: 'tcp', port: await portThatEchoes(t) });
      assert.ok(rig.sip.deliver(instance, invite));
      assert.equal(await rig.refused.take(), text);
      assert.deepEqual(rig.health, ['gone']);
    },
  );

  it('takes large responses, and what follows one that is larger than any', async (t) => {
    const { port, accepted } = await tcpNode(t);
    const { sip, responses } = await started(t, { transport: 'tcp', port });
    assert.ok(sip.deliver(instance, invite));
    const socket = await accepted.take();
    const [large, larger] = [0, 1].map((more) =>
      buildResponse(parsed.message, {
        status: 200,
        toTag: 'to1',
        body: Buffer.alloc(sipLimits.bodyBytesMax + more, 'x'),
      }),
    );
    socket.write(Buffer.concat([large!, larger!, ok]));
    assert.equal(await responses.take(), large!.toString('latin1'));
    assert.match(await responses.take(), /\r\n\r\n$/);
    assert.equal(await responses.take(), ok.toString('latin1'));
  });

  it('refuses what waited when nobody is there, and dials until somebody is', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const port = await freePort(t);
    const rig = await started(t, { transport: 'tcp', port });
    const { sip, refused } = rig;
    assert.ok(sip.deliver(instance, invite) && sip.deliver(instance, invite));
    assert.ok(sip.deliverResponse(instance, ok));
    assert.deepEqual([await refused.take(), await refused.take()], [text, text]);
    assert.ok(!sip.deliver(instance, invite));
    assert.equal(rig.counters.get('sip_drops', 'application-unreachable'), 1);
    assert.equal(rig.logged.length, 1);
    const { accepted } = await tcpNode(t, port);
    rig.pass(t, healthDefaults.probeMs);
    const socket = await accepted.take();
    await rig.counted('sip_upstream returned');
    assert.deepEqual(rig.health, ['gone', 'up']);
    assert.ok(sip.deliver(instance, invite));
    assert.equal(await readText(socket, text.length), text);
  });

  it('dials the addresses of a name that its own can reach', async (t) => {
    const { port, accepted } = await tcpNode(t);
    for (const address of ['127.0.0.1', '::', '0.0.0.0']) {
      const rig = await started(t, {
        transport: 'tcp',
        host: 'application.test',
        port,
        local: { address, port: 0 },
        lookup: () => Promise.resolve(['::1', '127.0.0.1']),
      });
      assert.ok(rig.sip.deliver(instance, invite), address);
      assert.equal(await readText(await accepted.take(), text.length), text, address);
    }
  });

  it('refuses what waits for a name without an address', async (t) => {
    const rig = await started(t, {
      transport: 'tcp',
      host: 'application.test',
      port: 5_060,
      lookup: () => Promise.resolve([]),
    });
    assert.ok(rig.sip.deliver(instance, invite));
    assert.equal(await rig.refused.take(), text);
    assert.deepEqual(
      rig.logged.map((details) => 'error' in details && details.error),
      ['the host has no usable IP address'],
    );
  });

  it('dials nobody once it stops', async (t) => {
    const { port, accepted } = await tcpNode(t);
    const { sip } = await started(t, { transport: 'tcp', port });
    assert.ok(sip.deliver(instance, invite));
    const socket = await accepted.take();
    const closed = once(socket, 'close');
    socket.resume();
    const stopped = sip.stop();
    assert.ok(!sip.deliver(instance, invite) && !sip.deliverResponse(instance, ok));
    await Promise.all([stopped, closed]);
    assert.ok(!sip.deliver(instance, invite));
  });

  it('leaves nothing open when it is stopped while it starts', async (t) => {
    const { server } = await tcpNode(t);
    const { port } = server.address() as AddressInfo;
    let tell: (found: string[]) => void = () => undefined;
    const rig = new UpstreamRig({
      host: 'application.test',
      port,
      lookup: () => new Promise((resolve) => (tell = resolve)),
    });
    const starting = rig.sip.start();
    const stopped = rig.sip.stop();
    tell(['127.0.0.1']);
    await assert.rejects(starting, /stopped/);
    await stopped;
    assert.equal(rig.port, 0, 'no port was taken');
  });

  it('bounds what waits', async (t) => {
    const { port } = await tcpNode(t);
    const { sip } = await started(t, { transport: 'tcp', port });
    for (let at = 0; at < upstreamLimits.waitingMessagesMax; at++)
      assert.ok(sip.deliver(instance, invite));
    assert.ok(!sip.deliver(instance, invite));
  });

  it('dials again after the server closed or wrote what cannot be cut', async (t) => {
    const { port, accepted } = await tcpNode(t);
    const { sip } = await started(t, { transport: 'tcp', port });
    for (const last of ['SIP/2.0 200 OK\r\nContent-Length: x\r\n\r\n', '']) {
      assert.ok(sip.deliver(instance, invite));
      const socket = await accepted.take();
      assert.equal(await readText(socket, text.length), text);
      const closed = once(socket, 'close');
      socket.resume();
      socket.end(last);
      await closed;
    }
    assert.ok(sip.deliver(instance, invite));
    assert.equal(await readText(await accepted.take(), text.length), text);
  });
});
