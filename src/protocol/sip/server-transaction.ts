import { OldestFirstMap } from '../../base/oldest-first-map.ts';
import { own } from '../../base/own-text.ts';
import { serverTransactionLimits } from './limits.ts';
import type { SipMessage } from './message.ts';
import { buildResponse, type ResponseParts } from './response.ts';
import { InviteMachine, type TransactionStep } from './transaction-invite.ts';
import { acknowledgementKey, hasMagicCookie, mergeKey, transactionKey } from './transaction-key.ts';
import { NonInviteMachine } from './transaction-non-invite.ts';
import { TransactionTimers, type Timed } from './transaction-timers.ts';
import { isAnswerable } from './validate.ts';
import type { Via } from './via.ts';

/** A handle to one server transaction. Its properties stay readable after the transaction has ended. */
export interface ServerTransaction {
  /** True until the final response is sent or the transaction ends. */
  readonly isUnanswered: boolean;
  /** The To tag of the last response, or the default tag for responses that specify none. */
  readonly toTag: string;
}

export type TransactionInput =
  | {
      readonly kind: 'request';
      readonly message: SipMessage;
      /** Whether the request arrived over a reliable transport. The default is false. */
      readonly isReliable?: boolean;
    }
  | {
      readonly kind: 'respond';
      readonly transaction: ServerTransaction;
      /** The response to send. Its `toTag` defaults to the transaction's own To tag. */
      readonly response: ResponseParts;
    }
  /** Discards the transaction without a response. A retransmission then counts as a new request. */
  | { readonly kind: 'forget'; readonly transaction: ServerTransaction }
  | { readonly kind: 'wake' };

export type TransactionEffect =
  /** The caller must send this response. */
  | { readonly kind: 'send'; readonly bytes: Buffer }
  /** Delivers a new request to the application. An ACK has no transaction. */
  | {
      readonly kind: 'deliver';
      readonly message: SipMessage;
      readonly transaction: ServerTransaction | undefined;
    }
  /** A CANCEL arrived for a pending INVITE. The table has already responded to the CANCEL. */
  | {
      readonly kind: 'cancelled';
      readonly transaction: ServerTransaction;
      readonly cancel: SipMessage;
    }
  /** The application sent no final response in time. For an INVITE, the table sends 408. */
  | { readonly kind: 'expired'; readonly transaction: ServerTransaction }
  /** A completed transaction was removed early to make room. A retransmission would count as a new request. */
  | { readonly kind: 'evicted' }
  /** An INVITE has too many ringing copies, so the oldest will not get the 2xx. */
  | { readonly kind: 'copy-forgotten' }
  /** The transaction is over. */
  | {
      readonly kind: 'terminated';
      readonly transaction: ServerTransaction;
      readonly isAcknowledged: boolean;
    }
  /**
   * Asks the caller to set a timer, and to pass a `wake` input to the transaction table when it fires. The timer
   * replaces any previously requested timer that would fire later.
   */
  | { readonly kind: 'wake'; readonly at: number }
  /** The request was not delivered to the application, for the given reason. */
  | { readonly kind: 'withheld'; readonly reason: WithheldReason };

export type WithheldReason =
  | 'retransmission'
  /** The request is an ACK for a non-2xx response, or a retransmitted ACK. */
  | 'ack-absorbed'
  | 'cancel-unknown'
  /** The same request already arrived by another path, through a forking proxy. It gets 482. */
  | 'merged-request'
  | 'transaction-limit'
  /** The request is malformed or lacks a usable Via or CSeq. The ingress peer should have rejected it. */
  | 'unanswerable';

export interface ServerTransactionsOptions {
  /** Generates a tag of token characters with at least 32 random bits (RFC 3261 section 19.3). */
  readonly newTag: () => string;
  /** The headers added to responses that the table generates itself. */
  readonly headers?: ResponseParts['headers'];
  readonly bytesMax?: number;
  /** Whether all requests come from peers of this cluster; see {@link transactionKey}. The default is false. */
  readonly isBehindPeers?: boolean;
}

