import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { HeaderBlock, type RequestReceiver } from '../../../../src/protocol/http/index.ts';
import type { EmbeddedWebSocket } from '../../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../../src/sessions/module/limits.ts';
import { sessionLimits } from '../../../../src/sessions/replication/limits.ts';
import { envelope, HostBench, HttpClient } from '../../../sessions/module/embedded-bench.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { lowerLimits } from '../../../support/lower-limits.ts';

useIdleClock();

interface Opened {
  readonly bench: HostBench;
  readonly client: HttpClient;
  readonly sender: RequestReceiver;
  /** Sends bytes from the client, and returns the frames that the module has sent since the last call, in hex. */
  readonly exchange: (hex?: string) => Promise<string>;
}

async function open(webSocket: (it: EmbeddedWebSocket) => void, version = '13'): Promise<Opened> {
  const own = [['Sec-WebSocket-Protocol', 'chat']] as const;
  const bench = new HostBench(() => ({ http: () => ({ status: 101, headers: own, webSocket }) }));
  await bench.host.start();
  return connect(bench, version);
}

async function connect(bench: HostBench, version = '13'): Promise<Opened> {
  const client = new HttpClient();
  const headers = HeaderBlock.of([
    ['Upgrade', 'websocket'],
    ['Sec-WebSocket-Key', 'dGhlIHNhbXBsZSBub25jZQ=='],
    ['Sec-WebSocket-Version', version],
  ]);
  const request = { method: 'GET', target: '/', headers, framing: { kind: 'tunnel' } } as const;
  const sender = bench.host.serveHttp(request, { ...envelope, reason: 'rule' }, client);
  await setImmediate();
  const exchange = async (hex = ''): Promise<string> => {
    if (hex !== '') sender.data(Buffer.from(hex, 'hex'));
    await setImmediate();
    return Buffer.concat(client.chunks.splice(0)).toString('hex');
  };
  return { bench, client, sender, exchange };
}

/** Frames of the client, masked with zeros. */
const frames = {
  text: '81810000000061',
  binary: '828100000000ff',
  close: '88820000000003f4',
  pong: '8a8000000000',
};

const fragmentBytes = applicationLimits.webSocketFragmentBytes;

