import assert from 'node:assert/strict';
import type { Socket } from 'node:dgram';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { makeCertificate, replaceCertificate } from '../support/certificate.ts';
import { forHost, NamespaceSite, shippedFile } from '../support/namespace-site.ts';
import type { SiteProcess } from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { StreamLine, udpLine, type Line } from '../support/phone-lines.ts';
import { Phone } from '../support/phone.ts';
import { SiteSockets } from '../support/site-sockets.ts';
import { findTool, requireTool } from '../support/tools.ts';

const hosts = [11, 12, 13];
const publicAddress = '192.0.2.10';
const domain = 'sip.example.com';
const files = ['rules.xml', 'kamailio.cfg', 'db/version', 'db/subscriber', 'db/dbaliases'];

/** Starts a host from the example's files, with its own addresses and folders. Returns its peer. */
async function startHost(site: NamespaceSite, host: number): Promise<SiteProcess> {
  const folder = site.folderOf(host);
  const read = (name: string): string =>
    forHost(shippedFile(`examples/kamailio/${name}`), host)
      .replace('text:///etc/kamailio', `text://${folder}`)
      .replace('/var/lib/sailring', join(folder, 'state'));
  mkdirSync(join(folder, 'db'));
  for (const name of files) site.write(host, name, read(name));
  site.write(host, 'rtpengine.conf', read('rtpengine.conf').replace('2.11', `2.${host}`));
  await replaceCertificate(
    { certificate: join(folder, 'cert.pem'), key: join(folder, 'key.pem') },
    await makeCertificate(folder, domain, `DNS:${domain}`),
  );
  const isListening = async (port: number): Promise<boolean> =>
    (await site.run(host, 'ss', ['-Hlun'])).includes(`:${port} `);
  site.start(host, findTool('rtpengine')!, ['-f', '-E', '--config-file=rtpengine.conf']);
  await site.until('rtpengine listens', () => isListening(2223));
  site.start(host, findTool('kamailio')!, [
    ...['-DD', '-E', '-f', join(folder, 'kamailio.cfg'), '-Y', folder, '-P', join(folder, 'pid')],
    ...['-m', '64', '-M', '8'],
  ]);
  await site.until('Kamailio listens', () => isListening(5064));
  site.startKeepalived(host);
  // The test shortens the drain.
  const overrides = 'drainQuietMs: 500\ndrainTimeoutMs: 5000\nsip:';
  return site.startPeer(host, read('peer.yaml').replace(/^sip:$/m, overrides));
}

function sdpOf(media: Socket): string {
  const { address, port } = media.address();
  const lines = [`o=- 1 1 IN IP4 ${address}`, 's=-', `c=IN IP4 ${address}`, 't=0 0'];
  return ['v=0', ...lines, `m=audio ${port} RTP/AVP 0`, ''].join('\r\n');
}

/** Sends RTP to the address in each party's remote SDP until both parties have received some. */
async function exchangeAudio(
  site: NamespaceSite,
  parties: readonly (readonly [media: Socket, remoteSdp: string])[],
): Promise<void> {
  const reached = new Set<Socket>();
  for (const [media] of parties) media.once('message', () => reached.add(media));
  const packet = Buffer.alloc(172);
  packet[0] = 0x80;
  await site.until('both parties receive RTP', () => {
    packet.writeUInt16BE(packet.readUInt16BE(2) + 1, 2);
    for (const [media, sdp] of parties)
      media.send(packet, Number(/m=audio (\d+)/.exec(sdp)?.[1]), /c=IN IP4 (\S+)/.exec(sdp)?.[1]);
    return reached.size === parties.length;
  });
}

interface Call {
  readonly caller: Phone;
  readonly callee: Phone;
  readonly callId: string;
}

async function call(caller: Phone, callee: Phone, number = callee.user): Promise<Call> {
  const callId = await caller.call(number);
  await callee.hear('ACK', callId);
  return { caller, callee, callId };
}

async function hangUp({ caller, callee, callId }: Call): Promise<void> {
  assert.equal(await callee.hangUp(callId), 200, `${callee.user} hangs up on ${caller.user}`);
  await caller.hear('BYE', callId);
}

/** Each phone calls every other phone. */
function callAll(phones: readonly Phone[]): Promise<Call[]> {
  return Promise.all(
    phones.flatMap((caller) =>
      phones.filter((callee) => callee !== caller).map((callee) => call(caller, callee)),
    ),
  );
}

async function hangUpAll(calls: readonly Call[]): Promise<void> {
  await Promise.all(calls.map(hangUp));
}

async function openCarrier(t: TestContext, site: NamespaceSite): Promise<Phone> {
  const address = '198.51.100.1';
  await site.run('outside', 'ip', ['address', 'add', `${address}/32`, 'dev', 'eth0']);
  await site.run('router', 'ip', ['route', 'add', address, 'via', '203.0.113.2']);
  const line = udpLine(
    await new SiteSockets(t, site, 'outside').bind(address, 5060),
    publicAddress,
  );
  return new Phone({ user: '+15550199', domain: publicAddress, password: '', line });
}

const tools = ['curl', 'kamailio', 'keepalived', 'openssl', 'rtpengine'] as const;

