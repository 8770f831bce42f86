import type { KeyDigest } from '../../../base/key-digest.ts';
import { applicationLimits } from '../limits.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import {
  hasRoom,
  type HeldSession,
  type SessionOwner,
  type SessionUse,
} from '../../replication/store.ts';
import {
  dialogName,
  HeaderId,
  type DialogState,
  type ResponseParts,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import {
  inviteOf,
  StoredDialog,
  type DialogActions,
  type DialogRecord,
  type KeyedSession,
} from './stored-dialog.ts';
import { continueOrigin } from '../messages/sdp-origin.ts';
import { dialogEndOf, type Ending } from './ending.ts';
import type { Dialog, EmbeddedApplication } from '../interface.ts';
import type { Clock } from '../../../base/clock.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { RequestFence } from '../request-fence.ts';
import { expireValues } from '../session-values.ts';
import { SessionView, type SessionParts, type SessionUser } from '../session-view.ts';
import { Timer } from '../../../base/timer.ts';

/**
 * The name prefixes of session entries: dialogs, unacknowledged 2xx responses and recently ended dialogs.
 * `session-values.ts` has those of the module's values, and `stored-alarm.ts` that of its alarms.
 */
const prefixes = { dialog: 'd:', answer: 'a:', ended: 'x:' } as const;

export interface StoredDialogsOptions extends SessionParts {
  readonly application: Pick<EmbeddedApplication, 'ended' | 'refreshed' | 'resumed'>;
  readonly actions: DialogActions;
  /** Runs module code, and catches and logs its errors. */
  readonly guard: (call: () => unknown) => void;
  readonly count: (reason: string) => void;
  /** Called when another instance has taken over the call of a dialog. */
  readonly callTaken: (callId: string) => void;
  /** Called when this instance has taken over a call. */
  readonly callResumed: (dialog: DialogState) => void;
  /**
   * Called to retransmit the 2xx to an INVITE that a failed instance answered, because the caller may not have received
   * it.
   */
  readonly resendAnswer: (invite: Buffer, key: KeyDigest) => void;
  readonly now: () => number;
  readonly schedule: Clock['schedule'];
}

/**
 * Keeps the module's dialogs and values in the replicated session store, and indexes the dialogs of the sessions for
 * which this instance is the primary. It loads the dialogs of a session that is promoted or merged, drops them when the
 * session moves away, and expires idle sessions and subscriptions.
 */
export class StoredDialogs implements SessionOwner {
  readonly #options: StoredDialogsOptions;
  readonly #dialogs = new Map<string, StoredDialog>();
  /** The local dialogs, by session key. */
  readonly #bySession = new Map<KeyDigest, readonly StoredDialog[]>();
  readonly #subscriptions = new Set<StoredDialog>();
  /** The incoming dialogs that this instance or a previous primary accepted, by {@link inviteOf}. */
  readonly #answered = new Map<string, StoredDialog>();
  /** The session key and end time of each recently ended dialog, by dialog id, oldest first. */
  readonly #ended = new OldestFirstMap<string, { readonly key: KeyDigest; readonly atMs: number }>(
    applicationLimits.endedMax,
  );
  /** The expiry time of each session without dialogs, by session key, least recently used first. */
  readonly #idle = new Map<KeyDigest, number>();
  /** The Unix time at which the next value of a session expires, by session key, least recently used first. */
  readonly #timed = new Map<KeyDigest, number>();
  /** The sessions that may have a value from outside a call, such as a registration, whose life a call must not shorten. */
  readonly #outlivingCalls = new WeakSet<HeldSession>();
  readonly #sweepTimer: Timer;

  constructor(options: StoredDialogsOptions) {
    this.#options = options;
    this.#sweepTimer = new Timer(options, () => this.#sweep());
    options.store.attach(this);
  }

  stop(): void {
    this.#sweepTimer.stop();
  }

  /** Lists the dialogs that wait for an ACK, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const dialog of this.#dialogs.values()) {
      if (dialog.isAwaitingAck) yield [dialog.session.key, dialog];
    }
  }

  /** Lists the keys of the sessions in which a `dialog.connect` is under way. */
  *bridging(): Generator<KeyDigest> {
    for (const { connecting, session } of this.#dialogs.values())
      if (connecting > 0) yield session.key;
  }

  session(key: KeyDigest, user: SessionUser = 'peer', fence?: RequestFence): KeyedSession {
    return new SessionView(key, user, this.#options, this, fence);
  }

  /** Must be called when a request reaches the module. */
  fence(key: KeyDigest): RequestFence {
    return new RequestFence(this.#options.store, key);
  }

  /** Records that a client has come back to a session, which is therefore never dropped for room. */
  claim(key: KeyDigest): void {
    this.#options.store.claim(key);
  }

  hasCall({ key }: Pick<HeldSession, 'key'>): boolean {
    return this.#bySession.get(key)?.some(({ method }) => method === 'INVITE') === true;
  }

  isInUse(held: HeldSession): boolean {
    const { alarms, sockets } = this.#options;
    const { key } = held;
    return this.#bySession.has(key) || alarms.keepsAlive(held) || sockets.of(key).length > 0;
  }

  /** Returns the dialogs of a session in the order of their entries, except those that are being hung up. */
  liveDialogs(held: HeldSession): readonly Dialog[] {
    return [...held.namesWith(prefixes.dialog)]
      .flatMap((name) => this.#dialogs.get(name.slice(prefixes.dialog.length)) ?? [])
      .filter(({ ending }) => ending === undefined);
  }

  /** Calls `done`, possibly synchronously, with whether this instance may act for a session, which need not exist yet. */
  whenEntitled(key: KeyDigest, done: (mayAct: boolean) => void): void {
    const { store } = this.#options;
    const held = store.hasLeft(key) ? undefined : store.find(key);
    const judge = (): void => done(!store.hasLeft(key));
    if (held === undefined) judge();
    else store.whenSure(held, judge);
  }

  /** Records that a session has a value that expires at a Unix time. {@link settle} must follow. */
  expiresAt(key: KeyDigest, untilMs: number): void {
    if (untilMs < (this.#timed.get(key) ?? 0)) this.#timed.set(key, untilMs);
  }

  /** Records that a session has a value from outside a call. */
  outliveCalls(held: HeldSession): void {
    this.#outlivingCalls.add(held);
  }

  /**
   * Returns the dialog with the id `name`, or undefined if this instance does not have it.
   *
   * @param key the digest of the session's routing key. If the session's primary has failed, the local replica is
   *   promoted. Pass an empty string to search only the dialogs that are already loaded.
   */
  find(key: KeyDigest, name: string): StoredDialog | undefined {
    const known = this.#dialogs.get(name);
    if (known !== undefined || key === '') return known;
    this.#options.store.find(key);
    return this.#dialogs.get(name);
  }

  /** Returns whether the dialog exists in a session whose primary is another instance. */
  isElsewhere(key: KeyDigest, name: string): boolean {
    const { store } = this.#options;
    const isHeld = store.holderOf(key) !== undefined;
    return isHeld && store.peek(key)?.includes(prefixes.dialog + name) === true;
  }

  /** Returns whether the dialog ended recently. Requests that crossed its BYE can still arrive. */
  hasEnded(key: KeyDigest, name: string): boolean {
    if (this.#ended.has(name)) return true;
    return this.#options.store.find(key)?.get(prefixes.ended + name) !== undefined;
  }

  /** Returns the dialog of a retransmitted INVITE that this instance or a previous primary has already answered. */
  answered(key: KeyDigest, { callId, fromTag, cseqNumber }: SipMessage): StoredDialog | undefined {
    this.#options.store.find(key);
    return this.#answered.get(inviteOf(callId, fromTag ?? '', cseqNumber));
  }

  /** Stores the 2xx that is about to be sent, so that a new primary can retransmit it until the ACK arrives. */
  awaitAck(dialog: StoredDialog, invite: SipMessage, response: ResponseParts): void {
    dialog.awaitAck();
    const held = this.#options.store.find(dialog.session.key);
    if (held === undefined) return;
    const text = writeAnswer(invite, response);
    if (!hasRoom(() => held.set(prefixes.answer + dialog.id, text, useOf(dialog)))) {
      this.#options.count('session-full');
    }
  }

  /** Returns the stored 2xx of a dialog whose ACK has not arrived. */
  unacknowledgedAnswer(dialog: StoredDialog): ResponseParts | undefined {
    const text = this.#options.store.find(dialog.session.key)?.get(prefixes.answer + dialog.id);
    return text === undefined ? undefined : readAnswer(text).response;
  }

  /**
   * Deletes the stored 2xx.
   * @param ack undefined if the ACK never arrived
   */
  acknowledged(dialog: StoredDialog, ack: SipMessage | undefined): void {
    this.#options.store.find(dialog.session.key)?.set(prefixes.answer + dialog.id, undefined);
    dialog.acknowledge(ack);
  }

  /** Stores a new dialog. Returns undefined if a session limit has been reached. */
  add(key: KeyDigest, record: DialogRecord): StoredDialog | undefined {
    const name = nameOf(record.state);
    const dialog = this.#create(name, key, record);
    const { store, count } = this.#options;
    const held = store.open(key, useOf(dialog));
    if (
      held === undefined ||
      !hasRoom(() => held.set(prefixes.dialog + name, JSON.stringify(record), useOf(dialog)))
    ) {
      count('session-full');
      this.settle(key);
      return undefined;
    }
    dialog.owesAck = !record.isCaller;
    this.#track(dialog);
    return dialog;
  }

  /** Updates a dialog's record and replicates the change. */
  change(dialog: StoredDialog, changes: Partial<DialogRecord>): void {
    dialog.record = { ...dialog.record, ...changes };
    const held = this.#options.store.find(dialog.session.key);
    if (dialog.isOver || held === undefined) return;
    const text = JSON.stringify(dialog.record);
    if (!hasRoom(() => held.set(prefixes.dialog + dialog.id, text, useOf(dialog)))) {
      this.#options.count('session-full');
    }
  }

  /** Returns an offer or answer as it must be sent in a dialog, and stores its origin. */
  outgoingSdp(dialog: StoredDialog, fromModule: Uint8Array): Uint8Array {
    if (fromModule.length === 0) return fromModule;
    const last = dialog.record.origin;
    const { body, origin } = continueOrigin(last, fromModule);
    if (origin?.line !== last?.line) this.change(dialog, { origin });
    return body;
  }

  /**
   * Extends a subscription and calls the module, which must send a NOTIFY.
   * @param untilMs the new expiry in Unix ms
   */
  refresh(subscription: StoredDialog, untilMs: number): void {
    const { application, guard } = this.#options;
    this.change(subscription, { untilMs });
    guard(() => application.refreshed?.(subscription));
  }

  /** Removes a dialog that has ended and calls the module's `ended` handler. */
  over(dialog: StoredDialog, ending: Ending): void {
    if (dialog.isOver) return;
    const { store, application, guard, now, unixMs } = this.#options;
    const { id, session } = dialog;
    this.#forget(dialog);
    const held = store.find(session.key);
    held?.set(prefixes.dialog + id, undefined);
    held?.set(prefixes.answer + id, undefined);
    if (held !== undefined) trimEnded(held);
    if (
      held !== undefined &&
      hasRoom(() => held.set(prefixes.ended + id, String(unixMs()), useOf(dialog)))
    ) {
      this.#ended.set(id, { key: session.key, atMs: now() });
    }
    const report = (): void => {
      guard(() => application.ended?.(dialog, dialogEndOf(ending)));
      this.settle(session.key, true);
    };
    // If the handler is what kills the process, the next primary must not find the dialog and call it again.
    if (held !== undefined && store.isPostponed(held)) store.whenReplicated(held, report);
    else report();
  }

  /** Removes a dialog whose 2xx was not sent. If the dialog has moved with its session, the new primary ends it instead. */
  unanswered(dialog: StoredDialog, ending: Ending): void {
    const hasMoved = ending.cause !== 'failed' && this.#options.store.hasLeft(dialog.session.key);
    if (!hasMoved) this.over(dialog, ending);
  }

  /** Calls `done` once all changes to the session have been replicated. */
  whenReplicated(key: KeyDigest, done: () => void): void {
    const { store } = this.#options;
    const held = store.find(key);
    if (held === undefined) done();
    else store.whenReplicated(held, done);
  }

  /** Calls `done` once it is known whether this instance is still the primary of the dialog's session. */
  whenSure(dialog: StoredDialog, done: (isHeld: boolean) => void): void {
    const { store } = this.#options;
    const held = dialog.isOver ? undefined : store.find(dialog.session.key);
    if (held === undefined) done(false);
    else store.whenSure(held, (isHeld) => done(isHeld && !dialog.isOver));
  }

  /** Returns whether a session is stored for the digest of a routing key. */
  hasSession(key: KeyDigest): boolean {
    return this.#options.store.find(key) !== undefined;
  }

  /**
   * Updates a session's expiry after the session was used. An empty session is ended at once. A session with values but
   * no dialogs or alarms expires after `sessionIdleMs`, which starts once no value with its own lifetime is left.
   *
   * @param hasCallEnded whether the use was the end of a dialog, after which `sessionAfterCallMs` may apply instead
   */
  settle(key: KeyDigest, hasCallEnded = false): void {
    const { store, alarms, now, unixMs } = this.#options;
    const knownExpiryMs = this.#timed.get(key);
    this.#idle.delete(key);
    this.#timed.delete(key);
    const held = store.find(key);
    if (held === undefined) return;
    const expiryMs = expireValues(held, unixMs(), knownExpiryMs);
    if (held.size === 0) return store.release(held);
    const { sessionAfterCallMs, sessionIdleMs } = applicationLimits;
    const isShort = hasCallEnded && !this.#outlivingCalls.has(held);
    if (expiryMs !== undefined) this.#timed.set(key, expiryMs);
    else if (this.#bySession.has(key) || alarms.keepsAlive(held)) return;
    else this.#idle.set(key, now() + (isShort ? sessionAfterCallMs : sessionIdleMs));
    this.#sweepLater();
  }

  // --- Promotion, merging and loss of sessions

  resumed(held: HeldSession): void {
    const { application, guard, store } = this.#options;
    const loaded = [...this.#load(held)];
    const completeHangUps = (): void => {
      for (const dialog of loaded.splice(0).filter(({ isOver }) => !isOver)) {
        this.#completeHangUp(dialog, dialog.record);
        this.#endIfLeftAlone(dialog);
      }
    };
    store.whenSafe(held, () => {
      guard(() => application.resumed?.(this.session(held.key)));
      completeHangUps();
    });
    if (store.isPostponed(held)) completeHangUps();
    this.settle(held.key);
  }

  merged(held: HeldSession): void {
    const added = this.#load(held);
    for (const dialog of this.#dialogsOf(held)) {
      // The dialog ended at another instance that also acted as the primary, and that instance has already called the
      // module's `ended` handler.
      const text = held.get(prefixes.dialog + dialog.id);
      if (text === undefined) this.#leave(dialog);
      else this.#completeHangUp(dialog, JSON.parse(text) as DialogRecord);
    }
    const { now, schedule } = this.#options;
    for (const dialog of added)
      schedule(now() + applicationLimits.mergedLegMs, () => this.#endIfLeftAlone(dialog));
    for (const { id } of this.session(held.key).dialogs) {
      const isAcknowledged = held.get(prefixes.answer + id) === undefined;
      // The ACK arrived at another instance that also acted as the session's primary.
      if (isAcknowledged) this.#dialogs.get(id)?.acknowledge(undefined);
    }
    this.settle(held.key);
  }

  /** Sends the BYE of a hang-up that another primary began just before it lost the session. */
  #completeHangUp(dialog: StoredDialog, { isEnding, end }: DialogRecord): void {
    if (isEnding !== true || dialog.ending !== undefined) return;
    // A stored dialog may lack the cause.
    this.#options.actions.terminate(dialog, end ?? { by: 'peer', cause: 'hangup' });
  }

  /** Hangs up a leg from another primary whose partner has ended, or was never bridged to it. */
  #endIfLeftAlone(dialog: StoredDialog): void {
    const { actions, store } = this.#options;
    const { id, record, session } = dialog;
    const isEnding = dialog.isOver || (dialog.ending ?? dialog.deferredEnd) !== undefined;
    if (record.partner === undefined || isEnding) return;
    // After a merge, the partner's entry may be newer than its loaded record.
    const text = store.find(session.key)?.get(prefixes.dialog + record.partner);
    if (text === undefined || (JSON.parse(text) as DialogRecord).partner !== id)
      actions.terminate(dialog, { by: 'peer', cause: 'lost' });
  }

  /** Resumes retransmitting a failed primary's unacknowledged 2xx, once the takeover has been replicated. */
  #answerAgain(held: HeldSession, dialog: StoredDialog): void {
    const entry = prefixes.answer + dialog.id;
    if (held.get(entry) === undefined) return;
    dialog.awaitAck();
    this.#options.store.whenReplicated(held, () => {
      const text = held.get(entry);
      if (text !== undefined) this.#options.resendAnswer(readAnswer(text).invite, held.key);
    });
  }

  lost(held: HeldSession): void {
    this.#idle.delete(held.key);
    this.#timed.delete(held.key);
    this.#options.alarms.unload(held.key);
    for (const dialog of this.#dialogsOf(held)) this.#leave(dialog);
  }

  #dialogsOf({ key }: HeldSession): readonly StoredDialog[] {
    return this.#bySession.get(key) ?? [];
  }

  /** Drops a dialog that another instance has taken over or ended. */
  #leave(dialog: StoredDialog): void {
    this.#forget(dialog);
    this.#options.callTaken(dialog.record.state.callId);
  }

  /** Creates and returns the dialogs of a session that this instance does not have yet. */
  #load(held: HeldSession): readonly StoredDialog[] {
    // The origin of a value is not replicated, so the values of another primary get the longer life.
    this.outliveCalls(held);
    this.#timed.delete(held.key);
    this.#options.alarms.load(held);
    const loaded: StoredDialog[] = [];
    for (const entry of held.names()) {
      const name = entry.slice(prefixes.dialog.length);
      if (entry.startsWith(prefixes.ended)) {
        this.#ended.set(name, { key: held.key, atMs: this.#options.now() });
      }
      if (!entry.startsWith(prefixes.dialog) || this.#dialogs.has(name)) continue;
      const record = JSON.parse(held.get(entry)!) as DialogRecord;
      const dialog = this.#create(name, held.key, skippingNumbers(record));
      this.#track(dialog);
      if (record.method === 'INVITE') this.#options.callResumed(record.state);
      this.#answerAgain(held, dialog);
      loaded.push(dialog);
    }
    this.#sweepLater();
    return loaded;
  }

  #create(name: string, key: KeyDigest, record: DialogRecord): StoredDialog {
    const session = this.session(key, record.method === 'INVITE' ? 'call' : 'other');
    return new StoredDialog(name, session, record, this.#options.actions);
  }

  #track(dialog: StoredDialog): void {
    const { key } = dialog.session;
    this.#idle.delete(key);
    this.#dialogs.set(dialog.id, dialog);
    this.#bySession.set(key, [...(this.#bySession.get(key) ?? []), dialog]);
    this.#options.actions.supervise(dialog);
    if (dialog.invite !== '') this.#answered.set(dialog.invite, dialog);
    if (dialog.method !== 'SUBSCRIBE') return;
    this.#subscriptions.add(dialog);
    this.#sweepLater();
  }

  #forget(dialog: StoredDialog): void {
    const { key } = dialog.session;
    const others = (this.#bySession.get(key) ?? []).filter((other) => other !== dialog);
    if (others.length > 0) this.#bySession.set(key, others);
    else this.#bySession.delete(key);
    this.#dialogs.delete(dialog.id);
    this.#answered.delete(dialog.invite);
    this.#subscriptions.delete(dialog);
    dialog.close();
  }

  // --- Expiry

  #endIdle(key: KeyDigest): void {
    this.#idle.delete(key);
    this.#timed.delete(key);
    this.#options.alarms.unload(key);
    const held = this.#options.store.find(key);
    if (held !== undefined) this.#options.store.release(held);
  }

  #sweepLater(): void {
    this.#sweepTimer.noLaterThan(this.#options.now() + applicationLimits.sessionSweepMs);
  }

  #sweep(): void {
    const { now, unixMs, store, actions } = this.#options;
    for (const dialog of this.#subscriptions) {
      if ((dialog.record.untilMs ?? Infinity) > unixMs()) continue;
      actions.terminate(dialog, { by: 'peer', cause: 'expired' });
    }
    for (const [name, { key, atMs }] of this.#ended) {
      if (now() - atMs < transactionLimits.timeoutMs) break;
      this.#ended.delete(name);
      const held = store.find(key);
      held?.set(prefixes.ended + name, undefined);
      if (held?.size === 0) this.#endIdle(key);
    }
    this.#expireSessions();
    const sizes = this.#subscriptions.size + this.#ended.size + this.#idle.size + this.#timed.size;
    if (sizes > 0) this.#sweepLater();
  }

  #expireSessions(): void {
    const [nowMs, unixMs] = [this.#options.now(), this.#options.unixMs()];
    for (const [key, untilMs] of this.#idle) if (untilMs <= nowMs) this.#endIdle(key);
    for (const [key, expiryMs] of this.#timed) if (expiryMs <= unixMs) this.settle(key);
  }
}

export function nameOf({ callId, localTag, remoteTag }: DialogState): string {
  return dialogName(callId, localTag, remoteTag);
}

/** A subscription is no call, so a full instance rejects a new one. */
function useOf({ method }: StoredDialog): SessionUse {
  return method === 'INVITE' ? 'dialog' : 'value';
}

/** Makes room in a session for the record of one more ended dialog. */
function trimEnded(held: HeldSession): void {
  const ended = held.namesWith(prefixes.ended);
  let excess = ended.size + 1 - applicationLimits.endedPerSessionMax;
  for (const name of ended) {
    if (excess-- <= 0) return;
    held.set(name, undefined);
  }
}

/** Advances the local CSeq, because the failed primary may have sent requests that were not replicated. */
function skippingNumbers(record: DialogRecord): DialogRecord {
  const { state } = record;
  const sequence = state.sequence + applicationLimits.sequencesSkipped;
  return { ...record, state: { ...state, sequence } };
}

/** The request headers that are needed to rebuild a response to an INVITE. */
const copied: ReadonlySet<number> = new Set([
  HeaderId.via,
  HeaderId.recordRoute,
  HeaderId.from,
  HeaderId.to,
  HeaderId.callId,
  HeaderId.cseq,
]);

/**
 * An INVITE and its 2xx, stored until the ACK arrives so that a new primary can continue to retransmit the 2xx (RFC
 * 3261 section 13.3.1.4). A caller that has received a provisional response does not retransmit the INVITE.
 */
interface StoredAnswer {
  /** The INVITE, reduced to the request line and the headers that its response needs. */
  readonly invite: Buffer;
  readonly response: ResponseParts;
}

/** Serialises an INVITE and its 2xx as a session entry. */
function writeAnswer(invite: SipMessage, response: ResponseParts): string {
  const { text, lineCount } = invite;
  let head = text.slice(0, invite.lineStart(0));
  for (let line = 0; line < lineCount; line++) {
    if (copied.has(invite.idOfLine(line))) {
      head += text.slice(invite.lineStart(line), invite.lineEnd(line));
    }
  }
  const body = Buffer.from(response.body ?? '').toString('latin1');
  return JSON.stringify([head, { ...response, body }]);
}

function readAnswer(text: string): StoredAnswer {
  const [head, response] = JSON.parse(text) as [string, ResponseParts & { readonly body: string }];
  return {
    invite: Buffer.from(`${head}Content-Length: 0\r\n\r\n`, 'latin1'),
    response: { ...response, body: Buffer.from(response.body, 'latin1') },
  };
}
