import {
  buildRequest,
  hasCredentials,
  isChallenge,
  messageOf,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { sipTimers, transactionLimits } from '../../../protocol/sip/limits.ts';
import { sharedSourceLimits } from './limits.ts';

/**
 * What a trial has shown. The server has `accepted` the request from the shared address, or has `rejected` it and then
 * accepted it from the peer's own. A retry is `merged` if the server takes it for a copy of the first request, and
 * `postponed` if it will then be sent once more.
 */
export type TrialEvent = 'accepted' | 'retried' | 'rejected' | 'postponed' | 'merged';

export interface TrialPorts {
  readonly now: () => number;
  /** Sends a request from the peer's own address. */
  readonly send: (request: Buffer) => void;
  /** Passes a response on to the proxy. */
  readonly forward: (response: Buffer) => void;
  readonly report: (event: TrialEvent, method: string) => void;
}

const loopDetected = 482;

/** Returns the branch that the proxy has given the request of a message, without the number of a retry. */
export function firstBranchOf({ topVia }: SipMessage): string {
  return topVia?.branch?.replace(/\.\d$/u, '') ?? '';
}

/**
 * One request from the shared address. If the server rejects it before it rings, the rejection is withheld and the request
 * is sent again from the peer's own address. That retry needs another branch, or the server would repeat its response
 * (RFC 3261 section 17.2.3). The trial translates that branch, so the proxy sees one transaction.
 */
export class Trial {
  /** The time after which no message of the transaction is expected. */
  endAtMs: number;
  readonly #request: Buffer;
  readonly #method: string;
  readonly #branch: string;
  readonly #hasCredentials: boolean;
  readonly #ports: TrialPorts;
  /** The statuses that still cause a retry. */
  #statuses: readonly number[];
  /** `waiting` precedes a second retry, and `returned` means that the proxy has got the first rejection after all. */
  #state: 'first' | 'retried' | 'waiting' | 'returned' = 'first';
  #retries = 0;
  #rejection: { readonly bytes: Buffer; readonly status: number } | undefined;
  #hasResponse = false;
  /** Whether a retransmission has left from the own address, so that the server may have accepted only that copy. */
  #isUnclear = false;
  #sendAtMs = Infinity;
  #intervalMs = 0;

  constructor(request: SipMessage, statuses: readonly number[], ports: TrialPorts) {
    this.#request = Buffer.from(request.bytes);
    this.#method = request.method;
    this.#branch = firstBranchOf(request);
    this.#hasCredentials = hasCredentials(request);
    this.#statuses = statuses;
    this.#ports = ports;
    this.endAtMs = ports.now() + transactionLimits.timeoutMs;
  }

  get #retryBranch(): string {
    return `${this.#branch}.${this.#retries}`;
  }

  /**
   * Sends a retransmission, a CANCEL or the ACK of a failure. It leaves from the own address, because a server may also
   * drop the requests of an unknown one.
   */
  follow({ bytes, method }: SipMessage): void {
    const isRepeated = method === this.#method;
    if (method === 'CANCEL') this.#statuses = [];
    if (method === 'CANCEL' && this.#state === 'waiting') this.#returnRejection();
    this.#isUnclear ||= !this.#hasResponse;
    if (this.#state === 'retried') this.#ports.send(this.#asRetry(bytes));
    else if (this.#state === 'first' || !isRepeated) this.#ports.send(bytes);
    else if (this.#state === 'returned') this.#returnRejection();
  }

  /** Returns true if the response must not reach the proxy as it is. */
  takes(response: SipMessage): boolean {
    const { bytes, status, cseqMethod, topVia } = response;
    const branch = topVia!.branch!;
    const isCurrent = this.#state === 'retried' && branch === this.#retryBranch;
    if (cseqMethod !== this.#method) {
      if (branch === this.#branch) return false;
    } else if (this.#state === 'first') return this.#takesFirst(response);
    else if (!isCurrent || !this.#acceptsRetry(status)) {
      this.#acknowledge(response);
      if (isCurrent) this.#retryFailed(status);
      return true;
    }
    this.#ports.forward(replaced(bytes, branch, this.#branch));
    return true;
  }

  /** Sends the retry, or repeats it. The sender may have had 100 Trying, and then retransmits nothing. */
  tick(nowMs: number): void {
    if (nowMs < this.#sendAtMs) return;
    if (this.#state === 'waiting') return this.#retry();
    this.#intervalMs *= 2;
    this.#sendAtMs = nowMs + this.#intervalMs;
    this.#ports.send(this.#asRetry(this.#request));
  }

  #takesFirst(response: SipMessage): boolean {
    const { status, bytes } = response;
    this.#hasResponse = true;
    if (this.#statuses.includes(status)) {
      this.#rejection = { bytes: Buffer.from(bytes), status };
      this.#acknowledge(response);
      this.#ports.report('retried', this.#method);
      this.#retry();
      return true;
    }
    if (status === 100) return false;
    // A call that has rung must not be placed again.
    this.#statuses = [];
    if (status < 300 && !this.#isUnclear) this.#ports.report('accepted', this.#method);
    this.#isUnclear = true;
    return false;
  }

  /** Returns whether the proxy gets this response to the retry. A challenge must stay with the address that caused it. */
  #acceptsRetry(status: number): boolean {
    const isInvite = this.#method === 'INVITE';
    if (isInvite || status >= 200) this.#sendAtMs = Infinity;
    const { timeoutMs, inviteTimeoutMs } = transactionLimits;
    this.endAtMs = this.#ports.now() + (isInvite && status < 200 ? inviteTimeoutMs : timeoutMs);
    if (status > 100 && status < 300 && this.#rejection !== undefined) {
      this.#rejection = undefined;
      this.#ports.report('rejected', this.#method);
    }
    if (this.#rejection === undefined) return true;
    // A server may bind its nonce to the shared address, so it challenges the retry only because of its other source.
    if (this.#hasCredentials && isChallenge(status)) return false;
    return status !== this.#rejection.status && status !== loopDetected;
  }

  /** A server rejects the retry with 482 for as long as it keeps the first transaction (RFC 3261 section 8.2.2.2). */
  #retryFailed(status: number): void {
    const mayWait = this.#method === 'INVITE' && this.#retries === 1 && this.#statuses.length > 0;
    if (status === loopDetected && mayWait) {
      this.#state = 'waiting';
      this.#sendAtMs = this.#ports.now() + sharedSourceLimits.mergeMs;
      return this.#ports.report('postponed', this.#method);
    }
    if (status === loopDetected) this.#ports.report('merged', this.#method);
    this.#returnRejection();
  }

  #retry(): void {
    const nowMs = this.#ports.now();
    this.#state = 'retried';
    this.#retries++;
    this.#intervalMs = sipTimers.t1Ms;
    this.#sendAtMs = nowMs + this.#intervalMs;
    this.endAtMs = nowMs + transactionLimits.timeoutMs;
    this.#ports.send(this.#asRetry(this.#request));
  }

  #returnRejection(): void {
    this.#state = 'returned';
    this.#sendAtMs = Infinity;
    this.#ports.forward(this.#rejection!.bytes);
  }

  #asRetry(request: Buffer): Buffer {
    return replaced(request, this.#branch, this.#retryBranch);
  }

  /** Sends the ACK for a failure that the sender of the INVITE does not see (RFC 3261 section 17.1.1.3). */
  #acknowledge(failure: SipMessage): void {
    if (this.#method !== 'INVITE' || failure.status < 300) return;
    const invite = messageOf(replaced(this.#request, this.#branch, failure.topVia!.branch!));
    const ack = buildRequest({
      ...{ method: 'ACK', uri: invite.requestUri, routes: invite.headers('route') },
      ...{ via: invite.header('via'), sentBy: '', branch: '' },
      ...{ from: invite.header('from') ?? '', to: failure.header('to') ?? '' },
      ...{ callId: invite.header('call-id') ?? '', sequence: invite.cseqNumber },
    });
    this.#ports.send(ack);
  }
}

/** Replaces the branch of the top Via, which is the first occurrence of that text. */
function replaced(message: Buffer, branch: string, other: string): Buffer {
  return Buffer.from(
    message.toString('latin1').replace(branch, () => other),
    'latin1',
  );
}
