import { performance } from 'node:perf_hooks';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { upstreamHttp2Limits } from './limits.ts';
import {
  HeaderBlock,
  type HeaderList,
  type RequestHead,
  type RequestReceiver,
  type ResetCode,
  type ResponseHead,
  type ResponseReceiver,
  upgradedRequest,
} from '../../../protocol/http/index.ts';
import { errorResponse } from '../../../proxy/http-proxy/exchange/error-response.ts';
import type { MovableRequest } from '../../../proxy/http-proxy/exchange/ports.ts';
import { isUnknownName } from '../upstream-tls/upstream-tls.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { Admission } from '../../../cluster/availability/ejection.ts';
import type { Verdict } from '../../../cluster/availability/http-health.ts';
import type { UpstreamHttpTimeoutsConfig } from '../../config/config.ts';
import type { Waiting, QueueEntry } from './queue.ts';

/** The HTTP/1.1 connection or HTTP/2 stream that carries a request to the server and the response back. */
export interface RequestCarrier {
  bodyData(chunk: Uint8Array): void;
  bodyEnd(trailers: HeaderList): void;
  /** Aborts the exchange because the requester has cancelled it. */
  abandon(): void;
  pauseResponse(): void;
  resumeResponse(): void;
}

/**
 * Receives the outcome of each exchange exactly once, for the passive health check of the server.
 * @param status the status of the first response, or 0 if there is none
 */
export type Judge = (
  admission: Admission,
  verdict: Verdict,
  status: number,
  exchange: UpstreamExchange,
) => void;

/** Returns how the health check sees an exchange that the server caused to fail. */
export function verdictOfReset(code: ResetCode): Verdict {
  if (code === 'timeout') return 'silent';
  return code === 'refused' ? 'refused' : 'broken';
}

/** The methods that may be retried even if the server has already seen the request (RFC 9110 section 9.2.2). */
const idempotentMethods: ReadonlySet<string> = new Set(['GET', 'HEAD', 'PUT', 'DELETE', 'OPTIONS']);

/**
 * One request to the upstream server and its response. The request body is buffered until a connection is available and
 * streamed afterwards.
 */
export class UpstreamExchange implements RequestReceiver, Waiting {
  request: RequestHead;
  envelope: Envelope;
  readonly response: ResponseReceiver;
  waiting: QueueEntry | undefined;
  /** The timeouts of the request's context root; undefined if those of the server apply. */
  timeouts: UpstreamHttpTimeoutsConfig | undefined;
  /** The TLS server name that the connection must have. It is set only with `tls.serverNameFromHost`, and never for a probe. */
  declare serverName?: string | undefined;
  /** Set for the request of a health check. */
  declare isProbe?: true;
  /** The time at which the request first had to wait for a connection. */
  declare queuedAtMs?: number;
  /** The position of the request among all that have had to wait at this peer. */
  declare arrival?: number;
  /** Set once the request risks a timeout or a rejection, so that a server of any weight may take it. */
  declare isUrgent?: true;
  /** Set if the request may move to another server until it is sent. */
  movable: MovableRequest | undefined;
  /** Whether a full server has rejected a connection that was opened for this request. */
  declare hasMetFullServer?: boolean;
  /** The time at which the request passed the overload queue or, if that was later, at which its body ended. */
  sentAtMs = 0;
  isOver = false;
  /** Whether the requester has reset the exchange. */
  isCancelled = false;
  #hasEnded = false;
  /** Whether the server has switched protocols, so that both directions are raw byte streams. */
  #isTunnel = false;
  #carrier: RequestCarrier | undefined;
  #tries = 0;
  #held: Uint8Array[] = [];
  #heldBytes = 0;
  /** The body chunks already sent, retained by {@link keep} for a resend. Undefined once a resend is impossible. */
  #sent: Uint8Array[] | undefined = [];
  #sentBytes = 0;
  #trailers: HeaderList = [];
  #isRequesterPaused = false;
  #isResponsePaused = false;
  #hasAnswered = false;
  #admission: Admission;
  #judge: Judge;
  #isJudged = false;

