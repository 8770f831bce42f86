/**
 * The API for embedded applications. An application is a module that exports `createApplication` (see
 * {@link CreateApplication}) and runs inside the peer's process.
 *
 * The peer handles the SIP transaction layer (RFC 3261 section 17, RFC 6026) and HTTP framing, so a handler sees each
 * request once, without retransmissions. Requests, responses and outgoing calls are plain objects.
 *
 * State that must survive the failure of an instance belongs in a {@link Session}. Its values and alarms are kept in the
 * store that `application.store` names, and its dialogs are replicated. Variables and timers of the module are neither.
 */

/**
 * The services that the peer offers to the module, passed to `createApplication` at startup. `call` and `send` work
 * at once, also inside `createApplication`, and reject once the peer stops.
 */
export interface ApplicationContext {
  /**
   * Sends an HTTP request to the session of a routing key, at whichever peer. The module's own `fetch` or `http` handler
   * serves it, with `isInternal` set. A failure in the cluster resolves with 502, 503 or 504, and the handler may then
   * have run or not. Without a `signal`, the status is 504 after 30 s.
   *
   * @param routingKey the text that a rule would return, and not the digest in {@link Session.key}
   * @param input a path such as `/state`, a URL or a `Request`. It has no effect on the choice of the session.
   * @throws {RangeError} if the body or the number of open requests exceeds its limit
   */
  fetch(
    routingKey: string,
    input: string | URL | Request,
    init?: InternalRequestInit,
  ): Promise<Response>;
  /**
   * Lists the routing keys of the sessions that have values or alarms, in the whole pool. Use {@link ApplicationContext.fetch}
   * to read or change one. The iteration rejects if the database or a peer with sessions does not respond.
   */
  sessions(prefix?: string): AsyncIterable<string>;
  /** The name of the instance that runs this module. */
  readonly instance: string;
  /** Where this host may receive audio. `sailring/audio` uses it, and so can a module with its own RTP. */
  readonly audio: AudioSettings;
  /** Writes a message to the peer's log at the given level. The line names the call or session of the running code. */
  log(level: 'debug' | 'info' | 'warn' | 'error', message: string): void;
  /**
   * Treats an error that the module has caught like one that a handler has thrown: the peer logs and counts it, and
   * `sailring status` shows it.
   * @param dialog the call that the line names, in place of that of the running code
   */
  report(error: unknown, dialog?: Dialog): void;
  /** Adds 1 to the metric `sailring_module_events_total` with this `reason`. Only the first 100 reasons get their own series. */
  count(reason: string): void;
  /**
   * Places an outgoing call by sending an INVITE, and resolves with the final response. If `call` has no body, the peer
   * offers inactive audio until the dialog is bridged to another call with {@link Dialog.connect}.
   *
   * A rejected or unanswered call also resolves, with its status and without a `dialog`. The promise rejects only for
   * invalid arguments, such as a malformed URI or a header that the peer writes itself.
   */
  call(
    call: OutgoingCall & {
      /** The first values of the dialog, as for {@link Dialog.set}. They are replicated before the ACK leaves. */
      readonly values?: Readonly<Record<string, unknown>>;
    },
  ): Promise<CallAnswer>;
  /**
   * Sends an out-of-dialog request, such as MESSAGE, REGISTER or OPTIONS, and resolves with the final response. The
   * status is 408 if no response arrives in time. For INVITE, ACK, BYE and CANCEL the promise rejects with a
   * `TypeError`: use {@link ApplicationContext.call} and {@link Dialog.end} instead.
   *
   * A REGISTER with the same `uri`, `from`, Route and Contact URIs as an earlier one keeps its Call-ID and gets the next CSeq.
   */
  send(request: OutgoingRequest): Promise<SipAnswer>;
}

/** The settings of the section `application.audio`, with their defaults for this host. */
export interface AudioSettings {
  /** The IP address to which the other parties send their audio. */
  readonly address: string;
  /** The IP address to bind. It is the wildcard address if `address` belongs to a NAT in front of this host. */
  readonly listenAddress: string;
  /** The first and the last UDP port of the range. */
  readonly portMin: number;
  readonly portMax: number;
}

/** The options of {@link ApplicationContext.fetch}. */
export interface InternalRequestInit extends RequestInit {
  /**
   * The sending session. The request always waits for the writes of the running handler, and with this option also for all
   * other changes to that session. If they are not kept, or another instance has the session, nothing is sent, and the
   * status is 503.
   */
  readonly session?: Session;
}