describe('a WebSocket of a module', () => {
  it('spreads a burst of messages over several turns, and delivers all before the close', async () => {
    let count = 0;
    let countAtClose: number | undefined;
    const { bench, sender, exchange } = await open((socket) => {
      socket.onMessage(() => {
        // Each KiB of these messages takes more than a share.
        if (++count % 100 === 0) bench.time.work(applicationLimits.bodyShareMs);
      });
      socket.onClose(() => void (countAtClose = count));
    });
    await exchange(frames.text.repeat(1_000) + frames.close);
    sender.end([]);
    await exchange();
    assert.ok(count < 500, `${count} messages`);
    for (let turn = 0; turn < 20; turn++) {
      bench.time.advance(1);
      await exchange();
    }
    assert.equal(countAtClose, 1_000);
  });

  it('carries text and bytes, and closes with 1012 when its session moves', async () => {
    const codes: number[] = [];
    const { bench, client, sender, exchange } = await open((socket) => {
      socket.onMessage((message) => socket.send(message));
      socket.onClose((code) => void codes.push(code));
    });
    // The key and its hash are the example of RFC 6455 section 1.3.
    assert.equal(client.header('Sec-WebSocket-Accept'), 's3pPLMBiTxaQ9kYGzzhZRbK+xOo=');
    assert.equal(client.header('Sec-WebSocket-Protocol'), 'chat');
    assert.equal(await exchange(frames.text + frames.binary), '8101618201ff');
    for (const [key, sent] of [
      ['other', ''],
      [envelope.keyDigest, '880203f4'],
    ] as const) {
      bench.sessions.activity?.moved(key);
      bench.advance(0);
      assert.equal(await exchange(), sent);
    }
    await exchange(frames.close);
    sender.end([]);
    await exchange();
    assert.deepEqual([codes, bench.host.exchanges, client.resetCode], [[1012], 0, undefined]);
  });

  it('makes a move wait for onClose, but only webSocketLeaveMs for a silent client', async () => {
    const query = Promise.withResolvers<undefined>();
    const events: unknown[] = [];
    const { bench, sender, exchange } = await open((socket) => {
      socket.onMessage((message) => void events.push(message));
      socket.onClose(async (code) => {
        events.push(code);
        await query.promise;
      });
    });
    const isAwaited = (key = envelope.keyDigest): boolean =>
      bench.sessions.activity!.closeWebSockets(new Set([key])).size > 0;
    assert.deepEqual([isAwaited('other'), await exchange()], [false, '']);
    assert.deepEqual([isAwaited(), await exchange(frames.text), events], [true, '880203f4', ['a']]);
    bench.advance(applicationLimits.webSocketLeaveMs);
    assert.ok(isAwaited());
    query.resolve(undefined);
    await exchange(frames.text);
    assert.equal(isAwaited(), false);
    sender.reset('cancelled');
    await exchange();
    assert.deepEqual(events, ['a', 1012]);
  });

  it('makes a move wait up to handlersMs for onClose after the client has gone', async () => {
    const endless = Promise.withResolvers<undefined>().promise;
    const { bench, sender, exchange } = await open((socket) => socket.onClose(() => endless));
    sender.reset('cancelled');
    await exchange();
    const keys = new Set([envelope.keyDigest]);
    assert.deepEqual(bench.sessions.activity!.closeWebSockets(keys), keys);
    bench.advance(sessionLimits.handlersMs);
    assert.equal(bench.sessions.activity!.closeWebSockets(keys).size, 0);
  });

  it('lets the module reuse a buffer that it has sent', async () => {
    const buffer = Buffer.alloc(1);
    const { sender, exchange } = await open((socket) =>
      socket.onMessage(() => [1, 2].forEach((byte) => socket.send(buffer.fill(byte)))),
    );
    assert.equal(await exchange(frames.text), '820101820102');
    sender.reset('cancelled');
  });

  it('also copies the other binary types that a JavaScript module may send', async () => {
    const bytes = Uint8Array.of(1, 2, 3, 4);
    const messages = [
      bytes.buffer,
      new Int16Array(bytes.buffer, 2),
      new DataView(bytes.buffer, 1, 1),
    ];
    const { sender, exchange } = await open((socket) =>
      socket.onMessage(() => {
        for (const message of messages) socket.send(message as never);
        bytes.fill(0);
      }),
    );
    assert.equal(await exchange(frames.text), ['820401020304', '82020304', '820102'].join(''));
    sender.reset('cancelled');
  });

  it('closes with 1011 if a listener rejects', async () => {
    const { bench, sender, exchange } = await open((socket) =>
      socket.onMessage(() => Promise.reject(new Error('module failed'))),
    );
    assert.equal(await exchange(frames.text), '880203f3');
    assert.match(bench.logs.join(), /module failed/);
    sender.reset('cancelled');
    assert.equal(bench.host.exchanges, 0);
  });

  it('closes with 1009 for a message above the limit', async () => {
    const { bench, sender, exchange } = await open(() => undefined);
    const length = (applicationLimits.webSocketMessageBytesMax + 1).toString(16).padStart(16, '0');
    assert.equal(await exchange(`82ff${length}00000000`), '880203f1');
    assert.equal(bench.counters.get('application_http', 'websocket-message-limit'), 1);
    sender.reset('cancelled');
  });

  for (const [limit, bytes] of [
    ['webSocketUnsentBytesMax', fragmentBytes],
    ['webSocketUnsentLargeBytesMax', fragmentBytes + 1],
  ] as const)
    it(`drops a client that does not read at ${limit}`, async (t) => {
      lowerLimits(t, applicationLimits, { [limit]: 1.5 * fragmentBytes });
      const { bench, client, sender, exchange } = await open((socket) =>
        socket.onMessage(() => socket.send(Buffer.alloc(bytes))),
      );
      sender.pause();
      await exchange(frames.text + frames.text);
      assert.equal(client.resetCode, undefined);
      await exchange(frames.text);
      await client.over;
      assert.equal(bench.counters.get('application_http', 'websocket-slow-reader'), 1);
      assert.deepEqual([client.resetCode, bench.host.exchanges], ['broken', 0]);
    });

  it('passes on a large message only as fast as it is read, and lets small ones follow it', async () => {
    const large = Buffer.alloc(2 * applicationLimits.webSocketUnsentBytesMax);
    const { client, sender } = await open((socket) =>
      socket.onMessage(() => [large, 'a'].forEach((message) => socket.send(message))),
    );
    const receivedBytes = (): number => client.chunks.reduce((sum, { length }) => sum + length, 0);
    client.onData = () => {
      if (receivedBytes() > fragmentBytes) sender.pause();
    };
    sender.data(Buffer.from(frames.text, 'hex'));
    await setImmediate();
    assert.ok(receivedBytes() < 2 * fragmentBytes);
    client.onData = undefined;
    sender.resume();
    await setImmediate();
    assert.ok(receivedBytes() > large.length);
    assert.equal(Buffer.concat(client.chunks.slice(-2)).toString('hex'), '810161');
    sender.reset('cancelled');
  });

  it('drops the oldest incomplete message when the memory for large ones is used up', async (t) => {
    lowerLimits(t, applicationLimits, { webSocketLargeBytesMax: 4 * fragmentBytes });
    const lengths: number[] = [];
    const pinging = await open((it) => it.onMessage(({ length }) => void lengths.push(length)));
    const [stalled, sending] = [await connect(pinging.bench), await connect(pinging.bench)];
    await pinging.exchange(`8afd00000000${'00'.repeat(125)}`.repeat(1_000));
    const length = 3 * fragmentBytes;
    const message = `82ff${length.toString(16).padStart(16, '0')}00000000${'00'.repeat(length)}`;
    await stalled.exchange(message.slice(0, -2));
    await sending.exchange(message.repeat(3));
    assert.deepEqual(lengths, [length, length, length]);
    const codes = [pinging, stalled, sending].map(({ client }) => client.resetCode);
    assert.deepEqual(codes, [undefined, 'broken', undefined]);
    assert.equal(pinging.bench.counters.get('application_http', 'websocket-memory'), 1);
    await pinging.bench.host.stop();
  });

  for (const [kind, messageOf] of [
    ['text', (letter: string) => letter.repeat(3 * fragmentBytes)],
    ['bytes', (letter: string) => Buffer.alloc(3 * fragmentBytes, letter)],
  ] as const)
    it(`stores a broadcast of ${kind} once, and frees it when it is written`, async (t) => {
      lowerLimits(t, applicationLimits, { webSocketLargeBytesMax: 4 * fragmentBytes });
      const sockets: EmbeddedWebSocket[] = [];
      const reading = await open((socket) => void sockets.push(socket));
      const stalled = await connect(reading.bench);
      for (const { sender } of [reading, stalled]) sender.pause();
      for (const socket of sockets) socket.send(messageOf('a'));
      reading.sender.resume();
      assert.match(await reading.exchange(), /616161/);
      assert.equal(stalled.client.resetCode, undefined);
      for (const letter of 'bc') {
        sockets[0]!.send(messageOf(letter));
        assert.ok((await reading.exchange()).includes(Buffer.alloc(9, letter).toString('hex')));
      }
      assert.deepEqual([reading.client.resetCode, stalled.client.resetCode], [undefined, 'broken']);
      await reading.bench.host.stop();
    });

  it('stores each message of a broadcast once if they alternate', async (t) => {
    lowerLimits(t, applicationLimits, { webSocketLargeBytesMax: 7 * fragmentBytes });
    const sockets: EmbeddedWebSocket[] = [];
    const first = await open((socket) => void sockets.push(socket));
    const second = await connect(first.bench);
    for (const { sender } of [first, second]) sender.pause();
    for (const socket of sockets)
      for (const letter of 'ab') socket.send(letter.repeat(3 * fragmentBytes));
    assert.equal(first.bench.counters.get('application_http', 'websocket-memory'), 0);
    await first.bench.host.stop();
  });

  for (const [code, frame] of [
    [1000, '880203e8'],
    [7, '880203f3'],
  ] as const)
    it(`delays a close with ${code} until the client has read a large message`, async () => {
      const { bench, exchange } = await open((socket) => {
        socket.send(Buffer.alloc(3 * fragmentBytes));
        socket.close(code);
        socket.send('late');
      });
      const last = Buffer.from('last').toString('hex');
      assert.ok((await exchange()).endsWith(`8904${last}`));
      assert.equal(await exchange(frames.pong), '');
      assert.equal(await exchange(`8a8400000000${last}`), frame);
      await bench.host.stop();
    });

  it("reports such a close at once, and keeps the module's code when the session moves", async () => {
    const codes: number[] = [];
    const { bench, exchange } = await open((socket) => {
      socket.onClose((code) => void codes.push(code));
      socket.send(Buffer.alloc(3 * fragmentBytes));
      socket.close(4001);
    });
    await exchange();
    assert.deepEqual(codes, [4001]);
    bench.sessions.activity?.moved(envelope.keyDigest);
    bench.advance(0);
    assert.equal(await exchange(), '88020fa1');
    await bench.host.stop();
  });

  it('is not opened by an invalid handshake', async () => {
    const { client } = await open(() => assert.fail('opened'), '8');
    assert.equal(client.status, 426);
  });
});