  constructor(
    request: RequestHead,
    envelope: Envelope,
    response: ResponseReceiver,
    admission: Admission,
    judge: Judge,
  ) {
    this.request = request;
    this.envelope = envelope;
    this.response = response;
    this.#admission = admission;
    this.#judge = judge;
  }

  /** Whether the whole request has been received. An upgrade request has no body until the server accepts it. */
  get isRequestComplete(): boolean {
    return this.#hasEnded || (this.asksForTunnel && !this.#isTunnel);
  }

  get isBuffering(): boolean {
    return this.#carrier === undefined;
  }

  /** Whether the request headers have been written to a connection. */
  get wasSent(): boolean {
    return this.#tries > 0;
  }

  /** Whether the request headers have been written more than once. */
  get wasResent(): boolean {
    return this.#tries > 1;
  }

  /** The address of the client, as far as the proxies have recorded it. */
  get client(): string | undefined {
    // A client can forge the start of the list, but a proxy has written its last two entries or the only one.
    return this.request.headers.get('x-forwarded-for')?.split(',').slice(-2).join();
  }

  get asksForTunnel(): boolean {
    return this.request.framing.kind === 'tunnel';
  }

  /** Whether the request may be resent after its connection broke before the first byte of a response. */
  get isRepeatable(): boolean {
    const hasBody = this.request.framing.kind !== 'none';
    return !hasBody && idempotentMethods.has(this.request.method);
  }

  /** Whether the request can be resent on another connection, provided that the server has not processed it. */
  get canMove(): boolean {
    return this.#sent !== undefined && this.#tries < upstreamHttp2Limits.triesMax;
  }

  /**
   * The `proxy-beroute` and `proxy-bekey` header lines, each with CRLF, which pass the instance name and the routing
   * key's digest to the application. Clients cannot forge these headers. The text is empty for a server that is not an
   * instance.
   */
  get routingHeaders(): string {
    const { instance, keyDigest } = this.envelope;
    if (instance === '') return '';
    if (keyDigest === '') return `proxy-beroute: ${instance}\r\n`;
    return `proxy-beroute: ${instance}\r\nproxy-bekey: ${keyDigest}\r\n`;
  }

  /**
   * Assigns the unsent request to another server, whose health check then gets its outcome. Returns the function that
   * frees its place at the previous server. That may dispatch further requests, so call it last.
   */
  moveTo(instance: string, admission: Admission, judge: Judge): () => void {
    this.waiting?.leave();
    const release = this.#judge.bind(undefined, this.#admission, 'unjudged', 0, this);
    this.#admission = admission;
    this.#judge = judge;
    this.envelope = this.movable!.movedTo(instance);
    return release;
  }

