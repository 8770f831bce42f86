import assert from 'node:assert/strict';
import { parseRequestHead } from '../../../src/protocol/http/index.ts';
import type { MemoryConnection } from '../../../src/proxy/http-proxy/exchange/memory-listener.ts';
import type { HostedModule } from '../../../src/testing/module-host.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import type { Page, Visit } from '../../../src/testing/web-entry.ts';
import { SimulatedWebSocket, type Tunnel } from '../../../src/testing/web-socket.ts';
import type { Site } from '../../sim/site/site.ts';
import { handshake } from '../embedded/subscriber.ts';
import { usesCookie, type Order } from './accounts.ts';
import type { Journal } from './journal.ts';

/** The `name=value` pairs of a browser's cookies, by their names. */
export type Jar = Map<string, string>;

/** Sends orders over HTTP and WebSockets, and passes each report to the journal at the moment of its arrival. */
export class WebClient {
  readonly #site: Site;
  readonly #journal: Journal;
  readonly #headers: readonly string[];
  /** The WebSocket of each routing key and peer, which may still be connecting. */
  readonly #sockets = new Map<string, Promise<SimulatedWebSocket | undefined>>();
  readonly #closers: (() => void)[] = [];
  #port = 1_024;

  /** @param headers the lines that select the module's pool */
  constructor(site: Site, journal: Journal, headers: readonly string[]) {
    this.#headers = headers;
    this.#site = site;
    this.#journal = journal;
  }

  /** The peers that accept connections. */
  get peers(): string[] {
    const { reached, cluster } = this.#site;
    return reached.filter((name) => cluster.peer(name).isListening());
  }

  /** @param done gets the status, or 0 if the connection broke */
  fetch(order: Order, peer: string, done: (status: number) => void): void {
    let isSuccess = false;
    this.#open(order, peer, {
      answered: (page) => done(page?.status ?? 0),
      reader: {
        head: ({ status }) => void (isSuccess = status === 200),
        data: (chunk) => this.#journal.receive(isSuccess ? chunk.toString() : ''),
      },
    });
  }

  /** Sends an order with the cookies of a jar, and keeps those of its response. There is no page if the connection broke. */
  browse(order: Order, peer: string, jar: Jar): Promise<Page | undefined> {
    const { promise, resolve } = Promise.withResolvers<Page | undefined>();
    const answered = (page: Page | undefined): void => {
      for (const [field, text] of page?.headers ?? [])
        if (field.toLowerCase() === 'set-cookie') jar.set(text.split('=')[0]!, text.split(';')[0]!);
      resolve(page);
    };
    this.#open(order, peer, { answered, jar });
    return promise;
  }

  /** Sends an order as a WebSocket message, after connecting if necessary. */
  async send(order: Order, peer: string): Promise<void> {
    const name = `${order.key} ${peer}`;
    if (!this.#sockets.has(name)) {
      const ended = (): void => void this.#sockets.delete(name);
      this.#sockets.set(name, this.#connect({ ...order, action: 'subscribe' }, peer, ended));
    }
    (await this.#sockets.get(name))?.send(JSON.stringify(order));
  }

  /** Drops all WebSockets, as clients do that go away. */
  closeSockets(): void {
    for (const close of this.#closers.splice(0)) close();
  }

  #connect(
    order: Order,
    ingress: string,
    ended: () => void,
  ): Promise<SimulatedWebSocket | undefined> {
    const { clock } = this.#site.cluster;
    const peer = this.#site.cluster.peer(ingress);
    const { promise, resolve } = Promise.withResolvers<SimulatedWebSocket | undefined>();
    let socket: SimulatedWebSocket | undefined;
    let connection: MemoryConnection;
    const tunnel: Tunnel = {
      chunks: [],
      state: 'open',
      send: (chunk) => void clock.after(1, () => peer.run(() => connection.send(chunk))),
    };
    const reader: Visit['reader'] = {
      head: ({ status }) => {
        if (status === 101) socket = new SimulatedWebSocket(tunnel, new VirtualTime(clock));
        resolve(socket);
      },
      data: (chunk) => {
        tunnel.chunks.push(chunk);
        tunnel.onChunk?.();
        this.#journal.receive(socket?.messages.splice(0).join('\n') ?? '');
      },
    };
    this.#open(order, ingress, { reader, answered: ended }, (opened) => (connection = opened));
    this.#closers.push(() => peer.run(() => connection.disconnect()));
    return promise;
  }

  #open(
    order: Order,
    ingress: string,
    { jar = new Map(), ...callbacks }: Pick<Visit, 'answered' | 'reader'> & { readonly jar?: Jar },
    opened?: (connection: MemoryConnection) => void,
  ): void {
    const { id, key, action } = order;
    const method = ['read', 'subscribe', 'identify'].includes(action) ? 'GET' : 'POST';
    const lines = [
      `${method} /${id}${usesCookie(order) ? '' : `?room=${key}`} HTTP/1.1`,
      'Host: a',
      ...this.#headers,
      ...(jar.size === 0 ? [] : [`Cookie: ${[...jar.values()].join('; ')}`]),
      `X-Order: ${JSON.stringify(order)}`,
      ...(action === 'subscribe' ? handshake : []),
    ];
    const parsed = parseRequestHead(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`));
    assert.equal(parsed.kind, 'head');
    const remote = {
      address: '198.51.100.200',
      port: this.#port++,
      isTls: false,
      isTrusted: false,
    };
    const peer = this.#site.cluster.peer(ingress);
    const visit = { request: parsed.head, body: Buffer.alloc(0), remote, ...callbacks };
    peer.run(() => {
      const connection = (peer.application as HostedModule).web.open(visit);
      opened?.(connection);
      connection.begin();
    });
  }
}
