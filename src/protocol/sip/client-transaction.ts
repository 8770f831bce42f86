import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { clientTransactionLimits, sipTimers } from './limits.ts';
import type { SipMessage } from './message.ts';
import { buildRequest, type RequestParts } from './request.ts';
import { TransactionTimers, type Timed } from './transaction-timers.ts';

/** A handle to one client transaction. It is safe to use after the transaction has ended, but has no effect. */
export interface ClientTransaction {
  readonly branch: string;
  /** Whether a final response has arrived. */
  readonly isAnswered: boolean;
}

export type ClientInput =
  /** `branch` names the transaction, if that is not the branch of the response's top Via. */
  | { readonly kind: 'response'; readonly message: SipMessage; readonly branch?: string }
  /** Cancels an INVITE. The input is ignored if the INVITE already has a final response. */
  | {
      readonly kind: 'cancel';
      readonly transaction: ClientTransaction;
      readonly headers?: RequestParts['headers'];
    }
  | { readonly kind: 'wake' };

export type ClientEffect =
  /** The caller must send this request. For a CANCEL, `transaction` is that of its INVITE. */
  | { readonly kind: 'send'; readonly bytes: Buffer; readonly transaction: ClientTransaction }
  /**
   * Reports each provisional response, the first final response, and every 2xx to an INVITE, including retransmitted
   * and forked ones.
   */
  | {
      readonly kind: 'answered';
      readonly transaction: ClientTransaction;
      readonly message: SipMessage;
    }
  /** The transaction timed out without a final response. */
  | { readonly kind: 'expired'; readonly transaction: ClientTransaction }
  /** The response is malformed or matches no transaction. */
  | { readonly kind: 'unknown'; readonly message: SipMessage }
  /**
   * Asks the caller to set a timer, and to pass a `wake` input to the transaction table when it fires. The timer
   * replaces any previously requested timer that would fire later.
   */
  | { readonly kind: 'wake'; readonly at: number };

const transactionTimeoutMs = 64 * sipTimers.t1Ms;

/** One transaction in the table. Times are in ms on the caller's clock. */
class Entry implements ClientTransaction, Timed {
  readonly branch: string;
  readonly method: string;
  /** The key of the transaction in the table. */
  readonly name: string;
  /**
   * The parts of the request that are needed to build an ACK or a CANCEL. Undefined once no ACK or CANCEL can be sent.
   */
  parts: RequestParts | undefined;
  /** The request to retransmit, or undefined after the final response. */
  bytes: Buffer | undefined;
  dueAt = Infinity;
  queueIndex = -1;
  isAnswered = false;
  /** Whether a provisional response has arrived. */
  isProceeding = false;
  cancelling: 'no' | 'wanted' | 'sent' = 'no';
  /** Extra headers for the CANCEL, such as Reason (RFC 3326). */
  cancelHeaders: RequestParts['headers'];
  intervalMs: number = sipTimers.t1Ms;
  retransmitAt: number;
  endAt: number;
  /** The transaction that the caller knows: for a CANCEL that of its INVITE, and otherwise this one. */
  readonly owner: ClientTransaction;

  constructor(parts: RequestParts, bytes: Buffer | undefined, now: number, owner?: Entry) {
    this.owner = owner ?? this;
    this.branch = parts.branch;
    this.method = parts.method;
    this.name = nameOf(parts.branch, parts.method);
    this.parts = parts;
    this.bytes = bytes;
    this.retransmitAt = now + this.intervalMs;
    this.endAt = now + transactionTimeoutMs;
  }

  get isInvite(): boolean {
    return this.method === 'INVITE';
  }

  /**
   * Whether this transaction's responses and timeout are reported to the caller. They are not for a CANCEL, because the
   * transaction table creates CANCEL transactions internally.
   */
  get isReported(): boolean {
    return this.method !== 'CANCEL';
  }

