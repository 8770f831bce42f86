import type { SipTransport } from '../../../src/proxy/sip-proxy/arrival.ts';
import { SimulatedProcess } from '../../../src/testing/simulated-process.ts';
import { protocolOf, sdpAt } from './sdp.ts';
import {
  StrictTransactions,
  timeoutMs,
  type Request,
  type Responded,
  type ServerTransaction,
  type Timers,
} from './strict-transactions.ts';
import { destinationOf, TextMessage, uriOf } from './text-message.ts';
import { withLogin, type TrunkLogin } from './trunk-login.ts';
import { ChannelPool, splitAddress, type Channel, type Endpoint, type Transports } from './wire.ts';

/** The reaction of a user agent to a new call. By default it sends 100 and 180, and never answers. */
export interface Behaviour {
  readonly isSilent?: boolean;
  readonly omitsTrying?: boolean;
  /** The time until the first response other than 100. */
  readonly delayMs?: number;
  /** The status with which the call is rejected. */
  readonly rejection?: number;
  /** The header lines of the rejection. By default, a 503 has a Retry-After. */
  readonly rejectionHeaders?: readonly string[];
  /** The time from the 180 to the 200. */
  readonly ringMs?: number;
  /** Whether the 180 is repeated every minute, as RFC 3261 section 13.3.1.1 demands. */
  readonly repeatsRinging?: boolean;
}

/** The response of a user agent to a request other than INVITE, ACK and CANCEL. By default it is an immediate 200. */
export interface Reply {
  readonly status?: number;
  readonly delayMs?: number;
  readonly headers?: readonly string[];
}

/** The parts of a request outside a dialog that its sender may choose. */
export interface RequestOptions {
  /** The URI in To. By default it is the Request-URI. */
  readonly to?: string;
  /** The Call-ID of a request other than INVITE. By default each request has its own. */
  readonly callId?: string;
  /** Further header lines. Of these, a CANCEL repeats only Route (RFC 3261 section 9.1). */
  readonly headers?: readonly string[];
}

/** One worker behind a FIFO queue. A request that finds the queue full is dropped. */
export interface Capacity {
  /** The work for one request, unless `weigh` scales it. */
  readonly serviceMs: number;
  /** The length of the queue, in units of `serviceMs`. */
  readonly queuedMax: number;
  /** Returns the work for a request that will wait for `waitMs`, in units of `serviceMs`. */
  readonly weigh?: (request: TextMessage, waitMs: number) => number;
}

export interface StrictAgentOptions {
  readonly name: string;
  readonly address: string;
  readonly transport: SipTransport;
  readonly wire: Transports;
  readonly clock: Timers;
  /** The `ip:port` to which initial requests are sent. */
  readonly proxy: string;
  /** Whether each INVITE has an offer, and its 200 an answer. */
  readonly hasSdp?: boolean;
}

/** One side of a dialog, from the INVITE that creates it. */
export interface Dialog {
  readonly callId: string;
  /** `unacknowledged` means that the callee has sent its 200 and waits for the ACK. */
  state: 'ringing' | 'unacknowledged' | 'established' | 'ended';
  wasAnswered: boolean;
  endedBy?:
    | 'rejection'
    | 'cancel'
    | 'own-bye'
    | 'remote-bye'
    | 'missing-ack'
    | 'crash'
    | 'forgotten';
  endedAtMs?: number;
  /** The INVITE that a callee has received, with the time of that and the tag of its responses. */
  invite?: { readonly message: TextMessage; readonly atMs: number; readonly tag: string };
  /** The flow on which the peers last saw this side refresh its target. */
  channel?: Channel;
  /** The BYE that has ended the dialog at its receiver. */
  bye?: TextMessage;
  /** The final status of this side's BYE. */
  byeStatus?: number;
  /** The SDP that this side sends, and the latest one that it has received. */
  localSdp?: string | undefined;
  remoteSdp?: string;
  hangUp(): void;
  /** Bridges the call to another one of its session. Only a module can do that. */
  join?(other: Dialog, responded: Responded): void;
  /** Sends an in-dialog request other than BYE, and acknowledges the 2xx to a re-INVITE. */
  send(method: string, headers: readonly string[], responded: Responded, body?: string): void;
}

