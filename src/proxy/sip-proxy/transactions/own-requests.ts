import {
  buildRequest,
  ClientTransactions,
  dialogOfResponse,
  hash64,
  isChallenge,
  messageOf,
  requestIn,
  type ClientEffect,
  type ClientTransaction,
  type DialogState,
  type RequestParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { branchOf, unwantedBranch } from '../rewrite/branch.ts';
import { usableVia } from '../flows/client-address.ts';
import type { Destination } from './destination.ts';
import type { StoredRequest } from './stored-request.ts';

/** An attempt to deliver an INVITE. */
export interface Attempt {
  readonly destination: Destination;
  readonly state: 'silent' | 'responded' | 'ringing';
}

type Challenged = (challenge: SipMessage) => void;

/**
 * Sends the requests that a proxy originates itself: the ACK of a failure response, the CANCEL of an attempt that is no
 * longer wanted, and the BYE of an unwanted dialog (RFC 3261 sections 16.7 and 16.10).
 *
 * Each request is built as the sender of the INVITE would have built it, and is then rewritten like the INVITE. It
 * therefore gets the same Via and Route.
 */
export class OwnRequests {
  readonly #options: PipelineOptions;
  readonly #clients = new ClientTransactions({ transactionsMax: forwardingLimits.transactionsMax });
  readonly #clientsByAttempt = new WeakMap<Attempt, ClientTransaction>();
  readonly #cancelled = new WeakSet<Attempt>();
  /** The attempts whose INVITE has had a final response. */
  readonly #completed = new WeakSet<Attempt>();
  /** The attempts that were cancelled before their first response, and those of them that have been sent a BYE too. */
  readonly #cancelledEarly = new WeakSet<Attempt>();
  readonly #hungUpEarly = new WeakSet<Attempt>();
  /** The To tags of the unwanted 2xx responses whose dialogs have been ended with a BYE. */
  readonly #endedTags = new WeakMap<Attempt, readonly string[]>();
  readonly #senders = new WeakMap<ClientTransaction, (bytes: Buffer) => void>();
  readonly #challenged = new WeakMap<ClientTransaction, Challenged>();
  readonly #wakeAt: (atMs: number) => void;
  /** The time at which {@link wake} is due. */
  dueAt = Infinity;

  /** @param wakeAt asks for a call of {@link wake} */
  constructor(options: PipelineOptions, wakeAt: (atMs: number) => void) {
    this.#options = options;
    this.#wakeAt = wakeAt;
  }

  get isEmpty(): boolean {
    return this.#clients.size === 0;
  }

  /** Whether the peer cancels or acknowledges an attempt itself. */
  has(attempt: Attempt): boolean {
    return this.#clientsByAttempt.has(attempt);
  }

  /** Whether the peer has cancelled an attempt. Responses to a CANCEL are then not meant for the sender. */
  hasCancelled(attempt: Attempt): boolean {
    return this.#cancelled.has(attempt);
  }

  /** Cancels an attempt as soon as it has had a provisional response (RFC 3261 section 9.1). */
  cancel(stored: StoredRequest, attempt: Attempt): void {
    const client = this.#clientOf(stored, attempt);
    if (client === undefined) return;
    this.#cancelled.add(attempt);
    this.#apply(this.#clients.handle({ kind: 'cancel', transaction: client }, this.#options.now()));
  }

  /**
   * Sends one CANCEL for an attempt that has had no response. RFC 3261 section 9.1 forbids that, because the CANCEL could
   * overtake the INVITE. It therefore has no transaction that a 481 could end, and {@link cancel} still follows a late 1xx.
   */
  cancelSilent(stored: StoredRequest, attempt: Attempt): void {
    const parts = partsOfInvite(stored.request().message, '');
    this.#cancelled.add(attempt);
    this.#cancelledEarly.add(attempt);
    this.#senderFor(stored, attempt)(buildRequest({ ...parts, method: 'CANCEL' }));
  }

  /** Handles a response to an attempt's INVITE or CANCEL. A failure response to the INVITE is acknowledged. */
  response(stored: StoredRequest, attempt: Attempt, message: SipMessage): void {
    const branch = this.#clientOf(stored, attempt)?.branch;
    if (branch === undefined) return;
    if (message.cseqMethod === 'INVITE' && message.status >= 200) this.#completed.add(attempt);
    this.#apply(this.#clients.handle({ kind: 'response', message, branch }, this.#options.now()));
    if (message.status > 100 && message.status < 200)
      this.#endEarlyDialog(stored, attempt, message);
  }

  /**
   * Sends a BYE (RFC 3261 section 15) for an attempt that rings after {@link cancelSilent}. If that CANCEL has overtaken
   * the INVITE, the server takes all further ones for retransmissions, and repeats its 481 (section 17.2.2).
   */
  #endEarlyDialog(stored: StoredRequest, attempt: Attempt, response: SipMessage): void {
    const isEnded = this.#completed.has(attempt) || this.#hungUpEarly.has(attempt);
    if (!this.#cancelledEarly.has(attempt) || isEnded || response.toTag === undefined) return;
    const dialog = dialogOfResponse(response, response.cseqNumber);
    if (dialog === undefined) return;
    this.#hungUpEarly.add(attempt);
    this.#endDialog(stored, attempt, dialog);
  }

  /** Handles a response to one of the peer's own BYEs. Returns false for any other response. */
  byeResponse(message: SipMessage, branch: string): boolean {
    if (this.isEmpty || message.cseqMethod !== 'BYE') return false;
    const effects = this.#clients.handle(
      { kind: 'response', message, branch },
      this.#options.now(),
    );
    this.#apply(effects);
    return effects[0]?.kind !== 'unknown';
  }

  /** Confirms and ends the dialog of a 2xx that the sender of the INVITE will never see (RFC 3261 section 15). */
  hangUp(stored: StoredRequest, attempt: Attempt, response: SipMessage): void {
    const dialog = dialogOfResponse(response, response.cseqNumber);
    if (dialog === undefined) return;
    this.#senderFor(stored, attempt)(buildRequest(partsInDialog(stored, attempt, dialog, 'ACK')));
    const ended = this.#endedTags.get(attempt) ?? [];
    if (ended.includes(dialog.remoteTag) || ended.length >= forwardingLimits.forksMax) return;
    this.#endedTags.set(attempt, [...ended, dialog.remoteTag]);
    this.#options.counters.count('sip_transactions', 'late-answer');
    // A BYE in the early dialog may have used two CSeq numbers, because it is repeated after a challenge.
    const used = this.#hungUpEarly.has(attempt) ? 2 : 0;
    this.#endDialog(stored, attempt, { ...dialog, sequence: dialog.sequence + used });
  }

  #endDialog(stored: StoredRequest, attempt: Attempt, dialog: DialogState): void {
    const bye = partsInDialog(stored, attempt, dialog, 'BYE');
    this.#sendBye(bye, this.#senderFor(stored, attempt), (challenge) => {
      const destination = attempt.destination.answering?.(stored.request(), challenge);
      if (destination === undefined)
        return this.#options.counters.count('lost_calls', 'bye-rejected');
      const again = { ...bye, branch: `${bye.branch}a`, sequence: bye.sequence + 1 };
      this.#sendBye(again, this.#senderFor(stored, { destination }));
    });
  }

  #sendBye(bye: RequestParts, send: (bytes: Buffer) => void, challenged?: Challenged): void {
    const message = messageOf(buildRequest(bye));
    // The responses carry the branch of our Via on top, so the transaction is stored under that name.
    const via = message.header('via') ?? '';
    const parts = { ...bye, via, branch: branchOf(message) };
    const begun = this.#clients.begin(parts, this.#options.now());
    if (begun === undefined) return send(message.bytes);
    this.#senders.set(begun.transaction, send);
    if (challenged !== undefined) this.#challenged.set(begun.transaction, challenged);
    this.#apply(begun.effects);
  }

  wake(): void {
    this.dueAt = Infinity;
    this.#apply(this.#clients.handle({ kind: 'wake' }, this.#options.now()));
  }

  #clientOf(stored: StoredRequest, attempt: Attempt): ClientTransaction | undefined {
    if (this.has(attempt)) return this.#clientsByAttempt.get(attempt);
    const { message } = stored.request();
    const parts = partsOfInvite(message, stored.name + attempt.destination.id);
    const adopted = this.#clients.adopt(parts, attempt.state !== 'silent', this.#options.now());
    if (adopted === undefined) return undefined;
    this.#clientsByAttempt.set(attempt, adopted.transaction);
    const send = this.#senderFor(stored, attempt);
    // A CANCEL has no effect after the final response (RFC 3261 section 9.1), and another peer may be getting its 200.
    this.#senders.set(adopted.transaction, (bytes) => {
      if (!this.#completed.has(attempt) || messageOf(bytes).method !== 'CANCEL') send(bytes);
    });
    this.#apply(adopted.effects);
    return adopted.transaction;
  }

  #senderFor(
    stored: StoredRequest,
    attempt: Pick<Attempt, 'destination'>,
  ): (bytes: Buffer) => void {
    return (bytes) => attempt.destination.send({ ...stored.request(bytes), isOwn: true });
  }

  #apply(effects: readonly ClientEffect[]): void {
    for (const effect of effects) {
      if (effect.kind === 'send') this.#senders.get(effect.transaction)?.(effect.bytes);
      else if (effect.kind === 'wake') this.#wakeAt((this.dueAt = effect.at));
      else if (effect.kind === 'answered' && isChallenge(effect.message.status))
        this.#challenged.get(effect.transaction)?.(effect.message);
    }
  }
}

function partsInDialog(
  stored: StoredRequest,
  attempt: Attempt,
  dialog: DialogState,
  method: string,
): RequestParts {
  const invite = stored.request().message;
  // The proxies before this one have not seen the dialog, so their Record-Routes are left out.
  const routes = dialog.routes.slice(invite.headers('record-route').length);
  const { parts } = requestIn({ ...dialog, routes }, method);
  const request = `${parts.sequence} ${method}`;
  return {
    ...parts,
    sentBy: usableVia(invite).sentBy,
    branch: unwantedBranch + hash64(stored.name, attempt.destination.id, dialog.remoteTag, request),
  };
}

/** @param branch the name of the client transaction; the Via of the requests is that of the INVITE */
function partsOfInvite(invite: SipMessage, branch: string): RequestParts {
  return {
    method: 'INVITE',
    uri: invite.requestUri,
    via: invite.header('via') ?? '',
    sentBy: '',
    branch,
    from: invite.header('from') ?? '',
    to: invite.header('to') ?? '',
    callId: invite.header('call-id') ?? '',
    sequence: invite.cseqNumber,
    routes: invite.headers('route'),
  };
}
