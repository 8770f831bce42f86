import assert from 'node:assert/strict';
import { createSocket, type Socket as UdpSocket } from 'node:dgram';
import { once } from 'node:events';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { healthDefaults } from '../../config/defaults.ts';
import { healthLimits } from '../../../../src/cluster/availability/limits.ts';
import { upstreamLimits } from '../../../../src/host/io/upstream-sip/limits.ts';
import type { SipServer } from '../../../../src/host/io/upstream-sip/server.ts';
import { needs } from '../../../support/abilities.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { request } from '../../../support/sip-text.ts';
import { answerTo, datagram, instance, started, tcpNode, udpNode, UpstreamRig } from './rig.ts';

useIdleClock();

const invite = request();
const text = invite.toString('latin1');

/** A UDP server that a test closes itself. */
async function mortal(): Promise<UdpSocket> {
  const socket = createSocket('udp4');
  socket.bind(0, '127.0.0.1');
  await once(socket, 'listening');
  return socket;
}

/** The server answers this request of somebody's, and the peer has passed the answer on. */
async function answers(rig: UpstreamRig, server: UdpSocket, status: number): Promise<void> {
  const asked = datagram(server);
  assert.ok(rig.sip.deliver(instance, invite));
  server.send(answerTo(await asked, status), rig.port, '127.0.0.1');
  await rig.responses.take();
}

describe('An upstream SIP server that goes away', () => {
  it('is noticed though nobody asks it for anything', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    for (const extraServerNodes of [[], ['127.0.0.2']]) {
      const server = await mortal();
      const rig = await started(t, { port: server.address().port, extraServerNodes });
      rig.pass(t, healthLimits.keepAliveMs);
      assert.equal(await datagram(server), '\r\n\r\n', 'no request, which it would have to answer');
      server.close();
      rig.pass(t, healthLimits.keepAliveMs);
      await rig.counted('sip_upstream refused');
      assert.deepEqual(rig.health, ['gone']);
    }
  });

  it('is noticed over TCP, too', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const { server, port, accepted } = await tcpNode(t);
    const rig = await started(t, { transport: 'tcp', port });
    rig.pass(t, healthLimits.keepAliveMs);
    const socket = await accepted.take();
    const closed = once(server, 'close');
    server.close();
    socket.resume().end();
    await closed;
    rig.pass(t, healthLimits.keepAliveMs);
    await rig.counted('sip_upstream refused');
    assert.deepEqual(rig.health, ['gone']);
  });

  it('gives back what it has not answered, once, and no more than is remembered', async (t) => {
    const server = await mortal();
    const rig = await started(t, { port: server.address().port });
    await answers(rig, server, 200);
    const requests = Array.from({ length: upstreamLimits.unheardRequestsMax + 1 }, (_, at) =>
      request({ callId: `call-${at}` }),
    );
    for (const message of requests) assert.ok(rig.sip.deliver(instance, message));
    server.close();
    assert.ok(rig.sip.deliver(instance, requests.at(-1)!));
    for (const message of requests.slice(2)) {
      assert.equal(await rig.refused.take(), message.toString('latin1'));
    }
    assert.deepEqual(rig.health, ['gone']);
  });
});

describe('An upstream SIP server that is there', () => {
  it('is avoided while it is silent, and gets what must go to it', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const server = await udpNode(t, '127.0.0.1');
    const rig = await started(t, { port: server.address().port });
    const ack = request({ method: 'ACK' });
    for (let at = 0; at < 100; at++) assert.ok(rig.sip.deliver(instance, ack));
    rig.pass(t, 2 * healthDefaults.silentMs);
    assert.deepEqual(rig.health, [], 'nobody answers an ACK');
    for (let at = 0; at < healthDefaults.silentRequests; at++) rig.sip.deliver(instance, invite);
    rig.pass(t, healthDefaults.silentMs + healthLimits.tickMs);
    assert.deepEqual(rig.health, ['avoided']);
    assert.ok(rig.sip.deliver(instance, invite));
    server.send(request({ method: 'REGISTER' }), rig.port, '127.0.0.1');
    await rig.requests.take();
    assert.deepEqual(rig.health, ['avoided', 'up']);
  });

  it('is avoided while it refuses OPTIONS, of which nobody else hears', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const server = await udpNode(t, '127.0.0.1');
    const rig = await started(t, { port: server.address().port });
    await answers(rig, server, 503);
    for (const [status, counted] of [
      [503, 'status'],
      [200, 'returned'],
    ] as const) {
      const probed = datagram(server);
      rig.pass(t, healthDefaults.probeMs);
      const probe = await probed;
      assert.match(probe, /^OPTIONS sip:127\.0\.0\.1:\d+ SIP\/2\.0\r\n/);
      server.send(answerTo(probe, 100), rig.port, '127.0.0.1');
      server.send(answerTo(probe, status), rig.port, '127.0.0.1');
      await rig.counted(`sip_upstream ${counted}`);
    }
    assert.deepEqual(rig.health, ['avoided', 'up']);
    await answers(rig, server, 200);
    const bye = request({ method: 'BYE' }).toString('latin1');
    for (let at = 0; at <= healthLimits.statusesInRowMax; at++) {
      server.send(answerTo(bye, 503), rig.port, '127.0.0.1');
      assert.match(await rig.responses.take(), /^SIP\/2.0 503 /);
    }
    assert.deepEqual(rig.health, ['avoided', 'up'], 'a BYE begins nothing');
  });
});