  /** Attaches the connection or stream that has written the request headers, and passes it the body received so far. */
  carriedBy(carrier: RequestCarrier): void {
    this.#tries++;
    const sent = this.#sent ?? [];
    this.#sent = [];
    this.#sentBytes = 0;
    for (const chunk of sent) carrier.bodyData(chunk);
    this.#carrier = carrier;
    const held = this.#held;
    this.#held = [];
    this.#heldBytes = 0;
    for (const chunk of held) carrier.bodyData(chunk);
    if (this.#hasEnded) carrier.bodyEnd(this.#trailers);
    if (this.#isResponsePaused) carrier.pauseResponse();
    if (this.#isRequesterPaused) {
      this.#isRequesterPaused = false;
      this.response.resume();
    }
  }

  /**
   * Retains a sent body chunk until the server responds. A server that sends GOAWAY reports which requests it has not
   * processed (RFC 9113 section 6.8), and those requests can then be resent.
   */
  keep(chunk: Uint8Array): void {
    if (this.#sent === undefined) return;
    this.#sentBytes += chunk.length;
    const isTooMuch =
      this.#sentBytes > httpLimits.replayBytesMax ||
      this.#sent.length >= httpLimits.replayPiecesMax;
    if (isTooMuch) this.#sent = undefined;
    else this.#sent.push(chunk);
  }

  /** Detaches the connection or stream that has failed, before the request is resent. */
  dropped(): void {
    this.#carrier = undefined;
  }

  /** Passes on a 101 response, after which both directions are raw byte streams. */
  switched(head: ResponseHead): void {
    this.#isTunnel = true;
    this.request = upgradedRequest;
    this.response.head(head);
  }

  /** Records that the server has begun to respond, even with 1xx. Call it before passing on the response headers. */
  answered(status: number): void {
    this.#sent = undefined;
    if (!this.#isJudged) this.#report('answered', status);
  }

  /** Resets the exchange and counts the failure against the server's health. */
  fail(code: ResetCode): void {
    this.#end(verdictOfReset(code), code);
  }

  /** Ends a gRPC call before its response has begun, and counts the failure against the server's health. */
  failCall(trailers: HeaderList): void {
    if (this.isOver) return;
    if (!this.#isJudged) this.#report('broken');
    const headers = HeaderBlock.of([['content-type', 'application/grpc'], ...trailers]);
    this.response.head({ status: 200, reason: '', headers, framing: { kind: 'none' } });
    this.complete([]);
  }

  /**
   * Lets the request fail over after a failed handshake for a server name that its client chose. A rejection reveals
   * nothing about the server's health. A timeout makes the server suspect, so that a probe decides. If the last server
   * does not know the name either, the error is the client's (RFC 9110 section 15.5.20).
   */
  failHandshake(isTimeout: boolean, error: Error | null): void {
    if (this.isOver || this.envelope.isLastAttempt !== true || !isUnknownName(error))
      return this.#end(isTimeout ? 'silent' : 'unjudged', 'refused');
    this.#report('unjudged');
    const { head, body } = errorResponse(421, 0, 'the server has no certificate for this Host');
    this.response.head(head);
    if (this.request.method !== 'HEAD') this.response.data(body);
    this.complete([]);
  }

  /** Resets the exchange without affecting the server's health. */
  giveUp(code: ResetCode): void {
    this.#end('unjudged', code);
  }

  /** Ends the response. The exchange ends too, unless it is a tunnel whose request direction is still open. */
  complete(trailers: HeaderList): void {
    if (this.isOver) return;
    this.#hasAnswered = true;
    if (!this.#isTunnel || this.#hasEnded) this.#finish();
    this.response.end(trailers);
  }

  data(chunk: Uint8Array): void {
    if (this.isOver) return;
    if (this.#carrier !== undefined) return this.#carrier.bodyData(chunk);
    this.#held.push(chunk);
    this.#heldBytes += chunk.length;
    const isFull =
      this.#heldBytes >= httpLimits.replayBytesMax ||
      this.#held.length >= httpLimits.replayPiecesMax;
    if (isFull && !this.#isRequesterPaused) {
      this.#isRequesterPaused = true;
      this.response.pause();
    }
  }

  end(trailers: HeaderList): void {
    if (this.isOver) return;
    this.#hasEnded = true;
    if (this.request.framing.kind !== 'none') this.sentAtMs = performance.now();
    this.#trailers = trailers;
    const carrier = this.#carrier;
    if (this.#hasAnswered) this.#finish();
    carrier?.bodyEnd(trailers);
  }

  reset(code: ResetCode): void {
    if (this.isOver) return;
    this.isOver = this.isCancelled = true;
    const carrier = this.#carrier;
    // The requester may time out before the upstream connection does. That still counts as a failure of the server.
    const isServerLate = code === 'timeout' && carrier !== undefined && this.isRequestComplete;
    this.waiting?.leave();
    if (!this.#isJudged) this.#report(isServerLate ? 'silent' : 'unjudged');
    this.#forget();
    carrier?.abandon();
  }

  pause(): void {
    this.#isResponsePaused = true;
    this.#carrier?.pauseResponse();
  }

  resume(): void {
    this.#isResponsePaused = false;
    this.#carrier?.resumeResponse();
  }

  #finish(): void {
    this.isOver = true;
    this.#forget();
  }

  #end(verdict: Verdict, code: ResetCode): void {
    if (this.isOver) return;
    this.isOver = true;
    this.waiting?.leave();
    if (!this.#isJudged) this.#report(verdict);
    this.#forget();
    this.response.reset(code);
  }

  #report(verdict: Verdict, status = 0): void {
    this.#isJudged = true;
    this.#judge(this.#admission, verdict, status, this);
  }

  #forget(): void {
    this.#carrier = undefined;
    this.#held = [];
  }
}