/**
 * The headers and body that the module adds to a SIP message. The peer writes Via, From, To, Call-ID, CSeq,
 * Record-Route, Content-Length and, in requests, Max-Forwards; passing one of them is a `TypeError`. A body may have up
 * to 64 KiB. In a request, Content-Type defaults to `application/sdp` for INVITE and to `text/plain` otherwise.
 */
export interface Content {
  /** Headers as `[name, value]` pairs, for example `[['Subject', 'Hello']]`. */
  readonly headers?: readonly (readonly [name: string, value: string])[];
  readonly body?: string | Uint8Array;
}

/** An out-of-dialog request for {@link ApplicationContext.send}. */
export interface OutgoingRequest extends Content {
  readonly method: string;
  /**
   * The Request-URI. To send the request through a proxy, for example along the Path of a registration, add a `Route`
   * header to `headers`.
   */
  readonly uri: string;
  /** The From address, as a URI or name-addr. The default is the instance name at the cluster's public address. */
  readonly from?: string;
  /**
   * The digest credentials for this request, in place of {@link EmbeddedApplication.credentials}. A request that
   * `createApplication` awaits needs them here, because the handlers do not exist yet. Those of a call also serve its
   * later requests, such as the BYE, and are replicated with its dialog.
   */
  readonly credentials?: { readonly user: string; readonly password: string };
}

/** An outgoing call for {@link ApplicationContext.call} or `connect`. The body, if any, is the SDP offer. */
export interface OutgoingCall extends Content, Pick<OutgoingRequest, 'credentials'> {
  /** The URI to call. To send the INVITE through a proxy, add a `Route` header to `headers`. */
  readonly uri: string;
  /**
   * The From address, as a URI or name-addr. With `connect`, the default is the address of the party being bridged, which
   * is anonymous if a trusted party withholds it from an untrusted one. With `call`, it is the instance name at the
   * cluster's public address.
   */
  readonly from?: string;
  /**
   * The To address, as a URI or name-addr. The default is `uri`. If the module has listed `uri` as a Contact in a 200 to a
   * REGISTER of this session, the default is the registered address of record.
   */
  readonly to?: string;
  /**
   * The session that the call joins. With {@link ApplicationContext.call}, the default is a new session. The two legs of
   * a bridge must fail over together, so `connect` always uses the session of the existing leg, and logs an error if
   * you pass another one.
   */
  readonly session?: Session;
  /**
   * The longest time in ms that the call may ring. After it, the peer cancels the call and reports status 408. The
   * default is 180,000 (three minutes).
   */
  readonly ringMs?: number;
  /**
   * The longest time in ms to wait for the first response, even 100 Trying. After it, the call resolves with status 408,
   * so that you can try another destination. It never limits ringing. If `uri` has several gateways or addresses, the
   * peer first gives each 2 s, and this time applies to the last. The default is the SIP timeout of 32,000,
   * because a phone that a push notification wakes needs several seconds.
   */
  readonly responseMs?: number;
  /** Aborting this signal while the call rings cancels the call, which then resolves with status 487. */
  readonly signal?: AbortSignal;
  /** Called for each provisional response except 100, such as 180 Ringing or 183 with early media. */
  readonly progress?: (response: SipAnswer) => void;
}

/** A leg of a bridge. The caller is the party on whose request or dialog the module called `connect`. */
export type Side = 'caller' | 'callee';

/** An outgoing call that `connect` bridges to an existing one. */
export interface BridgedCall extends OutgoingCall {
  /**
   * The leg that stays up when the other leg ends. By default, the peer hangs it up. In
   * {@link EmbeddedApplication.ended}, the kept leg is `dialog.partner`: connect it again or end it.
   */
  readonly keep?: Side | 'both';
  /**
   * The party that may assert an identity and see a withheld one (RFC 3325), such as a PBX or a carrier that you know
   * only by its address. Trunks and the cluster's own servers are always trusted. A party stays trusted until it hangs up.
   */
  readonly trusted?: Side | 'both';
}

/** A request or response that the peer is about to relay from one leg of a bridge to the other. */
export interface RelayedMessage {
  /** The method of the request, or of the request that the response belongs to. */
  readonly method: string;
  /** The status of a response, or undefined for a request. */
  readonly status: number | undefined;
  /** The leg on which the message arrived. */
  readonly from: Side;
  /** The Call-ID of the caller's leg. It identifies the call in both directions, also after a failover. */
  readonly callId: string;
  /**
   * The {@link Dialog.id} of the callee's leg, which differs for each fork. It is undefined in the initial INVITE and its
   * CANCEL.
   */
  readonly calleeId: string | undefined;
  readonly session: Session;
}

