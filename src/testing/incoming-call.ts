import { sipTimers } from '../protocol/sip/limits.ts';
import {
  dialogOfRequest,
  type ResponseParts,
  type ServerTransaction,
  type SipMessage,
} from '../protocol/sip/index.ts';
import type { CallState } from './call.ts';
import type { Appointment } from './clock.ts';
import type { CallAgent, Dialog } from './call-agent.ts';

/** A user agent's reaction to a call. A number is the status with which it rejects the call. With `wait`, the test responds. */
export type Behaviour = 'answer' | 'ring' | 'reliable' | 'wait' | number;

/** The callee's end of a call. */
export class IncomingCall {
  readonly callId: string;
  readonly invite: SipMessage;
  /** The dialog of the latest response. */
  dialog: Dialog;
  state: CallState = 'calling';
  /** All dialogs by local tag. A test creates several to imitate a forking proxy. */
  readonly #dialogs = new Map<string, Dialog>();
  readonly #agent: CallAgent;
  readonly #transaction: ServerTransaction;
  /** The scheduled retransmission of a reliable provisional response. */
  #repetition: Appointment | undefined;

  constructor(
    agent: CallAgent,
    invite: SipMessage,
    transaction: ServerTransaction,
    dialog: Dialog,
  ) {
    this.callId = invite.callId;
    this.invite = invite;
    this.dialog = dialog;
    this.#dialogs.set(dialog.state.localTag, dialog);
    this.#agent = agent;
    this.#transaction = transaction;
  }

  begin(behaviour: Behaviour): void {
    const { clock, random, isErratic = false } = this.#agent.options;
    if (typeof behaviour === 'number') {
      clock.after(20 + 50 * random(), () => this.refuse(behaviour));
      return;
    }
    this.#agent.addDialog(this.dialog);
    if (behaviour === 'wait') return;
    if (behaviour === 'reliable') return this.#ringReliably(sipTimers.t1Ms);
    if (behaviour === 'answer' && isErratic && random() < 0.5) return this.answer();
    clock.after(5 + 20 * random(), () => this.#ring());
    if (behaviour === 'answer') clock.after(50 + 400 * random(), () => this.answer());
  }

  get isUnanswered(): boolean {
    return this.#transaction.isUnanswered;
  }

  answer(): void {
    this.respond({ status: 200 });
  }

  refuse(status: number): void {
    this.respond({ status });
  }

  /** Responds to the INVITE, unless it already has a final response. A new `toTag` creates another dialog. */
  respond(response: ResponseParts): void {
    if (!this.isUnanswered) return;
    const { status, toTag = this.dialog.state.localTag } = response;
    this.dialog = this.#dialogs.get(toTag) ?? this.#fork(toTag);
    if (status >= 200) {
      this.state = status < 300 ? 'established' : 'refused';
      for (const dialog of this.#dialogs.values()) {
        if (status >= 300 || dialog !== this.dialog) this.#agent.removeDialog(dialog);
      }
    } else if (status > 100) this.state = 'ringing';
    this.#agent.respond(this.#transaction, { ...response, toTag }, status < 300);
  }

  #fork(toTag: string): Dialog {
    const dialog = { state: dialogOfRequest(this.invite, toTag) ?? this.dialog.state };
    this.#dialogs.set(toTag, dialog);
    this.#agent.addDialog(dialog);
    return dialog;
  }

  /** Responds 487, because the caller has sent CANCEL. */
  cancelled(): void {
    this.#repetition?.cancel();
    this.state = 'ended';
    this.#agent.respond(this.#transaction, { status: 487 });
  }

  /** Handles the PRACK for the reliable provisional response, and answers the call shortly afterwards. */
  ringingHeard(): void {
    if (this.#repetition === undefined) return;
    this.#repetition.cancel();
    this.#repetition = undefined;
    this.#agent.options.clock.after(50, () => this.answer());
  }

  /** Sends 180 once a minute until the call is answered (RFC 3261 section 13.3.1.1). */
  #ring(): void {
    if (!this.#transaction.isUnanswered || this.#agent.isStopped) return;
    this.respond({ status: 180 });
    this.#agent.options.clock.after(60_000, () => this.#ring());
  }

  /** Retransmits a reliable provisional response until its PRACK arrives (RFC 3262 section 3). */
  #ringReliably(intervalMs: number): void {
    if (!this.#transaction.isUnanswered) return;
    this.respond({
      status: 180,
      headers: [
        ['Require', '100rel'],
        ['RSeq', '1'],
      ],
    });
    const again = (): void => this.#ringReliably(2 * intervalMs);
    this.#repetition = this.#agent.options.clock.after(intervalMs, again);
  }
}
