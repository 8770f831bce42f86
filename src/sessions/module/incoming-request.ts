import type { KeyDigest } from '../../base/key-digest.ts';
import {
  isToken,
  parseUri,
  type ResponseParts,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { checkedBody, checkFields, responseFields, type Field } from './messages/content.ts';
import type { DigestAuthenticator } from './authentication/digest-authenticator.ts';
import type {
  Address,
  Authentication,
  SipSource,
  BridgedCall,
  CallAnswer,
  Content,
  Dialog,
  EmbeddedSipRequest,
  EmbeddedSipResponse,
  Session,
} from './interface.ts';
import { addressesIn, soleAddress, uriAddress } from './messages/parsed-address.ts';
import { KeySpelling } from './messages/key-spelling.ts';
import type { KeyDeriver } from '../../cluster/routing/routing-key.ts';
import type { Ending } from './dialogs/ending.ts';
import type { Outcome } from '../store/round.ts';
import type { Gate, Gates } from './gates.ts';
import type { Failure, Visit } from './visit.ts';
import { readSource } from '../../proxy/sip-proxy/rewrite/source-parameter.ts';

/** The operations on sessions and dialogs that an {@link IncomingRequest} delegates to the user agent. */
export interface RequestActions {
  /** Keeps the module's next requests behind a response, until the returned function is called. */
  holdRequests(): () => void;
  session(request: IncomingRequest): Session;
  accept(request: IncomingRequest, answer: Content): Dialog;
  connect(request: IncomingRequest, call: BridgedCall): Promise<CallAnswer>;
  /** Returns a response to an in-dialog request as it must be sent in that dialog. */
  inDialog(request: IncomingRequest, response: ResponseParts): ResponseParts;
  /** Called before the module's 2xx to a REGISTER is sent. */
  registered(request: IncomingRequest, response: ResponseParts): void;
}

export interface IncomingRequestParts {
  readonly message: SipMessage;
  readonly visit: Visit;
  readonly gates: Gates;
  /** Returns the To tag for responses, unless the module supplies its own. */
  readonly toTag: () => string;
  readonly send: (response: ResponseParts) => void;
  /** Called when the final response has left and the handler has ended. */
  readonly finished: () => void;
  /** The headers to add to responses that the peer generates. */
  readonly ownHeaders: readonly Field[];
  readonly actions: RequestActions;
  readonly authenticator: DigestAuthenticator;
  readonly keys: () => KeyDeriver;
}

/**
 * The responses to a request whose values could not be read or kept. The handler has run, and a proxy would repeat the
 * request after 503 (RFC 3261 section 21.5.4).
 */
export const failureResponses: Readonly<Record<Failure, ResponseParts>> = {
  conflict: { status: 500, reason: 'Session Moved', headers: [['Retry-After', '1']] },
  down: { status: 500, reason: 'Session Store Unavailable', headers: [['Retry-After', '5']] },
};

/** The response to a request whose dialog or values find no room. */
export const instanceFull: ResponseParts = { status: 503, headers: [['Retry-After', '5']] };

const noBody = Buffer.alloc(0);

/** The implementation of {@link EmbeddedSipRequest}. It tracks whether the request has been answered or cancelled. */
export class IncomingRequest implements EmbeddedSipRequest {
  readonly message: SipMessage;
  readonly visit: Visit;
  readonly spelling: KeySpelling;
  /** The stored dialog that the request belongs to. */
  dialog: Dialog | undefined;
  /** The CANCEL that arrived for this request. */
  cancellation: SipMessage | undefined;
  /** True if the request has a To tag but belongs to no dialog that the peer knows. */
  isDialogUnknown = false;
  /** Whether `authenticate` has verified the user in From. */
  isFromAuthenticated = false;
  /** Whether a 2xx has been sent, so that the client can no longer be told of a failure. */
  hasSucceeded = false;
  /** Whether the final response has a body from the module, and not from the peer or from another leg. */
  hasModuleBody = false;
  /** Called when the request gets its final response or is abandoned. */
  closed: (() => void) | undefined;
  readonly #parts: IncomingRequestParts;
  #cancelListeners: (() => void)[] = [];
  #state: 'open' | 'answered' | 'abandoned' = 'open';
  /** The number of outgoing calls from `connect` that are still ringing. */
  #connecting = 0;
  #isHandled = false;
  /** Whether a final response has been sent, or will never be. */
  #isClosed = false;
  /** Whether the module has called `accept`, whose 2xx may still wait for the replica. */
  #isAccepted = false;
  /** The failure response of the last outgoing call that `connect` placed for this request. */
  #rejection: ResponseParts | undefined;

  constructor(parts: IncomingRequestParts) {
    this.#parts = parts;
    this.message = parts.message;
    this.visit = parts.visit;
    this.spelling = new KeySpelling(this, parts.keys);
    this.visit.hasClient = parts.message.method !== 'ACK';
    this.visit.awaitsAnswer = parts.message.method === 'INVITE';
  }

  get key(): KeyDigest {
    return this.visit.key;
  }

  get method(): string {
    return this.message.method;
  }

  get requestUri(): string {
    return this.message.requestUri;
  }

  get user(): string {
    return this.spelling.of('request-uri', parseUri(this.message.requestUri)?.user ?? '');
  }

  get target(): Address {
    return this.spelling.ofAddress('request-uri', uriAddress(this.message.requestUri));
  }

  get from(): Address {
    return this.spelling.ofAddress('header from', soleAddress(this.message.header('From')));
  }

  get to(): Address {
    return this.spelling.ofAddress('header to', soleAddress(this.message.header('To')));
  }

  get source(): SipSource | undefined {
    return readSource(this.message);
  }

  get callId(): string {
    return this.message.callId;
  }

  get fromTag(): string {
    return this.message.fromTag ?? '';
  }

  get toTag(): string | undefined {
    return this.message.toTag;
  }

  get body(): Uint8Array {
    return this.message.body;
  }

  get session(): Session {
    return this.#parts.actions.session(this);
  }

  /** The To tag for responses to this request. */
  get ownTag(): string {
    return this.message.toTag ?? this.#parts.toTag();
  }

  /** True if a response can still be sent. */
  get isOpen(): boolean {
    return this.#state === 'open' && this.method !== 'ACK';
  }

  /** Whether the request waits for a person to answer, and not for its handler. */
  get isRinging(): boolean {
    return this.visit.hasRung;
  }

  /** The end of a call whose 2xx was not sent. A CANCEL has arrived during its replication, or its write was lost. */
  get unansweredEnding(): Ending {
    return this.visit.loss !== undefined
      ? { by: 'peer', cause: 'failed' }
      : { by: 'caller', cause: 'hangup' };
  }

  get isCancelled(): boolean {
    return this.cancellation !== undefined;
  }

  get hasCancelListener(): boolean {
    return this.#cancelListeners.length > 0;
  }

  header(name: string): string | undefined {
    const value = this.message.header(name);
    return value && this.spelling.ofHeader(name, value);
  }

  headers(name: string): readonly string[] {
    return this.message.headers(name).map((value) => this.spelling.ofHeader(name, value));
  }

  addresses(name: string): readonly Address[] {
    const item = `header ${name.toLowerCase()}` as const;
    return addressesIn(this.message.headers(name)).map((it) => this.spelling.ofAddress(item, it));
  }

  async authenticate(settings: Authentication): Promise<string | undefined> {
    const { authenticator } = this.#parts;
    const verdict = await authenticator.verify(this.message, this.source?.address ?? '', settings);
    if ('challenges' in verdict) {
      this.answer({ status: 401, headers: verdict.challenges });
      return undefined;
    }
    this.isFromAuthenticated = verdict.user === soleAddress(this.message.header('From')).user;
    return this.isOpen ? verdict.user : undefined;
  }

  accept(answer: Content = {}): Dialog {
    const dialog = this.#parts.actions.accept(this, answer);
    this.#isAccepted = true;
    return dialog;
  }

  async connect(call: BridgedCall): Promise<CallAnswer> {
    return this.#parts.actions.connect(this, call);
  }

  respond(response: EmbeddedSipResponse): void {
    this.checkOpen();
    const parts = checkedParts(response);
    const isRegistered = this.method === 'REGISTER' && parts.status >= 200 && parts.status < 300;
    if (isRegistered) this.#parts.actions.registered(this, parts);
    if (this.#state !== 'open') return;
    if (parts.status >= 200) this.hasModuleBody = (parts.body?.length ?? 0) > 0;
    if (parts.status === 100 || (this.isCancelled && parts.status >= 300)) return this.#send(parts);
    if (parts.status >= 200) return this.whenCommitted(() => this.#send(parts), parts.status < 300);
    this.gate()((outcome) => {
      if (outcome === 'kept' && !this.#isClosed) this.#send(parts);
    });
  }

  /**
   * Lets the module's final response pass the output gate, or responds with an error in its place.
   * @param isSuccess whether the response also vouches for what other handlers have written to the session
   */
  whenCommitted(respond: () => void, isSuccess: boolean): void {
    const { gates, actions } = this.#parts;
    const { visit } = this;
    this.#state = 'answered';
    this.#cancelListeners = [];
    const sent = isSuccess ? actions.holdRequests() : undefined;
    const passed = (outcome: Outcome): void => {
      sent?.();
      // The transaction may have timed out during a stall, or the peer may have responded to a CANCEL.
      if (this.#isClosed) return;
      this.#state = 'open';
      if (outcome === 'kept') respond();
      else this.#send(failureResponses[outcome]);
    };
    visit.session = visit.refusal = undefined;
    gates.afterStep(visit, () => {
      // The rest of the step has failed to use a value.
      if (visit.storeFailure !== undefined) return passed(visit.storeFailure);
      if (!isSuccess) return this.gate()(passed);
      visit.beforeEffect();
      gates.whenSessionCommitted(visit, passed, 'sip');
    });
  }

  /** Returns the output gate of a provisional response, a rejection or a bridged call. */
  gate(): Gate {
    return this.#parts.gates.gateOf({ key: this.key, own: this.visit, isOfCall: true });
  }

  /** @throws {Error} if the request is an ACK or already has a final response */
  checkOpen(): void {
    if (this.method === 'ACK') throw new Error('Cannot respond to an ACK');
    if (this.#state === 'answered') throw new Error(`${this.method} already has a final response`);
  }

  /** Sends a response that the peer generated. Returns false if it was not sent. */
  answer(response: ResponseParts): boolean {
    if (!this.isOpen) return false;
    const headers = [...this.#parts.ownHeaders, ...(response.headers ?? [])];
    // A call may ring while its session is away, so only a write of its own handler makes it fail.
    const loss = response.status >= 200 && response.status < 300 ? this.visit.loss : undefined;
    this.#send(loss === undefined ? { ...response, headers } : failureResponses[loss]);
    return loss === undefined;
  }

  #send(response: ResponseParts): void {
    const { send, actions } = this.#parts;
    send(this.toTag === undefined ? response : actions.inDialog(this, response));
    this.visit.hasRung ||= response.status > 100;
    if (response.status >= 200) {
      this.hasSucceeded = response.status < 300;
      this.#state = 'answered';
      this.#cancelListeners = [];
      this.#close();
    }
  }

  #close(): void {
    this.#isClosed = true;
    this.visit.session = undefined;
    this.visit.awaitsAnswer = this.visit.hasClient = false;
    if (this.#isHandled) this.#finish();
    this.closed?.();
  }

  #finish(): void {
    this.visit.end();
    this.#parts.finished();
  }

  onCancel(listener: () => void): void {
    if (this.isCancelled) {
      listener();
    } else if (this.#state === 'open') {
      this.#cancelListeners.push(listener);
    }
  }

  /** Records the CANCEL, unless the peer itself ends the request, and returns the listeners that must be called. */
  cancel(cancellation?: SipMessage): readonly (() => unknown)[] {
    this.cancellation = cancellation;
    const listeners = this.#cancelListeners;
    this.#cancelListeners = [];
    return listeners;
  }

  /**
   * Records that the peer has responded on the module's behalf. A later `respond` is then ignored instead of throwing.
   */
  abandon(): void {
    this.#state = 'abandoned';
    this.#close();
  }

  /** Records that `connect` has placed an outgoing call. */
  connecting(): void {
    this.#connecting++;
    this.visit.hasRung = true;
  }

  /** Records that an outgoing call from `connect` has failed, with no response if it could not be placed. */
  rejected(response: ResponseParts | undefined): void {
    this.#connecting--;
    this.#rejection = response ?? this.#rejection;
    this.#settle();
  }

  /** Records that the module's handler has finished. */
  handled(): void {
    this.#isHandled = true;
    if (this.#isClosed || this.method === 'ACK') this.#finish();
    this.#settle();
  }

  /**
   * Relays the failure response of the last `connect` to the caller, once the module's handler has finished and no
   * outgoing call is ringing.
   */
  #settle(): void {
    if (!this.#isHandled || this.#connecting > 0 || this.#rejection === undefined) return;
    if (!this.#isAccepted) this.answer(this.#rejection);
  }
}

/**
 * Validates a response from the module. Throws a `TypeError` or `RangeError` for an invalid status, tag, header or
 * body.
 */
function checkedParts(response: EmbeddedSipResponse): ResponseParts {
  const { status, toTag, headers } = response;
  if (!Number.isInteger(status) || status < 100 || status > 699) {
    throw new RangeError(`${status} is not a valid SIP status; use 100 to 699`);
  }
  if (toTag !== undefined && !isToken(toTag)) {
    throw new TypeError(`toTag ${JSON.stringify(toTag)} is not a valid SIP token`);
  }
  if (/[\r\n\0]/u.test(response.reason ?? ''))
    throw new TypeError('reason contains a line break or NUL');
  checkFields(headers ?? [], responseFields);
  // A 2xx is sent later, when the module may have reused its objects and can no longer catch an error.
  const fields = Array.from(headers ?? [], ([name, value]: readonly [string, unknown]): Field => [
    name,
    String(value),
  ]);
  const body = response.body === undefined ? noBody : Buffer.from(checkedBody(response.body));
  return { ...response, headers: fields, body };
}
