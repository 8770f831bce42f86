import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import { digestOfPool } from '../../../protocol/ring/index.ts';
import { NetworkSet } from '../../../base/network.ts';
import { traceLimits } from './limits.ts';
import { clientAddress, type ReceivedRequest } from '../../../protocol/http/index.ts';
import { hopOf, type HttpRemote } from '../../../proxy/http-proxy/forward.ts';
import { HopTable } from './hop-table.ts';
import { failures, kinds, reasons, transports, type HopFailure } from './hop-codes.ts';
import type { HttpRoute } from '../../../proxy/http-proxy/route.ts';

const { userBytesMax } = traceLimits;
const [givenCode, answeredCode] = [kinds.indexOf('given'), kinds.indexOf('answered')];
const [httpCode, httpsCode] = [transports.indexOf('HTTP'), transports.indexOf('HTTPS')];

/** A ring buffer of the HTTP requests that entered at this peer. Each attempt at an instance has its own record. */
export class HttpTraceBuffer {
  readonly table: HopTable;
  /** Returns the Unix time in ms. */
  readonly #now: () => number;
  readonly #proxies: NetworkSet;
  readonly #redact: ((path: string) => string) | undefined;
  #count = 0;

  /**
   * @param proxies The networks of the proxies that are trusted to report the client's address.
   * @param kept The number of records.
   * @param redact Removes session IDs from a path.
   */
  constructor(
    now: () => number,
    proxies: readonly string[] = [],
    kept: number = traceLimits.httpRequestsKept,
    redact?: (path: string) => string,
  ) {
    this.#redact = redact;
    this.table = new HopTable(kept);
    this.#now = now;
    this.#proxies = new NetworkSet(proxies);
  }

  /**
   * Records an attempt to deliver a request to an instance. Returns the attempt's number, for {@link responded} and
   * {@link failed}.
   *
   * @param script what the routing script has decided
   */
  offered(request: ReceivedRequest, route: HttpRoute, instance: string, script?: string): number {
    const { remote, reason, keyDigest, candidates } = route;
    const first = route.spilledFrom ?? candidates[0] ?? '';
    const attempt = this.#begin(givenCode, remote, instance, script);
    this.table.reason[attempt % this.table.slots] = reasons.indexOf(
      reason === 'addressed' && namesIssuer(route) ? 'issuer' : reason,
    );
    // A request without a routing key records only the tag of its pool, by which a search can find it.
    const placed = keyDigest === '' ? digestOfPool(route.pool) : keyDigest;
    this.#describe(request, remote, placed, first === instance ? '' : first);
    return attempt;
  }

  /** Records a request to which this peer responded itself, without trying any instance. */
  answered(
    request: ReceivedRequest,
    remote: HttpRemote,
    status: number,
    cause = '',
    script?: string,
  ): void {
    const attempt = this.#begin(answeredCode, remote, '', script);
    this.#describe(request, remote, noDigest, cause);
    this.responded(attempt, status);
  }

  /** Records the response that an instance sent to a request. */
  responded(attempt: number, status: number): void {
    if (this.#isKept(attempt)) this.table.answer(attempt % this.table.slots, status, this.#now());
  }

  /** Records that an attempt to deliver a request to an instance failed. */
  failed(attempt: number, failure: HopFailure): void {
    if (!this.#isKept(attempt)) return;
    const slot = attempt % this.table.slots;
    this.table.failure[slot] = failures.indexOf(failure) + 1;
    this.table.changedAt[slot] = this.#now();
  }

  /** Returns whether an attempt is still in the buffer. The record of a slow request may have been overwritten. */
  #isKept(attempt: number): boolean {
    return this.#count - attempt <= this.table.slots;
  }

  #begin(
    kindCode: number,
    { isTls, isTrusted, port }: HttpRemote,
    receiver: string,
    script: string | undefined,
  ): number {
    const attempt = this.#count++;
    const slot = attempt % this.table.slots;
    const { table } = this;
    table.begin(slot, this.#now(), attempt >>> 0);
    table.kind[slot] = kindCode;
    table.transport[slot] = isTls ? httpsCode : httpCode;
    // The source port of a proxy does not identify its client.
    table.port[slot] = isTrusted ? 0 : port;
    table.write(receiver);
    if (script !== undefined) table.setMark(slot, 'script', script);
    return attempt;
  }

  /** Writes the text fields of a record. It omits the parts of the request that may be confidential. */
  #describe(
    request: ReceivedRequest,
    remote: HttpRemote,
    keyDigest: KeyDigest,
    instead: string,
  ): void {
    const { table } = this;
    table.write(shownPath(request.target, this.#redact));
    table.write(keyDigest);
    table.write('');
    table.write('');
    table.write(request.method, userBytesMax);
    table.write(
      remote.isTrusted
        ? clientAddress(request.headers, hopOf(request, remote), this.#proxies)
        : remote.address,
    );
    table.write(instead);
  }
}

/** Whether the trace shows the reason `issuer`. Released versions do not know it, and see `addressed` instead. */
function namesIssuer({ home }: HttpRoute): boolean {
  return home?.by === 'issuer';
}

/**
 * Returns the part of a request target that may be shown in a trace or a log.
 *
 * @param redact Removes session IDs from a path.
 */
export function shownPath(target: string, redact: ((path: string) => string) | undefined): string {
  return pathOf(redact?.(target.split('?', 1)[0]!) ?? target);
}

/** Returns the path without its query and parameters, which can contain session IDs and passwords. */
function pathOf(target: string): string {
  const query = target.indexOf('?');
  const path = query < 0 ? target : target.slice(0, query);
  const parameters = path.indexOf(';');
  return parameters < 0 ? path : path.slice(0, parameters);
}
