import type { Counters } from '../../base/counters.ts';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import {
  parseSipMessage,
  ServerTransactions,
  type ResponseParts,
  type ServerTransaction,
  type SipMessage,
  type TransactionEffect,
} from '../../protocol/sip/index.ts';
import { checkFields, responseFields } from './messages/content.ts';
import type { DialogRequests } from './dialogs/dialog-requests.ts';
import type { DigestAuthenticator } from './authentication/digest-authenticator.ts';
import type { EmbeddedCalls } from './embedded-calls.ts';
import { UnknownDialogError, UnknownDialogs } from './dialogs/unknown-dialogs.ts';
import type { RunningRequests } from '../replication/running-requests.ts';
import { InstanceFullError } from '../replication/store.ts';
import { SessionStoreError } from '../store/store-error.ts';
import type { Visit } from './visit.ts';
import type { Gates } from './gates.ts';
import type { SessionLabel } from './session-entries.ts';
import { failureResponses, IncomingRequest, instanceFull } from './incoming-request.ts';
import { applicationLimits } from './limits.ts';
import type { ModuleErrorLog } from './module-error-log.ts';
import { own } from '../../base/own-text.ts';
import type { EmbeddedApplication } from './interface.ts';
import type { ClosedFlows } from './supervision/call-supervisor.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';

export interface EmbeddedSipOptions {
  readonly application: EmbeddedApplication;
  readonly outlet: {
    sipResponse(message: Buffer): void;
    readonly running?: Pick<RunningRequests, 'interruptedAt' | 'ended'> | undefined;
  };
  /** Handles requests in stored dialogs before they reach the module. */
  readonly dialogs: DialogRequests;
  readonly authenticator: DigestAuthenticator;
  readonly calls: Pick<EmbeddedCalls, 'dialogs' | 'early' | 'supervisor'>;
  readonly gates: Gates;
  readonly keys: () => KeyDeriver;
  readonly counters: Counters;
  readonly warn: (message: string, visit: Visit | undefined) => void;
  readonly errors: ModuleErrorLog;
  readonly now: () => number;
  readonly schedule: Clock['schedule'];
  readonly newTag: () => string;
}

/**
 * Runs a module's SIP handler behind server transactions (RFC 3261 section 17.2), which absorb retransmitted requests
 * and retransmit responses. If the handler throws, the request gets 500.
 */
export class EmbeddedSip {
  readonly #options: EmbeddedSipOptions;
  readonly #transactions: ServerTransactions;
  /** The requests that have no final response yet. The limit on transactions bounds this map. */
  readonly #unanswered = new Map<ServerTransaction, IncomingRequest>();
  /**
   * The dialog id of each answered INVITE, so that the call can be hung up if no ACK arrives. The request itself is
   * released.
   */
  readonly #dialogs = new WeakMap<ServerTransaction, string>();
  readonly #unknownDialogs: UnknownDialogs;
  readonly #timer: Timer;
  #isStopped = false;