/** A relayed message that carries SDP. */
export interface RelayedSdp extends RelayedMessage {
  /** The role of the SDP (RFC 3264). After an INVITE without SDP, the response has the offer and the ACK the answer. */
  readonly type: 'offer' | 'answer';
}

/** Which side ended a dialog, and why. Both legs of a bridge report the same values. */
export interface DialogEnd {
  /** The remote party that ended the dialog or stopped responding, or else the module or the peer. */
  readonly by: Side | 'module' | 'peer';
  /**
   * - `hangup`: a BYE, an unsubscription, a CANCEL that crossed the answer, or {@link Dialog.end}.
   * - `timeout`: an in-dialog request got 408 or no response, or a 2xx got no ACK.
   * - `lost`: the remote party responded 481, or the other leg was missing after a failover.
   * - `expired`: the subscription or the session timer was not refreshed.
   * - `replaced`: {@link Dialog.connect} or {@link Dialog.join} bridged the other leg to another call.
   * - `failed`: the bridge could not be completed, for example because `relaySdp` failed.
   */
  readonly cause: 'hangup' | 'timeout' | 'lost' | 'expired' | 'replaced' | 'failed';
  /** Identifies the end of this dialog. It is the same if `ended` runs again, so it can serve as an idempotency key. */
  readonly id: string;
  /** The Unix time in ms at which a party or the module hung up. Bill by this time, because `ended` can run much later. */
  readonly at: number;
  /** Returns the first value of an end-to-end header of the BYE, such as `Reason` (RFC 3326) or `User-to-User`. */
  header(name: string): string | undefined;
}

/** The final response to a request of the module. A locally generated one, such as 408, has no headers or body. */
export interface SipAnswer {
  readonly status: number;
  /** Returns the first value of the named header, or undefined if the response has no such header. */
  header(name: string): string | undefined;
  /** Returns all values of the named header, in the order of the message. */
  headers(name: string): readonly string[];
  /** Parses all addresses in the named header, such as the Contact of a 302, in the order of the message. Malformed ones are skipped. */
  addresses(name: string): readonly Address[];
  readonly body: Uint8Array;
}

/** The final response to an outgoing call. */
export interface CallAnswer extends SipAnswer {
  /** The established dialog, or undefined if the call was rejected, cancelled or not answered in time. */
  readonly dialog: Dialog | undefined;
}

/**
 * The dialogs, stored values, alarms and WebSockets that share one routing key, across SIP and HTTP.
 *
 * One instance serves a session at a time. Reads and writes are synchronous, and all that a handler sends waits until the
 * values that it has used are confirmed by the store. After a failover or a rolling upgrade, `get` can return a value that
 * another version of the module stored.
 *
 * With a database, each method for values and alarms can throw an error named `SessionStoreError` if the database is down, or
 * if another instance has changed the session under the running handler. Unless the module catches it, the request fails.
 */
