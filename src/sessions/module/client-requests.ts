import type { KeyDigest } from '../../base/key-digest.ts';
import { shortDigest } from '../../protocol/ring/index.ts';
import {
  buildRequest,
  ClientTransactions,
  isChallenge,
  readUri,
  requestIn,
  type ClientEffect,
  type ClientTransaction,
  type Credentials,
  type DialogState,
  type RequestParts,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { sessionParameter } from '../../proxy/sip-proxy/module-flow.ts';
import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import { DigestClient } from './authentication/digest-client.ts';
import { applicationLimits } from './limits.ts';
import type { Subject } from './visit.ts';
import { withLongerInterval } from './supervision/session-timer.ts';

/** A request without the Via sent-by and branch, which identify its transaction and are added when it is sent. */
export type UnsentRequest = Omit<RequestParts, 'sentBy' | 'branch'>;

/** How the digest challenges to a request are answered. The requests in a call use the login of its INVITE. */
export interface Login {
  /** The credentials for any realm. By default, the module's `credentials` handler supplies them. */
  readonly credentials?: Credentials | undefined;
  /** The URI that the handler receives in place of the Request-URI, which in a dialog is the callee's Contact. */
  readonly uri?: string | undefined;
}

/** An outgoing request of the module, with the callbacks for its responses. */
export interface ClientRequest {
  /** The digest of the session's routing key. */
  readonly key: KeyDigest;
  readonly parts: UnsentRequest;
  /**
   * Returns the CSeq number for resending the request with credentials. The default is the previous number plus one.
   */
  readonly nextSequence?: () => number;
  readonly login?: Login | undefined;
  /** Called with the bytes of the request, and again for each attempt after a challenge or a 422. */
  readonly sending?: (bytes: Buffer) => void;
  /** Called for each provisional response. */
  readonly progress?: (response: SipMessage) => void;
  /**
   * Called once, with the final response.
   *
   * @param response undefined after a timeout, or if the limit on client transactions was reached
   * @param sent the request as it was last sent, including any credentials
   */
  readonly answered: (response: SipMessage | undefined, sent: UnsentRequest) => void;
  /** Called for each later 2xx to an INVITE, which is a retransmission or comes from another fork. */
  readonly further?: (response: SipMessage) => void;
}

export interface ClientRequestsOptions {
  /** Passes a request to the proxy for forwarding. */
  readonly send: (message: Buffer) => void;
  /** The sent-by host of the Via header. It only names the instance and is never resolved. */
  readonly sentBy: string;
  readonly credentialsOf: (realm: string, uri: string, subject: Subject) => Credentials | undefined;
  /** Called for a 2xx to an INVITE that matches no client transaction of this instance. */
  readonly unknown: (response: SipMessage) => void;
  /** Calls back once this instance has a session, which may have moved away. */
  readonly recall?: (key: KeyDigest, done: () => void) => void;
  readonly count: (reason: string) => void;
  /** Logs a warning of {@link ClientRequests.reportBye} at a limited rate. */
  readonly warn?: (summary: string, detail: string) => void;
  readonly now: () => number;
  readonly schedule: Clock['schedule'];
  /** Returns 64 random bits as a SIP token. */
  readonly newToken: () => string;
}

/** A request that awaits its final response. It spans several transactions if a server challenges it. */
interface PendingRequest {
  readonly request: ClientRequest;
  parts: UnsentRequest;
  /** The client transaction in which the request was last sent. Resending it with credentials starts a new one. */
  transaction: ClientTransaction | undefined;
  /** The state of digest authentication; undefined until the first challenge. */
  digest?: DigestClient;
  /** The number of times that the request has been sent again in a new transaction. */
  retries: number;
  isCancelled: boolean;
}

/** Ends the branch of a re-INVITE, because nothing else tells its 2xx from that of a new call. */
const reInviteMark = '-re';

function markOf({ parts, nextSequence }: ClientRequest): string {
  return parts.method === 'INVITE' && nextSequence !== undefined ? reInviteMark : '';
}

export function isResponseToReInvite({ topVia }: SipMessage): boolean {
  return topVia?.branch?.endsWith(reInviteMark) === true;
}

/** Sends the module's requests through client transactions and responds to digest challenges. */
export class ClientRequests {
  readonly #options: ClientRequestsOptions;
  readonly #transactions = new ClientTransactions();
  readonly #pendingRequests = new Map<ClientTransaction, PendingRequest>();
  /** The listeners for later 2xx responses, which can arrive for as long as the transaction exists. */
  readonly #further = new WeakMap<ClientTransaction, (response: SipMessage) => void>();
  readonly #timer: Timer;
  #isStopped = false;

  constructor(options: ClientRequestsOptions) {
    this.#options = options;
    this.#timer = new Timer(options, () =>
      this.#run(this.#transactions.handle({ kind: 'wake' }, options.now())),
    );
  }

  /** Sends a request and returns a function that cancels it. Only an INVITE can be cancelled (RFC 3261 section 9). */
  send(request: ClientRequest): (cancelHeaders?: UnsentRequest['headers']) => void {
    const { parts } = request;
    const pending: PendingRequest = {
      request,
      parts,
      transaction: undefined,
      retries: 0,
      isCancelled: false,
    };
    this.#begin(pending);
    return (headers) => {
      const { transaction } = pending;
      pending.isCancelled = true;
      if (transaction === undefined || this.#isStopped) return;
      this.#run(
        this.#transactions.handle({ kind: 'cancel', transaction, headers }, this.#options.now()),
      );
    };
  }

  /**
   * Sends the ACK to a 2xx, which has no transaction. Returns the bytes to {@link repeat} if the 2xx is retransmitted.
   */
  sendOnce(parts: UnsentRequest, key: KeyDigest): Buffer {
    const bytes = buildRequest(this.#withTransactionId(parts, key));
    this.repeat(bytes);
    return bytes;
  }

  /** Sends BYE in a dialog that is not stored. */
  hangUp(
    key: KeyDigest,
    { dialog, login }: { dialog: DialogState; login?: Login | undefined },
  ): void {
    const { parts } = requestIn(dialog, 'BYE');
    this.send({ key, parts, login, answered: (response) => this.reportBye(dialog, response) });
  }

  /** Counts and logs the final result of a BYE if the remote party may still have the call. */
  reportBye({ callId, target }: DialogState, response: SipMessage | undefined): void {
    const { status = 408 } = response ?? {};
    if (status < 300 || status === 481 || this.#isStopped) return;
    const result = response === undefined ? 'no response' : status;
    const remedy = isChallenge(status)
      ? 'pass valid credentials to call() or connect(), or return them from the credentials handler'
      : 'check whether that party has ended the call';
    this.#options.count('bye-failed');
    this.#options.warn?.(
      `the BYE of call ${callId} to ${readUri(target)?.hostPort} got ${result}, so the call may still be up there`,
      remedy,
    );
  }

  repeat(bytes: Buffer): void {
    if (!this.#isStopped) this.#options.send(bytes);
  }

  /**
   * Adds a new branch and the session's key digest to the Via. The digest lets the peer route the response to the
   * session, even after a failover.
   */
  #withTransactionId(parts: UnsentRequest, key: KeyDigest, mark = ''): RequestParts {
    const { sentBy, newToken } = this.#options;
    return {
      ...parts,
      sentBy: `${sentBy};${sessionParameter}=${shortDigest(key)}`,
      branch: `z9hG4bK${newToken()}${mark}`,
    };
  }

  /** Handles a response to a request of this instance, or to a request of a failed instance. */
  receive(message: SipMessage): void {
    if (this.#isStopped) return;
    this.#run(this.#transactions.handle({ kind: 'response', message }, this.#options.now()));
  }

  /** Ends a transaction with a response that the peer has made up. A callee could take its ACK for that of a 2xx, so none is sent. */
  endWith(message: SipMessage): void {
    if (this.#isStopped) return;
    const effects = this.#transactions.handle({ kind: 'response', message }, this.#options.now());
    this.#run(effects.filter(({ kind }) => kind !== 'send'));
  }

  /** Lists the requests that await their final response, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const pending of this.#pendingRequests.values()) yield [pending.request.key, pending];
  }

  /** Stops all timers. Later responses are ignored. */
  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
  }

  #begin(pending: PendingRequest): void {
    const { count, now } = this.#options;
    const begun = this.#isStopped
      ? undefined
      : this.#transactions.begin(
          this.#withTransactionId(pending.parts, pending.request.key, markOf(pending.request)),
          now(),
        );
    if (begun === undefined) {
      count('client-transaction-limit');
      this.#answer(pending, undefined);
      return;
    }
    pending.transaction = begun.transaction;
    this.#pendingRequests.set(begun.transaction, pending);
    const [first] = begun.effects;
    if (first?.kind === 'send') pending.request.sending?.(first.bytes);
    this.#run(begun.effects);
  }

  #run(effects: readonly ClientEffect[]): void {
    for (const effect of effects) this.#perform(effect);
  }

  #perform(effect: ClientEffect): void {
    switch (effect.kind) {
      case 'send':
        this.#options.send(effect.bytes);
        break;
      case 'answered':
        this.#received(effect.transaction, effect.message);
        break;
      case 'expired':
        this.#answer(this.#pendingRequests.get(effect.transaction), undefined);
        break;
      case 'unknown': {
        const { status, cseqMethod } = effect.message;
        if (cseqMethod === 'INVITE' && status >= 200 && status < 300) {
          this.#options.unknown(effect.message);
        } else this.#options.count('response-unknown');
        break;
      }
      case 'wake':
        this.#timer.noLaterThan(effect.at);
        break;
    }
  }

  /** A ringing call stays here when its session moves, and only the primary can store its dialog once it is answered. */
  #received(transaction: ClientTransaction, response: SipMessage): void {
    const pending = this.#pendingRequests.get(transaction);
    // Only an in-dialog request has `nextSequence`.
    const isNewCall = pending?.isCancelled === false && pending.request.nextSequence === undefined;
    const isAnswer =
      response.cseqMethod === 'INVITE' && response.status >= 200 && response.status < 300;
    const { recall } = this.#options;
    if (!isAnswer || !isNewCall || recall === undefined) this.#answered(transaction, response);
    else recall(pending.request.key, () => this.#answered(transaction, response));
  }

  #answered(transaction: ClientTransaction, response: SipMessage): void {
    const pending = this.#pendingRequests.get(transaction);
    const { status } = response;
    if (pending === undefined) this.#further.get(transaction)?.(response);
    else if (status < 200) pending.request.progress?.(response);
    else if (!this.#retry(pending, response)) this.#answer(pending, response);
  }

  #answer(pending: PendingRequest | undefined, response: SipMessage | undefined): void {
    if (pending === undefined) return;
    const { request, parts, transaction } = pending;
    if (transaction !== undefined) {
      this.#pendingRequests.delete(transaction);
      if (request.further !== undefined) this.#further.set(transaction, request.further);
    }
    request.answered(response, parts);
  }

  /**
   * Resends a request with credentials (RFC 3261 section 22) or with a longer session interval (RFC 4028 section 7.3).
   * Returns false if the response is final for the module.
   */
  #retry(pending: PendingRequest, response: SipMessage): boolean {
    const { request, parts, transaction } = pending;
    // The CANCEL has ended with its transaction, so a new INVITE would ring with nobody to cancel it.
    const headers = pending.isCancelled ? undefined : this.#correctedHeaders(pending, response);
    if (headers === undefined) return false;
    if (++pending.retries > applicationLimits.retriesMax) {
      this.#options.count('retry-limit');
      return false;
    }
    if (transaction !== undefined) this.#pendingRequests.delete(transaction);
    pending.parts = {
      ...parts,
      sequence: request.nextSequence?.() ?? parts.sequence + 1,
      headers: pending.digest?.authorize({ ...parts, headers }) ?? headers,
    };
    this.#begin(pending);
    return true;
  }

  /** Returns the headers for another attempt, before credentials are added, or undefined if none can succeed. */
  #correctedHeaders(pending: PendingRequest, response: SipMessage): UnsentRequest['headers'] {
    const { request, parts } = pending;
    const { headers = [] } = parts;
    const { credentialsOf, newToken } = this.#options;
    if (response.status === 422) return withLongerInterval(headers, response);
    if (response.status !== 401 && response.status !== 407) return undefined;
    const subject = { callId: response.callId, session: { key: request.key } };
    pending.digest ??= new DigestClient(
      (realm) =>
        request.login?.credentials ??
        credentialsOf(realm, request.login?.uri ?? parts.uri, subject),
      newToken,
    );
    return pending.digest.challenged(response, parts) ? headers : undefined;
  }
}
