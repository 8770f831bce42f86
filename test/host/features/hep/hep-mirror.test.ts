import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import {
  createServer as createTcpServer,
  type AddressInfo,
  type Server,
  type Socket,
} from 'node:net';
import { describe, it, type TestContext } from 'node:test';
import { createServer as createTlsServer, setDefaultCACertificates } from 'node:tls';
import { Counters } from '../../../../src/base/counters.ts';
import { hepLimits } from '../../../../src/host/features/hep/limits.ts';
import { HepMirror } from '../../../../src/host/features/hep/hosted/hep-mirror.ts';
import { needs } from '../../../support/abilities.ts';
import { freeSipPorts } from '../../../support/free-port.ts';
import { readHep, startCapture, type HepPacket } from '../../../support/hep.ts';
import { portThatEchoes } from '../../../support/self-connection.ts';
import { request } from '../../../support/sip-text.ts';
import { asked } from '../../../support/waiting.ts';
import { Certificates, withoutOpenssl } from '../../io/accept/certificates.ts';
import { Inbox } from '../../io/sip/sip-rig.ts';

const message = request();
const client = { address: '127.0.0.2', port: 5_070 };
/** Listens on all addresses. */
const peer = { address: '0.0.0.0', port: 5_060 };

class Rig {
  readonly counters = new Counters();
  readonly logged: string[] = [];
  readonly mirror: HepMirror;

  constructor(t: TestContext, address: string) {
    const log = (details: object, text: string): void => {
      this.logged.push(`${text} ${JSON.stringify(details)}`);
    };
    this.mirror = new HepMirror({
      node: 'peer-1',
      counters: this.counters,
      log: { info: log, warn: log },
    });
    t.after(() => {
      this.mirror.stop();
    });
    this.mirror.configure({ address, captureId: 7, password: 'hidden' });
  }

  count(reason: string): number {
    return this.counters.get('hep_packets', reason);
  }

  /** Copies the message until the server gets one. */
  async reach(): Promise<void> {
    const before = this.count('sent');
    await asked(() => {
      this.mirror.copy?.(message, 'udp', client, peer);
      return this.count('sent') > before;
    });
  }
}

/** Plays a capture server on streams: what takes a connection, and what came. */
function streams(): { take: (socket: Socket) => void; packets: Inbox<HepPacket> } {
  const packets = new Inbox<HepPacket>();
  const take = (socket: Socket): void => {
    let pending = Buffer.alloc(0);
    socket.on('error', () => undefined);
    socket.on('data', (chunk: Buffer) => {
      pending = Buffer.concat([pending, chunk]);
      while (pending.length >= 6 && pending.length >= pending.readUInt16BE(4)) {
        const length = pending.readUInt16BE(4);
        packets.put(readHep(pending.subarray(0, length)));
        pending = pending.subarray(length);
      }
    });
  };
  return { take, packets };
}

async function listening(t: TestContext, server: Server, port = 0): Promise<number> {
  server.listen(port, '127.0.0.1');
  t.after(() => server.close());
  await once(server, 'listening');
  return (server.address() as AddressInfo).port;
}