describe('Several upstream SIP servers behind one address', () => {
  const serverAt = (name: string, socket: UdpSocket): SipServer => ({
    instance: name,
    host: socket.address().address,
    port: socket.address().port,
    transport: 'udp',
    extraServerNodes: [],
  });

  it(
    'each get their own, and are known by where they send from',
    needs.loopbackAliases,
    async (t) => {
      const nodes = {
        [instance]: await udpNode(t, '127.0.0.1'),
        b: await udpNode(t, '127.0.0.1'),
        c: await udpNode(t, '127.0.0.2'),
      };
      const rig = new UpstreamRig({
        port: nodes[instance].address().port,
        local: { address: '0.0.0.0', port: 0 },
      });
      rig.sip.setServers([serverAt('b', nodes.b), serverAt('c', nodes.c)]);
      await rig.sip.start();
      t.after(() => rig.sip.stop());
      for (const [name, node] of Object.entries(nodes)) {
        const delivered = datagram(node);
        assert.ok(rig.sip.deliver(name, request({ callId: name })));
        const got = await delivered;
        assert.match(got, new RegExp(`Call-ID: ${name}\r`));
        node.send(answerTo(got, 200), rig.port, '127.0.0.1');
        await rig.responses.take();
        assert.equal(rig.responders.at(-1), name);
        node.send(invite, rig.port, '127.0.0.1');
        const { arrival } = await rig.requests.take();
        const { address, port } = node.address();
        assert.deepEqual([arrival.address, arrival.port], [address, port]);
        const response = datagram(node);
        rig.sip.answer(arrival.flow, { transport: 'UDP', address, port, message: invite });
        assert.equal(await response, text);
      }
      assert.ok(!rig.sip.deliver('d', invite) && !rig.sip.deliverResponse('d', invite));
      assert.equal(rig.sip.healthOf('d'), undefined);
    },
  );

  it('come and go while the peer runs; who stays keeps its health', async (t) => {
    const [own, b, c] = [
      await udpNode(t, '127.0.0.1'),
      await mortal(),
      await udpNode(t, '127.0.0.1'),
    ];
    const rig = await started(t, { port: own.address().port });
    const { sip } = rig;
    const servers = [serverAt('b', b), serverAt('c', c)];
    sip.setServers(servers);
    assert.ok(!sip.deliver('b', invite), 'its socket is not open yet');
    assert.equal(sip.healthOf('b'), 'up');
    while (!sip.deliver('b', invite)) await setImmediate();
    b.close();
    assert.ok(sip.deliver('b', invite));
    await rig.counted('sip_upstream refused');
    sip.setServers(structuredClone(servers));
    assert.deepEqual(
      ['b', 'c'].map((name) => sip.healthOf(name)),
      ['gone', 'up'],
    );
    sip.setServers([serverAt('b', c), serverAt(instance, c)]);
    assert.deepEqual(
      ['b', 'c'].map((name) => sip.healthOf(name)),
      ['up', undefined],
    );
    const delivered = datagram(own);
    assert.ok(sip.deliver(instance, invite), 'the own server stays');
    assert.equal(await delivered, text);
    while (!sip.deliver('b', invite)) await setImmediate();
    assert.equal(await datagram(c), text);
  });

  it('are one where two instances have the same', async (t) => {
    t.mock.timers.enable({ apis: ['setInterval'] });
    const changed: string[] = [];
    const own = await mortal();
    const rig = await started(t, {
      port: own.address().port,
      healthChanged: (name) => changed.push(name),
    });
    rig.sip.setServers([serverAt('b', own)]);
    const delivered = datagram(own);
    assert.ok(rig.sip.deliver('b', invite), 'there is a socket for it already');
    own.send(answerTo(await delivered, 200), rig.port, '127.0.0.1');
    await rig.responses.take();
    own.close();
    rig.pass(t, healthLimits.keepAliveMs);
    await rig.counted('sip_upstream refused');
    assert.deepEqual(changed, [instance, 'b']);
    rig.sip.setServers([]);
    assert.deepEqual([rig.sip.healthOf(instance), rig.sip.healthOf('b')], ['gone', undefined]);
  });

  it('leave strangers to whoever knows them', async (t) => {
    const [own, stranger] = [await udpNode(t, '127.0.0.1'), await udpNode(t, '127.0.0.1')];
    const rig = await started(t, {
      port: own.address().port,
      unknownSender: (message, address, port) =>
        message.length > 4 ? Buffer.from(`${address} ${port}`) : undefined,
    });
    const answer = datagram(stranger);
    stranger.send(invite, rig.port, '127.0.0.1');
    assert.equal(await answer, `127.0.0.1 ${stranger.address().port}`);
    stranger.send('\r\n', rig.port, '127.0.0.1');
    await rig.counted('sip_drops not-the-application');
  });
});
