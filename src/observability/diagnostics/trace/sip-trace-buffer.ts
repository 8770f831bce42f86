import { noDigest, type KeyDigest } from '../../../base/key-digest.ts';
import { traceLimits } from './limits.ts';
import {
  HeaderId,
  isChallenge,
  type Rejection,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { placeOfDigest } from '../../../protocol/ring/index.ts';
import type { Arrival } from '../../../proxy/sip-proxy/arrival.ts';
import type { Located } from '../../../cluster/routing/locate.ts';
import type { SipEvents } from '../../../proxy/sip-proxy/events.ts';
import type { SipRequest } from '../../../proxy/sip-proxy/request.ts';
import { fnv1aBytes, fnv1aText } from '../../../base/fnv1a.ts';
import { scriptDecision } from '../script-decision.ts';
import { reasonOfEnding, reasonOfRejection, reasonOfResponse } from '../stated-reason.ts';
import { HopTable } from './hop-table.ts';
import { failures, kinds, fields, reasons, transports, type HopKind } from './hop-codes.ts';

const { repeatMs, nameBytesMax, userBytesMax } = traceLimits;

/**
 * The bit mask that turns a request's hash into a position in the index from requests to trace records. If two requests
 * get the same position, the later one replaces the earlier one in the index.
 */
const indexBits = 0xffff;

export type SipTraceLimits = Readonly<Record<'callsKept' | 'requestsKept', number>>;

/**
 * A ring buffer of the SIP requests that entered at this peer, with their destination, routing reason and responses.
 * Initial INVITEs have their own section, so that other traffic does not evict them.
 */
export class SipTraceBuffer implements Partial<SipEvents> {
  readonly table: HopTable;
  /** Describes a request that the peer sends itself, to repair or hang up a call. */
  purposeOf: (request: SipRequest) => string = () => '';
  /** Returns the `borderSummary` of a trunk. */
  borderOf: (trunk: string) => string = () => '';
  /** Returns the Unix time in ms. */
  readonly #now: () => number;
  readonly #startedAt: number;
  readonly #callsKept: number;
  readonly #requestsKept: number;
  readonly #slots = new Int32Array(indexBits + 1).fill(-1);
  #calls = 0;
  #requests = 0;
  /** The slot of the last request for an instance, or -1 if that was a retransmission. */
  #delivering = -1;

  constructor(now: () => number, { callsKept, requestsKept }: SipTraceLimits = traceLimits) {
    this.table = new HopTable(callsKept + requestsKept);
    this.#callsKept = callsKept;
    this.#requestsKept = requestsKept;
    this.#now = now;
    this.#startedAt = now();
  }

  /** The Unix time in ms since which the buffer holds every initial INVITE. */
  get callsSinceMs(): number {
    return this.table.at[this.#calls % this.#callsKept]! || this.#startedAt;
  }

  /** Returns whether a slot belongs to the section of the initial INVITEs. */
  holdsCall(slot: number): boolean {
    return slot < this.#callsKept;
  }

  delivering(request: SipRequest, located: Located, receiver: string): void {
    const { message, arrival, media } = request;
    const { keyDigest, reason } = located;
    const instance = located.spilledFrom ?? located.instance ?? '';
    // The routing reason `memory` marks a possible retransmission, because a retransmission without a stamp is routed
    // by its transaction directory entry.
    const mayRepeat = reason === 'memory';
    const slot = (this.#delivering = this.#begin(message, arrival, 'given', receiver, mayRepeat));
    if (slot < 0) return;
    this.table.reason[slot] = reasons.indexOf(reason);
    if (media !== undefined) this.table.setMark(slot, 'engine', media.engine);
    this.#describe(slot, request, placeOfDigest(keyDigest), instance === receiver ? '' : instance);
  }

  unreached(): void {
    if (this.#delivering >= 0)
      this.table.failure[this.#delivering] = failures.indexOf('unreached') + 1;
  }

  rejected(request: SipRequest, rejection: Rejection): void {
    const { status, cause } = rejection;
    const slot = this.#begin(request.message, request.arrival, 'answered', '', true);
    if (slot < 0) return;
    this.table.answer(slot, status, this.table.at[slot]!);
    this.#describe(slot, request, noDigest, cause, rejection);
  }

  withheld({ message, arrival }: SipRequest, reason: string): void {
    const slot = this.#slotOf(identityOf(message, arrival.flow));
    if (slot >= 0) this.table.setMark(slot, 'withheld', reason);
  }

  dropped(request: SipRequest, cause: string): void {
    const slot = this.#begin(request.message, request.arrival, 'dropped', '', true);
    if (slot >= 0) this.#describe(slot, request, noDigest, cause);
  }

  sent(request: SipRequest, to: string, trunk?: string): void {
    const { message, arrival, media } = request;
    const slot = this.#begin(message, arrival, 'sent', to, true);
    if (slot < 0) return;
    if (media !== undefined) this.table.setMark(slot, 'engine', media.engine);
    // Such a request has no use for the field `instead`, which therefore holds its sender.
    this.#describe(slot, request, noDigest, request.isStandIn ? '' : (request.sender ?? ''));
    if (trunk !== undefined) this.#markTrunk(slot, message, trunk);
  }

  responded(response: SipMessage, _sender: unknown, flow: string): void {
    const { table } = this;
    if (response.status <= 100) return;
    const slot = this.#slotOf(identityOf(response, flow));
    if (slot < 0) return;
    if (table.status[slot] !== 0) {
      // A rejection that has found no further destination reaches the sender after all.
      if (table.isFailedOver[slot] === 0 || response.status < 200) return;
      table.isFailedOver[slot] = 0;
    }
    this.#answer(slot, response);
  }

  attemptRejected({ message, arrival }: SipRequest, response: SipMessage): void {
    const slot = this.#slotOf(identityOf(message, arrival.flow));
    if (slot < 0 || this.table.status[slot] !== 0) return;
    this.#answer(slot, response);
    this.table.isFailedOver[slot] = 1;
  }

  /** The reason of a challenge is not recorded, because successful calls and registrations get challenges too. */
  #answer(slot: number, response: SipMessage): void {
    const { status } = response;
    this.table.answer(slot, status, this.#now());
    if (status >= 300 && !isChallenge(status))
      this.table.setStatedReason(slot, reasonOfResponse(response));
  }

  /** Returns the slot of a request's latest record, or -1. */
  #slotOf(identity: number): number {
    const slot = this.#slots[identity & indexBits]!;
    return slot >= 0 && this.table.identity[slot] === identity ? slot : -1;
  }

  /** Starts a record and returns its slot, or counts a retransmission and returns -1. */
  #begin(
    message: SipMessage,
    { flow, transport, port }: Arrival,
    kind: HopKind,
    receiver: string,
    mayRepeat: boolean,
  ): number {
    const { table } = this;
    const identity = identityOf(message, flow);
    const now = this.#now();
    if (mayRepeat && this.#isRepeated(identity, kind, receiver, now)) return -1;
    const slot = this.#nextSlot(message);
    this.#slots[identity & indexBits] = slot;
    table.begin(slot, now, identity);
    table.name[slot] = message.callIdHash;
    table.kind[slot] = kinds.indexOf(kind);
    table.transport[slot] = transports.indexOf(transport);
    table.port[slot] = port;
    table.isInDialog[slot] = message.toTag === undefined ? 0 : 1;
    table.write(receiver);
    return slot;
  }

  #isRepeated(identity: number, kind: HopKind, receiver: string, now: number): boolean {
    const { table } = this;
    const slot = this.#slotOf(identity);
    if (slot < 0) return false;
    if (kinds[table.kind[slot]!] !== kind || now - table.at[slot]! >= repeatMs) return false;
    if (table.isFailedOver[slot] === 1 || table.text(slot, fields.taker) !== receiver) return false;
    table.repeats[slot] = Math.min(table.repeats[slot]! + 1, 255);
    table.changedAt[slot] = now;
    return true;
  }

  #nextSlot({ method, toTag }: SipMessage): number {
    if (method === 'INVITE' && toTag === undefined) return this.#calls++ % this.#callsKept;
    return this.#callsKept + (this.#requests++ % this.#requestsKept);
  }

  /** Writes the remaining text fields, in the order of {@link fields}. */
  #describe(
    slot: number,
    request: SipRequest,
    keyDigest: KeyDigest,
    instead: string,
    rejection?: Rejection,
  ): void {
    const { table } = this;
    const { message, arrival, isStandIn } = request;
    const { bytes } = message;
    const line = message.line(HeaderId.callId);
    if (line < 0) table.write('');
    else table.copy(bytes, message.valueStart(line), message.valueEnd(line), nameBytesMax);
    table.write(keyDigest);
    this.#describeUser(message, HeaderId.from);
    this.#describeUser(message, HeaderId.to);
    table.write(message.method, userBytesMax);
    table.write(isStandIn ? '' : arrival.address);
    table.write(instead);
    if (isStandIn) table.setMark(slot, 'repair', this.purposeOf(request));
    const decision = scriptDecision(request, rejection);
    if (decision !== undefined) table.setMark(slot, 'script', decision);
    // The cause explains any other response of the peer itself, and a flood of those must stay cheap.
    if (decision !== undefined && rejection !== undefined)
      table.setStatedReason(slot, reasonOfRejection(rejection));
    const reason = reasonOfEnding(message);
    if (reason !== undefined) table.setMark(slot, 'reasonHeader', reason);
    if (request.trunk !== undefined) this.#markTrunk(slot, message, request.trunk.name);
  }

  #markTrunk(slot: number, { toTag }: SipMessage, trunk: string): void {
    this.table.setTrunk(slot, trunk);
    const summary = toTag === undefined ? this.borderOf(trunk) : '';
    if (summary !== '') this.table.setMark(slot, 'border', `trunk ${trunk} (${summary})`);
  }

  /** Writes only the user part of a From or To: `alice` for `"Alice" <sip:alice:password@host>`. */
  #describeUser(message: SipMessage, id: HeaderId): void {
    const { bytes } = message;
    const line = message.line(id);
    const end = line < 0 ? 0 : message.valueEnd(line);
    const start = line < 0 ? 0 : userStart(bytes, message.valueStart(line), end);
    let at = start;
    while (at < end && !endsUser(bytes[at]!)) at++;
    this.table.copy(bytes, start, at, userBytesMax);
  }
}

const [quote, lessThan, colon] = [0x22, 0x3c, 0x3a];

/** Returns the offset after the URI scheme in a From or To value. */
function userStart(bytes: Uint8Array, start: number, end: number): number {
  let uri = start;
  let isQuoted = false;
  for (let at = start; at < end; at++) {
    const byte = bytes[at];
    if (byte === quote) isQuoted = !isQuoted;
    else if (byte === lessThan && !isQuoted) {
      uri = at + 1;
      break;
    }
  }
  while (uri < end && bytes[uri] !== colon) uri++;
  return Math.min(uri + 1, end);
}

/**
 * Returns whether a byte ends the user part: it starts the host, a password, a parameter or a header, or ends the URI.
 */
function endsUser(byte: number): boolean {
  return byte === 0x40 || byte === colon || byte === 0x3b || byte === 0x3e || byte === 0x3f;
}

/** Returns a hash that a request shares with its retransmissions and responses. */
function identityOf(message: SipMessage, flow: string): number {
  const line = message.line(HeaderId.cseq);
  const own = line < 0 ? 0 : message.valueStart(line);
  const end = line < 0 ? 0 : message.valueEnd(line);
  return fnv1aText(flow, fnv1aBytes(message.bytes, own, end, message.callIdHash));
}
