import { parseRequestHead, type ReceivedRequest } from '../http/index.ts';
import type { Browser } from './interface.ts';
import type { HostedModule } from './module-host.ts';
import type { SimulatedCluster } from './simulated-cluster.ts';
import type { VirtualTime } from './virtual-time.ts';
import type { Page, Visit } from './web-entry.ts';

/** The time for which a request waits for its response, and a read for the next chunk. */
const patienceMs = 600_000;
/**
 * The time for which `fetch` waits for the end of a body, so that a test sees the effects of the whole response. A body
 * that takes longer may never end.
 */
const bodyMs = 3_000;
/** The one-way delay between the browser and a peer. */
const latencyMs = 1;

/** The part of a response that has reached the client so far. */
interface Download {
  head?: Pick<Page, 'status' | 'headers'>;
  /** The chunks that have not been read yet. */
  readonly chunks: Buffer[];
  state: 'open' | 'complete' | 'broken';
  disconnect: () => void;
}

/** An HTTP client that opens a new connection for each request. */
export class SimulatedBrowser implements Browser {
  readonly #cluster: SimulatedCluster<HostedModule>;
  readonly #time: VirtualTime;
  /** The cookie jar, or undefined if this client stores no cookies. */
  readonly #cookies: Map<string, string> | undefined;
  #port = 40_000;

  constructor(cluster: SimulatedCluster<HostedModule>, time: VirtualTime, keepsCookies: boolean) {
    this.#cluster = cluster;
    this.#time = time;
    this.#cookies = keepsCookies ? new Map() : undefined;
  }

  async fetch(path: string, init?: RequestInit): Promise<Response> {
    const asked = new Request(new URL(path, 'http://example.com'), init);
    const body = Buffer.from(await asked.arrayBuffer());
    const download = this.#visit(this.#headOf(asked, body.length), body);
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
    if (download.head === undefined || (download.state === 'broken' && !isLive)) {
      // The tests of modules match this message by either wording.
      throw new Error(`No response to ${what} (No answer to ${what})`);
    }
    const { status, headers } = download.head;
    const isEmpty = download.state === 'complete' && download.chunks.length === 0;
    const response = new Response(isEmpty ? null : this.#bodyOf(download, what), {
      status,
      headers: headers.map(([name, value]) => [name, value]),
    });
    this.#keep(response.headers.getSetCookie());
    return response;
  }

  #headOf({ method, url, headers }: Request, bytes: number): ReceivedRequest {
    const { pathname, search, host } = new URL(url);
    const cookies = [...(this.#cookies ?? [])].map(([name, value]) => `${name}=${value}`);
    const lines = [
      `${method} ${pathname}${search} HTTP/1.1`,
      `Host: ${host}`,
      ...[...headers].map(([name, value]) => `${name}: ${value}`),
      ...(cookies.length === 0 ? [] : [`Cookie: ${cookies.join('; ')}`]),
      ...(bytes === 0 ? [] : [`Content-Length: ${bytes}`]),
    ];
    const parsed = parseRequestHead(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'));
    if (parsed.kind !== 'head')
      throw new TypeError(`${method} ${pathname} is not a valid HTTP request`);
    return parsed.head;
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

  #visit(request: ReceivedRequest, body: Buffer): Download {
    const { clock } = this.#cluster;
    const remote = {
      address: '198.51.100.200',
      port: this.#port++,
      isTls: false,
      isTrusted: false,
    };
    const later = (action: () => unknown): void => void clock.after(latencyMs, action);
    let close: (() => void) | undefined;
    const download: Download = {
      chunks: [],
      state: 'open',
      disconnect: () => later(() => close?.()),
    };
    const visit: Visit = {
      request,
      body,
      remote,
      answered: (page) => later(() => (download.state = page ? 'complete' : 'broken')),
      reader: {
        head: (head) => later(() => (download.head = head)),
        data: (chunk) => later(() => download.chunks.push(chunk)),
      },
    };
    later(() => {
      const peer = this.#cluster.ingress(`${remote.address}:${remote.port}`);
      if (peer === undefined) {
        visit.answered(undefined);
        return;
      }
      peer.run(() => {
        const disconnect = peer.application.web.enter(visit);
        close = () => peer.run(disconnect);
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