export interface Session {
  /** The open WebSockets of this routing key. After a failover, the list is empty until the clients have reconnected. */
  readonly webSockets: readonly EmbeddedWebSocket[];
  /**
   * Makes the peer call {@link EmbeddedApplication.alarm} at a Unix time in ms, or at once if that has passed. It replaces
   * an alarm of the same name, and undefined deletes it. An alarm is stored like a value, and keeps its session from expiring.
   *
   * @throws {RangeError} if the number of alarms, the name or the session exceeds its limit
   * @throws {TypeError} if the time is invalid, or the module has no `alarm` handler
   */
  setAlarm(name: string, at: number | Date | undefined): void;
  /** Returns the Unix time in ms at which an alarm will fire, or undefined if it is not set or its handler is running. */
  getAlarm(name: string): number | undefined;
  /**
   * The routing key that a rule has returned, such as an account's name. It is undefined for the session of a cookie or a
   * Call-ID, and for a key of more than 256 characters.
   */
  readonly name: string | undefined;
  /** A digest of the routing key, which no other session has. SIP and HTTP requests with one routing key get the same digest. */
  readonly key: string;
  /** The dialogs in this session that `accept`, `call` and `connect` created, except those that are being hung up. */
  readonly dialogs: readonly Dialog[];
  /**
   * Returns a new copy of the value stored under `name`, or undefined if there is none. Changing the copy does not
   * change the session: call `set` to store it.
   */
  get(name: string): unknown;
  /** Returns the same copy as the given type, which is not checked. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The parameter saves the caller an assertion.
  get<Value>(name: string): Value | undefined;
  /**
   * Stores a JSON-serialisable value under `name`. Passing undefined deletes the entry. The call has no effect if
   * another instance has taken over the session, and the client of the running request then gets an error.
   *
   * With `lifeMs`, the value expires after that time, and its session lives at least as long. Without it, the value
   * expires with its session. That of a routing key expires once it has been unused for `application.idleMs`, and by default
   * never in a database. Any other expires after two hours, or 30 minutes after its last call if only calls have stored
   * values in replicated memory.
   *
   * @throws {RangeError} if the name, the value, the session or the number of sessions exceeds its limit
   * @throws {TypeError} if the value cannot be serialised as JSON
   */
  set(name: string, value: unknown, options?: { readonly lifeMs?: number }): void;
  /** Returns the sorted names of the values that begin with `prefix`, or of all values. */
  list(prefix?: string): string[];
  /**
   * Deletes all values. The alarms and dialogs stay. In an HTTP handler, this also ends the session of a cookie: later
   * writes go to a new session with a new cookie. Call it at each login and logout.
   */
  clear(): void;
  /**
   * Resolves once the values that the running code has read, and all writes to this session, are confirmed by the store.
   * Await it before an effect that the peer cannot hold back, such as an e-mail or a request with the global `fetch`.
   *
   * It rejects with a `SessionStoreError` if they cannot be confirmed. The writes may then be kept or lost.
   */
  sync(): Promise<void>;
}

/** One run of {@link EmbeddedApplication.alarm}. */
export interface AlarmRun {
  /** Identifies the call of `setAlarm`. It is the same in every repetition, so it can serve as an idempotency key. */
  readonly id: string;
  /** The number of earlier runs that have thrown. A run that a failover has interrupted does not count. */
  readonly failures: number;
}

/** An established call or subscription. The peer stores it in its session, so it survives a failover. */
export interface Dialog {
  /** The Call-ID of this dialog. Each leg of a bridge has its own. */
  readonly callId: string;
  /** The other leg if this call is bridged. In {@link EmbeddedApplication.ended}, it may have ended already. */
  readonly partner: Dialog | undefined;
  /** The identifier of the dialog. It stays the same when another instance takes over the session. */
  readonly id: string;
  /** The replicated {@link Session} object in which this dialog and the module's values are stored. */
  readonly session: Session;
  /** The method that created the dialog: INVITE for a call, SUBSCRIBE for a subscription. */
  readonly method: 'INVITE' | 'SUBSCRIBE';
  /**
   * True if the remote party started the dialog (an incoming call or subscription), false if the module placed the
   * call.
   */
  readonly isCaller: boolean;
  /** The URI of the remote party: the From URI of an incoming dialog, or the To URI of an outgoing one. */
  readonly remoteUri: string;
  /**
   * The remote party's present session description: its last offer that was accepted, or its last answer, even one in an ACK
   * or a PRACK. It survives a failover, unless it exceeds a size limit. It can contain SRTP keys, so do not log it.
   */
  readonly remoteSdp: string | undefined;
  /**
   * The IP address from which the remote party sent SIP when the call began, if it is behind NAT or has called on a
   * connection. It is undefined for a callee that is reached on its own connection.
   */
  readonly remoteAddress: string | undefined;
  /**
   * Aborts with an `AbortError` when the dialog ends or leaves this instance, or the peer stops. If the peer hangs up, it
   * aborts as the BYE leaves. Release the resources of a call then. The error's `cause` is `ended` or `moved`.
   */
  readonly signal: AbortSignal;
  /** Resolves once no 2xx of this instance awaits its ACK. The result is false if the ACK has not come, or the dialog is ending. */
  acknowledged(): Promise<boolean>;
  /**
   * Keeps the call at this instance during the first minute of a drain, until you dispose of the result. Use it for work
   * outside a handler that must not be interrupted. The result is undefined if the call is about to move.
   */
  postponeMove(): Disposable | undefined;
  /**
   * Registers a listener that runs after {@link partner} has changed, as long as the dialog is at this instance. It also runs
   * if a {@link connect} or {@link join} has failed after it had replaced the SDP of this call. Whenever it finds no partner,
   * your SDP is no longer in force, so offer it again by re-INVITE.
   */
  onBridge(listener: () => void): void;
  /** Returns a new copy of the value that {@link Dialog.set} has stored under `name`. The type parameter is not checked. */
  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The parameter saves the caller an assertion.
  get<Value = unknown>(name: string): Value | undefined;
  /**
   * Stores a JSON-serialisable value with this dialog, or deletes it if it is undefined. The value is replicated with the
   * dialog and ends with it, so it needs no database. The call has no effect once {@link signal} has aborted.
   *
   * @throws {RangeError} if the values of the dialog together exceed their limit
   * @throws {TypeError} if the value cannot be serialised as JSON
   */
  set(name: string, value: unknown): void;
  /**
   * Bridges this call to another answered call of the same session by re-INVITEs (RFC 3725), and resolves with 200 or with the
   * status of the failure. After a failure both calls stay up. After a success the peer hangs up their former partners.
   * This call is the `caller` of the bridge. The status is 487 if either call has ended, and 491 if either is in another join.
   *
   * @throws {TypeError} if `other` is this dialog, is no call, or belongs to another session
   */
  join(other: Dialog, options?: Pick<BridgedCall, 'keep' | 'trusted'>): Promise<SipAnswer>;
  /**
   * Sends an in-dialog request, such as NOTIFY, INFO, REFER or a re-INVITE, and resolves with the final response. The
   * status is 408 if no response arrives in time, and 481 if the dialog has ended or moved to another instance. For
   * ACK, BYE and CANCEL the promise rejects with a `TypeError`: use {@link Dialog.end} to hang up.
   *
   * A re-INVITE or an UPDATE with SDP waits until the previous offer is acknowledged, and is repeated after 491. If the
   * dialog gets a new partner meanwhile, the re-INVITE is not sent, and its status is 487.
   */
  send(request: Content & { readonly method: string }): Promise<SipAnswer>;
  /**
   * Places a new call and bridges it to this one by third-party call control (RFC 3725). If this dialog was bridged to
   * another call, the peer hangs up that call once the new bridge is established. If that call's party has sent a REFER,
   * the BYE waits for up to 5 s until your NOTIFY with `Subscription-State: terminated` has its response.
   */
  connect(call: BridgedCall): Promise<CallAnswer>;
  /**
   * Ends the dialog. For a call, the peer sends BYE, and also hangs up the call that it is bridged to, unless
   * {@link BridgedCall.keep} names that leg. For a subscription, the peer sends a final NOTIFY with
   * `Subscription-State: terminated`.
   *
   * @param content headers for the BYE on both legs or for the NOTIFY, such as `Reason`
   */
  end(content?: Pick<Content, 'headers'>): Promise<void>;
}

