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
  type Negotiation,
} from './stored-dialog.ts';
import { sessionLimits } from '../../replication/limits.ts';
import { continueOrigin, skippingVersions } from '../messages/sdp-origin.ts';
import { sdpIn } from '../messages/sdp-part.ts';
import type { DialogValues } from './dialog-values.ts';
import { dialogEndOf, type Ending } from './ending.ts';
import type { Dialog, EmbeddedApplication, Session } from '../interface.ts';
import type { Clock } from '../../../base/clock.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { endIdOf, Receipts } from './receipts.ts';
import { readAnswer, writeAnswer } from './stored-answer.ts';
import { writeLabel } from '../session-label.ts';
import type { Subject, Visit } from '../visit.ts';
import { SessionExpiry } from '../session-expiry.ts';
import { hasValues, readValue } from '../session-values.ts';
import { SessionView, type SessionParts, type SessionUser } from '../session-view.ts';
import { Timer } from '../../../base/timer.ts';

/**
 * The name prefixes of session entries: dialogs, unacknowledged 2xx responses, recently ended dialogs, and the
 * instances that have sent SDP in a dialog. `session-entries.ts` has those of the module's values and alarms, and `receipts.ts` that of its debts.
 */
const prefixes = { dialog: 'd:', answer: 'a:', ended: 'x:', sdp: 'o:' } as const;

export interface StoredDialogsOptions extends SessionParts {
  readonly instance: string;
  readonly application: Pick<EmbeddedApplication, 'ended' | 'refreshed' | 'resumed'>;
  readonly actions: DialogActions;
  /** Runs module code as a visit of its own, ends that visit afterwards, and catches and logs any error. */
  readonly guard: (call: () => unknown, about?: Visit | Subject) => void;
  /** Logs an error of module code. */
  readonly failed: (error: unknown) => void;
  readonly count: (reason: string) => void;
  /** The setting `application.idleMs`. */
  readonly idleMs: number | undefined;
  /** Called when another instance has taken over the call of a dialog. */
  readonly callTaken: (callId: string) => void;
  /** Called when this instance has taken over a call. */
  readonly callResumed: (dialog: DialogState, isIncoming: boolean) => void;
  /**
   * Called to retransmit the 2xx to an INVITE that a failed instance answered, because the caller may not have received
   * it.
   */
  readonly resendAnswer: (invite: Buffer, key: KeyDigest) => void;
  readonly now: () => number;
  readonly schedule: Clock['schedule'];
}

/**
 * Keeps the module's dialogs in the replicated session store, and indexes the dialogs of the sessions for
 * which this instance is the primary. It loads the dialogs of a session that is promoted or merged, drops them when the
 * session moves away, and expires subscriptions.
 */
export class StoredDialogs implements SessionOwner {
  readonly expiry: SessionExpiry;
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
  readonly #sweepTimer: Timer;
  /** Undefined if all values are in replicated memory. */
  readonly #receipts: Receipts | undefined;

  constructor(options: StoredDialogsOptions) {
    this.#options = options;
    this.#sweepTimer = new Timer(options, () => this.#sweep());
    this.expiry = new SessionExpiry({
      ...options,
      hasDialog: (key) => this.hasDialog(key),
      sweepLater: () => this.#sweepLater(),
    });
    const { stored } = options;
    this.#receipts =
      stored &&
      new Receipts({
        ...options,
        stored,
        dialogOf: (key, id, record) => this.#dialogs.get(id) ?? this.#closed(id, key, record),
        settle: (key) => this.expiry.settle(key),
      });
    options.store.attach(this);
  }

