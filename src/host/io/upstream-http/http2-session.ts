import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  type ClientSessionOptions,
  connect,
} from 'node:http2';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { formatHostPort } from '../../../base/network.ts';
import { TransientMap } from '../../../base/transient-map.ts';
import { copyStreamTables } from '../node-internals/http2-streams.ts';
import type { UpstreamHttpConfig, UpstreamHttpTimeoutsConfig } from '../../config/config.ts';
import { upstreamHttp2Limits } from './limits.ts';
import { rejectSelfConnection } from '../self-connection.ts';
import type { UpstreamExchange } from './exchange.ts';
import type { PooledConnection, UpstreamHttpPool } from './pool.ts';
import { requestFields } from './http2-head.ts';
import { UpstreamHttp2Stream } from './http2-stream.ts';
import { UpstreamQueue } from './queue.ts';

/** The members of `upstreamHttp2Limits` that a session uses. */
export interface UpstreamHttp2Limits {
  readonly streamsMax: number;
  readonly openingMax: number;
  readonly sessionRequestsMax: number;
  readonly restMs: number;
  readonly silenceMs: number;
  readonly pingMs: number;
  readonly pingAgainMs: number;
}

/**
 * The states of an HTTP/2 connection. It is `opening` until the server's SETTINGS confirm HTTP/2 and state its stream
 * limit.
 */
type State = 'opening' | 'ready' | 'leaving' | 'gone';

/** One HTTP/2 connection to the upstream server, with its streams. */
export class UpstreamHttp2Session implements PooledConnection {
  readonly timeouts: UpstreamHttpTimeoutsConfig;
  /** See {@link UpstreamExchange.serverName}. */
  readonly serverName: string | undefined;
  readonly #scheme: 'http' | 'https';
  readonly #authority: string;
  readonly #limits: UpstreamHttp2Limits;
  readonly #pool: UpstreamHttpPool<UpstreamHttp2Session>;
  readonly #socket: Socket;
  readonly #session: ClientHttp2Session;
  readonly #streams = new TransientMap<true, UpstreamHttp2Stream>(() =>
    copyStreamTables(this.#session),
  );
  /** The requests that wait for this HTTP/2 connection to open. */
  readonly #waiting: UpstreamQueue<UpstreamExchange>;
  #state: State = 'opening';
  #error = new Error('the connection closed before the server sent SETTINGS');
  #isConnected = false;
  #requests = 0;
  #processedMax = Infinity;
  #receivedCount = 0;
  #receivedAtMs = 0;
  #pingedAtMs = 0;
  #isPinging = false;
  #hasHung = false;
  /** The deadline of the current phase: opening, idle or closing. */
  #deadlineMs: number;

