import {
  constants,
  performServerHandshake,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from 'node:http2';
import type { Socket } from 'node:net';
import { TokenBucket } from '../../../base/token-bucket.ts';
import { TransientMap } from '../../../base/transient-map.ts';
import { copyStreamTables } from '../node-internals/http2-streams.ts';
import { http2Limits } from './limits.ts';
import type { HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import type { HttpClient, OpenClient } from './client.ts';
import { ConnectionClock } from './connection-clock.ts';
import { Http2Stream } from './http2-stream.ts';
import type { ListenerContext } from './listener-context.ts';

/** Serves HTTP/2 on a connection that negotiated it by ALPN or began with the preface (RFC 9113 section 3). */
export const openHttp2: OpenClient = (socket, remote, context) =>
  new Http2Connection(socket, remote, context);

/** The maximum size of a DATA frame unless the client raises it (RFC 9113 section 6.5.2). */
const frameBytesMax = 16_384;

/** The kinds of client frame that are rate-limited. */
type Excess = 'resets' | 'pings' | 'settings';

/**
 * One HTTP/2 client connection. Node's `http2` handles the frames; this class tracks the streams, enforces timeouts and
 * rate-limits resets, PING and SETTINGS. The connection is in one of these states:
 *
 * - Serving: streams open and close.
 * - Draining: streams are still served, until a moment when none is active.
 * - Closing: GOAWAY has been sent, no new stream starts, and the connection ends with the last stream.
 */
export class Http2Connection implements HttpClient {
  readonly context: ListenerContext;
  readonly remote: HttpRemote;
  readonly #socket: Socket;
  readonly #session: ServerHttp2Session;
  readonly #clock: ConnectionClock;
  readonly #streams = new TransientMap<true, Http2Stream>(() => copyStreamTables(this.#session));
  readonly #budgets: Readonly<Record<Excess, TokenBucket>>;
  /** The time at which a draining connection sends GOAWAY even if streams are still active. */
  #drainedMs: number | undefined;
  #isClosing = false;

  constructor(socket: Socket, remote: HttpRemote, context: ListenerContext) {
    this.#socket = socket;
    this.remote = remote;
    this.context = context;
    this.#clock = new ConnectionClock(context);
    this.#budgets = budgets(context.nowMs);
    this.#session = performServerHandshake(socket, sessionOptions(context));
    this.#session.setLocalWindowSize(http2Limits.connectionWindowBytes);
    this.#listen();
    // A client that half-closes the connection is treated as disconnected.
    socket.on('end', () => this.destroy());
    // Resume the socket on the next tick, after Node's HTTP/2 session has consumed the bytes that were already buffered
    // in the socket.
    process.nextTick(() => socket.resume());
    this.#clock.set('idle');
  }

  get bufferedBytes(): number {
    let bytes = 0;
    for (const stream of this.#streams.keys()) bytes += stream.bufferedBytes;
    return bytes;
  }

  sweep(): void {
    for (const stream of this.#streams.keys()) stream.sweep();
    const isBusy = this.#streams.size > 0;
    if (isBusy && this.context.nowMs >= (this.#drainedMs ?? Infinity)) this.#close();
    const expired = this.#clock.expired(0);
    if (expired === undefined) return;
    this.context.counters.count('http_timeouts', expired);
    if (expired === 'idle') this.#close();
    else this.destroy();
  }

  /**
   * Starts draining. Streams that a client opens before it reads GOAWAY are lost and must be retried (RFC 9113 section
   * 6.8), so GOAWAY is delayed until a response leaves the connection without active streams.
   */
  drain(): void {
    this.#drainedMs ??= this.context.nowMs + http2Limits.drainMs;
  }

  stop(): void {
    this.#close();
  }

  destroy(): void {
    // Use an error code, so that the client does not mistake a truncated response for a complete one.
    this.#session.destroy(new Error('closed'), constants.NGHTTP2_CANCEL);
    this.#socket.destroy();
  }

  closed(): void {
    this.#isClosing = true;
    this.#session.destroy();
  }

  defect(): void {
    for (const stream of this.#streams.keys()) stream.defect();
    this.#close();
  }

  /** Records that response bytes were written to a stream. */
  sent(bytes: number): void {
    // Some clients, including gRPC, measure the path by sending a PING for each DATA frame that they receive.
    this.#budgets.pings.add(Math.ceil(bytes / frameBytesMax));
  }

  /**
   * Removes a closed stream.
   * @param isFault whether the client reset the stream or caused the peer to reset it
   */
  left(stream: Http2Stream, isFault: boolean): void {
    this.#streams.delete(stream);
    if (isFault) this.#spendReset();
    if (this.#streams.size > 0) return;
    if (this.#drainedMs !== undefined) this.#close();
    this.#clock.set(this.#isClosing ? 'linger' : 'idle');
  }

  #listen(): void {
    const session = this.#session;
    session.on('stream', (stream: ServerHttp2Stream, _headers, flags: number, raw: string[]) =>
      this.#begin(stream, raw, (flags & constants.NGHTTP2_FLAG_END_STREAM) !== 0),
    );
    session.on('ping', () => this.#spend('pings'));
    session.on('remoteSettings', () => this.#spend('settings'));
    session.on('error', (error: NodeJS.ErrnoException) => {
      // Count only HTTP/2 protocol errors. The listener counts socket errors, and the errors that this class raises
      // itself have no `code` property.
      if (error.code?.startsWith('ERR_HTTP2') !== true) return;
      const isFlood = error.code === 'ERR_HTTP2_TOO_MANY_INVALID_FRAMES';
      this.context.counters.count('http2_goaways', isFlood ? 'invalid-frames' : 'protocol');
    });
  }

  #begin(inner: ServerHttp2Stream, raw: readonly string[], endsHere: boolean): void {
    // The client reset the stream before this event was delivered.
    if (inner.closed || inner.destroyed) {
      inner.on('error', () => undefined);
      this.#spendReset();
      return;
    }
    const stream = new Http2Stream(inner, this);
    this.#streams.set(stream, true);
    this.#clock.set(undefined);
    stream.begin(raw, endsHere);
  }

  /** Sends GOAWAY. The connection ends when its last stream has closed. */
  #close(): void {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#session.close();
    if (this.#streams.size === 0) this.#clock.set('linger');
  }

  /**
   * Limits rapid resets (CVE-2023-44487). The GOAWAY is graceful, because an honest client may reach the limit too, and
   * an attacker needs a new connection either way.
   */
  #spendReset(): void {
    if (this.#isClosing || this.#budgets.resets.take(this.context.nowMs)) return;
    this.context.counters.count('http2_goaways', 'resets');
    this.#close();
  }

  #spend(excess: 'pings' | 'settings'): void {
    if (this.#session.destroyed || this.#budgets[excess].take(this.context.nowMs)) return;
    this.#isClosing = true;
    const { counters, log } = this.context;
    counters.count('http2_goaways', excess);
    log.warn(
      { client: this.remote.address, excess },
      'HTTP/2 client exceeded a frame rate limit and was disconnected',
    );
    this.#clock.set('linger');
    this.#session.destroy(new Error(`too many ${excess}`), constants.NGHTTP2_ENHANCE_YOUR_CALM);
  }
}

function budgets(nowMs: number): Readonly<Record<Excess, TokenBucket>> {
  const limits = http2Limits;
  return {
    resets: new TokenBucket(limits.resetsBurst, limits.resetsPerSecond, nowMs),
    pings: new TokenBucket(limits.pingsBurst, limits.pingsPerSecond, nowMs),
    settings: new TokenBucket(limits.settingsBurst, limits.settingsPerSecond, nowMs),
  };
}

function streamWindowBytes({ unreadBodies, counters }: ListenerContext): number {
  if (unreadBodies.bytes < http2Limits.unreadBytesMax / 2) return http2Limits.streamWindowBytes;
  counters.count('http2_windows', 'small');
  return http2Limits.smallWindowBytes;
}

function sessionOptions(
  context: ListenerContext,
): NonNullable<Parameters<typeof performServerHandshake>[1]> {
  const limits = http2Limits;
  const { streamsMax } = context;
  return {
    maxSessionMemory: Math.ceil(limits.sessionMegabytesMax + streamsMax * limits.streamMegabytes),
    maxSettings: limits.settingsPerFrameMax,
    maxHeaderListPairs: limits.fieldLinesMax,
    maxSendHeaderBlockLength: limits.responseHeadBytesMax,
    maxSessionInvalidFrames: limits.invalidFramesMax,
    maxSessionRejectedStreams: limits.rejectedStreamsMax,
    streamResetBurst: limits.nativeResetsBurst,
    streamResetRate: limits.resetsPerSecond,
    // The application decides which response headers may be repeated, not the proxy.
    strictSingleValueFields: false,
    settings: {
      enablePush: false,
      enableConnectProtocol: false,
      maxConcurrentStreams: streamsMax,
      initialWindowSize: streamWindowBytes(context),
      maxHeaderListSize: limits.headerListBytesMax,
    },
  };
}
