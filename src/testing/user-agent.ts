import { Timer } from '../base/timer.ts';
import {
  afterRequest,
  afterResponse,
  buildRequest,
  ClientTransactions,
  dialogName,
  dialogNameOf,
  dialogOfRequest,
  parseSipMessage,
  parseUri,
  readRouteUri,
  requestIn,
  ServerTransactions,
  type ClientEffect,
  type ClientInput,
  type ClientTransaction,
  type DialogState,
  type RequestParts,
  type ResponseParts,
  type ServerTransaction,
  type SipMessage,
  type TransactionEffect,
  type TransactionInput,
} from '../protocol/sip/index.ts';
import type { Credentials } from '../protocol/sip/digest.ts';
import { ClientAttempts } from './client-attempts.ts';
import { splitHeader, valueIn, withDefaults, type Field } from './header-line.ts';
import type { Host } from './network.ts';
import type { CallAgent, Dialog, Exchange } from './call-agent.ts';
import type { Clock } from './clock.ts';
import { OutgoingCall, type CallOptions } from './call.ts';
import { IncomingCall, type Behaviour } from './incoming-call.ts';

export interface UserAgentOptions {
  /** The name of the user agent in traces, which is also the user part of its Contact. */
  readonly name: string;
  /** The `ip:port` of the user agent. */
  readonly address: string;
  /** The URI in its From header. Default: its name at example.com. */
  readonly uri?: string;
  /**
   * The SDP body that the user agent sends in offers and answers, or the function that writes it for a call and for the body
   * to which it responds. By default its messages have no body.
   */
  readonly media?: string | ((callId: string, received?: Uint8Array) => string);
  /** Called for each message that is sent or received, including retransmissions. */
  readonly tap?: (message: SipMessage, isSent: boolean) => void;
  /** Chooses the reaction to an out-of-dialog request. By default the user part of the Request-URI selects it. */
  readonly behaviour?: (request: SipMessage) => Behaviour;
  /** Returns a response that replaces the default one, for any request but an initial INVITE, an ACK and a CANCEL. */
  readonly reply?: (request: SipMessage) => ResponseParts | 'silent' | undefined;
  /** Called for each request that arrives, including retransmissions. */
  readonly observe?: (request: SipMessage) => void;
  /** Returns whether a request is left out of {@link UserAgent.received}. */
  readonly isUnlisted?: (request: SipMessage) => boolean;
  /** Returns whether a response is discarded instead of sent. */
  readonly discards?: (response: SipMessage) => boolean;
  /** Returns the credentials for digest challenges. Without them, a 401 or 407 is the final response. */
  readonly credentials?: () => Credentials | undefined;
  /** Whether the user agent answers some calls at once, and rejects offers that cross its own INVITE. */
  readonly isErratic?: boolean;
  readonly clock: Clock;
  readonly random: () => number;
  /** The `ip:port` of the outbound proxy, for requests without a Route. */
  readonly proxy: string;
  readonly sendRequest: (bytes: Buffer, to: string) => void;
  /**
   * Sends a response over the simulated network.
   * @param to the address in the top Via (RFC 3261 section 18.2.2)
   */
  readonly sendResponse: (bytes: Buffer, to: string) => void;
}

const sdpField: Field = ['Content-Type', 'application/sdp'];

/** The methods whose requests need a Contact, because they create a dialog or refresh its target. */
const contactMethods = new Set(['INVITE', 'UPDATE', 'SUBSCRIBE', 'NOTIFY', 'REFER']);

/** An out-of-dialog request that has been sent. */
export interface SingleRequest {
  readonly callId: string;
  /** Retransmits the request. */
  readonly again: () => void;
  /** Returns the status of the last response, or 0 if none has arrived. */
  readonly status: () => number;
}

export interface SingleContent {
  /** The Request-URI. Default: `sip:answer@example.com`. */
  readonly uri?: string;
  readonly body?: string | Uint8Array | undefined;
  /** Called once with the final response, or with undefined after a timeout. */
  readonly answered?: (response: SipMessage | undefined) => void;
}

/** The events that a user agent records for tests to check. */
export interface Notices {
  /** The number of CANCELs that matched no INVITE. */
  unknownCancels: number;
  /** The number of in-dialog requests for unknown dialogs. */
  unknownDialogs: number;
  /** The Call-IDs of the INVITEs whose final response got no ACK. */
  readonly unacknowledged: string[];
  /** The Call-IDs of the INVITEs that were cancelled at this user agent. */
  readonly cancelled: string[];
}

