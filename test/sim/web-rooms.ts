import assert from 'node:assert/strict';
import type { Application } from '../../src/host/core/application.ts';
import {
  HeaderBlock,
  parseRequestHead,
  type HeaderList,
  type ResponseHead,
} from '../../src/protocol/http/index.ts';
import { ClientExchange } from '../../src/proxy/http-proxy/exchange/client-exchange.ts';
import type { Hosted, SimulatedPeer } from '../../src/testing/peer.ts';
import type { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import type { UserAgent } from '../../src/testing/user-agent.ts';
import { contextOf } from '../../src/testing/web-entry.ts';
import { SipServers } from './upstream-application.ts';

type Cluster = Pick<SimulatedCluster<unknown>, 'clock' | 'random' | 'ingress'>;

const ignore = (): undefined => undefined;

export const streamKinds = ['websocket', 'events', 'grpc'] as const;
export type StreamKind = (typeof streamKinds)[number];

const requestLines: Record<StreamKind, string> = {
  websocket: `Connection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${'A'.repeat(22)}==`,
  events: 'Accept: text/event-stream',
  grpc: 'Content-Type: application/grpc\r\nTransfer-Encoding: chunked',
};

/** SIP servers that also accept long-lived HTTP connections, and name themselves in the response. */
export class RoomServers extends SipServers {
  readonly #breaks = new Map<() => void, string>();
  readonly #stopped = new Set<string>();

  override host(peer: SimulatedPeer<UserAgent>): Hosted<UserAgent> {
    return { ...super.host(peer), http: this.httpOf(peer) };
  }

  /** Returns the HTTP servers as a peer reaches them. */
  httpOf(peer: SimulatedPeer<unknown>): Application['serveHttp'] {
    return (request, { instance }, response) => {
      const isTunnel = request.framing.kind === 'tunnel';
      const type = request.method === 'POST' ? 'application/grpc' : 'text/event-stream';
      const first = isTunnel ? 'Upgrade: websocket' : `Content-Type: ${type}`;
      const lines = `${first}\r\nX-Instance: ${instance}\r\nSet-Cookie: JSESSIONID=s1\r\n`;
      const broken = (): void => peer.run(() => response.reset('broken'));
      const gone = (): boolean => this.#breaks.delete(broken);
      const accept = (): void => {
        if (!this.#breaks.has(broken)) return;
        if (this.#stopped.has(instance) && gone()) return response.reset('refused');
        const headers = HeaderBlock.empty.followedBy(lines);
        const framing = { kind: isTunnel ? 'tunnel' : 'chunked' } as const;
        response.head({ status: isTunnel ? 101 : 200, reason: '', headers, framing });
      };
      this.#breaks.set(broken, instance);
      peer.environment.clock.after(1, () => peer.run(accept));
      return { data: ignore, end: ignore, reset: gone, pause: ignore, resume: ignore };
    };
  }

  /** Ends the HTTP server of an instance with all its connections. It refuses new ones until it is started. */
  stopHttp(instance: string): void {
    this.#stopped.add(instance);
    for (const [broken, at] of this.#breaks) {
      if (at === instance && this.#breaks.delete(broken)) broken();
    }
  }

  startHttp(instance: string): void {
    this.#stopped.delete(instance);
  }
}

/** A client that keeps one connection to a room open through the production exchange, and reconnects when it ends. */
export class RoomClient {
  readonly room: number;
  readonly kind: StreamKind;
  /** The instance of the open connection. */
  instance: string | undefined;
  ingress: SimulatedPeer<unknown> | undefined;
  cookies = '';
  /** Further header lines of each request, each with its CRLF. */
  headers = '';
  /** The times at which a peer closed the connection in the orderly way of its protocol. */
  readonly closedAtMs: number[] = [];
  readonly #simulation: Cluster;
  readonly #keepsCookies: boolean;
  #exchange: ClientExchange | undefined;
  #hasLeft = false;

  constructor(simulation: Cluster, room: number, kind: StreamKind, keepsCookies: boolean) {
    this.#simulation = simulation;
    this.#keepsCookies = keepsCookies;
    this.room = room;
    this.kind = kind;
  }

  connect(): void {
    const { random } = this.#simulation;
    const port = 1_024 + Math.floor(random() * 60_000);
    const peer = this.#simulation.ingress(`198.51.100.200:${port}`);
    if (this.#hasLeft || peer === undefined) return;
    const method = this.kind === 'grpc' ? 'POST' : 'GET';
    const text = `${method} /?room=${this.room} HTTP/1.1\r\nHost: a\r\n${this.cookies}${this.headers}${requestLines[this.kind]}\r\n\r\n`;
    const parsed = parseRequestHead(Buffer.from(text));
    assert.equal(parsed.kind, 'head');
    const over = (): void => {
      if (this.#exchange === exchange) this.reconnect();
    };
    const host = {
      context: contextOf(peer.core),
      remote: { address: '198.51.100.200', port, isTls: false, isTrusted: false },
      ...{ routed: ignore, holdBody: ignore, progressed: ignore, tunnelled: ignore },
      ...{ responseEnded: over, answered: over, broken: over },
    };
    const closed = (): void => void this.closedAtMs.push(this.#simulation.clock.nowMs);
    let lastHex = '';
    const writer = {
      isStarted: false,
      isPersistent: false,
      interim: ignore,
      head: ({ headers }: ResponseHead, cookies: HeaderBlock): void => {
        writer.isStarted = true;
        if (this.#exchange === exchange) this.#opened(headers, cookies);
      },
      data: (chunk: Uint8Array): boolean => {
        // An embedded module writes the header and the payload of a Close frame separately.
        lastHex = (lastHex + Buffer.from(chunk).toString('hex')).slice(-8);
        if (lastHex !== '880203f4') return true;
        closed();
        over();
        return true;
      },
      end: (trailers: HeaderList): boolean => {
        const isOrderly = this.kind === 'events' || trailers[0]?.[1] === '14';
        if (isOrderly && this.instance !== undefined) closed();
        return true;
      },
    };
    const exchange: ClientExchange = new ClientExchange(parsed.head, host, writer);
    this.#exchange = exchange;
    this.ingress = peer;
    peer.run(() => exchange.start());
  }

  reconnect(): void {
    const { clock, random } = this.#simulation;
    this.#disconnect();
    clock.after(5 + random() * 500, () => this.connect());
  }

  leave(): void {
    this.#hasLeft = true;
    this.#disconnect();
  }

  #disconnect(): void {
    const { ingress } = this;
    const exchange = this.#exchange;
    this.#exchange = this.instance = this.ingress = undefined;
    this.#simulation.clock.after(1, () => ingress?.run(() => exchange?.abort()));
  }

  #opened(headers: HeaderBlock, stamps: HeaderBlock): void {
    this.instance = headers.get('x-instance');
    const pairs = stamps.all('set-cookie').map((cookie) => cookie.split(';')[0]!);
    if (this.#keepsCookies && pairs.length > 0) this.cookies = `Cookie: ${pairs.join('; ')}\r\n`;
  }
}
