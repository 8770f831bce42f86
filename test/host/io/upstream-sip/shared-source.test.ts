import assert from 'node:assert/strict';
import { createSocket, type RemoteInfo, type Socket } from 'node:dgram';
import { on, once } from 'node:events';
import { describe, it, type TestContext } from 'node:test';
import { FloatingAddresses } from '../../../../src/host/io/sip/floating-addresses.ts';
import { request } from '../../../support/sip-text.ts';
import { answerTo, instance, started, udpNode } from '../upstream-http/rig.ts';

const [own, shared] = ['127.0.0.1', '127.0.0.20'];
const invite = request({ method: 'INVITE' });
const ringing = answerTo(invite.toString('latin1'), 180);

async function sourceAt(server: Socket, send: () => void): Promise<string> {
  const arrival = once(server, 'message');
  send();
  return ((await arrival)[1] as RemoteInfo).address;
}

function holderFor(
  t: TestContext,
  server: Socket,
  sharedAddress = (): string | undefined => shared,
) {
  return started(t, { port: server.address().port, sharedAddress });
}

describe('The shared source address', { skip: process.platform !== 'linux' }, () => {
  it('carries requests and their responses, but no probes', async (t) => {
    const server = await udpNode(t, own);
    const { sip, port, responses } = await holderFor(t, server);
    assert.equal(await sourceAt(server, () => sip.deliver(instance, invite)), shared);
    server.send(ringing, port, shared);
    assert.match(await responses.take(), /^SIP\/2\.0 180/u);
    assert.equal(await sourceAt(server, () => sip.signsOfLife(instance)!.ping()), own);
  });

  it('is used only while the host has it, and the server can respond to it', async (t) => {
    const server = await udpNode(t, own);
    let address: string | undefined;
    const { sip, sockets } = await holderFor(t, server, () => address);
    for (address of [undefined, shared, undefined, shared, '::1']) {
      await sockets.followSharedAddress();
      const source = await sourceAt(server, () => sip.deliver(instance, invite));
      assert.equal(source, address === shared ? shared : own);
    }
  });

  for (const [kind, isUnproven, expected] of [
    ['is used for a server that is added later', false, shared],
    ['is not used for an adopted server', true, own],
  ] as const)
    it(kind, async (t) => {
      const { sip } = await holderFor(t, await udpNode(t, own));
      const server = await udpNode(t, own);
      const address = { host: own, port: server.address().port, transport: 'udp' } as const;
      sip.setServers([{ instance: 'added', ...address, extraServerNodes: [], isUnproven }]);
      // This probe leaves as soon as the sockets are connected.
      await sourceAt(server, () => sip.acceptsSentBy('added', '127.0.0.2:5070'));
      const sources = on(server, 'message') as AsyncIterable<[Buffer, RemoteInfo]>;
      sip.deliver('added', invite);
      for await (const [message, source] of sources)
        if (message.equals(invite)) return assert.equal(source.address, expected);
    });

  it('fails over from a closed port, except for a request whose response reached another peer', async (t) => {
    const server = createSocket('udp4').unref();
    await once(server.bind(0, own), 'listening');
    const { sip, refused } = await holderFor(t, server);
    await sourceAt(server, () => sip.deliver(instance, invite));
    sip.respondedElsewhere(instance, ringing);
    await once(server.close(), 'close');
    sip.deliver(instance, request({ method: 'MESSAGE' }));
    assert.match(await refused.take(), /^MESSAGE /u);
    sip.respondedElsewhere(instance, ringing);
    assert.equal(sip.healthOf(instance), 'gone');
  });

  it('does not take a server for dead that rejects only this address', async (t) => {
    const server = await udpNode(t, own);
    const { sip, port, counters } = await holderFor(t, server);
    server.connect(port, own);
    await once(server, 'connect');
    assert.equal(await sourceAt(server, () => sip.deliver(instance, invite)), own);
    assert.equal(counters.get('application_failures', 'udp-shared-source'), 1);
    assert.equal(sip.healthOf(instance), 'up');
  });

  it('makes no holder if it is on the loopback interface', () => {
    for (const sendFromInternal of [true, false]) {
      const addresses = new FloatingAddresses({
        public: [],
        internal: `${own}:5070`,
        sendFromInternal,
      });
      addresses.check();
      const expected = sendFromInternal ? [false, own] : [true, undefined];
      assert.deepEqual([addresses.isHeld, addresses.sourceForServers], expected);
    }
  });
});
