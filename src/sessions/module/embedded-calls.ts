import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import { applicationLimits } from './limits.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { digestOf } from '../../cluster/routing/routing-key.ts';
import type { Stamper } from '../../cluster/routing/stamp.ts';
import { sessionParameter } from '../../proxy/sip-proxy/module-flow.ts';
import type { SessionStore } from '../replication/store.ts';
import {
  buildResponse,
  dialogName,
  parseSipMessage,
  dialogOfResponse,
  viaParameter,
  type DialogState,
  type SipMessage,
} from '../../protocol/sip/index.ts';
import { DialogBridge } from './bridge/dialog-bridge.ts';
import { DialogJoin, inactiveAck, resumeJoin } from './bridge/dialog-join.ts';
import type { Party } from './bridge/identity.ts';
import { addressOfRecordOf } from './bridge/registered-contacts.ts';
import { carriesSdp, Relay } from './bridge/relay.ts';
import { negotiatesMedia, originOf } from './messages/sdp-origin.ts';
import {
  CallSupervisor,
  type CallSupervisorOptions,
  type ClosedFlows,
} from './supervision/call-supervisor.ts';
import type { Gate, Gates } from './gates.ts';
import { EarlyDialogs } from './dialogs/early-dialogs.ts';
import { withTag } from './messages/option-tags.ts';
import { OwnRegistrations } from './own-registrations.ts';
import { Postponements } from './postponements.ts';
import { requestFieldsWith } from './supervision/session-timer.ts';
import { checkUri, contactField, senderOf } from './messages/call-address.ts';
import {
  answerOf,
  withSdp,
  isSuccess,
  localAnswer,
  rejectionOf,
  acceptedAnswer,
} from './dialogs/call-answer.ts';
import {
  ClientRequests,
  isResponseToReInvite,
  type ClientRequestsOptions,
  type UnsentRequest,
} from './client-requests.ts';
import {
  bodyType,
  checkedContent,
  hasField,
  type CheckedContent,
  type Field,
} from './messages/content.ts';
import { DialogClient } from './dialogs/dialog-client.ts';
import type { DialogValues } from './dialogs/dialog-values.ts';
import type { Ending } from './dialogs/ending.ts';
import {
  acknowledgementOf,
  Invitation,
  plainAcknowledgement,
  type Acknowledgement,
  type CallOut,
} from './dialogs/invitation.ts';
import { remoteAddressOf } from './dialogs/remote-address.ts';
import {
  StoredDialog,
  type DialogActions,
  type JoinOptions,
  type KeyedSession,
} from './dialogs/stored-dialog.ts';
import { nameOf, StoredDialogs, type StoredDialogsOptions } from './dialogs/stored-dialogs.ts';
import type {
  ApplicationContext,
  BridgedCall,
  CallAnswer,
  Content,
  Dialog,
  EmbeddedApplication,
  OutgoingRequest,
  SipAnswer,
} from './interface.ts';
import {
  hasSdp,
  negotiatedMedia,
  silentAnswer,
  silentOffer,
  type Origin,
} from './supervision/silent-media.ts';
import { unverifiedHeader } from '../../proxy/sip-proxy/rewrite/trusted-headers.ts';
import { defaultPool } from '../../base/pool.ts';
import { digestInPool, digestOfCall } from '../../protocol/ring/index.ts';

export interface EmbeddedCallsOptions extends Omit<StoredDialogsOptions, 'store' | 'actions'> {
  readonly application: EmbeddedApplication;
  /** The name of this instance. */
  readonly instance: string;
  /** The pool of this instance, in which the sessions of its outgoing calls are replicated. */
  readonly pool?: string | undefined;
  readonly sessions: SessionStore;
  /** Verifies the routes that a callee returns. */
  readonly stamper: Stamper;
  /** Passes a request of the module to the proxy for forwarding. */
  readonly send: (message: Buffer) => void;
  /** Returns the time since which the proxy has waited for the last target of an INVITE, if it has its transaction. */
  readonly lastTargetSinceMs: (invite: Buffer) => number | undefined;
  /** Returns whether a new call would go to a trunk or stay in the cluster. */
  readonly isTrustedDestination: (uri: string, routes: readonly string[]) => boolean;
  readonly warn: NonNullable<ClientRequestsOptions['warn']>;
  readonly defaultProbeSent?: CallSupervisorOptions['defaultProbeSent'];
  /** Returns the cluster's public `host:port`. */
  readonly publicAddress: () => string;
  /** Returns 64 random bits as a SIP token. */
  readonly newToken: () => string;
}