  constructor(options: EmbeddedSipOptions) {
    this.#options = options;
    const { newTag, application } = options;
    this.#unknownDialogs = new UnknownDialogs(options.keys, options.counters);
    const headers = application.sipHeaders ?? [];
    checkFields(headers, responseFields);
    this.#transactions = new ServerTransactions({ newTag, headers, isBehindPeers: true });
    this.#timer = new Timer(options, () =>
      this.#run(this.#transactions.handle({ kind: 'wake' }, options.now())),
    );
  }

  /**
   * Handles one request. Bytes that are not a valid request are counted and dropped.
   * @param key the digest of the request's routing key
   */
  deliver(bytes: Buffer, key: KeyDigest, label?: SessionLabel): void {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok || !parsed.message.isRequest) {
      this.#count(parsed.ok ? 'not-a-request' : parsed.fault);
      return;
    }
    const { message } = parsed;
    this.#run(
      this.#transactions.handle({ kind: 'request', message }, this.#options.now()),
      key,
      label,
    );
  }

  hasTransaction(request: Buffer): boolean {
    const parsed = parseSipMessage(request);
    return parsed.ok && this.#transactions.has(parsed.message);
  }

  /** Lists the requests that have no final response yet, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const request of this.#unanswered.values()) yield [request.key, request];
  }

  /** Lists the session keys of those requests that ring, or of the others. */
  *keys(areRinging: boolean): Generator<KeyDigest> {
    for (const { key, isRinging } of this.#unanswered.values())
      if (isRinging === areRinging) yield key;
  }

  /** Ends an INVITE that another peer has rejected while it took this process for dead. */
  rejectedByPeer({ callId, cseqNumber, fromTag }: SipMessage): void {
    for (const [transaction, request] of this.#unanswered) {
      const { message } = request;
      if (
        message.callId !== callId ||
        message.fromTag !== fromTag ||
        message.cseqNumber !== cseqNumber
      )
        continue;
      if (!request.isOpen) continue;
      const listeners = request.cancel();
      request.abandon();
      this.#options.calls.early.forget(request);
      this.#run(this.#transactions.handle({ kind: 'forget', transaction }, this.#options.now()));
      for (const listener of listeners) this.#guard(request, listener);
    }
  }

  /** Ends the ringing calls of callers that have closed their page. No response could reach them on another connection. */
  pagesClosed(flows: ClosedFlows): void {
    for (const request of this.#unanswered.values()) {
      const isNewCall = request.method === 'INVITE' && request.toTag === undefined;
      if (!isNewCall || !request.isOpen || !flows.hasRoute(request.headers('Record-Route')[0]))
        continue;
      this.#count('page-closed');
      this.#abort(request, 487);
    }
  }

  /** Stops all timers. Later responses from the module are ignored. */
  stop(): void {
    this.#isStopped = true;
    this.#timer.stop();
    for (const request of this.#unanswered.values()) {
      request.abandon();
    }
    this.#unanswered.clear();
  }

  #run(effects: readonly TransactionEffect[], key = noDigest, label?: SessionLabel): void {
    for (const effect of effects) {
      this.#perform(effect, key, label);
    }
  }

  #perform(effect: TransactionEffect, key: KeyDigest, label: SessionLabel | undefined): void {
    switch (effect.kind) {
      case 'send':
        this.#options.outlet.sipResponse(effect.bytes);
        break;
      case 'deliver':
        this.#deliver(effect.message, effect.transaction, this.#options.gates.visit(key, label));
        break;
      case 'cancelled':
        this.#cancel(effect.transaction, effect.cancel);
        break;
      case 'expired':
        this.#expire(effect.transaction);
        break;
      case 'terminated':
        this.#unanswered.delete(effect.transaction);
        if (!effect.isAcknowledged) this.#unacknowledged(effect.transaction);
        break;
      case 'evicted':
        this.#count('transaction-evicted');
        break;
      case 'copy-forgotten':
        this.#count('ringing-copy-limit');
        break;
      case 'wake':
        this.#timer.noLaterThan(effect.at);
        break;
      case 'withheld':
        this.#count(effect.reason);
        break;
    }
  }

  #deliver(message: SipMessage, transaction: ServerTransaction | undefined, visit: Visit): void {
    const { application, dialogs, gates, outlet } = this.#options;
    // A timer keeps the visit, and must not keep the whole message with it.
    visit.subject = { callId: own(message.callId) };
    const finished = (): void => outlet.running?.ended(message);
    const request: IncomingRequest = new IncomingRequest({
      message,
      visit,
      gates,
      toTag: () => transaction?.toTag ?? '',
      send: (response) => this.#send(request, transaction, response),
      finished,
      ownHeaders: application.sipHeaders ?? [],
      actions: dialogs,
      authenticator: this.#options.authenticator,
      keys: this.#options.keys,
    });
    if (transaction !== undefined) this.#unanswered.set(transaction, request);
    const disposition = gates.run(visit, () => dialogs.take(request));
    if (disposition === 'late' && transaction !== undefined) this.#forget(transaction);
    if (disposition === 'bridged') {
      const intercept = (): unknown => application.intercept?.(request);
      return this.#handle(request, intercept, () => {
        finished();
        dialogs.relay(request);
      });
    }
    if (disposition !== 'for-module') return request.handled();
    if (request.isDialogUnknown) gates.move(visit, ...this.#unknownDialogs.sessionOf(request));
    const rejection = this.#rejectionOf(request);
    if (rejection !== undefined) {
      this.#answerForModule(request, rejection);
      return request.handled();
    }
    this.#handle(
      request,
      () => application.sip?.(request),
      () => {
        if (request.isDialogUnknown && request.isOpen) this.#rejectLater(request);
      },
    );
  }

  #rejectionOf({ spelling }: IncomingRequest): ResponseParts | undefined {
    if (this.#options.application.sip === undefined)
      return { status: 405, headers: [['Allow', '']] };
    return spelling.isMisread ? { status: 400, reason: 'Two Routing Keys' } : undefined;
  }

  /** Runs a handler once its session is loaded, unless the request has been cancelled by then. */
  #handle(request: IncomingRequest, handler: () => unknown, done: () => void): void {
    const failed = this.#options.outlet.running?.interruptedAt(request.message);
    this.#options.gates.whenLoaded(request.visit, () => {
      if (this.#isStopped || request.isCancelled) return request.handled();
      if (failed !== undefined) return this.#rejectInterrupted(request, failed);
      this.#guard(request, handler, (hasFailed) => {
        request.handled();
        if (!hasFailed) done();
      });
    });
  }

  /**
   * Rejects a request that may have stopped another process. That process may only be paused. If its handler of an INVITE uses
   * a stored value, the receipt keeps it from answering later.
   */
  #rejectInterrupted(request: IncomingRequest, instance: string): void {
    const { method, visit } = request;
    this.#count('interrupted');
    this.#options.warn(
      `rejected a retransmitted ${method} with 500, because it was running at ${instance} when that peer failed; read the log of that peer`,
      visit,
    );
    if (visit.copy?.isLoaded === true) visit.addReceipt?.();
    request.respond({ status: 500, reason: 'Request Interrupted' });
    request.handled();
  }

  /** Responds with 481, unless a module that keeps its dialogs in a database responds from a callback first. */
  #rejectLater(request: IncomingRequest): void {
    const { schedule, now } = this.#options;
    if (!this.#unknownDialogs.isResponseDue) return;
    schedule(now() + applicationLimits.unknownDialogMs, () =>
      this.#answerForModule(request, { status: 481 }),
    );
  }

  /** Runs module code. If it throws or its promise rejects, the request gets 500. */
  #guard(request: IncomingRequest, call: () => unknown, done?: (hasFailed: boolean) => void): void {
    const failed = (error: unknown): void => {
      this.#fail(request, error);
      done?.(true);
    };
    this.#options.gates.run(request.visit, () => {
      try {
        const result = call();
        if (result instanceof Promise) result.then(() => done?.(false), failed);
        else done?.(false);
      } catch (error) {
        failed(error);
      }
    });
  }

  #fail(request: IncomingRequest, error: unknown): void {
    if (error instanceof UnknownDialogError) return;
    if (error instanceof InstanceFullError) return this.#answerForModule(request, instanceFull);
    if (error instanceof SessionStoreError && !request.hasSucceeded)
      return this.#answerForModule(request, failureResponses[error.reason]);
    // A call that began during an outage must not go on without the values and the time limit that its handler sets.
    if (
      error instanceof SessionStoreError &&
      error.reason === 'down' &&
      request.toTag === undefined
    )
      this.#options.dialogs.abort(request);
    this.#count('handler-error');
    this.#options.errors.report(`the application failed on ${request.method}`, error);
    this.#answerForModule(request, { status: 500 });
  }

  /** Responds on the module's behalf unless the module already has. Later responses from the module are ignored. */
  #answerForModule(request: IncomingRequest, response: ResponseParts): void {
    if (request.answer(response)) request.abandon();
  }

  /** Adds what the extensions need to a response: the session timer to a 2xx, and reliability to a provisional one. */
  #send(
    request: IncomingRequest,
    transaction: ServerTransaction | undefined,
    fromModule: ResponseParts,
  ): void {
    const { dialogs, early, supervisor } = this.#options.calls;
    if (this.#isStopped) return;
    const checked = this.#unknownDialogs.check(request, fromModule);
    const dialog = request.dialog && dialogs.find(noDigest, request.dialog.id);
    const response =
      dialog === undefined ? checked : supervisor.answer(dialog, request.message, checked);
    if (request.method !== 'INVITE') return this.#respond(transaction, response);
    if (request.toTag !== undefined) {
      const isAccepted = response.status >= 200 && response.status < 300;
      if (dialog && isAccepted) dialog.reinviteAwaitingAck = request.message.cseqNumber;
      return this.#respond(transaction, response);
    }
    early.respond(request, response, {
      send: (each) => this.#respond(transaction, each),
      abort: (status) => this.#abort(request, status),
    });
  }

  /** Rejects an INVITE, and lets the module and `connect` clean up as after a CANCEL. */
  #abort(request: IncomingRequest, status: number): void {
    const listeners = request.cancel();
    this.#answerForModule(request, { status });
    for (const listener of listeners) this.#guard(request, listener);
  }

  #respond(transaction: ServerTransaction | undefined, response: ResponseParts): void {
    if (transaction === undefined || this.#isStopped) return;
    const now = this.#options.now();
    const effects = this.#transactions.handle({ kind: 'respond', transaction, response }, now);
    if (response.status >= 200) {
      const { method, dialog } = this.#unanswered.get(transaction) ?? {};
      if (method === 'INVITE' && dialog !== undefined) this.#dialogs.set(transaction, dialog.id);
      this.#unanswered.delete(transaction);
    }
    this.#run(effects);
  }

  #cancel(transaction: ServerTransaction, cancel: SipMessage): void {
    const request = this.#unanswered.get(transaction);
    if (request === undefined) return;
    this.#options.calls.early.release(request);
    if (!request.hasCancelListener) {
      this.#answerForModule(request, { status: 487 });
    }
    // Each CANCEL listener is guarded separately, so that an error in one does not skip the others. One of them may be
    // the peer's own listener, which cancels the outgoing call that `connect` placed.
    for (const listener of request.cancel(cancel)) this.#guard(request, listener);
  }

  #expire(transaction: ServerTransaction): void {
    const request = this.#unanswered.get(transaction);
    this.#unanswered.delete(transaction);
    this.#count('answer-missing');
    request?.abandon();
    if (request !== undefined) this.#options.calls.early.forget(request);
    this.#options.warn(
      `the application sent no final response to ${request?.method ?? 'a request'}`,
      request?.visit,
    );
  }

  #forget(transaction: ServerTransaction): void {
    this.#count('late-copy');
    this.#unanswered.delete(transaction);
    this.#run(this.#transactions.handle({ kind: 'forget', transaction }, this.#options.now()));
  }

  #unacknowledged(transaction: ServerTransaction): void {
    this.#count('ack-missing');
    const dialog = this.#dialogs.get(transaction);
    if (dialog !== undefined) this.#options.dialogs.unacknowledged(dialog);
  }

  #count(reason: string): void {
    this.#options.counters.count('application_sip', reason);
  }
}
