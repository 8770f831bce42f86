import assert from 'node:assert/strict';
import { createSocket, type Socket } from 'node:dgram';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { constants } from 'node:os';
import { describe, it, type TestContext } from 'node:test';
import { datagramLimits } from '../../../../src/host/io/udp/limits.ts';
import { numericLookup } from '../../../../src/host/io/address.ts';
import { UdpTraffic, type ReceiveDatagram } from '../../../../src/host/io/udp/index.ts';
import { libc, type Libc } from '../../../../src/host/io/udp/libc.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';

useIdleClock();

/** So many have room in the buffer that a system gives to each socket. */
const portion = 30;

const unexpected = (error: Error | null): void => assert.equal(error, null);

async function bound(t: TestContext, address: string, sharedPort?: number): Promise<Socket> {
  const type = address.includes(':') ? 'udp6' : 'udp4';
  const reusePort = sharedPort !== undefined;
  const socket = createSocket({
    type,
    reusePort,
    lookup: numericLookup,
    recvBufferSize: 4_194_304,
    // On macOS a datagram must fit the send buffer, which has 9,216 bytes by default.
    sendBufferSize: 4_194_304,
  });
  // The numeric lookup answers at once, so the event comes before `bind` returns.
  const listening = once(socket, 'listening');
  socket.bind(sharedPort ?? 0, address);
  await listening;
  t.after(() => {
    try {
      socket.close();
    } catch {
      // The test has closed it.
    }
  });
  return socket;
}

/** What comes to a socket, until so much is there. */
class Inbox {
  readonly messages: Buffer[] = [];
  readonly sources: string[] = [];
  #wanted = Infinity;
  #full = (): void => undefined;

