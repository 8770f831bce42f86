import { NetworkSet, parseAddress } from '../base/network.ts';
import {
  receivedRequestOf,
  type MemoryConnection,
} from '../proxy/http-proxy/exchange/memory-listener.ts';
import type { Browser, BrowserSocket } from './interface.ts';
import type { HostedModule } from './module-host.ts';
import type { SimulatedCluster } from './simulated-cluster.ts';
import type { VirtualTime } from './virtual-time.ts';
import type { Page, Visit } from './web-entry.ts';
import { SimulatedWebSocket, type Tunnel } from './web-socket.ts';

/** The time for which a request waits for its response, and a read for the next chunk. */
const patienceMs = 600_000;
/**
 * The time for which `fetch` waits for the end of a body, so that a test sees the effects of the whole response. A body
 * that takes longer may never end.
 */
const bodyMs = 3_000;
/** The one-way delay between the browser and a peer. */
const latencyMs = 1;

/** The headers of an opening handshake (RFC 6455 section 4.1). */
const handshake = {
  connection: 'Upgrade',
  upgrade: 'websocket',
  'sec-websocket-key': Buffer.alloc(16).toString('base64'),
  'sec-websocket-version': '13',
};

/** The part of a response that has reached the client so far. */
interface Download extends Tunnel {
  head?: Pick<Page, 'status' | 'headers'>;
  state: 'open' | 'complete' | 'broken';
  disconnect: () => void;
}

/** An HTTP client that opens a new connection for each request. */
export class SimulatedBrowser implements Browser {
  readonly #cluster: SimulatedCluster<HostedModule>;
  readonly #time: VirtualTime;
  /** The cookie jar, or undefined if this client stores no cookies. */
  readonly #cookies: Map<string, string> | undefined;
  readonly #address: string;
  #port = 40_000;

  constructor(
    cluster: SimulatedCluster<HostedModule>,
    time: VirtualTime,
    keepsCookies: boolean,
    address = '198.51.100.200',
  ) {
    if (parseAddress(address) === undefined)
      throw new TypeError(`The address of a browser must be an IP address, not "${address}"`);
    this.#address = address;
    this.#cluster = cluster;
    this.#time = time;
    this.#cookies = keepsCookies ? new Map() : undefined;
  }

  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const asked = new Request(new URL(path, 'http://example.com'), init);
    const body = Buffer.from(await asked.arrayBuffer());
    const download = this.#visit(asked, body);
    const abandonedCount = this.#time.abandoned.length;
    init?.signal?.addEventListener('abort', () => download.disconnect());
    await this.#time.until(
      () => download.head !== undefined || download.state !== 'open',
      patienceMs,
    );
    const isLive = isEventStream(download);
    // The rest of a response that was written in one piece arrives at the same instant as its headers.
    await this.#time.until(() => download.state !== 'open', isLive ? latencyMs : bodyMs);
    init?.signal?.throwIfAborted();
    const what = `${asked.method} ${path}`;
    const head = download.state === 'broken' && !isLive ? undefined : download.head;
    this.#explainTimeout(what, head?.status, abandonedCount);
    if (head === undefined) {
      // The tests of modules match this message by either wording.
      throw new Error(`No response to ${what} (No answer to ${what})`);
    }
    const { status, headers } = head;
    const isEmpty = download.state === 'complete' && download.chunks.length === 0;
    const response = new Response(isEmpty ? null : this.#bodyOf(download, what), {
      status,
      headers: headers.map(([name, value]) => [name, value]),
    });
    this.#keep(response.headers.getSetCookie());
    return response;
  }

  async webSocket(path: string, init?: Pick<RequestInit, 'headers'>): Promise<BrowserSocket> {
    const asked = new Request(new URL(path, 'http://example.com'), init);
    for (const [name, value] of Object.entries(handshake)) asked.headers.set(name, value);
    const download = this.#visit(asked, Buffer.alloc(0));
    await this.#time.until(
      () => download.head !== undefined || download.state !== 'open',
      patienceMs,
    );
    const { status = 'no response', headers = [] } = download.head ?? {};
    this.#keep(headers.filter(([name]) => /^set-cookie$/i.test(name)).map(([, value]) => value));
    if (status === 101) return new SimulatedWebSocket(download, this.#time);
    download.disconnect();
    throw new Error(`The WebSocket handshake for ${path} got ${status}`);
  }

  /** Throws if a request has timed out after virtual time ran ahead of real work, which it would not in production. */
  #explainTimeout(what: string, status = 504, abandonedCount: number): void {
    const names = [...new Set(this.#time.abandoned.slice(abandonedCount))].join(' and ');
    if (status === 504 && names !== '')
      throw new Error(`No response to ${what}: the simulation could not wait for ${names}`);
  }

  /** Returns a stream whose reads advance time. It never reads ahead, so time stands still between reads. */
  #bodyOf(download: Download, what: string): ReadableStream<Uint8Array> {
    const { chunks } = download;
    const hasNews = (): boolean => chunks.length > 0 || download.state !== 'open';
    const pull = async (stream: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      if (!hasNews() && !(await this.#time.until(hasNews, patienceMs))) {
        throw new Error(`The response to ${what} sent no data for ten minutes`);
      }
      const chunk = chunks.shift();
      if (chunk !== undefined) stream.enqueue(chunk);
      else if (download.state === 'complete') stream.close();
      else throw new Error(`The connection broke during the response to ${what}`);
    };
    return new ReadableStream({ pull, cancel: () => download.disconnect() }, { highWaterMark: 0 });
  }

  #visit(asked: Request, body: Buffer): Download {
    for (const [name, value] of this.#cookies ?? [])
      asked.headers.append('cookie', `${name}=${value}`);
    const request = receivedRequestOf(asked, body.length);
    const { clock } = this.#cluster;
    const proxies = this.#cluster.running[0]?.core.config.http.trustedProxies ?? [];
    const remote = {
      address: this.#address,
      port: this.#port++,
      isTls: false,
      isTrusted: new NetworkSet(proxies).has(parseAddress(this.#address)!),
    };
    const later = (action: () => unknown): void => void clock.after(latencyMs, action);
    let atPeer: ((action: (connection: MemoryConnection) => void) => void) | undefined;
    const download: Download = {
      chunks: [],
      state: 'open',
      disconnect: () => later(() => atPeer?.((it) => it.disconnect())),
      send: (chunk) => later(() => atPeer?.((it) => it.send(chunk))),
    };
    const visit: Visit = {
      request,
      body,
      remote,
      answered: (page) => later(() => (download.state = page ? 'complete' : 'broken')),
      reader: {
        head: (head) => later(() => (download.head = head)),
        data: (chunk) =>
          later(() => {
            download.chunks.push(chunk);
            download.onChunk?.();
          }),
      },
    };
    later(() => {
      const peer = this.#cluster.ingress(`${remote.address}:${remote.port}`);
      if (peer === undefined) {
        visit.answered(undefined);
        return;
      }
      peer.run(() => {
        const connection = peer.application.web.open(visit);
        atPeer = (action) => peer.run(() => action(connection));
        connection.begin();
      });
    });
    return download;
  }

  #keep(fields: readonly string[]): void {
    for (const field of fields) {
      const [, name = '', value = ''] = /^([^=]*)=([^;]*)/.exec(field) ?? [];
      if (/;\s*max-age=0/i.test(field)) this.#cookies?.delete(name);
      else this.#cookies?.set(name, value);
    }
  }
}

function isEventStream({ head }: Download): boolean {
  return (head?.headers ?? []).some(
    ([name, value]) => /^content-type$/i.test(name) && /^text\/event-stream/i.test(value),
  );
}