/** The origin of a SIP request, as the peer that received it saw it. The sender cannot set any of it with a header. */
export interface SipSource {
  /** The IP address, without brackets. */
  readonly address: string;
  /** The source port. */
  readonly port: number;
  readonly transport: 'UDP' | 'TCP' | 'TLS' | 'WS' | 'WSS';
  /** The name of the configured trunk whose `sources` contain the address, if any. */
  readonly trunk: string | undefined;
}

/** A parsed address, such as `"Ann" <sip:ann@example.com;transport=tcp>;expires=60`. */
export interface Address {
  readonly displayName: string | undefined;
  /** The URI as written, without angle brackets. */
  readonly uri: string;
  /** The scheme in lower case, such as `sip` or `tel`. */
  readonly scheme: string;
  /** The unescaped user part, or the number of a `tel:` URI. It is empty if the URI has none. */
  readonly user: string;
  /** The host in lower case, with brackets around an IPv6 address. It is empty if the URI has none. */
  readonly host: string;
  readonly port: number | undefined;
  /** The parameters of the URI, by lower-case name. A parameter without a value has an empty string. */
  readonly uriParameters: Readonly<Record<string, string | undefined>>;
  /** The parameters after the URI, such as `tag` and `expires`, in the same form and without quotes. */
  readonly parameters: Readonly<Record<string, string | undefined>>;
}

export type DigestAlgorithm = 'MD5' | 'SHA-256' | 'SHA-512-256';

/** A user's password, or the hexadecimal hash of `user:realm:password`. Undefined means that the user is unknown. */
export type DigestSecret = string | { readonly ha1: string } | undefined;

/** The settings for {@link EmbeddedSipRequest.authenticate}. */
export interface Authentication {
  /** The realm of the challenge, usually your SIP domain. */
  readonly realm: string;
  /** Looks up a user's secret. The user name comes from the client and is not verified yet. */
  password(user: string, algorithm: DigestAlgorithm): DigestSecret | Promise<DigestSecret>;
  /** The algorithms to offer, best first. The default is MD5 alone, because many phones fail on any other offer. */
  readonly algorithms?: readonly DigestAlgorithm[];
}