  readonly take: ReceiveDatagram = (message, { address, port }) => {
    this.messages.push(message);
    this.sources.push(`${address} ${port}`);
    if (this.messages.length >= this.#wanted) this.#full();
  };

  async have(count: number): Promise<void> {
    this.#wanted = count;
    if (this.messages.length >= count) return;
    await new Promise<void>((resolve) => (this.#full = resolve));
  }
}

/** Numbered, and each of another length. */
function numbered(count: number, longest = 1_400): Buffer[] {
  return Array.from({ length: count }, (_, at) => {
    const message = Buffer.alloc(4 + ((at * 97) % longest), at % 256);
    message.writeUInt32BE(at);
    return message;
  });
}

function isInstalled(name: string): boolean {
  try {
    createRequire(import.meta.url).resolve(name);
    return true;
  } catch {
    return false;
  }
}

const ways: readonly (readonly [name: string, calls: Libc | null])[] = [
  ['one by one', null],
  ...(libc === null ? [] : [['many at once', libc] as const]),
];

/** The next test fails if the library is missing on a system that should have it. */
const needsLibc = { skip: libc === null && 'batched UDP needs Linux and koffi' };

describe('the C library', () => {
  it('can be called where koffi is installed and its structures are known', () => {
    const isKnown = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch);
    assert.equal(libc !== null, isKnown && isInstalled('koffi'));
  });
});

for (const [name, calls] of ways) {
  for (const address of ['127.0.0.1', '::1']) {
    describe(`UDP ${name} on ${address}`, () => {
      it('brings all datagrams whole, in their order, with their source', async (t) => {
        const socket = await bound(t, address);
        const inbox = new Inbox();
        const traffic = new UdpTraffic(socket, inbox.take, calls);
        assert.equal(traffic.isBatched, calls !== null);
        const client = await bound(t, address);
        const sent = [...numbered(500), Buffer.alloc(0), Buffer.alloc(60_000, 7)];
        for (const [at, message] of sent.entries()) {
          client.send(message, socket.address().port, address);
          if (at % portion === 0) await inbox.have(at + 1);
        }
        await inbox.have(sent.length);
        assert.deepEqual(inbox.messages, sent);
        assert.deepEqual(new Set(inbox.sources), new Set([`${address} ${client.address().port}`]));
      });

      it('sends all datagrams whole, in their order, each to its address', async (t) => {
        const socket = await bound(t, address);
        const arrived = new Inbox();
        let at = 0;
        const traffic = new UdpTraffic(
          socket,
          (message, source) => {
            traffic.send(message, unexpected, clients[at++ % 2]!.address().port, address);
            arrived.take(message, source);
          },
          calls,
        );
        const clients = [await bound(t, address), await bound(t, address)];
        const inboxes = clients.map((client) => {
          const inbox = new Inbox();
          client.on('message', inbox.take);
          return inbox;
        });
        // Some have no room among the others.
        const messages = numbered(400, datagramLimits.sentBytesMax + 500);
        const sender = await bound(t, address);
        for (const [number, message] of messages.entries()) {
          sender.send(message, socket.address().port, address);
          if (number % portion === 0) await arrived.have(number + 1);
        }
        for (const [which, inbox] of inboxes.entries()) {
          await inbox.have(200);
          assert.deepEqual(
            inbox.messages,
            messages.filter((_, at) => at % 2 === which),
          );
          assert.equal(inbox.sources[0], `${address} ${socket.address().port}`);
        }
      });

      it('speaks with one alone when it is connected, and hears that nobody is there', async (t) => {
        const [socket, server] = [await bound(t, address), await bound(t, address)];
        const inbox = new Inbox();
        const errors: string[] = [];
        const refused = Promise.withResolvers<undefined>();
        const failed = (error: Error | null): void => {
          if (error === null) return;
          errors.push((error as NodeJS.ErrnoException).code ?? '');
          refused.resolve(undefined);
        };
        socket.on('error', failed);
        const traffic = new UdpTraffic(socket, inbox.take, calls);
        const connected = once(socket, 'connect');
        socket.connect(server.address().port, address);
        await connected;
        server.on('message', (message, { port }) => server.send(message, port, address));
        for (const message of numbered(portion)) traffic.send(message, failed);
        await inbox.have(portion);
        assert.deepEqual(inbox.messages, numbered(portion));
        assert.deepEqual(errors, []);
        const gone = once(server, 'close');
        server.close();
        await gone;
        for (const message of numbered(3)) traffic.send(message, failed);
        await refused.promise;
        assert.equal(errors[0], 'ECONNREFUSED');
      });

      it('tells of the datagram that cannot be sent, and sends the others', async (t) => {
        const [socket, client] = [await bound(t, address), await bound(t, address)];
        let heard = 0;
        const traffic = new UdpTraffic(
          socket,
          () => {
            if (++heard !== portion) return;
            traffic.send(Buffer.from('one'), unexpected, port, address);
            traffic.send(Buffer.alloc(66_000), tooLong.resolve, port, address);
            traffic.send(Buffer.from('two'), unexpected, port, address);
          },
          calls,
        );
        const inbox = new Inbox();
        client.on('message', inbox.take);
        const { port } = client.address();
        const tooLong = Promise.withResolvers<Error | null>();
        for (const message of numbered(portion)) {
          client.send(message, socket.address().port, address);
        }
        assert.equal(((await tooLong.promise) as NodeJS.ErrnoException).code, 'EMSGSIZE');
        await inbox.have(2);
        assert.deepEqual(inbox.messages.map(String), ['one', 'two']);
      });

      it('sends what waits before it closes, and brings nothing afterwards', async (t) => {
        const [socket, client] = [await bound(t, address), await bound(t, address)];
        const { port } = socket.address();
        const inbox = new Inbox();
        client.on('message', inbox.take);
        let heard = 0;
        const closed = Promise.withResolvers<undefined>();
        const traffic = new UdpTraffic(
          socket,
          (message, source) => {
            heard++;
            traffic.send(message, unexpected, source.port, source.address);
            void traffic.close().then(() => closed.resolve(undefined));
          },
          calls,
        );
        for (const message of numbered(50)) client.send(message, port, address);
        await closed.promise;
        traffic.send(Buffer.from('late'), unexpected, client.address().port, address);
        await inbox.have(1);
        assert.deepEqual([heard, inbox.messages], [1, numbered(1)]);
      });
    });
  }
}

describe('many datagrams at once', needsLibc, () => {
  it('leave the event loop to others after a while', async (t) => {
    const [socket, sender] = [await bound(t, '127.0.0.1'), await bound(t, '127.0.0.1')];
    const count = 200;
    await Promise.all(
      Array.from({ length: count }, async () => {
        await new Promise((sent) => sender.send('x', socket.address().port, '127.0.0.1', sent));
      }),
    );
    const inbox = new Inbox();
    let inFirstTurn = 0;
    // Each takes a millisecond.
    const now = (): number => inbox.messages.length;
    const take: ReceiveDatagram = (message, source) => {
      if (inbox.messages.length === 0) setImmediate(() => (inFirstTurn = inbox.messages.length));
      inbox.take(message, source);
    };
    new UdpTraffic(socket, take, libc, now);
    await inbox.have(count);
    const { batchMax } = datagramLimits;
    assert.ok(inFirstTurn > batchMax && inFirstTurn < 2 * batchMax, `${inFirstTurn} in one turn`);
  });
});

describe('a port that two sockets share', needsLibc, () => {
  it('loses nothing when one of them leaves, which answers what it took', async (t) => {
    const address = '127.0.0.1';
    const one = await bound(t, address, 0);
    const { port } = one.address();
    const other = await bound(t, address, port);
    const [taken, answered] = [new Inbox(), new Inbox()];
    const [leaving] = [one, other].map((socket) => {
      const traffic = new UdpTraffic(socket, (message, source) => {
        traffic.send(message, unexpected, source.port, source.address);
        taken.take(message, source);
      });
      return traffic;
    });
    // The system chooses the socket by the port that a datagram comes from.
    const clients = await Promise.all(numbered(30).map(() => bound(t, address)));
    for (const client of clients) client.on('message', answered.take);
    const send = (): void => {
      for (const client of clients) client.send('datagram', port, address);
    };
    send();
    const left = leaving!.leave();
    for (let round = 0; round < 9; round++) {
      send();
      await taken.have(clients.length * (round + 1));
    }
    await left;
    await leaving!.close();
    send();
    await taken.have(clients.length * 11);
    await answered.have(clients.length * 11);
    assert.equal(taken.messages.length, clients.length * 11);
  });
});

describe('a system that has no room to write', needsLibc, () => {
  it('gets the rest through Node, in the same order', async (t) => {
    const [socket, client] = [await bound(t, '127.0.0.1'), await bound(t, '127.0.0.1')];
    let turn = 0;
    const calls: Libc = {
      ...libc!,
      sendmmsg: (descriptor, messages, count) => {
        turn++;
        if (turn % 3 === 2) return -constants.errno.EAGAIN;
        return libc!.sendmmsg(descriptor, messages, Math.min(count, 5));
      },
    };
    const traffic = new UdpTraffic(
      socket,
      (message, { port }) => traffic.send(message, unexpected, port, '127.0.0.1'),
      calls,
    );
    const inbox = new Inbox();
    client.on('message', inbox.take);
    for (const [at, message] of numbered(200).entries()) {
      client.send(message, socket.address().port, '127.0.0.1');
      if (at % portion === 0) await inbox.have(at + 1);
    }
    await inbox.have(200);
    assert.deepEqual(inbox.messages, numbered(200));
    assert.ok(turn > 20);
  });
});
