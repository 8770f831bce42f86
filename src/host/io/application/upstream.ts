import type { Counters } from '../../../base/counters.ts';
import {
  discardBody,
  type RequestHead,
  type RequestReceiver,
  type ResponseReceiver,
} from '../../../protocol/http/index.ts';
import type { Envelope } from '../../../cluster/routing/envelope.ts';
import type { Application } from '../../core/application.ts';
import type { UpstreamHttpOptions, UpstreamHttpPool } from '../upstream-http/pool.ts';
import { UpstreamHttp } from '../upstream-http/http1.ts';
import { UpstreamHttp2 } from '../upstream-http/http2.ts';
import type { ResponseTarget } from '../../../proxy/sip-proxy/sip-target.ts';

/** The SIP servers of the peer, among which is that of the local instance. */
interface UpstreamSip extends Pick<Application, 'start' | 'stop' | 'answer'> {
  deliver(instance: string, message: Buffer): boolean;
  deliverResponse(instance: string, message: Buffer): boolean;
}

export interface UpstreamParts {
  readonly instance: string;
  readonly sip: UpstreamSip | undefined;
  readonly http: UpstreamHttpPool | undefined;
  readonly counters: Counters;
}

/** The application of a peer in sidecar mode: a SIP server, an HTTP server, or both. */
export class UpstreamApplication implements Application {
  readonly #instance: string;
  readonly #sip: UpstreamSip | undefined;
  readonly #http: UpstreamHttpPool | undefined;
  readonly #counters: Counters;

  constructor(parts: UpstreamParts) {
    this.#instance = parts.instance;
    this.#sip = parts.sip;
    this.#http = parts.http;
    this.#counters = parts.counters;
  }

  get exchanges(): number {
    return this.#http?.exchanges ?? 0;
  }

  async start(): Promise<void> {
    await this.#sip?.start();
  }

  deliverSip(message: Buffer): boolean {
    return this.#sip?.deliver(this.#instance, message) ?? false;
  }

  deliverResponse(message: Buffer): boolean {
    return this.#sip?.deliverResponse(this.#instance, message) ?? false;
  }

  answer(flow: string, target: ResponseTarget): void {
    if (this.#sip === undefined) this.#counters.count('sip_drops', 'unknown-flow');
    else this.#sip.answer(flow, target);
  }

  serveHttp(request: RequestHead, envelope: Envelope, response: ResponseReceiver): RequestReceiver {
    if (this.#http !== undefined) return this.#http.serve(request, envelope, response);
    response.reset('refused');
    return discardBody;
  }

  async stop(): Promise<void> {
    await Promise.all([this.#sip?.stop(), this.#http?.stop()]);
  }
}

/** Creates the connection pool for an HTTP server, for the configured HTTP version. */
export function createUpstreamHttp(options: UpstreamHttpOptions): UpstreamHttpPool {
  const isHttp2 = options.config.protocol === 'http2';
  return isHttp2 ? new UpstreamHttp2(options) : new UpstreamHttp(options);
}
