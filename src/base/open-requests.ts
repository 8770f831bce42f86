import { fnv1aText } from './fnv1a.ts';
import { openRequestLimits, transactionTimeouts } from './limits.ts';
import type { ResponseStats } from './response-stats.ts';

/**
 * The Via header that the client added to a SIP request. All responses to the request repeat it (RFC 3261 section
 * 17.1.3).
 */
export interface ClientVia {
  readonly sentBy: string;
  readonly branch: string | undefined;
}

const { openMax, slotsPerRow } = openRequestLimits;
const slotsPerBlock = 64;

/**
 * Tracks SIP requests that await a final response, with their start time and the statistics that will count the
 * response. The table is a set-associative hash in preallocated arrays, because a `Map` would cost more than all the
 * other counting together.
 */
export class OpenRequests {
  /** The transaction hash in each slot, or 0 for a slot that was never used. */
  readonly #names = new Int32Array(openMax);
  readonly #sinceMs = new Float64Array(openMax);
  /**
   * The statistics that will count the response to each slot's request, or undefined once that response has been
   * counted. The slot's transaction hash stays for a while, so that retransmissions are recognised.
   */
  readonly #answers = new Array<ResponseStats | undefined>(openMax).fill(undefined);
  /** Has a 1 for each block of slots that may hold a pending request, so that a sweep skips the other blocks. */
  readonly #usedBlocks = new Uint8Array(openMax / slotsPerBlock);

  /**
   * Records that a request is sent to an instance. A request that is already pending, because it is a retransmission or
   * is being retried on another instance, keeps its original start time.
   *
   * @returns false if the table has no free slot, in which case the request is not counted
   */
  begin(name: number, answers: ResponseStats, nowMs: number): boolean {
    const known = this.#find(name);
    if (known >= 0 && this.#answers[known] !== undefined) {
      this.#answers[known] = answers;
      return true;
    }
    if (known >= 0 && nowMs - this.#sinceMs[known]! < transactionTimeouts.timeoutMs) return true;
    const slot = known >= 0 ? known : this.#freeSlot(name, nowMs);
    if (slot < 0) return false;
    this.#usedBlocks[Math.floor(slot / slotsPerBlock)] = 1;
    this.#names[slot] = name;
    this.#sinceMs[slot] = nowMs;
    this.#answers[slot] = answers;
    return true;
  }

  /** Counts the first final response to a request. Returns false if no pending request matches. */
  end(name: number, status: number, nowMs: number, ownCause?: string): boolean {
    const slot = this.#find(name);
    const answers = slot < 0 ? undefined : this.#answers[slot];
    if (answers === undefined) return false;
    this.#answers[slot] = undefined;
    answers.count(status, nowMs - this.#sinceMs[slot]!, ownCause);
    return true;
  }

  /** Returns whether a request that began at or after `sinceMs` is still pending. */
  isAwaited(sinceMs: number): boolean {
    return this.#answers.some(
      (answers, slot) => answers !== undefined && this.#sinceMs[slot]! >= sinceMs,
    );
  }

  /** Counts all requests that have timed out as unanswered. */
  sweep(nowMs: number): void {
    const used = this.#usedBlocks;
    for (let block = used.indexOf(1); block >= 0; block = used.indexOf(1, block + 1)) {
      used[block] = 0;
      for (let slot = block * slotsPerBlock; slot < (block + 1) * slotsPerBlock; slot++)
        if (!this.#isFree(slot, nowMs)) used[block] = 1;
    }
  }

  #find(name: number): number {
    const row = rowOf(name);
    for (let slot = row; slot < row + slotsPerRow; slot++) {
      if (this.#names[slot] === name) return slot;
    }
    return -1;
  }

  #freeSlot(name: number, nowMs: number): number {
    const row = rowOf(name);
    for (let slot = row; slot < row + slotsPerRow; slot++) {
      if (this.#isFree(slot, nowMs)) return slot;
    }
    return -1;
  }

  /** Returns whether a slot is free, after expiring its request if that has timed out. */
  #isFree(slot: number, nowMs: number): boolean {
    const answers = this.#answers[slot];
    if (answers === undefined) return true;
    if (nowMs - this.#sinceMs[slot]! < answers.timeoutAfterMs) return false;
    this.#answers[slot] = undefined;
    answers.count(0);
    return true;
  }
}

function rowOf(name: number): number {
  return ((((name >>> 16) ^ name) >>> 0) % (openMax / slotsPerRow)) * slotsPerRow;
}

/**
 * Returns a non-zero hash that identifies a SIP transaction (RFC 3261 section 17.2.3). The hash only feeds metrics, so
 * it need not resist forgery.
 *
 * @param callId hashed instead of the Via branch if the Via has no branch, as with RFC 2543 clients
 */
export function transactionName(via: ClientVia, callId: string, method: string): number {
  if (via === last.via && callId === last.callId && method === last.method) return last.name;
  const kind = (method === 'CANCEL' ? 0x9e3779b9 : 0x811c9dc5) | 0;
  const name = hash(via.branch ?? callId, hash(via.sentBy, kind)) || 1;
  last = { via, callId, method, name };
  return name;
}

/** The latest result of {@link transactionName}, because the ringing calls and the metrics need the same name. */
let last = { via: undefined as ClientVia | undefined, callId: '', method: '', name: 0 };

/** Hashes only the last 32 characters, because identifiers differ at their end. */
function hash(text: string, seed: number): number {
  return fnv1aText(text, seed, Math.max(0, text.length - 32));
}