/**
 * A small SIP user agent for UDP, client and server, with the timers of RFC 3261. By default the user part of the
 * Request-URI selects its reaction to a call: `answer`, `ring`, `busy` or `reliable` (100rel, RFC 3262).
 */
export class UserAgent implements Host, CallAgent {
  readonly options: UserAgentOptions;
  readonly notices: Notices = {
    unknownCancels: 0,
    unknownDialogs: 0,
    unacknowledged: [],
    cancelled: [],
  };
  readonly #server: ServerTransactions;
  readonly #clients = new ClientTransactions();
  /** The client transactions by branch. */
  readonly #exchanges = new Map<string, Exchange>();
  /** The requests, by their first client transaction. */
  readonly #attempts = new WeakMap<ClientTransaction, ClientAttempts>();
  /** The additional headers of CANCELs, by branch. */
  readonly #cancelHeaders = new Map<string, readonly Field[]>();
  readonly #calls = new Map<string, OutgoingCall>();
  readonly #dialogs = new Map<string, Dialog>();
  /** The incoming calls by Call-ID. */
  readonly incoming: Map<string, IncomingCall> = new Map<string, IncomingCall>();
  /** The received requests other than INVITE, ACK and BYE. */
  readonly received: SipMessage[] = [];
  /**
   * The Call-IDs of this user agent's subscriptions. They are recorded because a NOTIFY may arrive before the 2xx that
   * creates the dialog.
   */
  readonly #subscriptions = new Set<string>();
  readonly #requests = new WeakMap<ServerTransaction, SipMessage>();
  readonly #callIdOf = new Map<ServerTransaction, string>();
  /** The latest INVITE that this user agent has sent, by Call-ID. */
  readonly #invites = new Map<string, ClientTransaction>();
  readonly #serverTimer: Timer;
  readonly #clientTimer: Timer;
  #named = 0;
  #isStopped = false;

  constructor(options: UserAgentOptions) {
    this.options = options;
    this.#server = new ServerTransactions({ newTag: () => this.newName('tag') });
    this.#serverTimer = new Timer(options.clock, () => this.#handle({ kind: 'wake' }));
    this.#clientTimer = new Timer(options.clock, () => this.#handleAsClient({ kind: 'wake' }));
  }

  get name(): string {
    return this.options.name;
  }

  get isStopped(): boolean {
    return this.#isStopped;
  }

  isListening(): boolean {
    return !this.#isStopped;
  }

  get uri(): string {
    return this.options.uri ?? `sip:${this.options.name}@example.com`;
  }

  /** The current number of server transactions. */
  get transactions(): number {
    return this.#server.size;
  }

  /** Ends the user agent, which then sends no more messages. */
  stop(): void {
    this.#isStopped = true;
    this.#serverTimer.stop();
    this.#clientTimer.stop();
  }

  /** Returns a token that is unique in the simulation. */
  newName(kind: string): string {
    const random = Math.floor(this.options.random() * 0x1_0000_0000).toString(36);
    return `${kind}-${this.options.name}-${this.#named++}-${random}`;
  }

  call(options: CallOptions): OutgoingCall {
    const call = new OutgoingCall(this, options);
    this.#calls.set(call.callId, call);
    return call;
  }

  /** Sends an out-of-dialog request. */
  single(method: string, headers: readonly string[], content: SingleContent = {}): SingleRequest {
    const { uri = 'sip:answer@example.com', body, answered } = content;
    const callId = this.newName('single');
    if (method === 'SUBSCRIBE' || method === 'REFER') this.#subscriptions.add(callId);
    const parts = this.addressed({
      method,
      uri,
      callId,
      from: `<${this.uri}>;tag=${this.newName('tag')}`,
      to: `<${uri}>`,
      sequence: 1,
      routes: [],
      headers: headers.map(splitHeader),
      ...(body === undefined ? {} : { body: Buffer.from(body) }),
    });
    let status = 0;
    const responded = (response: SipMessage): void => {
      status = response.status;
      if (status >= 200) answered?.(response);
    };
    this.exchange({ parts, responded, timedOut: () => answered?.(undefined) });
    return { callId, again: () => this.sendOnce(parts), status: () => status };
  }

