import { transactionTimeouts } from './limits.ts';
import { Histogram } from './histogram.ts';

/** The methods that metrics count by name. Clients can send any method, so the rest are counted as `other`. */
export const countedMethods: Readonly<Record<CountedProtocol, readonly string[]>> = {
  sip: [
    ...['INVITE', 'BYE', 'CANCEL', 'REGISTER', 'OPTIONS', 'SUBSCRIBE', 'NOTIFY', 'PUBLISH'],
    ...['MESSAGE', 'INFO', 'UPDATE', 'PRACK', 'REFER', 'other'],
  ],
  http: ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS', 'other'],
};

export type CountedProtocol = 'sip' | 'http';

/** Response counts and response times for the requests of one method to one instance. */
export class ResponseStats {
  /** The number of responses by the first digit of the status code. Index 0 counts requests that got no response. */
  readonly counts: Float64Array = new Float64Array(7);
  /** The number of responses by status code, from 400 on; undefined until the first one. */
  rejections: Map<number, number> | undefined;
  /** How many of those a peer has generated itself, by `STATUS CAUSE`; undefined until the first one. */
  own: Map<string, number> | undefined;
  readonly times: Histogram;
  /** The time in ms after which a request without a final response is counted as unanswered. */
  readonly timeoutAfterMs: number;
  readonly #highest: number;

  constructor(protocol: CountedProtocol, method: string, times: Histogram) {
    this.times = times;
    this.timeoutAfterMs =
      method === 'INVITE' ? transactionTimeouts.inviteTimeoutMs : transactionTimeouts.timeoutMs;
    // An HTTP status above 599 counts as 5xx (RFC 9110 section 15).
    this.#highest = protocol === 'http' ? 5 : 6;
  }

  /**
   * Counts the outcome of one request.
   * @param status the status of the final response, or 0 if there was none
   * @param tookMs the response time, if it is known
   * @param ownCause why a peer has generated the response, or empty if that is unknown; undefined if a server sent it
   */
  count(status: number, tookMs?: number, ownCause?: string): void {
    this.counts[Math.min(Math.trunc(status / 100), this.#highest)]!++;
    if (status >= 400) {
      this.countRejection(status);
      if (ownCause !== undefined) {
        const key = `${status} ${ownCause}`;
        (this.own ??= new Map<string, number>()).set(key, (this.own.get(key) ?? 0) + 1);
      }
    }
    if (tookMs !== undefined) this.times.add(tookMs / 1_000);
  }

  /** Counts an error status without a request. A gRPC error needs this, because its request counts under 200. */
  countRejection(status: number): void {
    this.rejections ??= new Map();
    this.rejections.set(status, (this.rejections.get(status) ?? 0) + 1);
  }
}

/** The response statistics of one instance, by protocol and method. */
export class InstanceStats {
  readonly sip: ReadonlyMap<string, ResponseStats>;
  readonly http: ReadonlyMap<string, ResponseStats>;
  /** INVITE response times have their own histogram, because they include the time for which a phone rings. */
  readonly inviteTimes: Histogram = new Histogram();
  /** The times until the first response to an initial INVITE, usually 100 Trying, which do not include ringing. */
  readonly inviteDelays: Histogram = new Histogram();
  readonly sipTimes: Histogram = new Histogram();
  readonly httpTimes: Histogram = new Histogram();
  /** The hashes of the last two users who sent a REGISTER, the latest first. */
  registrants: readonly (readonly [user: string, atMs: number])[] = [];

  constructor() {
    const { inviteTimes, sipTimes } = this;
    this.sip = answersOf('sip', (method) => (method === 'INVITE' ? inviteTimes : sipTimes));
    this.http = answersOf('http', () => this.httpTimes);
  }

  registering(user: string, nowMs: number): void {
    const other = this.registrants.find(([each]) => each !== user);
    this.registrants = other === undefined ? [[user, nowMs]] : [[user, nowMs], other];
  }

  of(protocol: CountedProtocol, method: string): ResponseStats {
    const answers = this[protocol];
    return answers.get(method) ?? answers.get('other')!;
  }
}

function answersOf(
  protocol: CountedProtocol,
  timesOf: (method: string) => Histogram,
): ReadonlyMap<string, ResponseStats> {
  return new Map(
    countedMethods[protocol].map((method) => [
      method,
      new ResponseStats(protocol, method, timesOf(method)),
    ]),
  );
}