/** An incoming SIP request, as passed to {@link EmbeddedApplication.sip}. */
export interface EmbeddedSipRequest {
  /** The parsed Request-URI. */
  readonly target: Address;
  readonly from: Address;
  readonly to: Address;
  /** Parses all addresses in the named header, such as Contact or P-Asserted-Identity. Malformed ones and `*` are skipped. */
  addresses(name: string): readonly Address[];
  /** Where the request came from, or undefined if a module or server of this cluster sent it. */
  readonly source: SipSource | undefined;
  /**
   * Verifies the request's digest credentials and resolves with the user name. If they are missing or wrong, the peer
   * responds with a 401 challenge and the result is undefined. It is also undefined if the caller has cancelled
   * meanwhile. Every instance accepts the nonces of every other. `connect` does not forward the verified credentials.
   */
  authenticate(settings: Authentication): Promise<string | undefined>;
  readonly method: string;
  readonly requestUri: string;
  /**
   * Returns the first value of the named header, or undefined if there is none. The name is case-insensitive and also
   * matches the header's compact form.
   */
  header(name: string): string | undefined;
  /** Returns all values of the named header, in the order of the message. */
  headers(name: string): readonly string[];
  /** The unescaped user part of the Request-URI, or an empty string if the URI has none. */
  readonly user: string;
  readonly callId: string;
  readonly fromTag: string;
  /** The tag of the To header, or undefined for an out-of-dialog request. */
  readonly toTag: string | undefined;
  readonly body: Uint8Array;
  /** The session of this request's routing key. */
  readonly session: Session;
  /**
   * The dialog that this request belongs to. It is undefined unless `accept`, `call` or `connect` created the dialog.
   */
  readonly dialog: Dialog | undefined;
  /**
   * Responds to an INVITE or SUBSCRIBE with 200 and returns the dialog. From then on the peer stores the dialog and
   * responds to BYE, CANCEL and subscription refreshes itself. If `answer` has no body, an INVITE is answered with
   * inactive audio. In a dialog, you can also accept an UPDATE.
   *
   * @throws {TypeError} if the request has another method
   * @throws {RangeError} if a session limit leaves no room for the dialog; the peer has then responded with 503
   * @throws {Error} if the request already has a final response, or lacks a Contact (the peer then responds with 400)
   */
  accept(answer?: Content): Dialog;
  /**
   * Places a new call on behalf of the caller of this initial INVITE and bridges the two calls, as a back-to-back user
   * agent (B2BUA). If the new call fails, the INVITE stays unanswered, so you can call `connect` again or respond
   * yourself. If the handler finishes without doing either, the caller receives the last failure response.
   */
  connect(call: BridgedCall): Promise<CallAnswer>;
  /**
   * Sends a response. The peer copies Via, From, To, Call-ID, CSeq and Record-Route from the request, writes
   * Content-Length, and adds `toTag` to a To header that has no tag. Provisional responses may precede the one final
   * response. To have the peer store and replicate the dialog, use `accept` instead of responding with 200.
   *
   * @throws {Error} if the request is an ACK or already has a final response
   */
  respond(response: EmbeddedSipResponse): void;
  /**
   * Registers a listener that runs if a CANCEL arrives before this INVITE has a final response. The peer responds to
   * the CANCEL, and the listener must respond to the INVITE, normally with 487. If no listener is registered, the peer
   * sends the 487 itself.
   */
  onCancel(listener: () => void): void;
}

/** A response for {@link EmbeddedSipRequest.respond}. */
export interface EmbeddedSipResponse {
  /** The status code, from 100 to 699. */
  readonly status: number;
  /** The reason phrase. The default is the standard phrase for the status. */
  readonly reason?: string;
  /** The To tag to use if the request has none. By default the peer generates one. */
  readonly toTag?: string;
  readonly headers?: readonly (readonly [name: string, value: string])[];
  readonly body?: string | Uint8Array;
}