  /**
   * Sends BYE in every dialog of a Call-ID.
   * @param answered receives each final status, or 0 after a timeout
   */
  hangUp(callId: string, answered: (status: number) => void = () => undefined): void {
    for (const dialog of this.dialogsOf(callId)) {
      const parts = this.partsOf(dialog, 'BYE');
      const done = (status: number): void => {
        this.#over(dialog);
        answered(status);
      };
      this.exchange({ parts, responded: ({ status }) => done(status), timedOut: () => done(0) });
    }
  }

  /**
   * Sends an in-dialog request. A 2xx to a re-INVITE is acknowledged, and a BYE ends the dialog.
   * @param answered receives the final response, or undefined after a timeout
   */
  sendIn(dialog: Dialog, parts: RequestParts, answered: (response?: SipMessage) => void): void {
    let ack: RequestParts | undefined;
    const done = (response?: SipMessage): void => {
      if (parts.method === 'BYE') this.#over(dialog);
      answered(response);
    };
    const responded = (response: SipMessage): void => {
      if (response.status < 200) return;
      if (ack !== undefined) return this.sendOnce(ack);
      dialog.state = afterResponse(dialog.state, response);
      if (parts.method === 'INVITE' && response.status < 300) {
        ack = this.acknowledgement(dialog.state, parts, response);
        this.sendOnce(ack);
      }
      done(response);
    };
    this.exchange({ parts, responded, timedOut: done });
  }

  /** Builds the ACK for a 2xx. If the 2xx carries the offer, the ACK carries the answer (RFC 3261 section 13.2.1). */
  acknowledgement(dialog: DialogState, invite: RequestParts, response: SipMessage): RequestParts {
    const { parts } = requestIn({ ...dialog, sequence: response.cseqNumber }, 'ACK');
    const isOffered = !invite.body?.length && response.body.length > 0;
    const body = isOffered ? this.#sdpOf(dialog.callId, response.body) : undefined;
    return this.addressed(body === undefined ? parts : { ...parts, headers: [sdpField], body });
  }

