import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import type { TestContext } from 'node:test';
import { Client, H2CClient, type Dispatcher } from 'undici';
import {
  assertFields,
  comparable,
  comparableAcrossVersions,
  comparableView,
  comparableViewAcrossVersions,
  fieldsOf,
  joined,
  toldIn,
  type Field,
  type Seen,
} from './http-seen.ts';
import { siteName, type Site, type SitePeer } from './http-site.ts';
import { startProxySprayer } from './proxy-sprayer.ts';

/** How clients speak to the peers. The application itself is asked in clear text and HTTP/1.1. */
export interface Way {
  readonly name: string;
  readonly scheme: 'http' | 'https';
  readonly version: '1.1' | '2';
  /** The client that the PROXY header of a sprayer names; without it there is no sprayer. */
  readonly source?: string;
}

export const ways: readonly Way[] = [
  { name: 'HTTP/1.1', scheme: 'http', version: '1.1' },
  { name: 'HTTP/2 in clear text', scheme: 'http', version: '2' },
  { name: 'HTTP/1.1 over TLS', scheme: 'https', version: '1.1' },
  { name: 'HTTP/2 over TLS', scheme: 'https', version: '2' },
  { name: 'HTTP/1.1 behind PROXY', scheme: 'http', version: '1.1', source: '203.0.113.7' },
  {
    name: 'HTTP/1.1 over TLS behind PROXY',
    scheme: 'https',
    version: '1.1',
    source: '2001:db8::7',
  },
  { name: 'HTTP/2 over TLS behind PROXY', scheme: 'https', version: '2', source: '203.0.113.8' },
];

/** The entry points through which a client reaches the same instance of the application. */
export const entryPoints = ['straight', 'through one peer', 'through two peers'] as const;
export type EntryPoint = (typeof entryPoints)[number];

/** A request by undici; its cookies follow those of the session. */
export type Asked = Omit<Dispatcher.RequestOptions, 'headers' | 'responseHeaders' | 'onInfo'> & {
  readonly headers?: Readonly<Record<string, string>>;
};

/** Holds one client for each entry point of a site. All clients use the same scheme and HTTP version. */
export class HttpClients {
  readonly site: Site;
  readonly way: Way;
  /** The CA certificate that the clients trust. */
  readonly ca: Buffer | undefined;
  readonly #origins: Readonly<Record<EntryPoint, string>>;
  readonly #clients: ReadonlyMap<EntryPoint, Dispatcher>;

  private constructor(
    t: TestContext,
    site: Site,
    way: Way,
    ca: Buffer | undefined,
    origins: Readonly<Record<EntryPoint, string>>,
  ) {
    this.site = site;
    this.way = way;
    this.ca = ca;
    this.#origins = origins;
    this.#clients = new Map(entryPoints.map((entry) => [entry, this.client(t, entry)]));
  }

  static async open(t: TestContext, site: Site, way: Way): Promise<HttpClients> {
    const ca = site.authority === undefined ? undefined : await readFile(site.authority);
    const origin = async ({ listeners }: SitePeer): Promise<string> => {
      const { source, scheme } = way;
      if (source === undefined)
        return `${scheme}://${scheme === 'http' ? listeners.clear : listeners.tls}`;
      const proxied = scheme === 'http' ? listeners.clearProxied : listeners.tlsProxied;
      return `${scheme}://${await startProxySprayer(t, proxied, source)}`;
    };
    return new HttpClients(t, site, way, ca, {
      straight: `http://${site.application}`,
      'through one peer': await origin(site.owner),
      'through two peers': await origin(site.other),
    });
  }

  origin(entry: EntryPoint): string {
    return this.#origins[entry];
  }

  /** Returns the HTTP version that the client of an entry point uses. */
  version(entry: EntryPoint): Way['version'] {
    return entry === 'straight' ? '1.1' : this.way.version;
  }

  /** Opens an undici connection, which is closed when the test ends. */
  client(t: TestContext, entry: EntryPoint): Dispatcher {
    const { ca } = this;
    const isHttp2 = this.version(entry) === '2';
    const origin = this.origin(entry);
    const client =
      isHttp2 && this.way.scheme === 'http'
        ? new H2CClient(origin)
        : new Client(origin, {
            ...{ pipelining: 8, allowH2: isHttp2 },
            ...(ca === undefined ? {} : { connect: { ca } }),
          });
    t.after(() => client.destroy());
    return client;
  }