describe('A capture server', { timeout: 120_000 }, () => {
  const expected = {
    family: 2,
    protocol: 17,
    from: '127.0.0.2:5070',
    // The address from which the client is answered.
    to: '127.0.0.1:5060',
    type: 1,
    captureId: 7,
    password: 'hidden',
    node: 'peer-1',
    payload: message.toString('latin1'),
  };

  async function takesCopies(rig: Rig, packets: Inbox<HepPacket>): Promise<void> {
    await rig.reach();
    rig.mirror.copy?.(Buffer.from('\r\n\r\n'), 'udp', client, peer);
    rig.mirror.copy?.(message, 'udp', peer, client);
    const { atMs, ...first } = await packets.take();
    assert.deepEqual(first, expected);
    const second = await packets.take();
    assert.deepEqual([second.from, second.to], [expected.to, expected.from]);
    assert.ok(second.atMs > atMs && Math.abs(Date.now() - atMs) < 60_000);
    assert.deepEqual([rig.count('sent'), rig.logged], [2, []]);
  }

  it('gets copies by UDP, and none of keep-alives', async (t) => {
    const { port, packets } = await startCapture(t);
    await takesCopies(new Rig(t, `localhost:${port}`), packets);
  });

  it('gets copies by TCP', async (t) => {
    const { take, packets } = streams();
    const port = await listening(t, createTcpServer(take));
    await takesCopies(new Rig(t, `tcp:127.0.0.1:${port}`), packets);
  });

  it('gets copies by TLS once its certificate is believed', { skip: withoutOpenssl }, async (t) => {
    const certificates = new Certificates();
    t.after(() => {
      certificates.remove();
    });
    certificates.authority('ours');
    const { certificate, key } = certificates.issue('homer', 'ours', 'DNS:localhost');
    const pair = { cert: readFileSync(certificate), key: readFileSync(key) };
    const { take, packets } = streams();
    const port = await listening(t, createTlsServer(pair, take));
    const stranger = new Rig(t, `tls:localhost:${port}`);
    await asked(() => stranger.logged.length > 0);
    assert.match(stranger.logged[0]!, /is unreachable.*certificate/u);
    setDefaultCACertificates([certificates.ca('ours')]);
    await takesCopies(new Rig(t, `tls:localhost:${port}`), packets);
  });

  for (const transport of ['udp', 'tcp'] as const)
    it(`that is gone costs nothing and is told of once, by ${transport}`, async (t) => {
      t.mock.timers.enable({ apis: ['setInterval'] });
      const [port = 0] = await freeSipPorts(1);
      const rig = new Rig(t, `${transport}:127.0.0.1:${port}`);
      const copy = (): void => {
        rig.mirror.copy?.(message, 'udp', client, peer);
      };
      for (let times = 1; times <= 3; times++) {
        // By UDP a packet finds out that nobody is there.
        if (transport === 'udp') await rig.reach();
        const missed = rig.count('unreachable');
        await asked(() => {
          copy();
          return rig.count('unreachable') > missed;
        });
        await asked(() => rig.logged.length > 0);
        t.mock.timers.tick(hepLimits.retryMs);
      }
      assert.equal(rig.logged.length, 1);
      assert.match(rig.logged[0]!, /is unreachable.*"port":\d+.*ECONNREFUSED/u);
      assert.doesNotMatch(rig.logged[0]!, /hidden/u);
      const packets = await back(t, transport, port);
      await asked(() => {
        t.mock.timers.tick(hepLimits.retryMs);
        copy();
        return rig.logged.length > 1;
      });
      assert.match(rig.logged[1]!, /again/u);
      assert.equal((await packets.take()).node, 'peer-1');
    });

  async function back(
    t: TestContext,
    transport: 'udp' | 'tcp',
    port: number,
  ): Promise<Inbox<HepPacket>> {
    if (transport === 'udp') return (await startCapture(t, port)).packets;
    const { take, packets } = streams();
    await listening(t, createTcpServer(take), port);
    return packets;
  }

  it('is out of reach when a connection leads to itself', needs.selfConnection, async (t) => {
    const rig = new Rig(t, `tcp:127.0.0.1:${await portThatEchoes(t)}`);
    await asked(() => {
      rig.mirror.copy?.(message, 'udp', client, peer);
      return rig.logged.length + rig.count('sent') > 0;
    });
    assert.equal(rig.count('sent'), 0);
    assert.match(rig.logged[0]!, /is unreachable.*ECONNREFUSED/u);
  });

  it('that takes nothing holds no more than a bounded backlog', async (t) => {
    const accepted = new Inbox<Socket>();
    const server = createTcpServer({ pauseOnConnect: true }, (socket) => accepted.put(socket));
    const rig = new Rig(t, `tcp:127.0.0.1:${await listening(t, server)}`);
    await rig.reach();
    const socket = await accepted.take();
    t.after(() => socket.destroy());
    const large = request({ body: 'x'.repeat(60_000) });
    while (rig.count('slow') === 0) rig.mirror.copy?.(large, 'tcp', client, peer);
    assert.ok(rig.count('sent') * large.length < 4 * hepLimits.backlogBytesMax);
  });

  it('misses a message that the system takes for too large, and no other', async (t) => {
    const { port, packets } = await startCapture(t);
    const rig = new Rig(t, `127.0.0.1:${port}`);
    await rig.reach();
    const sent = rig.count('sent');
    // A HEP packet can have 65,535 bytes, which is more than a UDP datagram holds, so the kernel returns EMSGSIZE.
    t.mock.property(hepLimits, 'packetBytesMax', 65_535);
    rig.mirror.copy?.(request({ body: 'x'.repeat(65_535) }), 'udp', client, peer);
    await asked(() => rig.count('too-large') + rig.logged.length > 0);
    assert.deepEqual([rig.count('sent'), rig.count('too-large'), rig.logged], [sent, 1, []]);
    rig.mirror.copy?.(message, 'tcp', client, peer);
    while ((await packets.take()).protocol !== 6);
  });

  it('is none without configuration, nor once that is gone', async (t) => {
    const { port } = await startCapture(t);
    const rig = new Rig(t, `127.0.0.1:${port}`);
    await rig.reach();
    rig.mirror.configure(undefined);
    assert.equal(rig.mirror.copy, undefined);
  });
});