  #sdpOf(callId: string, received?: Uint8Array): Buffer | undefined {
    const { media } = this.options;
    if (media === undefined) return undefined;
    return Buffer.from(typeof media === 'string' ? media : media(callId, received));
  }

  /** Returns whether a call has ended for this user agent, as caller or as callee. */
  isOver(callId: string): boolean {
    const { state = 'calling' } = this.#calls.get(callId) ?? this.incoming.get(callId) ?? {};
    return this.#isStopped || !['calling', 'ringing', 'established'].includes(state);
  }

  /** Answers a ringing call. */
  answer(callId: string): void {
    const incoming = this.incoming.get(callId);
    if (incoming === undefined) throw new Error(`${this.options.name} knows no call ${callId}`);
    incoming.answer();
  }

  /** Returns the dialogs of a Call-ID, whether this user agent is the caller or the callee. */
  dialogsOf(callId: string): Dialog[] {
    return [...this.#dialogs.values()].filter(({ state }) => state.callId === callId);
  }

  addDialog(dialog: Dialog): void {
    this.#dialogs.set(nameOf(dialog), dialog);
  }

  removeDialog(dialog: Dialog): void {
    this.#dialogs.delete(nameOf(dialog));
  }

  receive(bytes: Buffer): void {
    if (this.#isStopped) return;
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) throw new Error(`${this.options.name} got no SIP message: ${parsed.fault}`);
    const { message } = parsed;
    this.options.tap?.(message, false);
    if (message.isRequest) {
      this.options.observe?.(message);
      return this.#handle({ kind: 'request', message });
    }
    // The transaction table does not report responses to a CANCEL.
    if (message.cseqMethod === 'CANCEL') {
      this.#calls.get(message.callId)?.cancelAnswered(message.status);
    }
    this.#handleAsClient({ kind: 'response', message });
  }

  // --- client

  /** Sends a request in a client transaction, which retransmits it. A challenged request is resent with credentials. */
  exchange(exchange: Exchange): ClientTransaction {
    const credentials = this.options.credentials?.();
    if (credentials === undefined) return this.#begin(exchange);
    const attempts = new ClientAttempts(exchange, credentials, {
      begin: (attempt) => this.#begin(attempt),
      newName: (kind) => this.newName(kind),
      nextSequence: (parts) => this.#nextSequence(parts),
    });
    this.#attempts.set(attempts.transaction, attempts);
    return attempts.transaction;
  }

  /** Returns the CSeq number for resending a request. In a dialog, later requests may have used the next ones. */
  #nextSequence({ callId, to, sequence }: RequestParts): number {
    const dialog = this.dialogsOf(callId).find(({ state }) => state.remote === to);
    if (dialog === undefined) return sequence + 1;
    dialog.state = { ...dialog.state, sequence: dialog.state.sequence + 1 };
    return dialog.state.sequence;
  }

  #begin(exchange: Exchange): ClientTransaction {
    const { parts } = exchange;
    this.#exchanges.set(parts.branch, exchange);
    const begun = this.#clients.begin(parts, this.options.clock.nowMs);
    if (begun === undefined) throw new Error(`${this.options.name} has too many transactions`);
    if (parts.method === 'INVITE') this.#invites.set(parts.callId, begun.transaction);
    for (const effect of begun.effects) this.#doAsClient(effect);
    return begun.transaction;
  }

  cancel(first: ClientTransaction, headers: readonly Field[] = []): void {
    const transaction = this.#attempts.get(first)?.stop() ?? first;
    if (headers.length > 0) this.#cancelHeaders.set(transaction.branch, headers);
    this.#handleAsClient({ kind: 'cancel', transaction });
  }

  /** Sends a request without a transaction, such as the ACK for a 2xx. */
  sendOnce(parts: RequestParts): void {
    this.#sendRequest(buildRequest(parts), this.#destination(parts));
  }

  /** Builds the next request of a dialog. */
  partsOf(
    dialog: Dialog,
    method: string,
    headers: readonly Field[] = [],
    body?: Uint8Array,
  ): RequestParts {
    const next = requestIn(dialog.state, method);
    dialog.state = next.dialog;
    return this.addressed({ ...next.parts, headers, ...(body && { body }) });
  }

  /**
   * Completes a request with Via and a new branch, and with Contact and an SDP offer where the method needs them and
   * `parts` has none. From and To in `parts.headers` replace the addresses of an out-of-dialog request.
   */
  addressed(parts: Omit<RequestParts, 'sentBy' | 'branch'>): RequestParts {
    const { headers = [] } = parts;
    const own: Field[] = contactMethods.has(parts.method) ? [['Contact', this.contact]] : [];
    const isOffer = parts.method === 'INVITE' && parts.body === undefined;
    const body = isOffer ? this.#sdpOf(parts.callId) : undefined;
    if (body !== undefined) own.push(sdpField);
    return {
      ...parts,
      ...(body && { body }),
      ...addressesOf(parts),
      sentBy: `${this.options.address};rport`,
      branch: this.newName('z9hG4bK'),
      headers: withDefaults(own, headers).filter(([name]) => !/^(?:from|to)$/i.test(name)),
    };
  }

  get contact(): string {
    return `<sip:${this.options.name}@${this.options.address}>`;
  }

  #handleAsClient(input: ClientInput): void {
    if (this.#isStopped) return;
    const effects = this.#clients.handle(input, this.options.clock.nowMs);
    for (const effect of effects) this.#doAsClient(effect);
  }

  #doAsClient(effect: ClientEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#sendAsClient(effect.bytes);
      case 'answered':
        return this.#exchanges.get(effect.transaction.branch)!.responded(effect.message);
      case 'expired':
        for (const [callId, invite] of this.#invites)
          if (invite === effect.transaction) this.#invites.delete(callId);
        return this.#exchanges.get(effect.transaction.branch)!.timedOut();
      case 'wake':
        return this.#clientTimer.noLaterThan(effect.at);
      case 'unknown':
    }
  }

  /**
   * Sends a request on behalf of a client transaction. An ACK or a CANCEL goes to the same destination as its INVITE.
   */
  #sendAsClient(bytes: Buffer): void {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) throw new Error(`${this.options.name} wrote no SIP message: ${parsed.fault}`);
    const { method, topVia } = parsed.message;
    const { parts, acknowledge } = this.#exchanges.get(topVia?.branch ?? '')!;
    const added = method === 'CANCEL' ? this.#cancelHeaders.get(parts.branch) : undefined;
    const request =
      added === undefined
        ? bytes
        : buildRequest({ ...parts, method, headers: added, body: Buffer.alloc(0) });
    const send = (): void => this.#sendRequest(request, this.#destination(parts));
    if (method === 'ACK' && acknowledge !== undefined) acknowledge(send);
    else send();
  }

  #destination({ routes, to, uri }: RequestParts): string {
    const [first] = routes;
    if (first !== undefined) return readRouteUri(first)?.hostPort ?? this.options.proxy;
    // An in-dialog request without a Route goes directly to the remote target.
    if (!to.includes(';tag=')) return this.options.proxy;
    const parsed = parseUri(uri);
    return `${parsed?.host ?? ''}:${parsed?.port ?? '5060'}`;
  }

  #sendRequest(bytes: Buffer, to: string): void {
    if (this.#isStopped) return;
    const parsed = this.options.tap && parseSipMessage(bytes);
    if (parsed?.ok === true) this.options.tap?.(parsed.message, true);
    this.options.sendRequest(bytes, to);
  }

  // --- server

  #handle(input: TransactionInput): void {
    if (this.#isStopped) return;
    for (const effect of this.#server.handle(input, this.options.clock.nowMs)) this.#do(effect);
  }

  #do(effect: TransactionEffect): void {
    switch (effect.kind) {
      case 'send':
        return this.#sendResponse(effect.bytes);
      case 'deliver':
        return this.#onRequest(effect.message, effect.transaction);
      case 'cancelled':
        return this.#onCancelled(effect.transaction);
      case 'terminated':
        return this.#onTerminated(effect.transaction, effect.isAcknowledged);
      case 'wake':
        return this.#serverTimer.noLaterThan(effect.at);
      case 'withheld':
        if (effect.reason === 'cancel-unknown') this.notices.unknownCancels++;
        return;
      case 'evicted':
      case 'copy-forgotten':
      case 'expired':
    }
  }

  #sendResponse(bytes: Buffer): void {
    const parsed = parseSipMessage(bytes);
    if (!parsed.ok) throw new Error(`${this.options.name} wrote no SIP message: ${parsed.fault}`);
    if (this.options.discards?.(parsed.message) === true) return;
    this.options.tap?.(parsed.message, true);
    this.options.sendResponse(bytes, viaAddressOf(parsed.message));
  }

  #onCancelled(transaction: ServerTransaction): void {
    const callId = this.#callIdOf.get(transaction) ?? '';
    this.notices.cancelled.push(callId);
    const incoming = this.incoming.get(callId);
    if (incoming === undefined) this.respond(transaction, { status: 487 });
    else incoming.cancelled();
  }

  #onTerminated(transaction: ServerTransaction, isAcknowledged: boolean): void {
    const callId = this.#callIdOf.get(transaction);
    if (callId === undefined) return;
    this.#callIdOf.delete(transaction);
    if (!isAcknowledged) this.notices.unacknowledged.push(callId);
  }

  #onRequest(request: SipMessage, transaction: ServerTransaction | undefined): void {
    if (transaction === undefined) return; // An ACK has no transaction.
    this.#requests.set(transaction, request);
    const { method, callId, toTag } = request;
    const isUnlisted = this.options.isUnlisted?.(request) === true;
    if (method !== 'INVITE' && method !== 'BYE' && !isUnlisted) this.received.push(request);
    if (toTag === undefined) return this.#onFirst(request, transaction);
    const dialog = this.#dialogOf(request);
    if (dialog !== undefined) return this.#onNext(request, transaction, dialog);
    const isNotified = method === 'NOTIFY' && this.#subscriptions.has(callId);
    if (!isNotified) this.notices.unknownDialogs++;
    this.#reply(request, transaction, isNotified ? 200 : 481);
  }

  /** Returns the confirmed or early dialog of an incoming request. */
  #dialogOf(request: SipMessage): Dialog | undefined {
    const call = this.#calls.get(request.callId);
    return this.#dialogs.get(dialogNameOf(request)) ?? call?.earlyDialog(request.fromTag ?? '');
  }

  /** Responds to a request other than an initial INVITE with `status`, unless the `reply` option overrides it. */
  #reply(request: SipMessage, transaction: ServerTransaction, status: number): void {
    const response = this.options.reply?.(request) ?? { status };
    if (response === 'silent') return;
    const { method, body } = request;
    const isOfCall = (method === 'INVITE' || method === 'UPDATE') && response.status < 300;
    // The response to an UPDATE without an offer has no SDP (RFC 3311 section 5.2).
    const noAnswer = method === 'UPDATE' && body.length === 0 ? { body } : {};
    this.respond(transaction, { ...noAnswer, ...response }, isOfCall);
  }

  /** Handles an in-dialog request. */
  #onNext(request: SipMessage, transaction: ServerTransaction, dialog: Dialog): void {
    const { method, callId } = request;
    dialog.state = afterRequest(dialog.state, request);
    if (method === 'INVITE') this.#callIdOf.set(transaction, callId);
    if (method === 'BYE') {
      this.#over(dialog);
      this.#calls.get(callId)?.hungUp();
    }
    if (method === 'PRACK') this.incoming.get(callId)?.ringingHeard();
    this.#reply(request, transaction, this.#isGlare(request) ? 491 : 200);
  }

  /** An UPDATE may change the session of an early dialog (RFC 3261 section 14.2, RFC 3311 section 5.2). */
  #isGlare({ method, callId, body }: SipMessage): boolean {
    if (this.options.isErratic !== true || this.#invites.get(callId)?.isAnswered !== false)
      return false;
    const isEarly = this.#calls.get(callId)?.state === 'ringing';
    return method === 'INVITE' || (method === 'UPDATE' && body.length > 0 && !isEarly);
  }

  #over(dialog: Dialog): void {
    this.removeDialog(dialog);
    const incoming = this.incoming.get(dialog.state.callId);
    if (incoming !== undefined) incoming.state = 'ended';
  }

  /** Handles an out-of-dialog request. */
  #onFirst(request: SipMessage, transaction: ServerTransaction): void {
    const behaviour = (this.options.behaviour ?? byUser)(request);
    const { callId } = request;
    if (request.method !== 'INVITE') {
      this.#reply(request, transaction, typeof behaviour === 'number' ? behaviour : 200);
      return;
    }
    this.#callIdOf.set(transaction, callId);
    const state = dialogOfRequest(request, this.newName('tag'));
    if (state === undefined) throw new Error(`No Contact in the INVITE of ${callId}`);
    const incoming = new IncomingCall(this, request, transaction, { state });
    this.incoming.set(callId, incoming);
    incoming.begin(behaviour);
  }

  /**
   * Sends a response in a server transaction.
   * @param isOfCall whether the response may create or change a dialog, and so needs a Contact
   */
  respond(transaction: ServerTransaction, parts: ResponseParts, isOfCall = false): void {
    if (!transaction.isUnanswered || this.#isStopped) return;
    const request = this.#requests.get(transaction)!;
    const isAnswer = isOfCall && parts.status >= 200 && !parts.body;
    const body = isAnswer ? this.#sdpOf(request.callId, request.body) : undefined;
    const own: Field[] = isOfCall ? [['Contact', this.contact]] : [];
    if (body !== undefined) own.push(sdpField);
    const response = {
      ...parts,
      headers: withDefaults(own, parts.headers),
      ...(body && { body }),
    };
    this.#handle({ kind: 'respond', transaction, response });
  }
}