/** One transaction in the table. */
class Entry implements ServerTransaction, Timed {
  readonly key: string;
  readonly machine: InviteMachine | NonInviteMachine;
  readonly localTag: string;
  dueAt = Infinity;
  queueIndex = -1;
  /** The latest retransmission of the request. It is released after the final response. */
  request: SipMessage | undefined;
  /** The earlier copies of an INVITE, which came through other peers and have had a provisional response. */
  ringingCopies: readonly SipMessage[] = [];
  /** The parts of the last response, and its bytes while it may be retransmitted. */
  response: ResponseParts | undefined;
  bytes: Buffer | undefined;
  acknowledgementKey: string | undefined;
  mergeKey: string | undefined;
  isCancelled = false;
  /** The size of the last response, while its parts are stored. */
  responseBytes = 0;
  /** The memory with which the table has last counted this transaction. */
  countedBytes = 0;

  constructor(
    key: string,
    machine: InviteMachine | NonInviteMachine,
    request: SipMessage,
    localTag: string,
  ) {
    this.key = key;
    this.machine = machine;
    this.request = request;
    this.localTag = localTag;
  }

  get isUnanswered(): boolean {
    return this.machine.isUnanswered;
  }

  get toTag(): string {
    return this.response?.toTag ?? this.localTag;
  }

  /** Whether the transaction remains only to absorb retransmissions. */
  get isCompleted(): boolean {
    const { machine } = this;
    return !machine.isUnanswered && !(machine instanceof InviteMachine && machine.isAwaitingAck);
  }

  /** An estimate of the memory that the transaction occupies. A parsed request holds both its bytes and its text. */
  get memoryBytes(): number {
    const { key, acknowledgementKey = '', mergeKey = '', request, bytes, responseBytes } = this;
    const keys = key.length + acknowledgementKey.length + mergeKey.length;
    const messages = 2 * (request?.bytes.length ?? 0) + (bytes?.length ?? 0) + responseBytes;
    const copies = this.ringingCopies.reduce((sum, copy) => sum + 2 * copy.bytes.length, 0);
    return serverTransactionLimits.overheadBytes + keys + messages + copies;
  }

  /** Frees a response that will not be retransmitted. Only its status and To tag are still needed. */
  forgetResponse(): void {
    const { status = 0 } = this.response ?? {};
    this.response = { status, toTag: this.toTag };
    this.bytes = undefined;
    this.responseBytes = 0;
  }
}

/**
 * The server transactions of one application. The table delivers each request once, resends the last response to
 * retransmissions, matches CANCEL and ACK to their INVITE, and runs the retransmission timers (RFC 3261 sections
 * 8.2.2.2, 9.2, 13.3.1.4 and 17.2; RFC 6026).
 *
 * The class is synchronous and has no clock: `handle` takes the time in ms and returns the effects to carry out. It
 * throws only on misuse, never on input from the network.
 */
export class ServerTransactions {
  readonly #options: ServerTransactionsOptions;
  readonly #bytesMax: number;
  /** The completed transactions, in the order of their completion. */
  readonly #completed: OldestFirstMap<Entry, Entry>;
  #bytes = 0;
  readonly #byKey = new Map<string, Entry>();
  /** The INVITE transactions that sent a 2xx, by the dialog and CSeq number of the expected ACK. */
  readonly #byAcknowledgement = new Map<string, Entry>();
  /** The out-of-dialog requests by {@link mergeKey}, to detect merged requests. */
  readonly #byMerge = new Map<string, Entry>();
  readonly #timers = new TransactionTimers<Entry>();
  #wakeAt = Infinity;

  constructor(options: ServerTransactionsOptions) {
    this.#options = options;
    const { bytesMax, inDialogFactor, overheadBytes } = serverTransactionLimits;
    this.#bytesMax = options.bytesMax ?? bytesMax;
    // The limit in bytes is always reached first, so the map never evicts by itself.
    this.#completed = new OldestFirstMap(
      Math.ceil((this.#bytesMax * inDialogFactor) / overheadBytes) + 1,
    );
  }

  /** The number of transactions in the table. */
  get size(): number {
    return this.#byKey.size;
  }

  /** An estimate of the memory that all transactions occupy. */
  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns whether a request belongs to a transaction in the table: it is a retransmission, or the ACK of a failure
   * response (RFC 3261 section 17.2.3).
   */
  has(request: SipMessage): boolean {
    const { topVia, method } = request;
    if (topVia === undefined) return false;
    const entry = this.#byKey.get(
      this.#keyOf(request, topVia, method === 'ACK' ? 'INVITE' : method),
    );
    // The ACK of a 2xx belongs to the dialog, even if the client has reused the branch of its INVITE.
    return method === 'ACK' ? (entry?.response?.status ?? 0) >= 300 : entry !== undefined;
  }

