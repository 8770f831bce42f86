import { NetworkSet } from '../../../base/network.ts';
import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import { type HttpRemote, trustedClientAddress } from '../../../proxy/http-proxy/forward.ts';
import type { HttpRoute } from '../../../proxy/http-proxy/route.ts';
import { shownPath } from '../trace/http-trace-buffer.ts';
import { clipped, isoTime, type WriteRecord } from './line.ts';

/** `broken`: the response was cut off. `idle`: a tunnel reached its idle timeout. */
export type HttpEnd = 'completed' | 'client-gone' | 'broken' | 'idle';

/** The fields of a log line that describe the request and its route. */
export interface LoggedRequest {
  readonly method: string;
  readonly host: string;
  readonly path: string;
  readonly client: string;
  readonly version: string;
  readonly transport: string;
  readonly userAgent: string | undefined;
  readonly requestId: string | undefined;
  readonly peer: string;
  readonly pool: string | undefined;
  readonly reason: string | undefined;
}

/** The outcome of one HTTP request. */
export interface HttpOutcome {
  /** What the routing script has decided. */
  readonly script: string | undefined;
  /** The instance of the last attempt. */
  readonly instance: string | undefined;
  readonly attempts: number;
  /** Undefined if the client left before the response. */
  readonly status: number | undefined;
  /** The body bytes that were received from the client, and those that were sent to it. */
  readonly requestBytes: number;
  readonly responseBytes: number;
  readonly durationMs: number;
  readonly end: HttpEnd;
}

export interface HttpAccessLogParts {
  /** The name of this peer. */
  readonly peer: string;
  readonly write: WriteRecord;
  readonly unixMs: () => number;
  /** The networks of the proxies that are trusted to report the client's address. */
  readonly proxies: readonly string[];
  /** Removes session IDs from a path. */
  readonly redact: ((path: string) => string) | undefined;
}

/** Writes the access log's line for each HTTP request. The ingress peer sees the whole request, so it writes the line. */
export class HttpAccessLog {
  readonly #parts: HttpAccessLogParts;
  readonly #proxies: NetworkSet;

  constructor(parts: HttpAccessLogParts) {
    this.#parts = parts;
    this.#proxies = new NetworkSet(parts.proxies);
  }

  describe(
    request: ReceivedRequest,
    remote: HttpRemote,
    route: HttpRoute | undefined,
  ): LoggedRequest {
    const { peer, redact } = this.#parts;
    const { headers, method, target, host } = request;
    const userAgent = headers.get('user-agent');
    return {
      method: clipped(method),
      host: clipped(host),
      path: clipped(shownPath(target, redact)),
      client: clipped(trustedClientAddress(request, remote, this.#proxies)),
      version: request.version,
      transport: remote.isTls ? 'HTTPS' : 'HTTP',
      userAgent: userAgent === undefined ? undefined : clipped(userAgent),
      requestId: remote.requestId,
      peer,
      pool: route?.pool,
      reason: route?.reason,
    };
  }

  ended(request: LoggedRequest, { durationMs, end, ...counts }: HttpOutcome): void {
    const { write, unixMs } = this.#parts;
    write({
      type: 'http',
      time: isoTime(unixMs() - durationMs),
      ...request,
      ...counts,
      durationMs: Math.round(durationMs),
      end,
    });
  }

  /** Logs a request that was rejected before its headers could be read. None of its text is logged. */
  unreadable({ address, isTls }: HttpRemote, status: number): void {
    const { peer, write, unixMs } = this.#parts;
    const time = isoTime(unixMs());
    const transport = isTls ? 'HTTPS' : 'HTTP';
    write({ type: 'http', time, client: address, transport, peer, status, end: 'unreadable' });
  }
}