  /** Records the final response and frees most of the state, because the entry stays to absorb retransmissions. */
  answer(endAt: number): void {
    const { parts, isInvite } = this;
    this.parts = isInvite && parts ? ackOrCancelOf(parts, 'ACK', parts.to) : undefined;
    this.bytes = undefined;
    this.isAnswered = true;
    this.retransmitAt = Infinity;
    this.endAt = endAt;
  }
}

/**
 * The client transactions of one application or proxy (RFC 3261 section 17.1, RFC 6026). The table retransmits requests until a
 * response arrives and sends the ACK for non-2xx final responses to an INVITE. The caller sends the ACK for a 2xx
 * (section 13.2.2.4). The UDP timers always apply, because the table does not know the transport.
 *
 * | state      | 1xx                 | 2xx to INVITE     | other final response | timer                       |
 * |------------|---------------------|-------------------|----------------------|-----------------------------|
 * | calling    | report → proceeding | report → answered | report → answered    | A, E: resend; B, F: expire  |
 * | proceeding | report              | report → answered | report → answered    | E: resend; F: expire        |
 * | answered   | ignore              | report            | ignore               | D, K, M: remove             |
 *
 * An INVITE that stays in the proceeding state for too long is cancelled, and then expires.
 *
 * Like `ServerTransactions`, the class is synchronous and has no clock. It throws only on misuse, never on input from
 * the network.
 */
export class ClientTransactions {
  readonly #transactionsMax: number;
  readonly #byName = new Map<string, Entry>();
  /** The transactions that have a final response, in the order of those responses. */
  readonly #completed: OldestFirstMap<Entry, Entry>;
  readonly #timers = new TransactionTimers<Entry>();
  #wakeAt = Infinity;