const allow: Field = [
  'Allow',
  'INVITE, ACK, BYE, CANCEL, INFO, MESSAGE, NOTIFY, OPTIONS, PRACK, REFER, SUBSCRIBE, UPDATE',
];

/**
 * The SIP user agent of an embedded module: it places calls, sends requests, bridges calls and hangs up.
 *
 * A module's calls must survive the failure of its instance, so each dialog is stored in a replicated session
 * (`StoredDialogs`). `ClientRequests` runs the client transactions, `Invitation` one outgoing INVITE, and
 * `DialogClient` the in-dialog requests. Incoming requests take the other direction, through `EmbeddedSip` and
 * `DialogRequests`.
 *
 * The invariant is that a change is replicated before the message that commits it is sent: the 2xx, the ACK, the BYE,
 * or the 200 to a BYE. The replica therefore knows every dialog that the remote party considers established.
 *
 * After a failure, the instance with the replica loads the dialogs, skips CSeq numbers, retransmits unacknowledged 2xx
 * responses and completes pending hang-ups. A call that was still ringing is not in the replica, and `recovery/legs/`
 * ends it. If its callee answers first, the failover target acknowledges the 2xx and sends BYE.
 */
export class EmbeddedCalls implements DialogActions {
  readonly dialogs: StoredDialogs;
  readonly client: DialogClient;
  readonly relay: Relay;
  readonly early: EarlyDialogs;
  readonly supervisor: CallSupervisor;
  readonly gates: Gates;
  readonly postponements: Postponements;
  readonly #options: EmbeddedCallsOptions;
  readonly #requests: ClientRequests;
  readonly #registrations: OwnRegistrations;
  /** For INVITEs that a failed instance sent: the time at which the first 2xx arrived here, by dialog id. */
  readonly #orphans = new Map<string, number>();
  readonly #ringing = new Set<Invitation>();
  /** Resolves when the latest response that waits for its replica is sent. */
  #heldResponse: Promise<undefined> | undefined;