  constructor(
    config: UpstreamHttpConfig,
    limits: UpstreamHttp2Limits,
    pool: UpstreamHttpPool<UpstreamHttp2Session>,
    serverName: string | undefined,
  ) {
    const { host, port, timeouts } = config;
    this.timeouts = timeouts;
    this.serverName = serverName;
    this.#authority = formatHostPort(host, port);
    this.#limits = limits;
    this.#pool = pool;
    this.#waiting = new UpstreamQueue(limits.openingMax);
    this.#deadlineMs = pool.nowMs() + timeouts.connectMs;
    this.#socket = pool.openSocket('h2', serverName);
    this.#scheme = this.#socket instanceof TLSSocket ? 'https' : 'http';
    // This listener must be registered before the HTTP/2 session takes over the socket.
    this.#socket.once(this.#scheme === 'https' ? 'secureConnect' : 'connect', () => {
      this.#isConnected = !rejectSelfConnection(this.#socket);
    });
    this.#session = connect(`${this.#scheme}://${this.#authority}`, sessionOptions(this.#socket));
    this.#listen(this.#session);
  }

  /** The time in ms that a stream has to finish sending its request after the response is complete. */
  get restMs(): number {
    return this.#limits.restMs;
  }

  /** The number of times that headers or data have arrived on any stream of this session. */
  get receivedCount(): number {
    return this.#receivedCount;
  }

  /** Whether the connection was destroyed for a reason other than an unanswered PING. */
  get isBroken(): boolean {
    return this.#session.destroyed && !this.#hasHung;
  }

  get isDestroyed(): boolean {
    return this.#session.destroyed;
  }

  get isReady(): boolean {
    return this.#state === 'ready';
  }

  get exchanges(): number {
    return [...this.#streams.keys(), ...this.#waiting.items()].filter(({ isProbe }) => !isProbe)
      .length;
  }

  /** The number of open streams and waiting requests, including probes. */
  get load(): number {
    return this.#streams.size + this.#waiting.length;
  }

  /** The number of requests that wait for this HTTP/2 connection to open. */
  get waiting(): number {
    return this.#waiting.length;
  }

  /** Whether {@link begin} can take another request. */
  get hasRoom(): boolean {
    if (this.#state === 'opening') return this.#waiting.length < this.#limits.openingMax;
    return this.#state === 'ready' && this.#isUsable && this.#streams.size < this.#streamsMax;
  }

  get bufferedBytes(): number {
    let bytes = 0;
    for (const stream of this.#streams.keys()) bytes += stream.bufferedBytes;
    return bytes;
  }

  begin(exchange: UpstreamExchange): void {
    if (this.#state === 'opening') this.#waiting.push(exchange, this.nowMs());
    else this.#send(exchange);
  }

  sweep(): void {
    const nowMs = this.nowMs();
    if (this.#state === 'opening') {
      if (nowMs < this.#deadlineMs) return;
      this.count('timeout-connect');
      this.#error = new Error('timed out waiting for SETTINGS from the server');
      this.#destroy();
      return;
    }
    // `node:http2` may have closed the session on its own.
    if (!this.#isUsable) this.leave();
    if (this.#streams.size > 0) {
      for (const stream of this.#streams.keys()) stream.sweep();
      this.#probe(nowMs);
    } else if (nowMs >= this.#deadlineMs) {
      this.#rest(nowMs);
    }
  }

  async close(): Promise<void> {
    if (this.#state === 'gone') return;
    await new Promise<void>((resolve) => {
      this.#session.once('close', resolve);
      this.#destroy();
    });
  }

  nowMs(): number {
    return this.#pool.nowMs();
  }

  count(reason: string): void {
    this.#pool.count(reason);
  }

  responded(exchange: UpstreamExchange, status: number, grpcStatus?: string): void {
    this.#pool.responded(exchange, status, grpcStatus);
  }

  /** Records that headers or data have arrived on a stream. */
  markReceived(): void {
    this.#receivedCount++;
    this.#receivedAtMs = this.nowMs();
  }

  /** Returns whether the server may have processed a stream. An undefined ID means that the request was never sent. */
  mayHaveProcessed(streamId: number | undefined): boolean {
    return streamId !== undefined && streamId <= this.#processedMax;
  }

  /** Returns a request to the pool, which may send it on another HTTP/2 connection. */
  resend(exchange: UpstreamExchange): void {
    this.#pool.resend(exchange);
  }

  closed(stream: UpstreamHttp2Stream): void {
    if (!this.#streams.delete(stream)) return;
    if (this.#streams.size === 0) this.#deadlineMs = this.nowMs() + this.timeouts.idleMs;
    if (this.#state === 'ready') this.#pool.fill();
    else if (this.#streams.size === 0) this.#session.close();
  }

  /** Whether the session is open. Node's flags change before it emits the corresponding events. */
  get #isUsable(): boolean {
    return !this.#session.closed && !this.#session.destroyed;
  }

  get #streamsMax(): number {
    const { maxConcurrentStreams = Infinity } = this.#session.remoteSettings;
    return Math.min(this.#limits.streamsMax, maxConcurrentStreams);
  }

  #listen(session: ClientHttp2Session): void {
    session.on('remoteSettings', () => {
      if (this.#state === 'opening') this.#ready();
      else if (this.#state === 'ready') this.#pool.fill();
    });
    session.on('goaway', (_code: number, lastStreamId: number) => {
      this.#processedMax = lastStreamId;
      this.count('goaway');
      this.leave();
    });
    session.on('error', (error: Error) => {
      if (this.#state === 'opening') this.#error = error;
      else this.count('session-error');
    });
    session.on('close', () => this.#gone());
  }

  #ready(): void {
    this.#state = 'ready';
    this.#session.setLocalWindowSize(upstreamHttp2Limits.sessionWindowBytes);
    this.#deadlineMs = this.nowMs() + this.timeouts.idleMs;
    this.#pool.reached(this.serverName);
    while (this.hasRoom) {
      const next = this.#waiting.shift();
      if (next === undefined) break;
      this.#send(next);
    }
    // Return the requests that are still waiting to the pool, because they exceed the server's stream limit.
    for (const exchange of this.#waitingNow()) this.#pool.resend(exchange);
    this.#pool.fill();
  }

  #send(exchange: UpstreamExchange): void {
    const { framing } = exchange.request;
    const isHeadAlone =
      framing.kind === 'none' ||
      framing.kind === 'tunnel' ||
      (framing.kind === 'length' && framing.bytes === 0);
    const raw = this.#request(exchange, isHeadAlone);
    if (raw === undefined) return;
    if (this.#streams.size === 0) this.#receivedAtMs = this.nowMs();
    const stream = new UpstreamHttp2Stream(raw, this, exchange, isHeadAlone);
    this.#streams.set(stream, true);
    if (++this.#requests >= this.#limits.sessionRequestsMax) this.leave();
    exchange.carriedBy(stream);
  }

  /** Opens the stream. If the headers cannot be encoded, only this request fails and the server is not blamed. */
  #request(exchange: UpstreamExchange, isHeadAlone: boolean): ClientHttp2Stream | undefined {
    try {
      return this.#session.request(requestFields(exchange, this.#authority, this.#scheme), {
        endStream: isHeadAlone,
        waitForTrailers: exchange.request.framing.kind === 'chunked',
      });
    } catch {
      this.count('unwritable');
      exchange.giveUp('broken');
      return undefined;
    }
  }

  /** Permanently stops taking requests, for example after GOAWAY, at the request limit, or when idle. */
  leave(): void {
    if (this.#state !== 'ready') return;
    this.#state = 'leaving';
    this.#pool.leaves(this);
  }

  /** Closes an idle HTTP/2 connection, and destroys it if the server has not closed its side after `restMs`. */
  #rest(nowMs: number): void {
    if (this.#state === 'leaving') return this.#destroy();
    this.#deadlineMs = nowMs + this.#limits.restMs;
    this.leave();
    this.#session.close();
  }

  /** Sends PING to detect a connection that died silently while requests wait on it (RFC 9113 section 6.7). */
  #probe(nowMs: number): void {
    const { silenceMs, pingMs, pingAgainMs } = this.#limits;
    if (this.#isPinging) {
      if (nowMs - Math.max(this.#pingedAtMs, this.#receivedAtMs) < pingMs) return;
      this.count('timeout-ping');
      this.#hasHung = true;
      this.#destroy();
      return;
    }
    const isAsked = this.#pingedAtMs > this.#receivedAtMs;
    const isDue = isAsked
      ? nowMs - this.#pingedAtMs >= pingAgainMs
      : nowMs - this.#receivedAtMs >= silenceMs;
    if (isDue && this.#isServerAwaited()) this.#ping(nowMs);
  }

  #isServerAwaited(): boolean {
    for (const stream of this.#streams.keys()) if (stream.isAwaitingServer) return true;
    return false;
  }

  #ping(nowMs: number): void {
    this.#isPinging = this.#session.ping(() => {
      this.#isPinging = false;
    });
    this.#pingedAtMs = nowMs;
  }

  #destroy(): void {
    this.#session.destroy();
    // Destroy the socket too, because it would otherwise wait for a dead server to close its side.
    this.#socket.destroy();
  }

  #gone(): void {
    const wasOpening = this.#state === 'opening';
    this.#state = 'gone';
    this.#pool.gone(this);
    const mayBeName = this.#pool.mayFailByName(this.#socket);
    if (wasOpening && !mayBeName) this.#pool.unreachable(this.#error, !this.#isConnected);
    for (const exchange of this.#waitingNow()) {
      if (mayBeName) exchange.failHandshake(this.nowMs() >= this.#deadlineMs, this.#socket.errored);
      else exchange.fail('refused');
    }
    for (const stream of this.#streams.keys()) stream.lost();
  }

  /** Removes and returns all waiting requests. */
  #waitingNow(): UpstreamExchange[] {
    const all: UpstreamExchange[] = [];
    for (let next = this.#waiting.shift(); next !== undefined; next = this.#waiting.shift()) {
      all.push(next);
    }
    return all;
  }
}

function sessionOptions(socket: Socket): ClientSessionOptions {
  const options = {
    createConnection: () => socket,
    maxSessionMemory: upstreamHttp2Limits.sessionMemoryMiB,
    maxSendHeaderBlockLength: upstreamHttp2Limits.headBytesMax,
    // The client and the application decide which fields may be repeated, not the proxy.
    strictSingleValueFields: false,
    settings: {
      enablePush: false,
      initialWindowSize: upstreamHttp2Limits.streamWindowBytes,
      maxHeaderListSize: upstreamHttp2Limits.headBytesMax,
    },
  };
  return options;
}
