import type { KeyDigest } from '../../base/key-digest.ts';
import { transactionLimits } from './limits.ts';
import { hashName, hashOfTexts } from './hash64.ts';
import type { SipMessage } from './message.ts';

/** The instance to which a transaction was routed, and the routing key digest that selects its failover target. */
export interface Assignment {
  readonly instance: string;
  readonly keyDigest: KeyDigest;
}

/** The sizes and lifetimes of the table that maps transactions to instances, a subset of {@link transactionLimits}. */
export interface MemoryLimits {
  readonly timeoutMs: number;
  readonly inviteTimeoutMs: number;
  readonly invitesRemembered: number;
  readonly othersRemembered: number;
}

/**
 * Returns the ID shared by a request, its retransmissions, CANCEL, ACK and responses, regardless of their branches. It
 * hashes the Call-ID, From tag and CSeq number, and starts with `i` for an INVITE and `n` otherwise.
 *
 * @param branch distinguishes the passes of a request that spirals through the cluster
 */
export function assignmentKey(message: SipMessage, branch = ''): string {
  const { callIdHash64, fromTag = '', cseqNumber } = message;
  const method = message.isRequest ? message.method : message.cseqMethod;
  const isInvite = method === 'INVITE' || method === 'ACK' || method === 'CANCEL';
  const name = hashName(
    hashOfTexts(['\n', fromTag, '\n', String(cseqNumber), branch], callIdHash64),
  );
  return isInvite ? `i${name}` : `n${name}`;
}

/**
 * Returns the ID shared by a challenge and the request that answers it, which has the next CSeq number (RFC 3261 section
 * 22.2). It has the form of {@link assignmentKey}, but leaves out the From tag, which some phones change.
 */
export function challengeKey(message: SipMessage): string {
  const { callIdHash64, cseqMethod, cseqNumber, isRequest } = message;
  const answerNumber = String(isRequest ? cseqNumber : cseqNumber + 1);
  return `n${hashName(hashOfTexts([' ', answerNumber, ' ', cseqMethod], callIdHash64))}`;
}

/**
 * Records the instance to which each recent SIP transaction was routed. Entries come from requests that entered at this
 * peer and from directory entries that other peers sent. The table is bounded and needs no per-entry timer. INVITEs and
 * other methods each have a newer and an older map, and the older map is dropped when it expires or when the newer map
 * is full.
 */
export class TransactionMemory {
  readonly #invites: TimedGenerations;
  readonly #others: TimedGenerations;

  /** @param forgotten called when the table is full and evicts transactions before they expire */
  constructor(
    limits: MemoryLimits = transactionLimits,
    forgotten: (kind: 'invite' | 'other', entries: number) => void = () => undefined,
  ) {
    const { timeoutMs, inviteTimeoutMs, invitesRemembered, othersRemembered } = limits;
    this.#invites = new TimedGenerations(inviteTimeoutMs, invitesRemembered, (entries) =>
      forgotten('invite', entries),
    );
    this.#others = new TimedGenerations(timeoutMs, othersRemembered, (entries) =>
      forgotten('other', entries),
    );
  }

  /** The number of transactions whose instance is remembered. */
  get size(): number {
    return this.#invites.size + this.#others.size;
  }

  /** Returns the instance to which a transaction was routed, and extends the lifetime of that entry. */
  get(transaction: string, nowMs: number): Assignment | undefined {
    return this.#of(transaction).get(transaction, nowMs);
  }

  /** Returns the instance to which a transaction was routed, without extending or expiring any entry. */
  peek(transaction: string, nowMs: number): Assignment | undefined {
    return this.#of(transaction).peek(transaction, nowMs);
  }

  set(transaction: string, assignment: Assignment, nowMs: number): void {
    this.#of(transaction).set(transaction, assignment, nowMs);
  }

  #of(transaction: string): TimedGenerations {
    return transaction.startsWith('i') ? this.#invites : this.#others;
  }
}

/**
 * A bounded cache made of a newer and an older map (generations). An entry lives at least `timeoutMs` after its last
 * use, unless the cache is full, and at most twice as long.
 */
class TimedGenerations {
  readonly #timeoutMs: number;
  readonly #entriesMax: number;
  readonly #forgotten: (entries: number) => void;
  #recent = new Map<string, Assignment>();
  #older = new Map<string, Assignment>();
  #sinceMs = -Infinity;
  #olderSinceMs = -Infinity;

  constructor(timeoutMs: number, entriesMax: number, forgotten: (entries: number) => void) {
    this.#timeoutMs = timeoutMs;
    this.#entriesMax = entriesMax;
    this.#forgotten = forgotten;
  }

  get size(): number {
    return this.#recent.size + this.#older.size;
  }

  get(transaction: string, nowMs: number): Assignment | undefined {
    this.#turn(nowMs);
    const recent = this.#recent.get(transaction);
    if (recent !== undefined) return recent;
    const older = this.#older.get(transaction);
    if (older !== undefined) this.set(transaction, older, nowMs);
    return older;
  }

  peek(transaction: string, nowMs: number): Assignment | undefined {
    const ageMs = nowMs - this.#sinceMs;
    const recent = ageMs < 2 * this.#timeoutMs ? this.#recent.get(transaction) : undefined;
    return recent ?? (ageMs < this.#timeoutMs ? this.#older.get(transaction) : undefined);
  }

  set(transaction: string, assignment: Assignment, nowMs: number): void {
    this.#turn(nowMs);
    if (this.#recent.size >= this.#entriesMax && !this.#recent.has(transaction)) {
      if (this.#older.size > 0) this.#forgotten(this.#older.size);
      this.#rotate(nowMs);
    }
    this.#recent.set(transaction, assignment);
  }

  /** Rotates the generations once per timeout, and drops both after two timeouts without use. */
  #turn(nowMs: number): void {
    if (nowMs - this.#sinceMs < this.#timeoutMs) return;
    this.#rotate(nowMs);
    if (nowMs - this.#olderSinceMs >= 2 * this.#timeoutMs) this.#older.clear();
  }

  #rotate(nowMs: number): void {
    this.#older = this.#recent;
    this.#olderSinceMs = this.#sinceMs;
    this.#recent = new Map();
    this.#sinceMs = nowMs;
  }
}
