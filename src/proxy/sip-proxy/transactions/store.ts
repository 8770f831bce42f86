import { SourceQuota, type Reservation } from '../../../base/source-quota.ts';
import type { Timer } from '../../../base/timer.ts';
import { TransientMap } from '../../../base/transient-map.ts';
import { callOf } from '../../../cluster/calls/call-names.ts';
import type { SipMessage } from '../../../protocol/sip/index.ts';
import { TransactionTimers, type Timed } from '../../../protocol/sip/transaction-timers.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { chargedAddress, type SipRequest } from '../request.ts';
import { branchOfResponse, cancelName } from './names.ts';
import type { StoredRequest } from './stored-request.ts';

/** A transaction as the store sees it. Only the store writes the members that this interface adds. */
export interface Stored extends StoredRequest, Timed {
  room: Reservation | undefined;
}

/** Stores the transactions within the limits of the table, and keeps them in the order in which their timers fire. */
export class TransactionStore<Transaction extends Stored> {
  readonly #options: PipelineOptions;
  readonly #timer: Timer;
  readonly #byName = new TransientMap<Transaction>();
  /** The latest initial INVITE of each call. */
  readonly #byCall = new TransientMap<Transaction>();
  readonly timers = new TransactionTimers<Transaction>();
  readonly #quota = new SourceQuota(forwardingLimits.transactionsMax, forwardingLimits.bytesMax);

  constructor(options: PipelineOptions, timer: Timer) {
    this.#options = options;
    this.#timer = timer;
  }

  get size(): number {
    return this.#byName.size;
  }

  get bytes(): number {
    return this.#quota.bytes;
  }

  values(): Transaction[] {
    return this.#byName.values();
  }

  has(transaction: Transaction): boolean {
    return this.#byName.get(transaction.name) === transaction;
  }

  named(name: string): Transaction | undefined {
    return this.#byName.get(name);
  }

  /** Returns the latest initial INVITE of the call to which a request belongs. */
  inviteOf(request: SipRequest): Transaction | undefined {
    return this.of(request, this.#byCall.get(callOf(request.message))?.name ?? '');
  }

  /** Looks a transaction up. A client cannot act on the transaction of a server by copying its Via, or the reverse. */
  of({ sender }: SipRequest, name: string): Transaction | undefined {
    const found = this.#byName.get(name);
    return (found?.context.sender === undefined) === (sender === undefined) ? found : undefined;
  }

  /** Looks a response up. A CANCEL has a transaction of its own if the sender made it, and otherwise belongs to its INVITE. */
  ofResponse(response: SipMessage): Transaction | undefined {
    if (this.size === 0) return undefined;
    const branch = branchOfResponse(response);
    const ofCancel = response.cseqMethod === 'CANCEL' ? this.named(cancelName(branch)) : undefined;
    return ofCancel ?? this.named(branch);
  }

  /** Stores a transaction. Returns false if the table is full. */
  add(transaction: Transaction): boolean {
    transaction.room = this.#quota.reserve(chargedAddress(transaction.context), transaction.bytes);
    if (transaction.room === undefined) {
      this.#options.counters.count('sip_transactions', 'table-full');
      return false;
    }
    this.#byName.set(transaction.name, transaction);
    if (transaction.call !== '') this.#byCall.set(transaction.call, transaction);
    return true;
  }

  /** Reserves room for a response that a transaction stores. Returns false if the table is full. */
  grow(transaction: Transaction, response: Buffer): boolean {
    const hasRoom = this.#quota.grow(transaction.room!, response.length);
    if (!hasRoom) this.#options.counters.count('sip_transactions', 'table-full');
    return hasRoom;
  }

  schedule(transaction: Transaction, atMs: number): void {
    this.timers.schedule(transaction, atMs);
    this.#timer.noLaterThan(atMs);
  }

  delete(transaction: Transaction): void {
    if (!this.has(transaction)) return;
    this.#byName.delete(transaction.name);
    if (this.#byCall.get(transaction.call) === transaction) this.#byCall.delete(transaction.call);
    this.#quota.release(transaction.room!);
    this.timers.remove(transaction);
  }
}