describe('the pings of a module', () => {
  const { webSocketCheckMs, webSocketPingMs, webSocketSilenceMs } = applicationLimits;
  const ping = '8900';

  for (const room of ['quiet', 'busy'])
    it(`notice a client that has vanished from a ${room} room`, async () => {
      const codes: number[] = [];
      let socket: EmbeddedWebSocket | undefined;
      const { bench, exchange } = await open((opened) => {
        (socket = opened).onClose((code) => void codes.push(code));
      });
      for (let passedMs = 0; passedMs < webSocketSilenceMs; passedMs += webSocketCheckMs) {
        if (room === 'busy') socket!.send('a');
        assert.equal((await exchange()).includes(ping), passedMs === webSocketPingMs);
        assert.deepEqual(codes, []);
        bench.advance(webSocketCheckMs);
      }
      await exchange();
      assert.deepEqual([codes, bench.host.exchanges], [[1006], 0]);
      assert.equal(bench.counters.get('application_http', 'websocket-no-pong'), 1);
    });

  it('keep a client that needs much longer than the limit to read what is buffered', async () => {
    const { bench, client, exchange } = await open((socket) => {
      socket.send('a'.repeat(10 * fragmentBytes));
      for (let count = 0; count < 100; count++) socket.send('a'.repeat(fragmentBytes / 10));
    });
    const buffered = Buffer.from(await exchange(), 'hex');
    for (let start = 0; start < buffered.length; start += 2 * fragmentBytes) {
      bench.advance(webSocketCheckMs);
      const hasPing = buffered.subarray(start, start + 2 * fragmentBytes + 1).includes(ping, 'hex');
      await exchange(hasPing ? frames.pong : '');
    }
    assert.equal(client.resetCode, undefined);
    await bench.host.stop();
  });

  it('stay below the 60 pending pings at which a client with `ws` disconnects', async () => {
    const largest = Buffer.alloc(applicationLimits.webSocketMessageBytesMax);
    const { bench, client } = await open((socket) => socket.send(largest));
    const pings = client.chunks.filter((chunk) => chunk.equals(Buffer.from(ping, 'hex')));
    assert.ok(pings.length > 0 && pings.length < 60, `${pings.length} pings`);
    await bench.host.stop();
  });

  it('do not count the time for which the peer was paused', async () => {
    const { bench, client, exchange } = await open(() => undefined);
    bench.advance(webSocketPingMs);
    assert.equal(await exchange(), ping);
    bench.time.work(10 * webSocketSilenceMs);
    bench.advance(0);
    await exchange(frames.pong);
    bench.advance(webSocketPingMs);
    assert.deepEqual([await exchange(), client.resetCode], [ping, undefined]);
    await bench.host.stop();
  });
});
