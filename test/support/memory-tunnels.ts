/** Opens WebSockets through real peers in this process. Clients and the server use in-memory sockets, and links use TCP. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { syncBuiltinESMExports } from 'node:module';
import net from 'node:net';
import { Duplex } from 'node:stream';
import type { TestContext } from 'node:test';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { pino } from 'pino';
import { Counters } from '../../src/base/counters.ts';
import { parseConfig } from '../../src/host/config/index.ts';
import { DescriptorBudget } from '../../src/host/io/descriptor-budget.ts';
import { type RunningPeer, startPeer } from '../../src/host/peer/peer.ts';
import { asked } from './waiting.ts';

setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;

/** Connections to this port reach the in-memory server. */
const serverPort = 9;
const upgradeLines = 'Connection: Upgrade\r\nUpgrade: websocket\r\n';
const textFrame = '\x81\x02hi';

let sockets = 0;

/** The peer's end of a connection. It emits `written` with the text that the peer sends. */
class MemorySocket extends Duplex {
  /** The addresses vary, so that the default limit for each source does not apply. */
  readonly remoteAddress = `127.0.${(++sockets >> 8) % 256}.${sockets % 256}`;
  readonly remotePort = 1;

  override _read(): void {
    // The other end pushes its bytes when it has any.
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    setImmediate(() => this.emit('written', chunk.toString('latin1')));
    done();
  }

  setKeepAlive(): this {
    return this;
  }

  resetAndDestroy(): void {
    this.destroy();
  }

  async exchange(text: string): Promise<string> {
    this.push(text, 'latin1');
    const [reply] = (await once(this, 'written')) as [string];
    return reply;
  }
}

/** Echoes frames. A 101 repeats the request's padding, so that a retained response is as visible as a retained request. */
function replyTo(text: string): string {
  if (text === textFrame) return text;
  const padding = /^Padding: .*\r\n/m.exec(text)?.[0];
  return padding === undefined
    ? 'HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n'
    : `HTTP/1.1 101 Switching Protocols\r\n${upgradeLines}${padding}\r\n`;
}

function connectToServer(onread: net.OnReadOpts): MemorySocket {
  const buffer = onread.buffer as Buffer;
  const socket = new MemorySocket();
  socket.on('written', (text: string) =>
    onread.callback(buffer.write(replyTo(text), 'latin1'), buffer),
  );
  setImmediate(() => socket.emit('connect'));
  return socket;
}

/** Replaces a method for one test. Unlike a mock, it records no calls, which would retain their arguments. */
function replace<Owner extends object>(
  t: TestContext,
  owner: Owner,
  name: keyof Owner,
  method: unknown,
): void {
  const original = owner[name];
  const set = (value: unknown): void => {
    Reflect.set(owner, name, value);
    syncBuiltinESMExports();
  };
  set(method);
  t.after(() => {
    set(original);
  });
}

export class MemoryTunnels {
  /** The lines of the access log. */
  readonly logged: object[] = [];
  readonly #peers: RunningPeer[] = [];
  readonly #clients: MemorySocket[] = [];
  #listener: net.Server | undefined;

  async start(t: TestContext, path: 'local' | 'relayed', connectionsMax: number): Promise<void> {
    t.after(async () => {
      await this.closeAll();
      for (const peer of this.#peers) await peer.stop();
    });
    const { connect } = net;
    replace(t, net, 'connect', (options: net.TcpNetConnectOpts, connected?: () => void) =>
      options.port === serverPort ? connectToServer(options.onread!) : connect(options, connected),
    );
    // An in-memory socket has no file descriptor.
    replace(t, DescriptorBudget.prototype, 'track', () => undefined);
    const listen = t.mock.method(net.Server.prototype, 'listen');
    const application = { kind: 'upstream', http: { host: '127.0.0.1', port: serverPort } };
    const owner = await this.#startPeer(connectionsMax, { name: 'owner', application });
    const gossip = { listen: { port: 0 }, seeds: [owner.addresses.gossip] };
    const ingress =
      path === 'local'
        ? owner
        : await this.#startPeer(connectionsMax, { name: 'ingress', instances: {}, gossip });
    const url = new URL(`http://${ingress.addresses.http!}`);
    this.#listener = listen.mock.calls
      .map((call) => call.this as net.Server)
      .find((server) => (server.address() as net.AddressInfo | null)?.port === Number(url.port));
    await asked(async () => {
      const client = this.#connect();
      const response = await client.exchange('GET / HTTP/1.1\r\nHost: a\r\n\r\n');
      await once(client.destroy(), 'close');
      return response.startsWith('HTTP/1.1 200');
    });
  }

  /** Opens tunnels with a room each, and returns by how many bytes each of them has grown the heap. */
  async open(count: number, paddingBytes = 0): Promise<number> {
    const beforeBytes = liveBytes();
    const total = this.#clients.length + count;
    const headers = `Host: rooms.example.com\r\nUser-Agent: an in-memory client\r\n${upgradeLines}Padding: ${'x'.repeat(paddingBytes)}\r\n`;
    const openNext = async (): Promise<void> => {
      while (this.#clients.length < total) {
        const client = this.#connect();
        const target = `/conference/socket?room=a-long-room-name-${this.#clients.push(client)}`;
        const response = await client.exchange(`GET ${target} HTTP/1.1\r\n${headers}\r\n`);
        assert.match(response, /^HTTP\/1\.1 101 /);
      }
    };
    await Promise.all(Array.from({ length: 20 }, openNext));
    return (liveBytes() - beforeBytes) / count;
  }

  /** Sends a frame through each tunnel, and returns the number of correct echoes. */
  async echoAll(): Promise<number> {
    let echoes = 0;
    for (let at = 0; at < this.#clients.length; at += 100) {
      const batch = this.#clients.slice(at, at + 100).filter((client) => !client.destroyed);
      const replies = await Promise.all(batch.map((client) => client.exchange(textFrame)));
      echoes += replies.filter((reply) => reply === textFrame).length;
    }
    return echoes;
  }

  async closeAll(): Promise<void> {
    for (const client of this.#clients.splice(0)) {
      if (!client.destroyed) await once(client.destroy(), 'close');
    }
  }

  #connect(): MemorySocket {
    const client = new MemorySocket();
    this.#listener!.emit('connection', client);
    return client;
  }

  async #startPeer(max: number, keys: object): Promise<RunningPeer> {
    const listen = { port: 0 };
    const file = {
      gossip: { listen },
      link: { listen },
      admin: { listen },
      stamps: { keys: [{ id: 'a', secret: 'a secret that only these tests use' }] },
      sip: { listeners: [], internal: listen, overload: { eventLoopDelayMs: 0 } },
      http: {
        listeners: [listen],
        affinityKeys: ['room'],
        connections: { max },
      },
      ...keys,
    };
    const result = parseConfig(JSON.stringify(file), 'peer.yaml');
    assert.ok(result.ok, JSON.stringify(result));
    const records = { access: (line: object) => void this.logged.push(line) };
    const outputs = { counters: new Counters(), records };
    const peer = await startPeer(
      result.config,
      pino({ level: 'silent' }),
      undefined,
      undefined,
      outputs,
    );
    this.#peers.push(peer);
    return peer;
  }
}

function liveBytes(): number {
  // The second collection frees the buffers that the first one has found unreachable.
  collectGarbage();
  collectGarbage();
  const { heapUsed, arrayBuffers } = process.memoryUsage();
  return heapUsed + arrayBuffers;
}