export interface Call {
  readonly callId: string;
  /** Called once, after the first final status has been processed. */
  onFinal?: () => void;
  /** The first final status, which may be a local 408 or 503. */
  status?: number;
  /** The first final response. */
  response?: TextMessage | undefined;
  /** Whether a provisional response other than 100 has arrived. */
  hasRung?: boolean;
  hasSentCancel: boolean;
  /** The dialogs of all 2xx responses, by To tag. The caller ends all but the first at once. */
  readonly dialogs: Map<string, Dialog>;
  /** Sends a CANCEL as soon as a provisional response allows it (RFC 3261 section 9.1). */
  cancel(beforeSending?: () => void): void;
}

/**
 * A user agent that forgives nothing that RFC 3261 lets it reject. It plays phones, carriers and servers, and records
 * which calls rang, were answered and were ended.
 */
export class StrictAgent extends SimulatedProcess implements Endpoint {
  readonly name: string;
  readonly address: string;
  readonly proxy: string;
  /** The user in the From of its requests. By default it is its name. */
  user: string | undefined;
  /** The account with which it answers a 407 outside a dialog. Its Contact has that user. */
  login: TrunkLogin | undefined;
  /** The transport in its Contact. By default it is the one on which it sends. */
  contactTransport: SipTransport | undefined;
  /** Whether its requests in the calls that it receives go to `proxy`, whatever their first Route is. */
  usesOutboundProxy = false;
  readonly transactions: StrictTransactions;
  /** The calls that this user agent has received, except those that it ignored or rejected as merged. */
  readonly received: Dialog[] = [];
  behaviour: (callId: string, request: TextMessage) => Behaviour = () => ({});
  reply: (request: TextMessage) => Reply = () => ({});
  /** The status with which every re-INVITE is rejected. */
  offerRejection: number | undefined;
  /** Sees every message as it arrives, and returns false to lose it. */
  admits: (message: TextMessage, transport: SipTransport) => boolean = () => true;
  /** Sees every message that is not lost, and returns true if it has handled it. */
  intercepts: ((message: TextMessage, channel: Channel) => boolean) | undefined;
  /** Without a capacity, the user agent serves each request at once. */
  capacity: Capacity | undefined;
  /** The time for which another copy of an INVITE gets 482. By default that lasts as long as its transaction. */
  mergesForMs: number | undefined;
  /** The address from which the user agent calls, and which alone knows the dialogs of those calls. */
  #callingAddress: string;
  readonly #options: StrictAgentOptions;
  /** The dialogs by Call-ID, local tag and remote tag, with the INVITE transaction on the callee's side. */
  readonly #dialogs = new Map<string, KnownDialog>();
  readonly #invites = new Map<ServerTransaction, { dialog: Dialog; tag: string }>();
  /** The latest INVITE transaction of each Call-ID, From tag and CSeq, to detect merged requests. */
  readonly #origins = new Map<string, ServerTransaction>();
  #busyUntilMs = 0;
  #serial = 0;
  /** The CSeq number of each new call. */
  firstSequence = 1;
  /** The CSeq number of the first request in a call that this user agent has received. */
  firstCalleeSequence = 2;
  /** Further header lines of each 100 Trying. */
  tryingHeaders: readonly string[] = [];
  /** Replaces the user agent's own address in its Contact. */
  contactAddress: string | undefined;
  /** These replace the address and the protocol in each SDP. */
  mediaAddress: string | undefined;
  mediaProtocol: string | undefined;
  /** Further lines at the end of each SDP. */
  mediaLines = '';
  #mediaPort = 10_000;

  constructor(options: StrictAgentOptions) {
    super();
    const { name, address, wire, clock } = options;
    this.name = name;
    this.address = this.#callingAddress = address;
    this.proxy = options.proxy;
    this.#options = options;
    this.transactions = new StrictTransactions(this, address, wire, clock);
    this.start();
  }

  /** Opens the port, at the start or after a crash. */
  start(): void {
    const { transport, address, wire } = this.#options;
    this.isRunning = true;
    if (transport !== 'WS') wire.listen(transport, address, () => this);
  }

  /** Makes each 100 Trying name Asterisk, and each branch begin like those of PJSIP. */
  imitateAsterisk(): void {
    this.tryingHeaders = ['Server: Asterisk PBX 22.10.1'];
    this.transactions.branchStart = 'z9hG4bKPj';
  }