  constructor(options: { readonly transactionsMax?: number } = {}) {
    this.#transactionsMax = options.transactionsMax ?? clientTransactionLimits.transactionsMax;
    // The map has room for all BYEs and one CANCEL for each INVITE, so it never evicts by itself.
    this.#completed = new OldestFirstMap(
      this.#transactionsMax * (clientTransactionLimits.byeFactor + 1),
    );
  }

  /** The number of transactions in the table, including CANCELs. */
  get size(): number {
    return this.#byName.size;
  }

  /**
   * Starts a transaction and sends its request.
   *
   * @returns undefined if the table is full
   * @throws {TypeError} if a part contains a line break, or the method is ACK or CANCEL, which a caller cannot start
   * @throws {Error} if another transaction uses the branch
   */
  begin(
    parts: RequestParts,
    now: number,
  ):
    | { readonly transaction: ClientTransaction; readonly effects: readonly ClientEffect[] }
    | undefined {
    const { method, branch } = parts;
    if (method === 'ACK' || method === 'CANCEL')
      throw new TypeError(`${method} cannot start a client transaction`);
    if (this.#byName.has(nameOf(branch, method)))
      throw new Error(`The branch ${branch} is already used by another transaction`);
    if (!this.#makeRoom(method)) return undefined;
    const effects: ClientEffect[] = [];
    const transaction = this.#send(parts, now, effects);
    this.#requestWake(effects);
    return { transaction, effects };
  }

  /**
   * Starts the transaction of an INVITE that the caller has already sent, and retransmits itself. A proxy needs this
   * only for the few INVITEs that it has to cancel or acknowledge.
   *
   * @param isProceeding whether a provisional response has already arrived
   * @returns undefined if the table is full
   */
  adopt(
    parts: RequestParts,
    isProceeding: boolean,
    now: number,
  ):
    | { readonly transaction: ClientTransaction; readonly effects: readonly ClientEffect[] }
    | undefined {
    const name = nameOf(parts.branch, parts.method);
    const known = this.#byName.get(name);
    if (known !== undefined) return { transaction: known, effects: [] };
    if (!this.#makeRoom(parts.method)) return undefined;
    const transaction = new Entry(parts, undefined, now);
    transaction.isProceeding = isProceeding;
    transaction.retransmitAt = Infinity;
    this.#byName.set(transaction.name, transaction);
    this.#schedule(transaction);
    const effects: ClientEffect[] = [];
    this.#requestWake(effects);
    return { transaction, effects };
  }

  /** @throws {TypeError} if the transaction to cancel is not an INVITE from this table */
  handle(input: ClientInput, now: number): readonly ClientEffect[] {
    const effects: ClientEffect[] = [];
    switch (input.kind) {
      case 'response':
        this.#onResponse(input.message, input.branch, now, effects);
        break;
      case 'cancel':
        this.#onCancel(inviteOf(input.transaction), input.headers, now, effects);
        break;
      case 'wake':
        this.#onWake(now, effects);
        break;
    }
    this.#requestWake(effects);
    return effects;
  }

  /** Evicts the oldest completed transactions while the table is full. Returns whether a request may begin. */
  #makeRoom(method: string): boolean {
    while (this.#byName.size >= this.#transactionsMax && this.#completed.size > 0) {
      this.#remove(this.#completed.evict());
    }
    const factor = method === 'BYE' ? clientTransactionLimits.byeFactor : 1;
    return this.#byName.size < this.#transactionsMax * factor;
  }

  #remove(entry: Entry): void {
    this.#byName.delete(entry.name);
    this.#completed.delete(entry);
    this.#timers.remove(entry);
  }

  #send(parts: RequestParts, now: number, effects: ClientEffect[], owner?: Entry): Entry {
    const bytes = buildRequest(parts);
    const entry = new Entry(parts, bytes, now, owner);
    this.#byName.set(entry.name, entry);
    this.#schedule(entry);
    effects.push({ kind: 'send', bytes, transaction: entry.owner });
    return entry;
  }

  /** Matches a response to its transaction by branch and CSeq method (RFC 3261 section 17.1.3). */
  #onResponse(
    message: SipMessage,
    branch: string | undefined,
    now: number,
    effects: ClientEffect[],
  ): void {
    const { topVia, cseqMethod, status, flaw } = message;
    const entry = this.#byName.get(nameOf(branch ?? topVia?.branch ?? '', cseqMethod));
    if (entry === undefined || flaw !== undefined) {
      effects.push({ kind: 'unknown', message });
      return;
    }
    if (status < 200) this.#onProvisional(entry, message, now, effects);
    else this.#onFinal(entry, message, now, effects);
    this.#schedule(entry);
  }

  #onProvisional(entry: Entry, message: SipMessage, now: number, effects: ClientEffect[]): void {
    if (entry.isAnswered) return;
    if (entry.isReported) effects.push({ kind: 'answered', transaction: entry, message });
    if (entry.isProceeding) return;
    entry.isProceeding = true;
    if (!entry.isInvite) {
      entry.intervalMs = sipTimers.t2Ms;
      return;
    }
    entry.retransmitAt = Infinity;
    entry.endAt = now + clientTransactionLimits.inviteAnswerMsMax;
    if (entry.cancelling === 'wanted') this.#sendCancel(entry, now, effects);
  }

  #onFinal(entry: Entry, message: SipMessage, now: number, effects: ClientEffect[]): void {
    const isFirst = !entry.isAnswered;
    const isAccepted = entry.isInvite && message.status < 300;
    if (isFirst) entry.answer(now + (entry.isInvite ? transactionTimeoutMs : sipTimers.t4Ms));
    this.#completed.set(entry, entry);
    if (entry.parts !== undefined && !isAccepted) {
      const to = message.header('To') ?? entry.parts.to;
      effects.push({
        kind: 'send',
        bytes: buildRequest({ ...entry.parts, to }),
        transaction: entry,
      });
    }
    if (entry.isReported && (isFirst || isAccepted)) {
      effects.push({ kind: 'answered', transaction: entry, message });
    }
  }

  /**
   * Delays the CANCEL until a provisional response arrives, so that it cannot overtake the INVITE (RFC 3261 section
   * 9.1).
   */
  #onCancel(
    entry: Entry,
    headers: RequestParts['headers'],
    now: number,
    effects: ClientEffect[],
  ): void {
    // A live transaction always has a timer, so one outside the timer queue has ended.
    const isOver = entry.isAnswered || entry.queueIndex < 0;
    if (isOver || entry.cancelling !== 'no') return;
    entry.cancelling = 'wanted';
    entry.cancelHeaders = headers;
    if (entry.isProceeding) this.#sendCancel(entry, now, effects);
  }

  /** Sends the CANCEL and sets a deadline for the INVITE, because an RFC 2543 server may never send the 487. */
  #sendCancel(entry: Entry, now: number, effects: ClientEffect[]): void {
    const { parts } = entry;
    if (parts === undefined) return;
    entry.cancelling = 'sent';
    entry.endAt = now + transactionTimeoutMs;
    this.#schedule(entry);
    // A CANCEL may exceed the transaction limit, since there is at most one per INVITE.
    const headers = entry.cancelHeaders ?? [];
    this.#send({ ...ackOrCancelOf(parts, 'CANCEL', parts.to), headers }, now, effects, entry);
  }

  #onWake(now: number, effects: ClientEffect[]): void {
    this.#wakeAt = Infinity;
    let entry = this.#timers.takeDue(now);
    while (entry !== undefined) {
      if (now >= entry.endAt) this.#onEnd(entry, now, effects);
      else this.#retransmit(entry, now, effects);
      entry = this.#timers.takeDue(now);
    }
  }

  #retransmit(entry: Entry, now: number, effects: ClientEffect[]): void {
    const { bytes, owner: transaction } = entry;
    if (bytes !== undefined) effects.push({ kind: 'send', bytes, transaction });
    const doubledMs = 2 * entry.intervalMs;
    entry.intervalMs = entry.isInvite ? doubledMs : Math.min(doubledMs, sipTimers.t2Ms);
    entry.retransmitAt = now + entry.intervalMs;
    this.#schedule(entry);
  }

  #onEnd(entry: Entry, now: number, effects: ClientEffect[]): void {
    const { isInvite, isProceeding, isAnswered, isReported } = entry;
    if (isInvite && isProceeding && !isAnswered && entry.cancelling === 'no') {
      this.#sendCancel(entry, now, effects);
      return;
    }
    this.#remove(entry);
    if (isReported && !isAnswered) effects.push({ kind: 'expired', transaction: entry });
  }

  #schedule(entry: Entry): void {
    this.#timers.schedule(entry, Math.min(entry.retransmitAt, entry.endAt));
  }

  #requestWake(effects: ClientEffect[]): void {
    const grain = clientTransactionLimits.wakeGrainMs;
    const at = Math.ceil(this.#timers.nextDueAt / grain) * grain;
    if (at < this.#wakeAt) {
      this.#wakeAt = at;
      effects.push({ kind: 'wake', at });
    }
  }
}

function nameOf(branch: string, method: string): string {
  return `${method} ${branch}`;
}

function inviteOf(transaction: ClientTransaction): Entry {
  if (!(transaction instanceof Entry) || !transaction.isInvite) {
    throw new TypeError('Only an INVITE of this table can be cancelled');
  }
  return transaction;
}

/**
 * Builds an ACK or CANCEL with the INVITE's route and branch, but without its extra headers and body (RFC 3261 sections
 * 9.1 and 17.1.1.3).
 */
function ackOrCancelOf(invite: RequestParts, method: 'ACK' | 'CANCEL', to: string): RequestParts {
  const { uri, via, sentBy, branch, from, callId, sequence, routes } = invite;
  return { method, uri, via, sentBy, branch, from, to, callId, sequence, routes };
}