  stop(): void {
    this.#sweepTimer.stop();
    for (const dialog of this.#dialogs.values()) dialog.release('moved');
  }

  /** Lists the dialogs that wait for an ACK, each with the key of its session. */
  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const dialog of this.#dialogs.values()) {
      if (dialog.isAwaitingAck) yield [dialog.session.key, dialog];
    }
  }

  /** Lists the keys of the sessions in which a `dialog.connect` or `dialog.join` is under way. */
  *bridging(): Generator<KeyDigest> {
    for (const { connecting, session } of this.#dialogs.values())
      if (connecting > 0) yield session.key;
  }

  /** Lists the keys of the sessions whose `ended` waits for the database. */
  handlers(): Iterable<KeyDigest> {
    return this.#receipts?.handlers() ?? [];
  }

  /** Lists the keys of the sessions whose `ended` has yet to count. */
  indebted(): Iterable<KeyDigest> {
    return this.#receipts?.indebted() ?? [];
  }

  session(key: KeyDigest, user: SessionUser = 'peer', visit?: Visit): KeyedSession {
    return new SessionView(key, user, this.#options, this, visit);
  }

  /** Returns the values of a session as far as they are in memory, for reads of the peer itself, which pass no gate. */
  peek(key: KeyDigest): Pick<Session, 'get'> & { readonly hasValues: () => boolean } {
    const { store, stored, unixMs } = this.#options;
    const entries = store.hasLeft(key) ? undefined : (stored?.for(key) ?? store).find(key);
    return {
      get: (name: string) => readValue(entries, name, unixMs()),
      hasValues: () => hasValues(entries, unixMs()),
    };
  }

  /** Records that a client has come back to a session, which is therefore never dropped for room. */
  claim(key: KeyDigest): void {
    this.#options.store.claim(key);
  }

  hasCall({ key }: Pick<HeldSession, 'key'>): boolean {
    return this.#bySession.get(key)?.some(({ method }) => method === 'INVITE') === true;
  }

  hasDialog(key: KeyDigest): boolean {
    return this.#bySession.has(key);
  }

  /** Returns whether a session has a dialog, a debt or a WebSocket. */
  isOccupied(key: KeyDigest): boolean {
    const hasDebt = this.#receipts?.hasDebt(key) === true;
    return this.hasDialog(key) || hasDebt || this.#options.sockets.of(key).length > 0;
  }

  isInUse(held: HeldSession): boolean {
    return this.isOccupied(held.key) || this.#options.alarms.keepsAlive(held);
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
    const held = store.findUnlessLeft(key);
    const judge = (): void => done(!store.hasLeft(key));
    if (held === undefined) judge();
    else store.whenSure(held, judge);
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

  /** See {@link Receipts.invited}. */
  invited(visit: Visit, invite: SipMessage): void {
    this.#receipts?.invited(visit, invite);
  }

  /**
   * Calls back when the 2xx that creates a dialog may be sent, or when the request's visit has a `loss`. The 2xx to an
   * INVITE is stored, so that a new primary can retransmit it until the ACK arrives.
   */
  whenAnswerable(
    dialog: StoredDialog,
    { message, visit }: { readonly message: SipMessage; readonly visit: Visit },
    response: ResponseParts,
    done: () => void,
  ): void {
    const { gates } = this.#options;
    dialog.awaitAck();
    visit.refusal = undefined;
    gates.afterStep(visit, () => {
      // The call must not go on without the values that the rest of its step has failed to set.
      visit.loss ??= visit.storeFailure;
      if (visit.loss === undefined) visit.beforeEffect();
      if (visit.copy !== undefined) this.#receipts?.accepted(dialog, visit);
      this.label(visit.key, visit.label);
      if (dialog.method === 'INVITE' && !dialog.isOver)
        this.#storeAnswer(dialog, message, response);
      gates.whenDialogCommitted(visit, (outcome) => {
        if (outcome !== 'kept') visit.loss = outcome;
        if (visit.loss === undefined) dialog.lacksReceipt = false;
        done();
      });
    });
  }

  #storeAnswer(dialog: StoredDialog, invite: SipMessage, response: ResponseParts): void {
    const held = this.#options.store.find(dialog.session.key);
    if (held === undefined) return;
    const text = writeAnswer(invite, response, dialog.lacksReceipt);
    if (!hasRoom(() => held.set(prefixes.answer + dialog.id, text, useOf(dialog)))) {
      this.#options.count('session-full');
    }
  }

  /** Gives a session with a dialog its name. */
  label(key: KeyDigest, label: Visit['label']): void {
    const held = this.#options.store.find(key);
    if (held !== undefined) writeLabel(held, label, 'dialog');
  }

  /** Returns the stored 2xx of a dialog whose ACK has not arrived. */
  unacknowledgedAnswer(dialog: StoredDialog): ResponseParts | undefined {
    const text = this.#options.store.find(dialog.session.key)?.get(prefixes.answer + dialog.id);
    return text === undefined ? undefined : readAnswer(text).response;
  }

  /**
   * Deletes the stored 2xx. It stays while its receipt is in doubt, because the ACK may be that of a failure response.
   * @param ack undefined if the ACK never arrived
   */
  acknowledged(dialog: StoredDialog, ack: SipMessage | undefined): void {
    const held = dialog.lacksReceipt ? undefined : this.#options.store.find(dialog.session.key);
    held?.set(prefixes.answer + dialog.id, undefined);
    if (ack !== undefined && ack.cseqNumber === dialog.record.answerDueIn)
      this.change(dialog, { remoteSdp: sdpIn(ack) ?? dialog.remoteSdp, answerDueIn: undefined });
    dialog.acknowledge(ack);
  }

  /** Stores a new dialog. Returns undefined if a session limit has been reached. */
  add(key: KeyDigest, record: DialogRecord): StoredDialog | undefined {
    const name = nameOf(record.state);
    const dialog = this.#create(name, key, record);
    const { store, count } = this.#options;
    const held = store.open(key, useOf(dialog));
    const write = (): boolean => held !== undefined && this.#write(held, dialog);
    if (!write() && !(held !== undefined && this.#dropSdps(held) && write())) {
      count('session-full');
      this.expiry.settle(key);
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
    if (!this.#write(held, dialog)) this.#options.count('session-full');
  }

  /** Stores a dialog's record, without the remote SDP if that has no room. Returns false if the rest has none either. */
  #write(held: HeldSession, dialog: StoredDialog): boolean {
    const { record } = dialog;
    const text = JSON.stringify(record);
    if (record.remoteSdp === undefined) return storeRecord(held, dialog, text);
    let sdpCharacters = record.remoteSdp.length;
    for (const other of this.#dialogsOf(held))
      if (other !== dialog) sdpCharacters += other.storedSdpCharacters;
    const isStored =
      sdpCharacters <= applicationLimits.replicatedSdpCharactersMax &&
      text.length <= sessionLimits.textCharactersMax &&
      storeRecord(held, dialog, text);
    if (isStored) dialog.storedSdpCharacters = record.remoteSdp.length;
    return isStored || this.#writeWithoutSdp(held, dialog);
  }

  #writeWithoutSdp(held: HeldSession, dialog: StoredDialog): boolean {
    this.#options.count('sdp-not-replicated');
    dialog.storedSdpCharacters = 0;
    return storeRecord(held, dialog, JSON.stringify({ ...dialog.record, remoteSdp: undefined }));
  }

  /** Makes room for a new dialog, which matters more than the replicated SDP of the others. Returns false if there is none. */
  #dropSdps(held: HeldSession): boolean {
    const dialogs = this.#dialogsOf(held).filter((it) => it.storedSdpCharacters > 0);
    for (const dialog of dialogs) this.#writeWithoutSdp(held, dialog);
    return dialogs.length > 0;
  }

  /** Records the result of an offer or answer. A repetition of the present SDP causes no write. */
  negotiated(dialog: StoredDialog, changes: Negotiation): void {
    const names = Object.keys(changes) as (keyof Negotiation)[];
    if (names.some((name) => changes[name] !== dialog.record[name])) this.change(dialog, changes);
  }

  /**
   * Replaces the module's values in a dialog's record.
   * @throws {RangeError} if the value `name` has no room
   */
  storeValues(dialog: StoredDialog, values: DialogValues, name: string): void {
    const { store, count } = this.#options;
    const { dialogValueCharactersMax: charactersMax } = applicationLimits;
    const { length } = JSON.stringify(values);
    if (length > charactersMax) {
      count('dialog-value-limit');
      throw new RangeError(
        `Cannot set the dialog value "${name}": the dialog's values would have ${length} characters as JSON; store at most ${charactersMax}, or use session.set`,
      );
    }
    const held = store.find(dialog.session.key);
    const { record } = dialog;
    dialog.record = { ...record, values };
    if (dialog.isOver || held === undefined || this.#write(held, dialog)) return;
    dialog.record = record;
    count('session-full');
    throw new RangeError(
      `Cannot set the dialog value "${name}": the dialog or its session has reached a size limit; store less`,
    );
  }

  /** Returns an offer or answer as it must be sent in a dialog, and stores its origin. */
  outgoingSdp(dialog: StoredDialog, fromModule: Uint8Array): Uint8Array {
    if (fromModule.length === 0) return fromModule;
    const last = dialog.record.origin;
    const { body, origin } = continueOrigin(last, fromModule);
    if (origin?.line !== last?.line) this.change(dialog, { origin });
    if (hasState(dialog)) this.#recordSdp(dialog);
    return body;
  }

  /**
   * Records that this instance has sent SDP in a dialog. Two primaries overwrite each other's records, so only an entry for
   * each instance shows in every merge that the party may send its media elsewhere.
   */
  #recordSdp(dialog: StoredDialog): void {
    const { store, unixMs, instance } = this.#options;
    const held = dialog.isOver ? undefined : store.find(dialog.session.key);
    const entry = sdpEntryOf(dialog.id, instance);
    hasRoom(() => held?.set(entry, String(unixMs()), useOf(dialog)));
  }

  /** Returns a text that changes whenever another instance sends SDP in a dialog. */
  #foreignSdpOf(held: HeldSession, id: string): string {
    const own = sdpEntryOf(id, this.#options.instance);
    const others = sdpEntriesOf(held, id).filter((entry) => entry !== own);
    return others
      .map((entry) => held.get(entry))
      .sort()
      .join();
  }

  /**
   * Extends a subscription and calls the module, which must send a NOTIFY.
   * @param untilMs the new expiry in Unix ms
   */
  refresh(subscription: StoredDialog, untilMs: number): void {
    const { application, guard, gates } = this.#options;
    this.change(subscription, { untilMs });
    const visit = gates.visit(subscription.session.key);
    visit.subject = subscription;
    gates.whenLoaded(visit, () => guard(() => application.refreshed?.(subscription), visit));
  }

  /** Removes a dialog that has ended and calls the module's `ended` handler. */
  over(dialog: StoredDialog, ending: Ending): void {
    if (dialog.isOver) return;
    const { store, now, unixMs } = this.#options;
    const { id, session } = dialog;
    this.#forget(dialog);
    const held = store.find(session.key);
    held?.set(prefixes.dialog + id, undefined);
    held?.set(prefixes.answer + id, undefined);
    for (const entry of held && hasState(dialog) ? sdpEntriesOf(held, id) : [])
      held?.set(entry, undefined);
    if (held !== undefined) trimEnded(held);
    if (
      held !== undefined &&
      hasRoom(() => held.set(prefixes.ended + id, String(unixMs()), useOf(dialog)))
    ) {
      this.#ended.set(id, { key: session.key, atMs: now() });
    }
    dialog.release('ended');
    this.#reportEnd(dialog, ending, held);
  }

  #reportEnd(dialog: StoredDialog, ending: Ending, held: HeldSession | undefined): void {
    const { store, stored, application, guard } = this.#options;
    const { session, record } = dialog;
    const atUnixMs = (record.pendingEnd ?? record.end ?? ending).atUnixMs ?? this.#options.unixMs();
    if (application.ended !== undefined && stored?.for(session.key) !== undefined)
      return this.#receipts?.owe(dialog, ending, atUnixMs, held);
    const report = (): void => {
      if (application.ended !== undefined)
        guard(
          () => application.ended?.(dialog, dialogEndOf(ending, endIdOf(dialog), atUnixMs)),
          dialog,
        );
      this.expiry.settle(session.key, true);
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
    const { store, stored } = this.#options;
    return store.find(key) !== undefined || (stored?.for(key)?.find(key)?.size ?? 0) > 0;
  }

  // --- Promotion, merging and loss of sessions

  resumed(held: HeldSession): void {
    const { store } = this.#options;
    const loaded = [...this.#load(held, false)];
    const completeHangUps = (): void => {
      for (const dialog of loaded.splice(0).filter(({ isOver }) => !isOver)) {
        this.#completeHangUp(dialog, dialog.record);
        this.#endIfLeftAlone(dialog);
      }
    };
    store.whenSafe(held, () => {
      this.#resume(held);
      this.#receipts?.adopt(held);
      completeHangUps();
    });
    if (store.isPostponed(held)) completeHangUps();
    this.expiry.settle(held.key);
  }

  /** Calls the module's `resumed` once the values are loaded, and again if it has found the database down. */
  #resume(held: HeldSession): void {
    const { application, guard, gates } = this.#options;
    const stored = this.#options.stored?.for(held.key);
    if (application.resumed === undefined || !held.isHeld) return;
    const resumed = (): unknown => application.resumed?.(this.session(held.key));
    if (stored === undefined) return guard(resumed, { session: { key: held.key } });
    const visit = gates.visit(held.key);
    const attempt = async (): Promise<void> => {
      try {
        if (held.isHeld) await resumed();
      } catch (error) {
        if (visit.refusal !== 'down') throw error;
      } finally {
        if (visit.refusal === 'down')
          stored.whenUp(applicationLimits.rerunMs, () => this.#resume(held));
      }
    };
    const run = (): void => guard(attempt, visit);
    stored.whenChecked(visit, [], run, false);
  }

  merged(held: HeldSession): void {
    const isOutdated = this.#dialogsOf(held).some(
      ({ id, foreignSdp }) => this.#foreignSdpOf(held, id) !== foreignSdp,
    );
    this.#adopt(held, isOutdated);
  }

  /** Begins the dialogs of a session again, because another primary has redirected the media of this one. */
  overtaken(dialog: StoredDialog): void {
    if (!hasState(dialog)) return;
    const { store, now, schedule } = this.#options;
    // If the other primary wins a merge before the timer fires, this entry makes it begin again.
    this.#recordSdp(dialog);
    schedule(now() + applicationLimits.overtakenMs, () => {
      const held = dialog.isOver ? undefined : store.find(dialog.session.key);
      if (held !== undefined) this.#adopt(held, true);
    });
  }

  #adopt(held: HeldSession, isOutdated: boolean): void {
    // The calls of a session share their bridges and their media, so all of them begin again.
    if (isOutdated) for (const dialog of this.#dialogsOf(held)) this.#leave(dialog);
    const added = this.#load(held, isOutdated);
    if (added.some(hasState)) this.#options.store.whenSafe(held, () => this.#resume(held));
    if (!this.#options.store.isPostponed(held)) this.#receipts?.adopt(held);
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
    // The ACK may have arrived at another instance that also acted as the session's primary. A hang-up waits for it too.
    for (const dialog of this.#dialogsOf(held))
      if (held.get(prefixes.answer + dialog.id) === undefined) dialog.acknowledge(undefined);
    this.expiry.settle(held.key);
  }

  /** Sends the BYE of a hang-up that another primary began just before it lost the session. */
  #completeHangUp(dialog: StoredDialog, { isEnding, end, pendingEnd }: DialogRecord): void {
    const { actions, now, schedule } = this.#options;
    const terminate = (ending: Ending | undefined): void => {
      if (ending !== undefined && !dialog.isOver && dialog.ending === undefined)
        actions.terminate(dialog, ending);
    };
    // A stored dialog may lack the cause.
    if (isEnding === true) terminate(end ?? { by: 'peer', cause: 'hangup' });
    // Only the party can authenticate its BYE, so it first gets time to send that again. The module may
    // meanwhile connect the leg to another party, which withdraws the hang-up.
    else if (pendingEnd !== undefined)
      schedule(now() + applicationLimits.relayedByeMs, () => terminate(dialog.record.pendingEnd));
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
    const answer = held.get(entry);
    if (answer === undefined) return;
    dialog.awaitAck();
    dialog.lacksReceipt = readAnswer(answer).lacksReceipt;
    const resend = (): void =>
      this.#options.store.whenReplicated(held, () => {
        // If the dialog has left meanwhile, the module would take the INVITE for a new call.
        const text = dialog.isOver ? undefined : held.get(entry);
        if (text === undefined) return;
        if (!dialog.isAwaitingAck && !dialog.isVoid) return this.acknowledged(dialog, undefined);
        // Another run of the INVITE may have replaced or deleted this entry.
        this.#answered.set(dialog.invite, dialog);
        this.#options.resendAnswer(readAnswer(text).invite, held.key);
        this.#limitWaitForAck(held, dialog);
      });
    if (dialog.lacksReceipt) this.#receipts?.verifyAnswer(dialog, resend);
    else resend();
  }

  /** If the INVITE has run here too, its transaction has absorbed the stored copy, and never times out for this dialog. */
  #limitWaitForAck(held: HeldSession, dialog: StoredDialog): void {
    const { schedule, now, actions } = this.#options;
    schedule(now() + 2 * transactionLimits.timeoutMs, () => {
      if (dialog.isOver || held.get(prefixes.answer + dialog.id) === undefined) return;
      actions.terminate(dialog, { by: dialog.side, cause: 'timeout' });
      dialog.acknowledge(undefined);
    });
  }

  lost(held: HeldSession): void {
    this.expiry.forget(held.key);
    this.#options.alarms.unload(held.key);
    this.#options.stored?.for(held.key)?.left(held.key);
    for (const dialog of this.#dialogsOf(held)) this.#leave(dialog);
  }

  #dialogsOf({ key }: HeldSession): readonly StoredDialog[] {
    return this.#bySession.get(key) ?? [];
  }

  /** Drops a dialog that another instance has taken over or ended. */
  #leave(dialog: StoredDialog): void {
    this.#forget(dialog);
    this.#options.callTaken(dialog.record.state.callId);
    dialog.release('moved');
  }

  /**
   * Creates and returns the dialogs of a session that this instance does not have yet.
   * @param isOutdated whether another primary may have sent requests and SDP that the records lack
   */
  #load(held: HeldSession, isOutdated: boolean): readonly StoredDialog[] {
    this.expiry.merged(held);
    const stored = this.#options.stored?.for(held.key);
    const copy = stored?.moved(held.key);
    if (copy === undefined) this.#options.alarms.load(held);
    // The hooks and alarms of a call cannot wait for a load.
    else if (held.namesWith(prefixes.dialog).size > 0) stored?.load(copy, false);
    dropSdpEntriesOfEnded(held);
    const loaded: StoredDialog[] = [];
    for (const entry of held.names()) {
      const name = entry.slice(prefixes.dialog.length);
      if (entry.startsWith(prefixes.ended)) {
        this.#ended.set(name, { key: held.key, atMs: this.#options.now() });
      }
      if (!entry.startsWith(prefixes.dialog) || this.#dialogs.has(name)) continue;
      const record = JSON.parse(held.get(entry)!) as DialogRecord;
      loaded.push(this.#takeOver(held, name, isOutdated ? overtaking(record) : record));
    }
    for (const dialog of loaded.filter(({ record }) => record.joiningAs !== undefined))
      this.#options.actions.joinInterrupted(dialog);
    this.#sweepLater();
    return loaded;
  }

  #takeOver(held: HeldSession, name: string, record: DialogRecord): StoredDialog {
    const dialog = this.#create(name, held.key, skippingNumbers(record));
    dialog.storedSdpCharacters = record.remoteSdp?.length ?? 0;
    dialog.foreignSdp = this.#foreignSdpOf(held, name);
    this.#track(dialog);
    if (record.method === 'INVITE') this.#options.callResumed(record.state, record.isCaller);
    this.#answerAgain(held, dialog);
    return dialog;
  }

  #create(name: string, key: KeyDigest, record: DialogRecord): StoredDialog {
    const session = this.session(key, record.method === 'INVITE' ? 'call' : 'other');
    return new StoredDialog(name, session, record, this.#options.actions);
  }

  #closed(name: string, key: KeyDigest, record: DialogRecord): StoredDialog {
    const dialog = this.#create(name, key, record);
    dialog.close();
    dialog.release('ended');
    return dialog;
  }

  #track(dialog: StoredDialog): void {
    const { key } = dialog.session;
    this.expiry.occupied(key);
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
      if (held !== undefined) this.expiry.endIfEmpty(held);
    }
    if (this.expiry.sweep() || this.#subscriptions.size + this.#ended.size > 0) this.#sweepLater();
  }
}