  /** Makes each 100 Trying lack all Vias but the first, and makes the user agent call from a second port. */
  imitateFreeSwitch(port: number): void {
    const { wire, transport } = this.#options;
    const address = (this.#callingAddress = `${splitAddress(this.address).address}:${port}`);
    const isRunning = (): boolean => this.isRunning;
    const second: Endpoint = {
      name: this.name,
      get isRunning() {
        return isRunning();
      },
      receive: (bytes, channel) => this.run(() => this.#receive(bytes, channel, address)),
    };
    wire.listen(transport, address, () => second);
    this.transactions.hasShortTrying = true;
    this.transactions.secondPort = { address, pool: new ChannelPool(wire, second, address) };
  }

  /** Stops the user agent, and ends its dialogs and transactions without a message. */
  crash(): void {
    this.isRunning = false;
    this.goOn();
    this.transactions.crash();
    for (const { dialog } of this.#dialogs.values()) this.#end(dialog, 'crash');
    this.#dialogs.clear();
  }

  /** Ends the dialogs of one call without a message. */
  forget(callId: string): void {
    for (const [key, { dialog }] of this.#dialogs) {
      if (dialog.callId !== callId) continue;
      this.#end(dialog, 'forgotten');
      this.#dialogs.delete(key);
    }
  }

  receive(bytes: Buffer, channel: Channel): void {
    this.run(() => this.#receive(bytes, channel));
  }

  #receive(bytes: Buffer, channel: Channel, local = this.address): void {
    const message = new TextMessage(bytes);
    if (!this.admits(message, channel.transport)) return;
    if (this.intercepts?.(message, channel) === true) return;
    if (message.status > 0) return this.transactions.receiveResponse(message, local);
    if (local !== this.#addressFor(message.first('call-id'), message.tag('to'))) {
      const { transactions } = this;
      if (message.method !== 'ACK')
        transactions.respond(transactions.accept(message, channel), 481, 'other-port');
      return;
    }
    if (this.capacity === undefined) return this.#serve(message, channel);
    const { serviceMs, queuedMax, weigh } = this.capacity;
    const { nowMs } = this.#options.clock;
    const waitMs = Math.max(0, this.#busyUntilMs - nowMs);
    if (waitMs > queuedMax * serviceMs) return;
    const workMs = serviceMs * (weigh?.(message, waitMs) ?? 1);
    this.#busyUntilMs = nowMs + waitMs + workMs;
    this.transactions.after(waitMs + workMs, () => this.#serve(message, channel));
  }

  /** @param challenge the 401 or 407 to an earlier INVITE, which this INVITE repeats. Its To tag serves as the nonce. */
  call(uri: string, challenge?: TextMessage, options: RequestOptions = {}): Call {
    const { transactions } = this;
    const { transport, proxy, address } = this.#options;
    const tag = challenge?.tag('from') ?? this.#newTag();
    const callId = `call-${tag}`;
    const headers = [
      `From: <sip:${this.user ?? this.name}@${address}>;tag=${tag}`,
      `Call-ID: ${callId}`,
      this.#contactAt(this.#callingAddress),
      ...(challenge === undefined ? [] : [`Authorization: Digest nonce=${challenge.tag('to')}`]),
    ];
    const destination = [transport, proxy] as const;
    const { to = uri, headers: further = [] } = options;
    let invite: Request = {
      method: 'INVITE',
      uri,
      cseq: challenge === undefined ? this.firstSequence : challenge.cseq + 1,
      to: `<${to}>`,
      headers: [...headers, ...further],
      sdp: this.#newSdp(transport === 'WS' ? 'UDP/TLS/RTP/SAVPF' : undefined),
      destination,
      source: this.#callingAddress,
    };
    const repeated = [...headers, ...further.filter((line) => line.startsWith('Route:'))];
    let branch = transactions.newBranch();
    let isProceeding = false;
    let cancelling: (() => void) | undefined;
    const cancelIfDue = (): void => {
      if (!isProceeding || !cancelling || call.hasSentCancel || call.status !== undefined) return;
      cancelling();
      call.hasSentCancel = true;
      transactions.request(
        { ...invite, method: 'CANCEL', headers: repeated },
        branch,
        () => undefined,
      );
      transactions.after(timeoutMs, () => (call.status ??= 408));
    };
    const cancel: Call['cancel'] = (beforeSending = () => undefined) => {
      if (!this.isRunning) return;
      cancelling = beforeSending;
      cancelIfDue();
    };
    const call: Call = { callId, hasSentCancel: false, dialogs: new Map(), cancel };
    const responded: Responded = (status, response) => {
      const next = call.hasSentCancel ? undefined : withLogin(invite, response, this.login);
      if (next !== undefined) {
        [invite, branch, isProceeding] = [next, transactions.newBranch(), false];
        return transactions.request(invite, branch, responded);
      }
      if (status < 200) {
        isProceeding = true;
        if (status > 100) call.hasRung = true;
        return cancelIfDue();
      }
      const isUnwanted = call.status !== undefined || cancelling !== undefined;
      const isFirst = call.status === undefined;
      if (isFirst) Object.assign(call, { status, response });
      if (status < 300) this.#answered(call, response!, isUnwanted, invite.sdp);
      if (isFirst) call.onFinal?.();
    };
    transactions.request(invite, branch, responded);
    return call;
  }

  /** Sends one REGISTER. */
  register(user: string, responded: Responded): void {
    this.send('REGISTER', 'sip:example.com', { to: `sip:${user}@example.com` }, responded);
  }

  /** Sends a request other than INVITE outside a dialog. */
  send(method: string, uri: string, options: RequestOptions, responded: Responded): void {
    const { transport, proxy, address } = this.#options;
    const to = `<${options.to ?? uri}>`;
    const tag = this.#newTag();
    const isRegister = method === 'REGISTER';
    const headers = [
      `From: ${isRegister ? to : `<sip:${this.user ?? this.name}@${address}>`};tag=${tag}`,
      `Call-ID: ${options.callId ?? `${method.toLowerCase()}-${tag}`}`,
      ...(isRegister || this.login ? [this.#contact] : []),
      ...(options.headers ?? []),
    ];
    const destination = [transport, proxy] as const;
    const start = (request: Request): void =>
      this.transactions.request(request, this.transactions.newBranch(), (status, response) => {
        const next = withLogin(request, response, this.login);
        if (next === undefined) responded(status, response);
        else start(next);
      });
    start({ method, uri, cseq: 1, to, headers, destination });
  }

  get #contact(): string {
    return this.#contactAt(this.contactAddress);
  }

  /** Returns the address that knows a dialog. The Call-ID of an own call contains the local tag. */
  #addressFor(callId: string, localTag = ''): string {
    return callId === `call-${localTag}` ? this.#callingAddress : this.address;
  }

  #contactAt(address = this.address): string {
    const transport = this.contactTransport ?? this.#options.transport;
    return `Contact: <sip:${this.login?.user ?? this.name}@${address};transport=${transport.toLowerCase()}>`;
  }

  #newSdp(protocol?: string): string | undefined {
    if (this.#options.hasSdp !== true) return undefined;
    const { mediaAddress = splitAddress(this.address).address, mediaProtocol = protocol } = this;
    return sdpAt(`${mediaAddress}:${(this.#mediaPort += 2)}`, mediaProtocol) + this.mediaLines;
  }

  #newTag(): string {
    return `${this.name}-${++this.#serial}`;
  }

  /** Acknowledges a 2xx, and ends its dialog if the caller does not want it (RFC 3261 section 13.2.2.4). */
  #answered(call: Call, response: TextMessage, isUnwanted: boolean, localSdp?: string): void {
    const { transactions } = this;
    const routes = response.all('record-route').toReversed();
    const request = {
      ...inDialog(response, response.first('from'), response.first('to'), routes),
      source: this.#callingAddress,
    };
    const { cseq } = response;
    transactions.transmit({ ...request, method: 'ACK', cseq }, transactions.newBranch());
    const remoteTag = response.tag('to')!;
    if (call.dialogs.has(remoteTag)) return;
    const dialog = this.#createDialog(call.callId, { ...request, cseq: cseq + 1 });
    Object.assign(dialog, {
      state: 'established',
      wasAnswered: true,
      localSdp,
      remoteSdp: response.body,
      channel: transactions.pool.to(...request.destination),
    });
    call.dialogs.set(remoteTag, dialog);
    this.#dialogs.set(`${call.callId} ${response.tag('from')} ${remoteTag}`, { dialog });
    if (isUnwanted) dialog.hangUp();
  }

  #createDialog(callId: string, bye: Request): Dialog {
    const { transactions } = this;
    let nextCseq = bye.cseq;
    const send: Dialog['send'] = (method, further, responded, body = '') => {
      const contact = method === 'BYE' ? [] : [this.#contactAt(bye.source)];
      const headers = [...bye.headers, ...contact, ...further];
      const request = { ...bye, method, cseq: nextCseq++, headers, body, sdp: dialog.localSdp };
      transactions.request(request, transactions.newBranch(), (status, response) => {
        if (method === 'INVITE' && status >= 200 && status < 300) {
          dialog.remoteSdp = response!.body;
          dialog.channel = transactions.pool.to(...bye.destination);
          const ack = { ...bye, method: 'ACK', cseq: request.cseq };
          transactions.transmit(ack, transactions.newBranch());
        }
        responded(status, response);
      });
    };
    const hangUp = (): void => {
      if (dialog.state === 'ended' || !this.isRunning) return;
      this.#end(dialog, dialog.state === 'established' ? 'own-bye' : 'missing-ack');
      send('BYE', [], (status) => {
        if (status >= 200) dialog.byeStatus = status;
      });
    };
    const dialog: Dialog = { callId, state: 'ringing', wasAnswered: false, hangUp, send };
    return dialog;
  }

  #serve(request: TextMessage, channel: Channel): void {
    const { transactions } = this;
    const { method } = request;
    const callId = request.first('call-id');
    if (this.behaviour(callId, request).isSilent === true) return;
    const known = this.#dialogs.get(`${callId} ${request.tag('to')} ${request.tag('from')}`);
    if (method === 'ACK') return this.#acknowledged(request, known);
    const repeated = transactions.match(request, method);
    if (repeated !== undefined) return transactions.resend(repeated);
    const transaction = transactions.accept(request, channel);
    if (method === 'CANCEL') return this.#cancelled(transaction);
    // The CSeq of a probe is lower than any that these user agents have received (RFC 3261 section 12.2.2).
    if (
      request.cseq === 0 &&
      known !== undefined &&
      (method === 'OPTIONS' || this.received.includes(known.dialog))
    )
      return transactions.respond(transaction, known.dialog.state === 'ended' ? 481 : 500, '');
    if (request.tag('to') !== undefined && known === undefined)
      return transactions.respond(transaction, 481, this.#newTag());
    if (method !== 'INVITE') return this.#replyTo(transaction, known);
    if (known === undefined) return this.#invited(transaction);
    // An offer that the BYE has overtaken must not revive the media (RFC 3261 section 12.2.2).
    if (known.dialog.state === 'ended' && request.body !== '')
      return transactions.respond(transaction, 481, '');
    if (this.offerRejection !== undefined)
      return transactions.respond(transaction, this.offerRejection, '');
    known.invite = transaction;
    known.dialog.remoteSdp = request.body;
    const contact = this.#contactAt(this.#addressFor(callId, request.tag('to')));
    transactions.respond(transaction, 200, '', [contact], known.dialog.localSdp);
  }

  #replyTo(transaction: ServerTransaction, known: KnownDialog | undefined): void {
    const { request } = transaction;
    const { status = 200, delayMs, headers } = this.reply(request);
    const respond = (): void =>
      this.transactions.respond(transaction, status, this.#newTag(), headers);
    if (delayMs === undefined) respond();
    else this.transactions.after(delayMs, respond);
    if (request.method !== 'BYE' || known === undefined) return;
    const { dialog } = known;
    if (dialog.state !== 'ended') dialog.bye = request;
    // A BYE in an early dialog ends its INVITE too (RFC 3261 section 15.1.2).
    if (dialog.state === 'ringing')
      this.transactions.respond(known.firstInvite!, 487, dialog.invite!.tag);
    this.#end(dialog, 'remote-bye');
  }

  #end(dialog: Dialog, cause: NonNullable<Dialog['endedBy']>): void {
    dialog.state = 'ended';
    dialog.endedBy ??= cause;
    dialog.endedAtMs ??= this.#options.clock.nowMs;
  }

  #acknowledged(ack: TextMessage, known?: KnownDialog): void {
    const rejected = this.transactions.match(ack, 'INVITE');
    if (rejected !== undefined && rejected.status >= 300) rejected.isAcknowledged = true;
    else {
      // A re-INVITE may overtake the first ACK (RFC 5407 section 3.1.4).
      const invite = [known?.invite, known?.firstInvite].find(
        (it) => it?.request.cseq === ack.cseq,
      );
      if (invite?.status !== 200) return;
      invite.isAcknowledged = true;
      if (invite.request.body === '' && ack.body !== '') known!.dialog.remoteSdp = ack.body;
      if (known!.dialog.state === 'unacknowledged') known!.dialog.state = 'established';
    }
  }