  constructor(options: EmbeddedCallsOptions) {
    const { application, sessions: store, instance, send, newToken } = options;
    const { guard, count, now, unixMs, schedule } = options;
    this.#options = options;
    this.gates = options.gates;
    this.postponements = new Postponements(store);
    const shared = { count, now, schedule };
    this.dialogs = new StoredDialogs({
      ...shared,
      store,
      application,
      guard,
      unixMs,
      instance,
      actions: this,
      stored: options.stored,
      gates: options.gates,
      failed: options.failed,
      idleMs: options.idleMs,
      alarms: options.alarms,
      sockets: options.sockets,
      callTaken: options.callTaken,
      callResumed: options.callResumed,
      resendAnswer: options.resendAnswer,
    });
    this.#requests = new ClientRequests({
      ...shared,
      send,
      newToken,
      warn: options.warn,
      sentBy: `${instance}.invalid`,
      credentialsOf: (realm, uri, subject) => {
        let credentials: ReturnType<NonNullable<EmbeddedApplication['credentials']>>;
        guard(() => (credentials = application.credentials?.(realm, uri)), subject);
        return credentials;
      },
      // The module may write when the call is answered, and cannot repeat that, so a doubtful copy is checked first.
      recall: (key, done) => store.recall(key, () => this.#whenFresh(key, done)),
      unknown: (response) => this.#acknowledgeOrphan(response),
    });
    this.#registrations = new OwnRegistrations(count);
    this.relay = new Relay({
      application,
      dialogs: this.dialogs,
      guard,
      count,
      after: (delayMs, callback) => this.after(delayMs, callback),
    });
    this.client = new DialogClient({
      count,
      newToken,
      after: (delayMs, callback) => this.after(delayMs, callback),
      dialogs: this.dialogs,
      requests: this.#requests,
      unixMs,
      contact: (local, isSecured) => this.contact(local, isSecured),
      refreshed: (dialog, response, sentBody) =>
        this.supervisor.answered(dialog, response, sentBody),
    });
    const { dialogs, client } = this;
    this.early = new EarlyDialogs({
      dialogs,
      client,
      count,
      requests: this.#requests,
      contact: (local, isSecured) => this.contact(local, isSecured),
      after: (delayMs, callback) => this.after(delayMs, callback),
    });
    const probeIntervalMs = (): number | undefined => application.probeIntervalMs;
    this.supervisor = new CallSupervisor({
      ...shared,
      dialogs,
      client,
      unixMs,
      probeIntervalMs,
      defaultProbeSent: options.defaultProbeSent,
    });
  }

  /**
   * Stops sending requests, without hanging up any call. The dialogs continue at the instances that have their
   * replicas.
   */
  stop(): void {
    this.#requests.stop();
    this.dialogs.stop();
    this.early.stop();
    this.supervisor.stop();
  }

  get isDatabaseDown(): boolean {
    return this.#options.stored?.isDown === true;
  }

  #whenFresh(key: KeyDigest, done: () => void): void {
    if (this.#options.stored?.for(key)?.find(key) === undefined) done();
    else this.gates.whenLoaded(this.gates.visit(key), done);
  }

  /** Resolves with whether the running code may send a request. It returns no promise if there is nothing to wait for. */
  #passGate(gate: Gate): boolean | Promise<boolean> {
    const { promise, resolve } = Promise.withResolvers<boolean>();
    let mayPass: boolean | undefined;
    const visit = this.gates.current;
    gate((outcome) => {
      // The module sees only a 503, so an alarm or `ended` must not count as done.
      if (outcome === 'down') visit.refused(outcome);
      resolve((mayPass = outcome === 'kept'));
    });
    return mayPass ?? promise;
  }

  supervise(dialog: StoredDialog): void {
    this.supervisor.watch(dialog);
  }

  storeValues(dialog: StoredDialog, values: DialogValues, name: string): void {
    this.dialogs.storeValues(dialog, values, name);
  }

  guard(call: () => unknown, dialog: Dialog): void {
    this.#options.guard(call, dialog);
  }

  /** Ends the calls to and from browsers that have closed their page. */
  pagesClosed(flows: ClosedFlows): void {
    for (const invitation of this.#ringing) {
      if (!flows.hasRoute(invitation.route)) continue;
      this.count('page-closed');
      invitation.giveUp(480);
    }
    this.supervisor.pagesClosed(flows);
  }

  /** Lists the unanswered requests of the module and its unacknowledged responses, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    yield* this.#requests.work();
    yield* this.dialogs.work();
    yield* this.client.work();
  }

  /** Handles a response to a request of this instance, or to a request of a failed instance. */
  response(message: SipMessage): void {
    this.#requests.receive(message);
  }

  /** Ends a call that another peer has cancelled while it took this process for dead. That peer has received the 487. */
  cancelledByPeer(cancel: SipMessage): void {
    const text = buildResponse(cancel, { status: 487, toTag: this.newTag() }).toString('latin1');
    const parsed = parseSipMessage(
      Buffer.from(text.replace(/^(CSeq: \d+) CANCEL/m, '$1 INVITE'), 'latin1'),
    );
    if (parsed.ok) this.#requests.endWith(parsed.message);
  }

  // --- Out-of-dialog requests

  /** Makes later requests wait until the returned function is called, so that a NOTIFY, for example, follows its 200. */
  holdRequests(): () => void {
    const { promise, resolve } = Promise.withResolvers<undefined>();
    this.#heldResponse = promise;
    return () => {
      if (this.#heldResponse === promise) this.#heldResponse = undefined;
      resolve(undefined);
    };
  }

  async call(given: Parameters<ApplicationContext['call']>[0]): Promise<CallAnswer> {
    // The module may reuse its object while this call waits.
    const call = { ...given };
    const content = checkedContent(call);
    const givenKey = (call.session as KeyedSession | undefined)?.key;
    const key = givenKey ?? this.#keyOfNewCall();
    this.gates.current.beforeEffect();
    const gate = this.gates.gateOf({ key: givenKey, isOfCall: true });
    if (this.#heldResponse !== undefined) await this.#heldResponse;
    const passed = this.#passGate(gate);
    if (passed !== true && !(await passed)) return localAnswer(503);
    const mayAct =
      call.session === undefined ||
      (await new Promise<boolean>((done) => this.dialogs.whenEntitled(key, done)));
    if (!mayAct) return localAnswer(503);
    const { promise, resolve } = Promise.withResolvers<CallAnswer>();
    const sent = content.body.length > 0 ? content : withSilence(content, this.origin());
    const callee = this.calleeOf(call.uri, content);
    this.invite({
      key,
      call,
      from: call.from,
      content: sent,
      over: (outcome) => {
        if (outcome.kind === 'rejected') return resolve(rejectionOf(outcome));
        const { response, dialog: state, login, acknowledge } = outcome;
        const dialog = this.dialogs.add(key, {
          state,
          login,
          method: 'INVITE',
          isCaller: false,
          sinceMs: this.#options.unixMs(),
          origin: originOf(sent.body),
          remoteSdp: outcome.remoteSdp,
          ...callee,
          ...(content.body.length > 0 ? {} : { isSilent: true }),
        });
        if (dialog === undefined) {
          acknowledge(plainAcknowledgement);
          this.client.hangUpUnstored(key, outcome);
          return resolve(localAnswer(503));
        }
        for (const [name, value] of Object.entries(call.values ?? {}))
          this.guard(() => {
            dialog.set(name, value);
          }, dialog);
        this.dialogs.label(key, { name: call.session?.name });
        this.dialogs.whenReplicated(key, () => {
          acknowledge(plainAcknowledgement);
          resolve(acceptedAnswer(response, dialog));
        });
      },
    });
    return promise;
  }

  async sendOutside(request: OutgoingRequest): Promise<SipAnswer> {
    const { method, uri, from } = request;
    if (/^(?:INVITE|ACK|BYE|CANCEL)$/.test(method)) {
      throw new TypeError(
        `send() cannot send ${method}; use call() to place a call and dialog.end() to hang up`,
      );
    }
    const parts = this.#outside(method, uri, from, checkedContent(request));
    const gate = this.gates.gateOf({});
    if (this.#heldResponse !== undefined) await this.#heldResponse;
    const passed = this.#passGate(gate);
    if (passed !== true && !(await passed)) return localAnswer(503);
    const numbered = method === 'REGISTER' ? this.#registrations.continued(parts) : { parts };
    const { promise, resolve } = Promise.withResolvers<SipAnswer>();
    const answered = (response: SipMessage | undefined): void => resolve(answerOf(response));
    this.#requests.send({
      ...numbered,
      key: digestOfCall(this.#digestOf(numbered.parts.callId)),
      answered,
      login: { credentials: request.credentials },
    });
    return promise;
  }

  invite({ key, call, from, caller, content, cancelHeaders, progress, over }: CallOut): Invitation {
    const { now, count, lastTargetSinceMs } = this.#options;
    const timed = requestFieldsWith(undefined, content.headers);
    // After an INVITE without an offer, the PRACK must carry the answer, which only a caller with PRACK can give in time.
    const headers = content.body.length > 0 ? withTag(timed, 'Supported', '100rel') : timed;
    const parts = this.#outside('INVITE', call.uri, from, { ...content, headers });
    const to = call.to ?? addressOfRecordOf(this.dialogs.peek(key), call.uri);
    const isUnverified = caller?.isUnverified === true && call.from === undefined;
    const mark: Field[] = isUnverified ? [[unverifiedHeader, parts.from]] : [];
    return new Invitation({
      responseMs: call.responseMs,
      credentials: call.credentials,
      now,
      count,
      lastTargetSinceMs,
      early: this.early,
      confirmed: (state, response, sentBody) => {
        const dialog = this.dialogs.find(noDigest, nameOf(state));
        if (dialog && response.header('Session-Expires'))
          this.supervisor.answered(dialog, response, sentBody);
        dialog?.ackSent();
      },
      requests: this.#requests,
      key,
      ringMs: call.ringMs,
      signal: call.signal,
      cancelHeaders,
      over,
      ringing: this.#ringing,
      parts: {
        ...parts,
        to: to === undefined ? parts.to : senderOf(to, 'To'),
        headers: [...(parts.headers ?? []), ...mark],
      },
      after: (delayMs, callback) => this.after(delayMs, callback),
      progress: (response, early) => {
        progress?.(response, early);
        const subject = { callId: response.callId, session: { key } };
        this.#options.guard(() => call.progress?.(answerOf(response)), subject);
      },
    });
  }

  /** @throws {TypeError} if the URI is invalid */
  calleeOf(uri: string, { routes }: CheckedContent): Party {
    checkUri(uri);
    return { isTrusted: this.#options.isTrustedDestination(uri, routes) };
  }

  /** No request can name the session of such a call, so its values must not stay in a database. */
  #keyOfNewCall(): KeyDigest {
    const key = this.#digestOf(this.#options.newToken());
    return this.#options.stored === undefined ? key : digestOfCall(key);
  }

  #digestOf(routingKey: string): KeyDigest {
    return digestInPool(digestOf(routingKey), this.#options.pool ?? defaultPool);
  }

  #outside(
    method: string,
    uri: string,
    from: string | undefined,
    { headers, routes, body }: CheckedContent,
  ): UnsentRequest {
    const { newToken, instance, publicAddress } = this.#options;
    checkUri(uri);
    const sender = senderOf(from ?? `sip:${instance}@${publicAddress()}`);
    const own: Field[] = [];
    if (method !== 'REGISTER' && !hasField(headers, 'contact')) {
      own.push(this.contact(sender, uri.startsWith('sips:')));
    }
    if (method === 'INVITE' && !hasField(headers, 'allow')) own.push(allow);
    return {
      method,
      uri,
      routes,
      body,
      callId: newToken(),
      sequence: 1,
      from: `${sender};tag=${newToken()}`,
      // In a REGISTER, To is the address of record (RFC 3261 section 10.2).
      to: method === 'REGISTER' ? sender : `<${uri}>`,
      headers: [...own, ...headers, ...bodyType(method, headers, body)],
    };
  }

  contact(local: string, isSecured: boolean): Field {
    return contactField(local, isSecured, this.#options.publicAddress());
  }

  /** Returns our Contact for a response to `request`, unless `headers` has one. */
  contactFor({ requestUri }: SipMessage, headers: readonly Field[]): readonly Field[] {
    if (hasField(headers, 'contact')) return [];
    return [this.contact(`<${requestUri}>`, requestUri.startsWith('sips:'))];
  }

  unixMs(): number {
    return this.#options.unixMs();
  }

  count(reason: string): void {
    this.#options.count(reason);
  }

  /** Starts a one-shot timer and returns a function that cancels it. */
  after(delayMs: number, callback: () => void): () => void {
    const { schedule, now } = this.#options;
    return schedule(now() + delayMs, callback);
  }

  newTag(): string {
    return this.#options.newToken();
  }

  /**
   * Returns the `o=` values for SDP that the peer generates.
   * @param id the start time of the call
   */
  origin(id: number = this.#options.unixMs()): Origin {
    return { id, version: this.#options.unixMs() };
  }

  /** Returns the peer's own SDP for a dialog: an inactive answer to the SDP in `body`, or else an inactive offer. */
  silence(dialog: StoredDialog, body: Buffer): Buffer {
    const { record } = dialog;
    const origin = this.origin(record.sinceMs);
    const offer = body.toString();
    if (!hasSdp(offer)) return Buffer.from(silentOffer(origin, record.media));
    const answer = silentAnswer(offer, origin);
    const media = negotiatedMedia(answer);
    if (media !== record.media) this.dialogs.change(dialog, { media });
    return Buffer.from(answer);
  }

  remoteAddressOf({ record }: StoredDialog): string | undefined {
    return remoteAddressOf(record, this.#options.stamper);
  }

  // --- In-dialog requests

  async send(
    dialog: StoredDialog,
    { method, ...given }: Content & { readonly method: string },
  ): Promise<SipAnswer> {
    if (/^(?:ACK|BYE|CANCEL)$/.test(method)) {
      throw new TypeError(
        `send() cannot send ${method}, which the peer sends itself; use end() to hang up`,
      );
    }
    const content = checkedContent(given);
    const { partner } = dialog.record;
    const { promise, resolve } = Promise.withResolvers<SipAnswer>();
    const gate = this.gates.gateOf({ key: dialog.session.key });
    const [earlier, passed] = [dialog.sending, this.#passGate(gate)];
    const turn: PromiseWithResolvers<void> = Promise.withResolvers();
    const left = (): void => {
      if (dialog.sending === turn.promise) dialog.sending = undefined;
      turn.resolve();
    };
    const unsent = (status: number): void => {
      left();
      resolve(localAnswer(status));
    };
    if (earlier !== undefined || passed !== true) {
      dialog.sending = turn.promise;
      await earlier;
      if (!(await passed)) {
        unsent(503);
        return promise;
      }
    }
    this.dialogs.whenSure(dialog, (isHeld) => {
      if (!isHeld) return unsent(481);
      // A request that reports a change must not overtake a response that is still waiting for replication.
      this.dialogs.whenReplicated(dialog.session.key, () => {
        left();
        this.#sendNow(dialog, method, content, partner, resolve);
      });
    });
    return promise;
  }

  /** @param partner the id of the dialog's partner at the time when the module called `send` */
  #sendNow(
    dialog: StoredDialog,
    method: string,
    content: CheckedContent,
    partner: string | undefined,
    resolve: (answer: SipAnswer) => void,
  ): void {
    const unsent = (status: number): void => resolve(localAnswer(status));
    const answered = (response: SipMessage | undefined): void => {
      const isOwnOffer = negotiatesMedia(method) && carriesSdp(content.body);
      if (isOwnOffer && isSuccess(response)) this.dialogs.negotiated(dialog, { isSilent: false });
      resolve(answerOf(response));
    };
    if (method === 'INVITE') {
      // A re-INVITE that has waited behind a new bridge would take the media away from the new partner.
      const isWanted = (): boolean => [undefined, partner].includes(dialog.record.partner);
      this.client.reinvite(dialog, () => (isWanted() ? content : undefined), {
        unsent,
        answered: (response, acknowledge) => {
          if (isSuccess(response)) acknowledge(plainAcknowledgement);
          answered(response);
        },
      });
      return;
    }
    const sendRequest = (): void => {
      if (dialog.isOver) return answered(undefined);
      const complete = this.#withSubscription(dialog, method, content);
      this.client.sendRequest(dialog, method, complete, { answered, unsent });
    };
    if (dialog.method === 'SUBSCRIBE') dialog.whenAcknowledged(sendRequest);
    else sendRequest();
  }

  #withSubscription(
    { record }: StoredDialog,
    method: string,
    content: CheckedContent,
  ): CheckedContent {
    if (method !== 'NOTIFY') return content;
    const leftMs = (record.untilMs ?? 0) - this.#options.unixMs();
    const own: Field[] = [
      ['Event', record.event ?? ''],
      ['Subscription-State', `active;expires=${Math.max(0, Math.round(leftMs / 1_000))}`],
    ];
    const missing = own.filter(([name]) => !hasField(content.headers, name.toLowerCase()));
    return { ...content, headers: [...missing, ...content.headers] };
  }

  end(dialog: StoredDialog, content: Pick<Content, 'headers'>): Promise<void> {
    const { headers } = checkedContent(content);
    const settled = this.gates.whenSettled();
    // The BYE leaves even if a write fails, because a call must be able to end in an outage.
    for (const leg of settled === undefined ? [] : [dialog, this.partnerOf(dialog)])
      if (leg !== undefined)
        leg.sending = Promise.all([leg.sending, settled]).then(() => undefined);
    return this.client.end(dialog, { by: 'module', cause: 'hangup', headers });
  }

  terminate(dialog: StoredDialog, ending: Ending): void {
    void this.client.end(dialog, ending);
  }

  partnerOf(dialog: StoredDialog): StoredDialog | undefined {
    return this.client.partnerOf(dialog);
  }

  async connect(dialog: StoredDialog, call: BridgedCall): Promise<CallAnswer> {
    return new DialogBridge(this, dialog, call).start();
  }

  async join(dialog: StoredDialog, other: Dialog, options: JoinOptions): Promise<SipAnswer> {
    const { key } = dialog.session;
    if (!(other instanceof StoredDialog) || other.method !== 'INVITE' || dialog.method !== 'INVITE')
      throw new TypeError('join() needs two calls; pass the dialog of accept() or call()');
    if (other.id === dialog.id)
      throw new TypeError('join() cannot bridge a call to itself; pass the dialog of another call');
    if (other.session.key !== key)
      throw new TypeError(
        'join() needs two calls of one session, because both must fail over together; pass session to call(), or write a rule that gives both the same routing key',
      );
    const join = new DialogJoin(this, dialog, other, options);
    return join.start(this.gates.gateOf({ key, isOfCall: true }));
  }

  joinInterrupted(dialog: StoredDialog): void {
    resumeJoin(this, dialog);
  }

  /** Acknowledges a 2xx that carried an offer on the leg `to`, with the SDP answer from the ACK on the leg `from`. */
  acknowledgeLateOffer(
    from: StoredDialog,
    to: StoredDialog,
    acknowledge: (content: Acknowledgement) => void,
  ): void {
    this.relay.lateAnswer(from, to, (content, isFailed) => {
      const answer = Buffer.from(content.body).toString('base64');
      if (answer !== '') this.dialogs.change(to, { answer });
      acknowledge(content);
      if (isFailed) this.terminate(to, { by: 'peer', cause: 'failed' });
    });
  }

  /**
   * Handles a 2xx to an INVITE that a failed instance sent. If the replica has the dialog, the call continues.
   * Otherwise the call was still ringing at the failure, and it is acknowledged and hung up.
   */
  #acknowledgeOrphan(response: SipMessage): void {
    const { callId, fromTag = '', toTag = '', cseqNumber: sequence } = response;
    const key = sessionOf(response);
    const name = dialogName(callId, fromTag, toTag);
    if (this.dialogs.isElsewhere(key, name)) return;
    const acknowledge = (dialog: DialogState, ackContent: Acknowledgement): void =>
      void this.#requests.sendOnce(acknowledgementOf(dialog, { sequence }, ackContent), key);
    const stored = this.dialogs.find(key, name);
    if (stored === undefined) {
      // When the proxy delivered the 2xx, it counted the call as active on the local instance. The call does not
      // continue here, so remove it from that count.
      this.#options.callTaken(callId);
      // An answered call may go on across a partition. If it does not, its party hangs up (RFC 3261 section 13.3.1.4).
      if (isResponseToReInvite(response)) return;
      // The failed instance may have used the next CSeq numbers for PRACKs.
      const dialog = dialogOfResponse(response, sequence + applicationLimits.sequencesSkipped);
      if (dialog === undefined || !this.#isOrphaned(name)) return;
      acknowledge(dialog, plainAcknowledgement);
      return this.#requests.hangUp(key, { dialog });
    }
    this.#acknowledgeStored(stored, response, acknowledge);
    // A primary beyond a partition has sent this INVITE. It never gets the response, so it cannot serve the call.
    if (sequence > stored.record.state.sequence) this.dialogs.overtaken(stored);
  }

  #acknowledgeStored(
    stored: StoredDialog,
    response: SipMessage,
    acknowledge: (dialog: DialogState, content: Acknowledgement) => void,
  ): void {
    const { state, answer = '' } = stored.record;
    if (answer !== '') return acknowledge(state, withSdp(Buffer.from(answer, 'base64')));
    if (stored.record.joiningAs === 'callee' && carriesSdp(response.body))
      return acknowledge(state, inactiveAck(this, stored, response));
    // The 2xx may carry an offer whose SDP answer is still to arrive in the caller's ACK.
    const caller = this.client.partnerOf(stored);
    if (caller === undefined) acknowledge(state, plainAcknowledgement);
    else this.acknowledgeLateOffer(caller, stored, (content) => acknowledge(state, content));
  }

  /** Returns whether a 2xx has been retransmitted for so long that no other instance will acknowledge it. */
  #isOrphaned(dialog: string): boolean {
    const nowMs = this.#options.now();
    const { orphanedMs, orphansMax } = applicationLimits;
    for (const [name, sinceMs] of this.#orphans) {
      const isOld = nowMs - sinceMs > transactionLimits.timeoutMs;
      if (!isOld && this.#orphans.size < orphansMax) break;
      this.#orphans.delete(name);
    }
    return nowMs - this.#orphans.getOrInsert(dialog, nowMs) >= orphanedMs;
  }
}

/** Returns the session's key digest, which the sender of the request put in its Via. */
function sessionOf(response: SipMessage): KeyDigest {
  return (viaParameter(response.topVia?.parameters ?? '', sessionParameter) ?? '') as KeyDigest;
}

function withSilence(content: CheckedContent, origin: Origin): CheckedContent {
  return { ...content, body: Buffer.from(silentOffer(origin)) };
}