describe('The site of examples/kamailio', () => {
  it('serves phones and a carrier while one host dies and another drains', async (t) => {
    if (!tools.every((tool) => requireTool(tool, t)) || !requireNamespaces(t)) return;
    const site = new NamespaceSite(t);
    const carrier = await openCarrier(t, site);
    const home = new SiteSockets(t, site, 'home');
    const peers = await Promise.all(hosts.map((host) => startHost(site, host)));
    await site.until('the peers start', () =>
      peers.every((peer) => peer.output().includes(' ready ')),
    );
    await site.peersReady();
    const holder = await site.holderOf(publicAddress);

    const bind = (): Promise<Socket> => home.bind('192.168.7.20');
    const udp = async (): Promise<Line> => udpLine(await bind(), publicAddress);
    const open = (user: string, line: Line, sdp = '', password = `secret-of-${user}`): Phone =>
      new Phone({ user, domain, password, line, sdp });
    const [aliceMedia, bobMedia] = [await bind(), await bind()];
    const tls = new StreamLine('TLS', () => home.connect(publicAddress, 5061));
    const wss = new StreamLine('WSS', () => home.connect(publicAddress, 8443));
    const alice = open('alice', await udp(), sdpOf(aliceMedia));
    const bob = open('bob', await udp(), sdpOf(bobMedia));
    const [carol, dave] = [open('carol', tls), open('dave', wss)];
    const phones = [alice, bob, carol, dave];
    const reconnect = async (): Promise<void> => {
      for (const line of [tls, wss]) line.abandon();
      for (const phone of [carol, dave]) assert.equal(await phone.register(), 200, phone.user);
    };
    const callCarrierBothWays = async (): Promise<void> => {
      await hangUp(await call(carrier, alice, '+15550100'));
      await hangUp(await call(bob, carrier));
    };
    const step = (name: string, body: () => Promise<void>): Promise<void> =>
      t.test(name, () =>
        body().catch((cause: unknown) => {
          throw new Error(`${String(cause)}\n${site.logs()}`, { cause });
        }),
      );

    await step('only a phone with the password registers or calls', async () => {
      const intruder = open('erin', await udp(), '', 'wrong');
      assert.equal(await intruder.register(), 401);
      await assert.rejects(intruder.call(carrier.user), /407/);
      for (const phone of phones) assert.equal(await phone.register(), 200, phone.user);
    });

    await step('phones on UDP, TLS and WSS call each other', async () => {
      await hangUpAll(await callAll(phones));
      await assert.rejects(alice.call('erin'), /480/);
    });

    await step('a call to an extension number has audio through NAT', async () => {
      const placed = await call(alice, bob, '102');
      await exchangeAudio(site, [
        [aliceMedia, alice.remoteSdp(placed.callId)],
        [bobMedia, bob.remoteSdp(placed.callId)],
      ]);
      await hangUp(placed);
    });

    await step('a ring group rings its registered members', async () => {
      for (const member of [bob, carol]) member.isAnswering = false;
      const calling = call(alice, bob, '200');
      const invite = await bob.rings();
      // Kamailio does not cancel a branch if one worker handles its first response while another handles the 200.
      await Promise.all([bob, carol].map((member) => alice.hearRinging(member, invite.callId)));
      bob.answer(invite);
      const placed = await calling;
      await carol.hear('CANCEL', placed.callId);
      await hangUp(placed);
    });
    for (const member of [bob, carol]) member.isAnswering = true;

    await step('the carrier calls and is called, but cannot call out', async () => {
      await callCarrierBothWays();
      await assert.rejects(carrier.call('+15550177'), /404/);
    });

    await step('a re-INVITE reaches the carrier, but an invented To tag does not', async () => {
      for (const placed of [await call(bob, carrier), await call(carrier, alice, '+15550100')]) {
        for (const party of [placed.caller, placed.callee])
          assert.equal(await party.send('INVITE', placed.callId), 200, party.user);
        await hangUp(placed);
      }
      const intruder = open('erin', await udp(), '', 'wrong');
      for (const host of ['acme.trunk.invalid', '198.51.100.1', '203.0.113.2'])
        assert.equal(await intruder.inventCall(`sip:+1@${host}`, '<sip:192.0.2.11:5062;lr>'), 403);
    });

    const survivors = hosts.filter((host) => host !== holder);
    await step('calls survive the death of the host with the floating addresses', async () => {
      const held = [...(await callAll([alice, bob])), await call(carrier, alice, '+15550100')];
      const connected = [await call(alice, carol), await call(alice, dave)];
      site.killHost(holder);
      await site.holderOf(publicAddress, holder);
      await site.until('the dead host has left the ring', async () => {
        const texts = await Promise.all(survivors.map((host) => site.admin(host, '/status')));
        return texts.every((text) => ringSize(text) === survivors.length);
      });
      for (const { callee, callId } of held) assert.equal(await callee.send('INVITE', callId), 200);
      await hangUpAll(held);
      await reconnect();
      await hangUpAll(connected);
      // The phones on UDP have not registered again.
      await hangUpAll(await callAll(phones));
      await callCarrierBothWays();
    });

    await step('calls survive a drain of the next host with the floating addresses', async () => {
      const next = await site.holderOf(publicAddress);
      const { child } = peers[hosts.indexOf(next)]!;
      const held = await callAll([alice, bob]);
      child.kill('SIGTERM');
      await hangUpAll(await callAll([alice, bob]));
      await hangUpAll(held);
      await site.until('the drained peer exits', () => child.exitCode !== null);
      await site.holderOf(publicAddress, next);
      await reconnect();
      await hangUpAll(await callAll(phones));
      await callCarrierBothWays();
    });
  });
});

function ringSize(status = '{}'): number | undefined {
  return (JSON.parse(status) as { ring?: { members: readonly unknown[] } }).ring?.members.length;
}
