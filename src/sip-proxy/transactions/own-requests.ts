import {
  buildRequest,
  ClientTransactions,
  dialogOfResponse,
  hash64,
  isChallenge,
  requestIn,
  type ClientEffect,
  type ClientTransaction,
  type RequestParts,
  type SipMessage,
} from '../../sip/index.ts';
import { forwardingLimits } from '../limits.ts';
import type { PipelineOptions } from '../ports.ts';
import { branchOf, unwantedBranch } from '../rewrite/branch.ts';
import { usableVia } from '../flows/client-address.ts';
import { messageOf, type Attempt, type Transaction } from './transaction.ts';

type Challenged = (challenge: SipMessage) => void;

/**
 * Sends the requests that a proxy originates itself: the ACK of a failure response, the CANCEL of an attempt that is no
 * longer wanted, and the ACK and BYE of an unwanted 2xx (RFC 3261 sections 16.7 and 16.10).
 *
 * Each request is built as the sender of the INVITE would have built it, and is then rewritten like the INVITE. It
 * therefore gets the same Via and Route.
 */
export class OwnRequests {
  readonly #options: PipelineOptions;
  readonly #clients = new ClientTransactions({ transactionsMax: forwardingLimits.transactionsMax });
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

  /** Cancels an attempt as soon as it has had a provisional response (RFC 3261 section 9.1). */
  cancel(transaction: Transaction, attempt: Attempt): void {
    const client = this.#clientOf(transaction, attempt);
    if (client === undefined) return;
    attempt.isCancelled = true;
    this.#apply(this.#clients.handle({ kind: 'cancel', transaction: client }, this.#options.now()));
  }

  /** Handles a response to an attempt's INVITE or CANCEL. A failure response to the INVITE is acknowledged. */
  response(transaction: Transaction, attempt: Attempt, message: SipMessage): void {
    const branch = this.#clientOf(transaction, attempt)?.branch;
    if (branch === undefined) return;
    this.#apply(this.#clients.handle({ kind: 'response', message, branch }, this.#options.now()));
  }

  /** Handles a response to a BYE of {@link hangUp}. Returns false for any other response. */
  byeResponse(message: SipMessage, branch: string): boolean {
    const effects = this.#clients.handle(
      { kind: 'response', message, branch },
      this.#options.now(),
    );
    this.#apply(effects);
    return effects[0]?.kind !== 'unknown';
  }

  /** Confirms and ends the dialog of a 2xx that the sender of the INVITE will never see (RFC 3261 section 15). */
  hangUp(transaction: Transaction, attempt: Attempt, response: SipMessage): void {
    const dialog = dialogOfResponse(response, response.cseqNumber);
    if (dialog === undefined) return;
    const invite = transaction.request(this.#options).message;
    const { sentBy } = usableVia(invite);
    // The proxies before this one have not seen the dialog, so their Record-Routes are left out.
    const routes = dialog.routes.slice(invite.headers('record-route').length);
    const partsOf = (method: string): RequestParts => ({
      ...requestIn({ ...dialog, routes }, method).parts,
      sentBy,
      branch:
        unwantedBranch + hash64(transaction.name, attempt.destination.id, dialog.remoteTag, method),
    });
    const send = this.#senderFor(transaction, attempt);
    send(buildRequest(partsOf('ACK')));
    const ended = (attempt.endedTags ??= []);
    if (ended.includes(dialog.remoteTag) || ended.length >= forwardingLimits.forksMax) return;
    ended.push(dialog.remoteTag);
    this.#options.counters.count('sip_transactions', 'late-answer');
    const bye = partsOf('BYE');
    this.#sendBye(bye, send, (challenge) => {
      const destination = attempt.destination.answering?.(
        transaction.request(this.#options),
        challenge,
      );
      if (destination === undefined)
        return this.#options.counters.count('lost_calls', 'bye-rejected');
      const again = { ...bye, branch: `${bye.branch}a`, sequence: bye.sequence + 1 };
      this.#sendBye(again, this.#senderFor(transaction, { destination }));
    });
  }

  #sendBye(bye: RequestParts, send: (bytes: Buffer) => void, challenged?: Challenged): void {
    const message = messageOf(buildRequest(bye));
    // The responses carry the branch of our Via on top, so the transaction is stored under that name.
    const via = message.header('via') ?? '';
    const parts = { ...bye, via, branch: branchOf(message, usableVia(message)) };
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

  #clientOf(transaction: Transaction, attempt: Attempt): ClientTransaction | undefined {
    if (attempt.client !== undefined) return attempt.client;
    const { message } = transaction.request(this.#options);
    const parts = partsOfInvite(message, transaction.name + attempt.destination.id);
    const adopted = this.#clients.adopt(parts, attempt.hasResponded, this.#options.now());
    if (adopted === undefined) return undefined;
    attempt.client = adopted.transaction;
    this.#senders.set(adopted.transaction, this.#senderFor(transaction, attempt));
    this.#apply(adopted.effects);
    return attempt.client;
  }

  #senderFor(
    transaction: Transaction,
    attempt: Pick<Attempt, 'destination'>,
  ): (bytes: Buffer) => void {
    return (bytes) =>
      attempt.destination.send({ ...transaction.request(this.#options, bytes), isOwn: true });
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