/** An incoming HTTP request, as passed to {@link EmbeddedApplication.http}. */
export interface EmbeddedHttpRequest {
  /** Whether the client asks to open a WebSocket. See {@link EmbeddedHttpResponse.webSocket}. */
  readonly isWebSocket: boolean;
  /** Whether the request comes from {@link ApplicationContext.fetch}. No client can cause this to be true. */
  readonly isInternal: boolean;
  /**
   * The client's IP address, as in the access log. Behind one of `http.trustedProxies`, it is the address that the proxy
   * reports. It is 127.0.0.1 for {@link ApplicationContext.fetch}.
   */
  readonly clientAddress: string;
  readonly method: string;
  /** The request target (path and query string). A path that selects the session is in the form in which the rules have read it. */
  readonly target: string;
  /** The whole URL, with the scheme, host and port that the client used, also behind one of `http.trustedProxies`. */
  readonly url: string;
  header(name: string): string | undefined;
  /** Returns the value of the named cookie, or undefined if the request does not carry it. */
  cookie(name: string): string | undefined;
  /**
   * The session of this request's routing key. If the request has no routing key and the handler stores data in the
   * session, the response sets a cookie that becomes the client's routing key.
   */
  readonly session: Session;
  /** The request body, in chunks as they arrive. Reading slowly applies backpressure to the client. */
  readonly body: AsyncIterable<Uint8Array>;
  /** A signal that is aborted when the client disconnects, or when the peer ends an event stream whose session has moved. Its reason is an `AbortError`. */
  readonly signal: AbortSignal;
}

/**
 * An open WebSocket. It keeps its routing key at this instance. If the session moves to another instance, the peer
 * closes the connection with code 1012, and the client should reconnect.
 */
export interface EmbeddedWebSocket {
  /** Sends a string as a text message, or bytes as a binary one. It does nothing once the connection is closing. */
  send(message: string | Uint8Array): void;
  /** Starts the closing handshake. The default code is 1000. */
  close(code?: number, reason?: string): void;
  /** Registers a listener for messages. If it throws or rejects, the peer logs the error and closes with 1011. */
  onMessage(listener: (message: string | Uint8Array) => void | Promise<void>): void;
  /** Registers a listener that runs once when the connection has ended, for any reason. */
  onClose(listener: (code: number, reason: string) => void | Promise<void>): void;
}

/** The response that {@link EmbeddedApplication.http} returns. */
export interface EmbeddedHttpResponse {
  readonly status: number;
  readonly headers?: readonly (readonly [name: string, value: string])[];
  /**
   * The response body. An async iterable is streamed to the client. Bytes are read as the client accepts them, so do
   * not modify a buffer after returning it. An iterable may reuse a buffer once it is asked for the next chunk.
   */
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array>;
  /**
   * With status 101, accepts a WebSocket and is called once it is open. Register your listeners before the first
   * `await`. To select a subprotocol, add `Sec-WebSocket-Protocol` to `headers`. A request that is not a WebSocket
   * handshake gets 426.
   */
  readonly webSocket?: (socket: EmbeddedWebSocket) => void | Promise<void>;
}

/** The second argument of {@link EmbeddedApplication.fetch}, which Hono passes on as `c.env`. */
export interface FetchBindings {
  /** The session of the request's routing key; see {@link EmbeddedHttpRequest.session}. */
  readonly session: Session;
  /** Whether the request comes from {@link ApplicationContext.fetch}. No client can cause this to be true. */
  readonly isInternal: boolean;
  /** The client's IP address; see {@link EmbeddedHttpRequest.clientAddress}. */
  readonly clientAddress: string;
  /**
   * Returns the response with which the handler accepts a WebSocket. You may add headers to it. `opened` is called as
   * {@link EmbeddedHttpResponse.webSocket} is.
   */
  readonly upgrade: (opened: (socket: EmbeddedWebSocket) => void | Promise<void>) => Response;
}

/** The third argument of {@link EmbeddedApplication.fetch}, which Hono passes on as `c.executionCtx`. */
export interface FetchContext {
  /** Registers work that goes on after the response. A drain gives it 3 s before the session moves, and a rejection is logged. */
  readonly waitUntil: (work: Promise<unknown>) => void;
  /** This function does nothing, and `props` is empty. The types of Hono require both. */
  readonly passThroughOnException: () => void;
  readonly props: object;
}

/**
 * The handlers that `createApplication` returns. All are optional. Without `sip`, SIP requests get 405, and without
 * `http` or `fetch`, HTTP requests get 404.
 */