  /**
   * @throws {Error} on a response to a transaction that already has a final response
   * @throws {TypeError} if a header or the reason phrase of a response contains a line break
   */
  handle(input: TransactionInput, now: number): readonly TransactionEffect[] {
    const effects: TransactionEffect[] = [];
    switch (input.kind) {
      case 'request':
        this.#onRequest(input.message, input.isReliable ?? false, now, effects);
        break;
      case 'respond':
        this.#respond(entryOf(input.transaction), input.response, now, effects);
        break;
      case 'forget':
        this.#forget(entryOf(input.transaction), true, effects);
        break;
      case 'wake':
        this.#onWake(now, effects);
        break;
    }
    this.#requestWake(effects);
    return effects;
  }

  #onRequest(
    message: SipMessage,
    isReliable: boolean,
    now: number,
    effects: TransactionEffect[],
  ): void {
    const via = message.topVia;
    if (via === undefined || message.flaw !== undefined || !isAnswerable(message)) {
      effects.push({ kind: 'withheld', reason: 'unanswerable' });
      return;
    }
    if (message.method === 'ACK') return this.#onAck(message, via, now, effects);
    const key = this.#keyOf(message, via, message.method);
    const known = this.#byKey.get(key);
    if (known !== undefined) return this.#onRetransmission(known, message, now, effects);
    if (!this.#makeRoom(message, effects)) return this.#rejectFull(message, effects);
    const entry = this.#begin(key, message, isReliable, now);
    if (message.method === 'CANCEL') {
      this.#onCancel(entry, message, via, now, effects);
    } else if (this.#isMerged(entry, message)) {
      effects.push({ kind: 'withheld', reason: 'merged-request' });
      this.#respond(entry, this.#ownResponse(482), now, effects);
    } else {
      this.#count(entry);
      effects.push({ kind: 'deliver', message, transaction: entry });
    }
  }

  /** Evicts the oldest completed transactions while the table is full. Returns whether the request may begin. */
  #makeRoom({ toTag, method }: SipMessage, effects: TransactionEffect[]): boolean {
    while (this.#bytes >= this.#bytesMax && this.#completed.size > 0) {
      effects.push({ kind: 'evicted' });
      this.#forget(this.#completed.evict(), true, effects);
    }
    const isInitial = toTag === undefined && method !== 'CANCEL';
    return this.#bytes < this.#bytesMax * (isInitial ? 1 : serverTransactionLimits.inDialogFactor);
  }

  /** Updates the table's memory estimate and eviction order after a transaction has changed. */
  #count(entry: Entry): void {
    const { memoryBytes } = entry;
    this.#bytes += memoryBytes - entry.countedBytes;
    entry.countedBytes = memoryBytes;
    if (entry.isCompleted) this.#completed.set(entry, entry);
  }

  /**
   * Returns true if the same request already arrived by another path (a merged request, RFC 3261 section 8.2.2.2).
   * Otherwise records this transaction, so that later copies are detected.
   */
  #isMerged(entry: Entry, message: SipMessage): boolean {
    const key = mergeKey(message);
    if (key === undefined) return false;
    if (this.#byMerge.has(key)) return true;
    entry.mergeKey = key;
    this.#byMerge.set(key, entry);
    return false;
  }

  #begin(key: string, message: SipMessage, isReliable: boolean, now: number): Entry {
    const machine =
      message.method === 'INVITE'
        ? new InviteMachine(isReliable, now)
        : new NonInviteMachine(isReliable, now);
    const entry = new Entry(key, machine, message, this.#options.newTag());
    this.#byKey.set(key, entry);
    this.#timers.schedule(entry, machine.dueAt);
    return entry;
  }

  #keyOf(message: SipMessage, via: Via, method: string): string {
    return transactionKey(message, via, method, this.#options.isBehindPeers ?? false);
  }

  /** Handles a retransmission. It may have entered at another peer, so the response is rebuilt with its Via headers. */
  #onRetransmission(
    entry: Entry,
    message: SipMessage,
    now: number,
    effects: TransactionEffect[],
  ): void {
    effects.push({ kind: 'withheld', reason: 'retransmission' });
    if (entry.response !== undefined) {
      entry.bytes = buildResponse(message, entry.response);
    }
    if (entry.request !== undefined) {
      if (message.method === 'INVITE' && entry.response !== undefined) {
        const copies = [...entry.ringingCopies, entry.request].filter(
          (copy) => copy.header('via') !== message.header('via'),
        );
        entry.ringingCopies = copies.slice(-serverTransactionLimits.ringingCopiesMax);
        if (entry.ringingCopies.length < copies.length) effects.push({ kind: 'copy-forgotten' });
      }
      entry.request = message;
    }
    this.#applyStep(entry, entry.machine.onRequest(), now, effects);
    // During a failover, the first copy of a CANCEL may have arrived before its INVITE.
    if (message.method === 'CANCEL')
      this.#cancel(
        this.#byKey.get(this.#keyOf(message, message.topVia!, 'INVITE')),
        message,
        effects,
      );
  }

  /** Sends a stateless 503 because the table is full. */
  #rejectFull(message: SipMessage, effects: TransactionEffect[]): void {
    effects.push({ kind: 'withheld', reason: 'transaction-limit' });
    const headers = [...(this.#options.headers ?? []), ['Retry-After', '5'] as const];
    const toTag = this.#options.newTag();
    effects.push({ kind: 'send', bytes: buildResponse(message, { status: 503, toTag, headers }) });
  }

  #onCancel(
    entry: Entry,
    message: SipMessage,
    via: Via,
    now: number,
    effects: TransactionEffect[],
  ): void {
    const invite = this.#byKey.get(this.#keyOf(message, via, 'INVITE'));
    if (invite === undefined) {
      effects.push({ kind: 'withheld', reason: 'cancel-unknown' });
      this.#respond(entry, this.#ownResponse(481), now, effects);
      return;
    }
    // The response to a CANCEL has the same To tag as the INVITE's responses (RFC 3261 section 9.2).
    const { toTag } = invite;
    this.#respond(entry, { ...this.#ownResponse(200), toTag }, now, effects);
    this.#cancel(invite, message, effects);
  }

  #cancel(invite: Entry | undefined, cancel: SipMessage, effects: TransactionEffect[]): void {
    if (invite?.isUnanswered !== true || invite.isCancelled) return;
    invite.isCancelled = true;
    effects.push({ kind: 'cancelled', transaction: invite, cancel });
  }

  #onAck(message: SipMessage, via: Via, now: number, effects: TransactionEffect[]): void {
    const entry = this.#acknowledged(message, via);
    if (entry === undefined) {
      // The ACK matches no INVITE: another process sent the 2xx, or its transaction has ended. The application may
      // still know the dialog.
      effects.push({ kind: 'deliver', message, transaction: undefined });
      return;
    }
    const step = entry.machine.onAck(now);
    if (!entry.isUnanswered) entry.forgetResponse();
    if (step === 'deliver-ack') {
      effects.push({ kind: 'deliver', message, transaction: undefined });
    } else {
      effects.push({ kind: 'withheld', reason: 'ack-absorbed' });
    }
    this.#count(entry);
    this.#timers.schedule(entry, entry.machine.dueAt);
  }

  /** Finds the INVITE transaction of an ACK: by branch, or by dialog if the ACK is for a 2xx. */
  #acknowledged(message: SipMessage, via: Via): Entry | undefined {
    const { toTag } = message;
    const byBranch = this.#byKey.get(this.#keyOf(message, via, 'INVITE'));
    // After a 2xx, an ACK with the INVITE's branch and another To tag is for a proxy's rejection (RFC 3261 section 17.1.1.3).
    const isForProxy =
      byBranch?.acknowledgementKey !== undefined &&
      toTag !== undefined &&
      toTag.toLowerCase() !== byBranch.toTag.toLowerCase();
    const fitsBranch = hasMagicCookie(via) || toTag === byBranch?.response?.toTag;
    if (byBranch !== undefined && fitsBranch && !isForProxy) return byBranch;
    return this.#byAcknowledgement.get(acknowledgementKey(message, toTag ?? ''));
  }

  #respond(entry: Entry, response: ResponseParts, now: number, effects: TransactionEffect[]): void {
    const { request } = entry;
    if (request === undefined || !entry.isUnanswered) {
      throw new Error('The request already has a final response');
    }
    // Build the bytes first, so that an invalid response leaves the transaction unchanged.
    const tagged = { ...response, ...toTagOf(request, response, entry.localTag) };
    const bytes = buildResponse(request, tagged);
    const step = entry.machine.onResponse(response.status, now);
    entry.response = tagged;
    entry.bytes = bytes;
    entry.responseBytes = bytes.length;
    if (response.status >= 200) {
      this.#awaitAcknowledgement(entry, request, tagged);
      entry.request = undefined;
    }
    const { ringingCopies } = entry;
    if (response.status >= 200) entry.ringingCopies = [];
    this.#applyStep(entry, step, now, effects);
    if (response.status < 200 || response.status >= 300) return;
    // A peer that has forwarded a provisional response does not shut down before the final one or Timer C. The caller takes
    // the further 2xx as a retransmission (RFC 3261 section 13.2.2.4), whereas a further rejection could fail over twice.
    for (const copy of ringingCopies)
      effects.push({ kind: 'send', bytes: buildResponse(copy, tagged) });
  }

  #awaitAcknowledgement(entry: Entry, request: SipMessage, response: ResponseParts): void {
    if (request.method === 'INVITE' && response.status < 300) {
      const localTag = request.toTag ?? response.toTag ?? '';
      entry.acknowledgementKey = acknowledgementKey(request, localTag);
      this.#byAcknowledgement.set(entry.acknowledgementKey, entry);
    }
  }

  #onWake(now: number, effects: TransactionEffect[]): void {
    this.#wakeAt = Infinity;
    let entry = this.#timers.takeDue(now);
    while (entry !== undefined) {
      this.#applyStep(entry, entry.machine.onDue(now), now, effects);
      entry = this.#timers.takeDue(now);
    }
  }

  /** Carries out the state machine's step and reschedules the transaction's timer. */
  #applyStep(entry: Entry, step: TransactionStep, now: number, effects: TransactionEffect[]): void {
    switch (step) {
      case 'send':
        effects.push({ kind: 'send', bytes: entry.bytes! });
        // A non-INVITE response is rebuilt for each retransmitted request, so its bytes need not be stored.
        if (entry.machine instanceof NonInviteMachine) entry.bytes = undefined;
        break;
      case 'send-trying':
        this.#respond(entry, this.#trying(entry.request!), now, effects);
        return;
      case 'expire':
        effects.push({ kind: 'expired', transaction: entry });
        this.#expire(entry, now, effects);
        return;
      case 'terminate':
      case 'terminate-unacknowledged':
        this.#forget(entry, step === 'terminate', effects);
        return;
      case 'deliver-ack':
      case 'absorb':
        break;
    }
    this.#count(entry);
    this.#timers.schedule(entry, entry.machine.dueAt);
  }

  #expire(entry: Entry, now: number, effects: TransactionEffect[]): void {
    if (entry.isUnanswered) {
      this.#respond(entry, this.#ownResponse(408), now, effects);
    } else {
      this.#forget(entry, true, effects);
    }
  }

  #forget(entry: Entry, isAcknowledged: boolean, effects: TransactionEffect[]): void {
    this.#timers.remove(entry);
    this.#byKey.delete(entry.key);
    this.#completed.delete(entry);
    this.#bytes -= entry.countedBytes;
    entry.countedBytes = 0;
    const key = entry.acknowledgementKey;
    if (key !== undefined && this.#byAcknowledgement.get(key) === entry) {
      this.#byAcknowledgement.delete(key);
    }
    if (entry.mergeKey !== undefined) this.#byMerge.delete(entry.mergeKey);
    effects.push({ kind: 'terminated', transaction: entry, isAcknowledged });
  }

  #ownResponse(status: number): ResponseParts {
    const { headers } = this.#options;
    return headers === undefined ? { status } : { status, headers };
  }

  #trying(request: SipMessage): ResponseParts {
    const timestamp = request.header('Timestamp');
    // A 100 echoes the request's Timestamp header (RFC 3261 section 8.2.6.1).
    const copied = timestamp === undefined ? [] : [['Timestamp', timestamp] as const];
    return { status: 100, headers: [...(this.#options.headers ?? []), ...copied] };
  }

  #requestWake(effects: TransactionEffect[]): void {
    const grain = serverTransactionLimits.wakeGrainMs;
    const at = Math.ceil(this.#timers.nextDueAt / grain) * grain;
    if (at < this.#wakeAt) {
      this.#wakeAt = at;
      effects.push({ kind: 'wake', at });
    }
  }
}

function entryOf(transaction: ServerTransaction): Entry {
  if (!(transaction instanceof Entry)) {
    throw new TypeError('The transaction does not belong to this table');
  }
  return transaction;
}

/** Chooses the To tag of a response. A 100 creates no dialog and gets no tag (RFC 3261 section 8.2.6.2). */
function toTagOf(
  request: SipMessage,
  response: ResponseParts,
  localTag: string,
): { toTag?: string } {
  return response.status === 100 ? {} : { toTag: own(request.toTag ?? response.toTag ?? localTag) };
}
