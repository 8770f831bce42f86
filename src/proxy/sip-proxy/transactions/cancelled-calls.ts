import { SourceQuota, type Reservation } from '../../../base/source-quota.ts';
import { Timer } from '../../../base/timer.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { forwardingLimits } from '../limits.ts';
import { terminated } from '../own-response.ts';
import { chargedAddress, withMessage, type SipRequest } from '../request.ts';
import { branchOf } from '../rewrite/branch.ts';
import { facts } from './history.ts';
import { fromText, textOf } from './stored-request.ts';
import type { TransactionTools } from './transaction.ts';

type Tools = Pick<TransactionTools, 'options' | 'history' | 'ringing' | 'peers' | 'answer'> & {
  readonly guard: (step: () => void) => void;
};

interface CancelledCall {
  /** The CANCEL, rewritten as its INVITE. */
  readonly invite: SipRequest;
  readonly room: Reservation;
  readonly dueAtMs: number;
}

/**
 * Ends a cancelled call with 487 if its callee has died or omits that response. The caller may take the call for
 * cancelled by then anyway (RFC 3261 section 9.1). A ringing call needs no state for this, because its CANCEL has all the
 * headers of the response.
 */
export class CancelledCalls {
  readonly #tools: Tools;
  /** The calls by the branch of our Via, in the order in which they are due. */
  readonly #calls = new Map<string, CancelledCall>();
  readonly #quota = new SourceQuota(forwardingLimits.transactionsMax, forwardingLimits.bytesMax);
  readonly #timer: Timer;

  constructor(tools: Tools) {
    this.#tools = tools;
    this.#timer = new Timer(tools.options, () => this.#wake());
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Records a CANCEL. Only the peer that has forwarded its INVITE sees whether a final response follows. */
  cancelled(cancel: SipRequest): void {
    const { ringing, options } = this.#tools;
    const { message } = cancel;
    const name = branchOf(message);
    if (!ringing.has(message) || this.#calls.has(name)) return;
    const room = this.#quota.reserve(chargedAddress(cancel), message.bytes.length);
    if (room === undefined) return;
    const text = textOf(message)
      .replace(/^CANCEL/, 'INVITE')
      .replace(/^(cseq\s*:\s*\d+\s+)CANCEL/im, '$1INVITE');
    const dueAtMs = options.now() + transactionLimits.timeoutMs;
    const invite = withMessage(cancel, fromText(text), options);
    this.#calls.set(name, { invite, room, dueAtMs });
    this.#timer.noLaterThan(dueAtMs);
  }

  #wake(): void {
    for (const [name, { invite, room, dueAtMs }] of this.#calls) {
      if (dueAtMs > this.#tools.options.now()) return this.#timer.noLaterThan(dueAtMs);
      this.#calls.delete(name);
      this.#quota.release(room);
      this.#end(name, invite);
    }
  }

  /** The final response may have passed another peer, to which the caller has sent a copy of its INVITE. */
  #end(name: string, invite: SipRequest): void {
    const { ringing, history, peers, answer, guard } = this.#tools;
    const isOpen = (): boolean => ringing.has(invite.message) && !history.has(name, facts.bypassed);
    if (!isOpen()) return;
    peers.findResponse(name, (isFound) => {
      if (!isFound && isOpen()) guard(() => answer(invite, terminated));
    });
  }
}