export function nameOf({ callId, localTag, remoteTag }: DialogState): string {
  return dialogName(callId, localTag, remoteTag);
}

function storeRecord(held: HeldSession, dialog: StoredDialog, text: string): boolean {
  return hasRoom(() => held.set(prefixes.dialog + dialog.id, text, useOf(dialog)));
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

function sdpEntryOf(id: string, instance: string): string {
  return `${prefixes.sdp}${instance} ${id}`;
}

function sdpEntriesOf(held: HeldSession, id: string): string[] {
  return [...held.namesWith(prefixes.sdp)].filter((entry) => entry.endsWith(` ${id}`));
}

/** Another primary may have sent SDP in a dialog that has ended here. */
function dropSdpEntriesOfEnded(held: HeldSession): void {
  for (const entry of [...held.namesWith(prefixes.sdp)]) {
    const id = entry.slice(entry.indexOf(' ') + 1);
    if (held.get(prefixes.dialog + id) === undefined) held.set(entry, undefined);
  }
}

/** A module that keeps values in a dialog serves that call itself, and needs `resumed` to go on with it. */
function hasState({ record }: StoredDialog): boolean {
  return record.values !== undefined;
}

/** Passes the numbers of another primary, which has skipped some itself. A bridge then negotiates again, as after a join. */
function overtaking(record: DialogRecord): DialogRecord {
  return {
    ...skippingNumbers(record),
    origin: record.origin && skippingVersions(record.origin, applicationLimits.sequencesSkipped),
    ...(record.partner !== undefined && record.side === 'caller' && { joiningAs: 'caller' }),
  };
}

/** Advances the local CSeq, because the failed primary may have sent requests that were not replicated. */
function skippingNumbers(record: DialogRecord): DialogRecord {
  const { state } = record;
  const sequence = state.sequence + applicationLimits.sequencesSkipped;
  return { ...record, state: { ...state, sequence } };
}