  #cancelled(cancel: ServerTransaction): void {
    const invite = this.transactions.match(cancel.request, 'INVITE');
    const { dialog, tag = this.#newTag() } = (invite && this.#invites.get(invite)) ?? {};
    this.transactions.respond(cancel, invite === undefined ? 481 : 200, tag);
    if (dialog?.state !== 'ringing') return;
    this.#end(dialog, 'cancel');
    this.transactions.respond(invite!, 487, tag);
  }

  #invited(invite: ServerTransaction): void {
    const { transactions } = this;
    const { request } = invite;
    const callId = request.first('call-id');
    const tag = this.#newTag();
    const origin = `${callId} ${request.tag('from')} ${request.first('cseq')}`;
    const first = this.#origins.get(origin);
    // The same request has arrived by another path (RFC 3261 section 8.2.2.2).
    if (first !== undefined && transactions.match(first.request, 'INVITE') === first) {
      return transactions.respond(invite, 482, tag);
    }
    this.#origins.set(origin, invite);
    if (this.mergesForMs !== undefined)
      transactions.after(this.mergesForMs, () => this.#origins.delete(origin));
    const local = `${request.first('to')};tag=${tag}`;
    const routed = inDialog(request, local, request.first('from'), request.all('record-route'));
    const bye = { ...routed, cseq: this.firstCalleeSequence };
    const toProxy = { ...bye, destination: [this.#options.transport, this.proxy] as const };
    const dialog = this.#createDialog(callId, this.usesOutboundProxy ? toProxy : bye);
    dialog.localSdp = this.#newSdp(protocolOf(request.body));
    dialog.remoteSdp = request.body;
    dialog.invite = { message: request, atMs: this.#options.clock.nowMs, tag };
    dialog.channel = invite.channel;
    this.received.push(dialog);
    this.#invites.set(invite, { dialog, tag });
    this.#dialogs.set(`${callId} ${tag} ${request.tag('from')}`, {
      dialog,
      invite,
      firstInvite: invite,
    });
    const behaviour = this.behaviour(callId, request);
    if (behaviour.omitsTrying !== true) transactions.respond(invite, 100, tag, this.tryingHeaders);
    transactions.after(behaviour.delayMs ?? 0, () => this.#ring(invite, behaviour));
  }

  #ring(invite: ServerTransaction, behaviour: Behaviour): void {
    const { rejection, rejectionHeaders, ringMs } = behaviour;
    const { transactions } = this;
    const { dialog, tag } = this.#invites.get(invite)!;
    if (dialog.state !== 'ringing') return;
    if (rejection !== undefined) {
      this.#end(dialog, 'rejection');
      return transactions.respond(
        invite,
        rejection,
        tag,
        rejectionHeaders ?? (rejection === 503 ? ['Retry-After: 60'] : []),
      );
    }
    const routes = invite.request.all('record-route').map((route) => `Record-Route: ${route}`);
    transactions.respond(invite, 180, tag, [...routes, this.#contact]);
    if (behaviour.repeatsRinging === true)
      transactions.after(60_000, () => this.#ring(invite, behaviour));
    if (ringMs === undefined) return;
    transactions.after(ringMs, () => {
      if (dialog.state !== 'ringing') return;
      Object.assign(dialog, { state: 'unacknowledged', wasAnswered: true });
      transactions.respond(invite, 200, tag, [...routes, this.#contact], dialog.localSdp);
      transactions.after(timeoutMs, () => {
        if (!invite.isAcknowledged) dialog.hangUp();
      });
    });
  }
}

interface KnownDialog {
  readonly dialog: Dialog;
  /** The latest INVITE that the user agent has received in the dialog, and the one that has created it. */
  invite?: ServerTransaction;
  readonly firstInvite?: ServerTransaction;
}

/** Builds the BYE of a dialog from the message that the other side sent to create it (RFC 3261 section 12.2.1.1). */
function inDialog(
  remote: TextMessage,
  from: string,
  to: string,
  routes: readonly string[],
): Request {
  const uri = uriOf(remote.first('contact'));
  const headers = [
    `From: ${from}`,
    `Call-ID: ${remote.first('call-id')}`,
    ...routes.map((route) => `Route: ${route}`),
  ];
  const destination = destinationOf(routes[0] === undefined ? uri : uriOf(routes[0]));
  return { method: 'BYE', uri, cseq: 2, to, headers, destination };
}