export interface EmbeddedApplication {
  /**
   * Headers to add to the SIP responses that the peer generates for the module, such as 100, the 200 of `accept`, 200
   * to CANCEL, 405, 408, 481, 487, 500 and 503.
   */
  readonly sipHeaders?: readonly (readonly [name: string, value: string])[];
  /**
   * The interval in ms at which the peer checks with an in-dialog request that each party still has its call. The peer
   * hangs up after three failed probes in a row. The default is 300,000 (five minutes), and 0 turns the probes off.
   * Unless you set it, mere silence does not end the call of a party that may be behind NAT and has no session timer.
   */
  readonly probeIntervalMs?: number;
  /**
   * Handles a SIP request by calling its `respond`, `accept` or `connect`, now or later. If the handler throws or
   * rejects before a final response was sent, the peer logs the error and responds with 500.
   */
  sip?(request: EmbeddedSipRequest): void | Promise<void>;
  /** Handles an HTTP request. If the handler throws or rejects, the peer logs the error and responds with 500. */
  http?(request: EmbeddedHttpRequest): EmbeddedHttpResponse | Promise<EmbeddedHttpResponse>;
  /** Handles an HTTP request with the types of the Fetch Standard, as frameworks such as Hono do. `http` takes precedence. */
  fetch?(
    request: Request,
    bindings: FetchBindings,
    context: FetchContext,
  ): Response | Promise<Response>;
  /**
   * Called when an alarm of {@link Session.setAlarm} is due: once if nothing fails, and at least once after a crash, a pause
   * or a drain. If the handler throws or rejects, it is repeated after 1 s, and the delay doubles up to five minutes.
   */
  alarm?(session: Session, name: string, run: AlarmRun): void | Promise<void>;
  /**
   * Called when a stored dialog has ended, whether the module, the remote party or a timeout ended it. Write the handler
   * as `ended(dialog, end)`. The peer always passes one `end`, and the rest parameter only lets a wrapper omit it.
   *
   * With a database, the handler can run late or again, but the first step in which it writes counts exactly once. Use
   * {@link DialogEnd.id} to make its other effects idempotent.
   */
  ended?(...parameters: [dialog: Dialog, ...end: DialogEnd[]]): void;
  /**
   * Returns the headers to relay with a message that crosses a bridge. It receives the end-to-end headers, without the
   * identities that {@link BridgedCall.trusted} excludes, and may add any. The `headers` of `connect` are added afterwards.
   * The peer restores Content-Type, Event and the other headers without which the message has no meaning. If the
   * handler throws, only those headers cross.
   */
  relayHeaders?(
    headers: NonNullable<Content['headers']>,
    message: RelayedMessage,
  ): NonNullable<Content['headers']>;
  /**
   * Returns the SDP to relay in place of an offer or answer that crosses a bridge, for example from a media relay such
   * as rtpengine. The message waits for the result. If the handler throws, rejects or takes more than 5 s, the
   * original SDP is not relayed: the request fails with 500.
   */
  relaySdp?(sdp: string, message: RelayedSdp): string | Promise<string>;
  /**
   * Called for each request in a bridged call except ACK, BYE, CANCEL and PRACK: for example INFO with DTMF, a re-INVITE
   * for hold, or REFER. If the request has no final response when the handler has finished, the peer relays it to the
   * other leg.
   */
  intercept?(request: EmbeddedSipRequest): void | Promise<void>;
  /**
   * Called when a subscriber has refreshed its subscription. Send a NOTIFY with the current state now, or the
   * subscriber will consider the subscription failed (RFC 6665 section 4.1.2.2).
   */
  refreshed?(subscription: Dialog): void;
  /**
   * Called when this instance has taken over a session from an instance that failed, drained or stopped. The session's dialogs,
   * values and alarms are restored, but timers are not: start them again here. It also runs after a partition, if a
   * dialog with values has come from the other side or has had its media moved there.
   *
   * A drain hands sessions over only if the instance has had an alarm or the module has this handler, even an empty one. Otherwise the draining instance
   * keeps its sessions, so that their timers still run, until it is disabled.
   */
  resumed?(session: Session): void;
  /**
   * Called when a server challenges a request of the module with 401 or 407. Return the digest credentials for the
   * realm and Request-URI, and the peer resends the request with them. Return undefined to receive the challenge as the
   * final response. In a call whose INVITE was challenged, `uri` is that of the INVITE.
   */
  credentials?(
    realm: string,
    uri: string,
  ): { readonly user: string; readonly password: string } | undefined;
  /** Called when the peer stops. Cancel timers and release resources here. */
  stop?(): void | Promise<void>;
}

/** The type of `createApplication`, the only export that an application module needs. The peer calls it at startup. */
export type CreateApplication = (
  context: ApplicationContext,
) => EmbeddedApplication | Promise<EmbeddedApplication>;