/** Selects the behaviour by the user part of the Request-URI. */
export function byUser({ requestUri, method }: SipMessage): Behaviour {
  const user = parseUri(requestUri)?.user;
  if (user === 'busy' && method === 'INVITE') return 486;
  return user === 'ring' || user === 'reliable' ? user : 'answer';
}

/** Returns the `ip:port` to which the top Via directs a response. */
function viaAddressOf({ topVia: via }: SipMessage): string {
  if (via === undefined) return '';
  const port = via.rport === undefined || via.rport === '' ? (via.port ?? 5060) : via.rport;
  return `${via.received ?? via.host}:${port}`;
}

/** Returns the From and To of a request. Its own headers take precedence, and From keeps its tag. */
function addressesOf({
  from,
  to,
  headers = [],
}: Pick<RequestParts, 'from' | 'to' | 'headers'>): Pick<RequestParts, 'from' | 'to'> {
  const specified = valueIn(headers, 'From') ?? from;
  const tag = specified.includes(';tag=') ? '' : (/;tag=[^;]*/.exec(from)?.[0] ?? '');
  return { from: specified + tag, to: valueIn(headers, 'To') ?? to };
}

function nameOf({ state }: Dialog): string {
  return dialogName(state.callId, state.localTag, state.remoteTag);
}
