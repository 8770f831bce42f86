import type { KeyDigest } from '../../../base/key-digest.ts';
import {
  parseNameAddress,
  type DialogState,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import type { Party } from '../bridge/identity.ts';
import type { Login } from '../client-requests.ts';
import type { SentOrigin } from '../messages/sdp-origin.ts';
import type { SessionTimer } from '../supervision/session-timer.ts';
import { DialogEvents, releasedError, type Release } from './dialog-events.ts';
import { dialogValue, withDialogValue, type DialogValues } from './dialog-values.ts';
import type { Ending } from './ending.ts';
import type { OpenTransfers } from './open-transfers.ts';
import type {
  BridgedCall,
  CallAnswer,
  Content,
  Dialog,
  Session,
  Side,
  SipAnswer,
} from '../interface.ts';
import type { Postponements } from '../postponements.ts';

/** A session as the peer sees it. Modules get the same digest as a plain string. */
export interface KeyedSession extends Session {
  readonly key: KeyDigest;
}

/** The state that another instance needs to continue a dialog. It is stored in the session as JSON. */
export interface DialogRecord extends Party {
  readonly state: DialogState;
  readonly method: Dialog['method'];
  readonly isCaller: boolean;
  /** The CSeq number of the initial request, if the remote party started the dialog. */
  readonly begunBy?: number;
  /** The time at which the dialog was established, in Unix ms. */
  readonly sinceMs: number;
  /** The id of the dialog that this one is bridged to. */
  readonly partner?: string | undefined;
  /** The leg of the bridge that this dialog is. A stored dialog may lack it. */
  readonly side?: Side;
  /** True if this leg stays up when the other leg of its bridge ends. */
  readonly isKept?: boolean;
  /** The login of an outgoing call. It can contain a password, so a record must never be logged or shown. */
  readonly login?: Login | undefined;
  /** The digest realms in which the caller has logged in at this leg's party. Only the caller has that password. */
  readonly relayedRealms?: readonly string[];
  /** For each REFER that was relayed to this leg, its CSeq number here and on the other leg. */
  readonly refers?: readonly (readonly [sent: number, received: number])[];
  /** The origin of the last SDP that the peer sent in this dialog. */
  readonly origin?: SentOrigin | undefined;
  /**
   * True if neither the module nor a bridged party stands behind our present SDP. The peer then answers later offers
   * itself, with inactive media.
   */
  readonly isSilent?: boolean | undefined;
  /** The remote party's present SDP. It can contain SRTP keys, and it is left out of a stored record that has no room. */
  readonly remoteSdp?: string | undefined;
  /** The CSeq number of an INVITE without an offer, until its ACK has brought the answer. */
  readonly answerDueIn?: number | undefined;
  readonly values?: DialogValues | undefined;
  /**
   * In a call without media, the peer's last SDP answer, which its later offers must repeat. It is omitted if the
   * default offer is sufficient.
   */
  readonly media?: string | undefined;
  /** The session timer (RFC 4028), if a party has asked for one. */
  readonly timer?: SessionTimer | undefined;
  /** True while the dialog is being hung up. */
  readonly isEnding?: true;
  /** While the dialog is being hung up, the cause and the headers of its BYE. */
  readonly end?: Ending;
  /** The hang-up of a party whose BYE is crossing the bridge, or is to be sent again with credentials. */
  readonly pendingEnd?: Ending | undefined;
  /** For a subscription, the `Event` header of its NOTIFY requests. */
  readonly event?: string;
  /** For a subscription, the time in Unix ms at which it expires unless it is refreshed. */
  readonly untilMs?: number;
  /** The SDP answer that our ACK carried, in base64, so that a new primary can resend a lost ACK. */
  readonly answer?: string | undefined;
  /** The leg that this dialog is to become, while a `dialog.join` is under way. */
  readonly joiningAs?: Side | undefined;
  /** The IP address of a caller on a connection. */
  readonly connectedFrom?: string;
}

/** The members of a record that an exchange of offer and answer changes. */
export type Negotiation = Pick<DialogRecord, 'isSilent' | 'remoteSdp' | 'answerDueIn'>;

export type JoinOptions = Pick<BridgedCall, 'keep' | 'trusted'>;

/** The operations that a {@link StoredDialog} delegates to the user agent. */
export interface DialogActions {
  send(dialog: StoredDialog, request: Content & { readonly method: string }): Promise<SipAnswer>;
  connect(dialog: StoredDialog, call: BridgedCall): Promise<CallAnswer>;
  join(dialog: StoredDialog, other: Dialog, options: JoinOptions): Promise<SipAnswer>;
  /** Called when this instance has taken over a dialog in the middle of a join. */
  joinInterrupted(dialog: StoredDialog): void;
  remoteAddressOf(dialog: StoredDialog): string | undefined;
  readonly postponements: Postponements;
  /** Ends a dialog at the module's request. */
  end(dialog: StoredDialog, content: Pick<Content, 'headers'>): Promise<void>;
  /** Ends a dialog, and the other leg of its bridge unless that leg is kept. */
  terminate(dialog: StoredDialog, ending: Ending): void;
  partnerOf(dialog: StoredDialog): StoredDialog | undefined;
  /** Called when this instance has created or taken over a dialog. */
  supervise(dialog: StoredDialog): void;
  /** @throws {RangeError} if the values have no room */
  storeValues(dialog: StoredDialog, values: DialogValues, name: string): void;
  /** Runs module code, and catches and logs its errors. */
  guard(call: () => unknown, dialog: Dialog): void;
}

/** The implementation of {@link Dialog}: the replicated record, plus state that is local to this instance. */
export class StoredDialog implements Dialog {
  readonly id: string;
  readonly session: KeyedSession;
  readonly #actions: DialogActions;
  /** This field is private, so that a password does not appear when a module prints or serializes the dialog. */
  #record: DialogRecord;
  /** True once the dialog has ended or moved to another instance. This instance then sends no more requests in it. */
  isOver = false;
  /** True until the step that has accepted this dialog is known to be committed; see `receipts.ts`. */
  lacksReceipt = false;
  /** True if that step is known to be lost, so that the call must be rejected. */
  isVoid = false;
  /** True while our re-INVITE awaits its final response. A second INVITE would cause glare (RFC 3261 section 14). */
  isInviting = false;
  /** True from the 2xx to our INVITE until we have sent its ACK. */
  owesAck = false;
  /** The CSeq number of the re-INVITE whose 2xx awaits its ACK. Unlike {@link isAwaitingAck}, it delays only offers. */
  reinviteAwaitingAck: number | undefined;
  /** Called when a response, an ACK or the end of the dialog may have ended the wait of an offer. */
  offerEnded: (() => void) | undefined;
  /** True from the remote party's 2xx with the SDP for a new bridge until that is complete or has failed. No other offer passes meanwhile. */
  isSwitching = false;
  /** True while this instance runs a `dialog.join` with this dialog on either side. */
  isJoining = false;
  /** True if the ACK to our last 2xx has never arrived. */
  hasMissedAck = false;
  /** Identifies the SDP that other instances had sent when this one took the dialog over. */
  foreignSdp = '';
  /** The length of the remote SDP in the stored record. */
  storedSdpCharacters = 0;
  #pendingRequests: readonly SipMessage[] = [];
  /** Resolves when the module's requests that wait at the output gate have left. Later requests and a hang-up follow them. */
  sending: Promise<void> | undefined;
  /** Undefined until the remote party sends a REFER. */
  transfers: OpenTransfers | undefined;
  /** The promise of the dialog's hang-up; undefined until the hang-up has started. */
  ending: Promise<void> | undefined;
  /** The other leg at the time when this dialog began to end, for the module's `ended` handler. */
  lastPartner: StoredDialog | undefined;
  /** The number of calls from {@link connect} or {@link join} that are not yet bridged to this dialog and have not failed. */
  connecting = 0;
  /** The end of the other leg, if it came while `connecting` was above 0. It applies if those calls fail. */
  deferredEnd: Ending | undefined;
  /**
   * The listeners that wait for the ACK to our 2xx. In a subscription, they wait for the end of the delay before the
   * first NOTIFY instead. The value is undefined if the dialog is not waiting.
   */
  #acknowledged: ((ack: SipMessage | undefined) => void)[] | undefined;
  readonly #closed: (() => void)[] = [];
  #events: DialogEvents | undefined;
  #release: Release | undefined;

  constructor(id: string, session: KeyedSession, record: DialogRecord, actions: DialogActions) {
    this.id = id;
    this.session = session;
    this.#record = record;
    this.#actions = actions;
  }

  /**
   * The current state of the dialog. A change of only the CSeq number is not replicated, because a new primary may skip
   * CSeq numbers (RFC 3261 section 12.2.2).
   */
  get record(): DialogRecord {
    return this.#record;
  }

  set record(record: DialogRecord) {
    this.#record = record;
  }

  /**
   * The re-INVITE and the UPDATE of the remote party that await our final response. The field behind it is private, because
   * their SDP must not be printed with the dialog.
   */
  get pendingRequests(): readonly SipMessage[] {
    return this.#pendingRequests;
  }

  set pendingRequests(requests: readonly SipMessage[]) {
    this.#pendingRequests = requests;
  }

  /** The {@link inviteOf} id of the initial request, or an empty string if the module started the dialog. */
  get invite(): string {
    const { state, begunBy } = this.record;
    return begunBy === undefined ? '' : inviteOf(state.callId, state.remoteTag, begunBy);
  }

  get method(): Dialog['method'] {
    return this.record.method;
  }

  get isCaller(): boolean {
    return this.record.isCaller;
  }

  get remoteUri(): string {
    const { remote } = this.record.state;
    return parseNameAddress(remote)?.uri ?? remote;
  }

  get remoteSdp(): string | undefined {
    return this.record.remoteSdp;
  }

  get remoteAddress(): string | undefined {
    return this.#actions.remoteAddressOf(this);
  }

  get signal(): AbortSignal {
    if (this.#release !== undefined && this.#events?.hasSignal !== true)
      return AbortSignal.abort(releasedError(this.#release));
    return this.#usedEvents().signal;
  }

  get callId(): string {
    return this.record.state.callId;
  }

  get partner(): StoredDialog | undefined {
    return this.lastPartner ?? this.#actions.partnerOf(this);
  }

  /** The role of the remote party: its leg in a bridge, or else whether it placed the call. */
  get side(): Side {
    const { side, isCaller, sinceMs } = this.record;
    if (side !== undefined) return side;
    // Of two outgoing calls, `connect` was called on the older one.
    const other = this.partner?.record;
    return isCaller || (other?.isCaller === false && sinceMs < other.sinceMs) ? 'caller' : 'callee';
  }

  get isAwaitingAck(): boolean {
    return this.#acknowledged !== undefined;
  }

  /** Whether a 2xx in either direction is not acknowledged yet. */
  get isAckPending(): boolean {
    return this.isAwaitingAck || this.owesAck || this.reinviteAwaitingAck !== undefined;
  }

  ackSent(): void {
    this.owesAck = false;
    this.offerEnded?.();
  }

  switched(): void {
    this.isSwitching = false;
    this.offerEnded?.();
  }

  /** Marks the dialog as waiting for the ACK to a 2xx that is about to be sent. */
  awaitAck(): void {
    this.#acknowledged ??= [];
  }

  /**
   * Calls the listener with the ACK when it arrives. The listener gets undefined if the ACK never arrives, or
   * immediately if no ACK is expected.
   */
  whenAcknowledged(listener: (ack: SipMessage | undefined) => void): void {
    if (this.#acknowledged === undefined) listener(undefined);
    else this.#acknowledged.push(listener);
  }

  acknowledge(ack: SipMessage | undefined): void {
    const listeners = this.#acknowledged ?? [];
    this.#acknowledged = undefined;
    if ((ack?.cseqNumber ?? Infinity) >= (this.reinviteAwaitingAck ?? 0))
      this.reinviteAwaitingAck = undefined;
    if (ack !== undefined) this.hasMissedAck = false;
    for (const listener of listeners) listener(ack);
    this.reportAck();
    this.offerEnded?.();
  }

  async acknowledged(): Promise<boolean> {
    return this.#ackResult() ?? this.#usedEvents().nextAck();
  }

  postponeMove(): Disposable | undefined {
    return this.#actions.postponements.begin(this.session.key);
  }

  /** Resolves the promises of {@link acknowledged}, unless a 2xx still awaits its ACK. */
  reportAck(): void {
    const result = this.#events && this.#ackResult();
    if (result !== undefined) this.#events?.ackSettled(result);
  }

  #ackResult(): boolean | undefined {
    const isEnding = this.ending !== undefined || this.record.isEnding === true;
    if (this.isOver || this.#release !== undefined || isEnding) return false;
    if (this.isAwaitingAck || this.reinviteAwaitingAck !== undefined) return undefined;
    return !this.hasMissedAck;
  }

  onBridge(listener: () => void): void {
    if (this.#release === undefined) this.#usedEvents().onBridge(listener);
  }

  /** Calls the listeners of {@link onBridge}. */
  bridgeChanged(): void {
    this.#events?.bridgeChanged();
  }

  #usedEvents(): DialogEvents {
    return (this.#events ??= new DialogEvents((call) => this.#actions.guard(call, this)));
  }

  /** Aborts {@link signal}. It runs module code, so the dialog's session must be in a consistent state. */
  release(cause: Release): void {
    if (this.#release !== undefined) return;
    this.#release = cause;
    this.#events?.release(cause);
  }

  // oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- The parameter saves the caller an assertion.
  get<Value = unknown>(name: string): Value | undefined {
    return dialogValue(this.record.values, name) as Value | undefined;
  }

  set(name: string, value: unknown): void {
    const values = withDialogValue(this.record.values, name, value);
    if (this.#release === undefined) this.#actions.storeValues(this, values, name);
  }

  /** Calls the listener when the dialog ends or moves to another instance. */
  whenOver(listener: () => void): void {
    this.#closed.push(listener);
  }

  close(): void {
    this.isOver = true;
    this.acknowledge(undefined);
    for (const listener of this.#closed.splice(0)) listener();
  }

  async send(request: Content & { readonly method: string }): Promise<SipAnswer> {
    return this.#actions.send(this, request);
  }

  async connect(call: BridgedCall): Promise<CallAnswer> {
    return this.#actions.connect(this, call);
  }

  async join(other: Dialog, options: JoinOptions = {}): Promise<SipAnswer> {
    return this.#actions.join(this, other, options);
  }

  async end(content: Pick<Content, 'headers'> = {}): Promise<void> {
    await this.#actions.end(this, content);
  }
}

/** Returns the members of a dialog's record that make it a leg of a bridge. */
export function legOf(
  side: Side,
  partner: string,
  { keep }: Pick<BridgedCall, 'keep'>,
): Pick<DialogRecord, 'side' | 'partner' | 'isKept'> {
  return { side, partner, isKept: keep === side || keep === 'both' };
}

/** Returns an id for a dialog-creating request that is the same for all its retransmissions. */
export function inviteOf(callId: string, fromTag: string, sequence: number): string {
  return `${callId}\n${fromTag}\n${sequence}`;
}