  /**
   * Calls `seenAt` for every entry point, and asserts that the results are equal.
   *
   * @param what names the request, so that its direct result is fetched once and reused for other transports
   */
  async same(seenAt: (entry: EntryPoint) => Promise<unknown>, what?: string): Promise<void> {
    const [straight, ...through] = await Promise.all([
      what === undefined
        ? seenAt('straight')
        : this.#straight(`${this.way.version} ${what}`, seenAt),
      ...entryPoints.slice(1).map(seenAt),
    ]);
    for (const [at, seen] of through.entries())
      assert.deepEqual(seen, straight, entryPoints[at + 1]);
  }

  #straight(what: string, seenAt: (entry: EntryPoint) => Promise<unknown>): Promise<unknown> {
    const { straight } = this.site;
    const known = straight.get(what) ?? seenAt('straight');
    straight.set(what, known);
    return known;
  }

  /** Sends a request with undici, over the one connection of the entry point. */
  async ask(entry: EntryPoint, { headers = {}, ...rest }: Asked): Promise<Seen> {
    const interim: { status: number; headers: Field[] }[] = [];
    const fields = (raw: unknown): Field[] => {
      const list = fieldsOf(raw as string[]);
      return this.way.version === '2' ? joined(list) : list;
    };
    const { cookie, ...others } = headers;
    const cookies = [this.site.cookie, ...(cookie === undefined ? [] : [cookie])].join('; ');
    const answer = await this.#clients.get(entry)!.request({
      ...rest,
      headers: { host: siteName, cookie: cookies, ...others },
      responseHeaders: 'raw',
      onInfo: ({ statusCode, headers: told }) => {
        interim.push({ status: statusCode, headers: fields(told) });
      },
    });
    return {
      status: answer.statusCode,
      reason: answer.statusText,
      headers: fields(answer.headers),
      interim,
      body: Buffer.from(await answer.body.arrayBuffer()),
      trailers: Object.entries(answer.trailers),
    };
  }

  /** Returns the Set-Cookie headers of the response to a request without cookies. */
  async setCookies(entry: EntryPoint, path: string): Promise<string[]> {
    const client = this.#clients.get(entry)!;
    const headers = { host: siteName };
    const answer = await client.request({ method: 'GET', path, headers });
    await answer.body.dump();
    const set = answer.headers['set-cookie'] ?? [];
    return Array.isArray(set) ? set : [set];
  }

  /**
   * Returns the parts of a response that must be equal at all entry points. It also asserts that the headers are valid
   * in the HTTP version.
   */
  comparable(entry: EntryPoint, seen: Seen): unknown {
    assertFields(seen, this.version(entry));
    return this.way.version === '2' ? comparableAcrossVersions(seen) : comparable(seen);
  }

  /**
   * Returns the parts of a request, as /view reports it, that must be equal at all entry points. It also asserts the
   * headers in which the peers describe the client.
   *
   * @param authority the value of the client's Host header
   */
  comparableView(entry: EntryPoint, json: string, authority: string = siteName): unknown {
    assert.deepEqual(toldIn(json), entry === 'straight' ? [] : this.#told(authority), entry);
    return this.way.version === '2' ? comparableViewAcrossVersions(json) : comparableView(json);
  }

  #told(authority: string): readonly (readonly [string, string])[] {
    const { scheme, version, source = '127.0.0.1' } = this.way;
    const { site } = this;
    const { port } = new URL(`none://${authority}`);
    const node = source.includes(':') ? `"[${source}]"` : source;
    return [
      ['forwarded', `for=${node};proto=${scheme};host="${authority}"`],
      ['proxy-bekey', /(?:^|; )BEKEY=([^.]*)/.exec(site.cookie)![1]!],
      ['proxy-beroute', site.owner.process.name],
      ['traceparent', '00-?-?-01'],
      ['via', `${version} sailring`],
      ['x-forwarded-for', source],
      ['x-forwarded-host', authority],
      ['x-forwarded-port', port !== '' ? port : scheme === 'https' ? '443' : '80'],
      ['x-forwarded-proto', scheme],
    ];
  }
}
