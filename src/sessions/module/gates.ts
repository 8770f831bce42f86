import { AsyncLocalStorage } from 'node:async_hooks';
import { noDigest, type KeyDigest } from '../../base/key-digest.ts';
import type { SessionStore } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { Confirmation, Outcome } from '../store/round.ts';
import { SessionStoreError } from '../store/store-error.ts';
import type { SessionKeys } from './collisions/session-keys.ts';
import { delayBy, OpenWrites, type Wait } from './open-writes.ts';
import { ReplicaConfirmation } from './replica-confirmation.ts';
import type { SessionLabel } from './session-entries.ts';
import type { StoredSessions } from './stored-sessions.ts';
import { Visit, type Failure, type Subject } from './visit.ts';

/*
 * Two gates let a module read and write synchronously, and still tell nobody of a state that could be lost.
 *
 * - The input gate, `whenLoaded`, holds a handler back until its session's values are in memory.
 * - The output gate, `gateOf`, holds back all that the handler sends, until the state that it has seen is
 *   confirmed: by the database, or by the replicas if the values are in replicated memory.
 *
 * A handler can write through any `Session` object, and send through any socket or dialog. The asynchronous context
 * therefore tells which visit an access or an output belongs to. A library's callback may run in another context, so a
 * request's own `Session` object and its response also name their visit, and an output also waits for the writes that it
 * could report (`open-writes.ts`).
 *
 * `replication/session-gate.ts` comes before both gates, and decides which instance gets a request.
 */

export interface GatesOptions {
  readonly store: SessionStore;
  /** Undefined if all values are in replicated memory. */
  readonly stored: StoredSessions | undefined;
  readonly keys: SessionKeys;
  readonly now: () => number;
}

/** A message of the module, other than a response that reports a success. */
export interface Output {
  /** The session of its socket, dialog or request, if it has one. */
  readonly key?: KeyDigest | undefined;
  /** The visit of the request to which it belongs, and which counts as its sender in any asynchronous context. */
  readonly own?: Visit;
  /** The visit that has opened its WebSocket. The listeners write through the `Session` object of that visit. */
  readonly opener?: Visit;
  /** Whether it belongs to the setup of a call. Calls go on in an outage, so fewer writes of other code can fail it. */
  readonly isOfCall?: boolean;
}

/** The output gate of one message. It calls back synchronously if there is nothing to wait for. */
export type Gate = (done: (outcome: Outcome) => void) => void;

const noLabel: SessionLabel = {};

const lostState: Confirmation = {
  outcome: 'conflict',
  isCommit: false,
  wait: (done) => done('conflict'),
};

export class Gates {
  readonly #options: GatesOptions;
  readonly #context = new AsyncLocalStorage<Visit>();
  readonly #writes: OpenWrites;

  constructor(options: GatesOptions) {
    this.#options = options;
    this.#writes = new OpenWrites(options);
  }

  /** The visit of the code that is running. Code outside all handlers gets an ended one for the rest of its callback. */
  get current(): Visit {
    const known = this.#context.getStore();
    if (known !== undefined) return known;
    const visit = this.endedVisit();
    this.#context.enterWith(visit);
    return visit;
  }

  /** Works like {@link current}, but gives code outside all handlers no visit. */
  get running(): Visit | undefined {
    return this.#context.getStore();
  }

  /** Returns a visit for code that belongs to no request, and must not be taken for part of the code that calls it. */
  endedVisit(subject?: Subject): Visit {
    const visit = new Visit(noDigest, noLabel, 0, this.#options.now);
    visit.subject = subject;
    visit.end();
    return visit;
  }

  /** Must be called when a request or an event reaches the module. */
  visit(key: KeyDigest, label: SessionLabel = noLabel): Visit {
    const { store } = this.#options;
    const visit = new Visit(key, label, store.mark(), this.#options.now);
    visit.session = store.find(key);
    return visit;
  }

  /** Gives a visit another session than the one of the digest with which it has begun. */
  move(visit: Visit, key: KeyDigest, label: SessionLabel = noLabel): void {
    visit.label = label;
    if (visit.key === key) return;
    visit.key = key;
    visit.session = this.#options.store.find(key);
    visit.copy = undefined;
    visit.isChecked = false;
    visit.writeCount = 0;
  }

  /** Runs code of the module as part of a visit. */
  run<Result>(visit: Visit, call: () => Result): Result {
    const { stored } = this.#options;
    return this.#context.run(visit, stored ? () => stored.timers.run(visit, call) : call);
  }

  /**
   * The input gate. It calls back in the order of arrival, and synchronously if nothing must be loaded. If the database is
   * down, the handler runs nevertheless, because it may need no value.
   */
  whenLoaded(visit: Visit, proceed: () => void): void {
    const stored = this.#options.stored?.for(visit.key);
    const loaded = (): void => {
      const key = this.#options.keys.select(visit);
      if (key !== visit.key) {
        this.move(visit, key, visit.label);
        return this.whenLoaded(visit, proceed);
      }
      stored?.label(visit);
      this.run(visit, proceed);
    };
    if (stored === undefined) loaded();
    else stored.enter(visit, loaded);
  }

  /** @throws {SessionStoreError} if another routing key with the same digest has taken the session of a visit */
  checkOwner(visit: Visit | undefined): void {
    if (visit !== undefined && this.#options.keys.isTaken(visit))
      throw this.refuse('conflict', visit);
  }

  /** Calls back when all that the running code has seen is confirmed. That suffices only for the peer's own steps. */
  whenConfirmed(done: (outcome: Outcome) => void): void {
    whenAll(this.#unconfirmed(undefined), done);
  }

  /**
   * Returns the gate of a message. It must be called as the module sends that message, although the wait may begin later.
   *
   * A message waits for what its code has seen, and for the writes to its session. Unless a handler of that session sends
   * it, it waits for all other writes too. Those fail it only if no handler sends it, and their own have yet to report them.
   */
  gateOf({ key: givenKey, own, opener, isOfCall = false }: Output): Gate {
    const { stored } = this.#options;
    const context = this.current;
    const handler = own ?? (context.isRunning ? context : undefined);
    const key = givenKey ?? handler?.key ?? noDigest;
    const unreported = this.#unreported(handler, givenKey, isOfCall);
    return (done) => {
      const open: Wait[] = [...this.#unconfirmed(own, context), ...unreported];
      const [pending, write] = [this.#writes.of(key), opener?.lastWrite];
      if (pending !== undefined) open.push(isOfCall ? delayBy(pending) : pending);
      if (write?.isCommit === true && write.outcome === undefined) open.push(write);
      if (handler && stored && !isOfCall) open.push(...stored.reportableWrites(handler, false));
      if (handler === undefined || handler.key !== givenKey) open.push(this.#writes.all);
      whenAll(open, done);
    };
  }

  /**
   * The output gate of a response or a chunk. Another handler may have supplied its content, so it also waits for all that
   * has been written to the session since the visit last passed, and for earlier writes that are still unconfirmed.
   * @param kind an `event` may come from the code of any session, and earlier writes only delay a response in `sip`
   */
  whenSessionCommitted(
    visit: Visit,
    done: (outcome: Outcome) => void,
    kind: 'http' | 'event' | 'sip',
  ): void {
    const { store, stored } = this.#options;
    const { key, copy, mark } = visit;
    const seen = visit.seenOf(key);
    const open: Wait[] = this.#unconfirmed(visit);
    const pending = seen === undefined ? this.#writes.of(key) : undefined;
    if (pending !== undefined) open.push(kind === 'sip' ? delayBy(pending) : pending);
    if (kind === 'event') open.push(this.#writes.all, ...this.#writes.unreportedFor(key));
    if (stored !== undefined) open.push(...stored.reportableWrites(visit, kind === 'event'));
    visit.writeCount = copy?.writeCount ?? 0;
    visit.mark = store.mark();
    if (seen instanceof ReplicaConfirmation && seen.isUnsent)
      seen.sinceMark = Math.min(seen.sinceMark, mark);
    // The loss of a replicated write says nothing about a database, but a response may still report a hang-up.
    else if (visit.mark !== mark)
      open.push(new ReplicaConfirmation(store, key, copy === undefined ? mark : Infinity));
    whenAll(open, done);
  }

  /** The output gate of a hang-up, which no write can fail. It returns no promise if there is nothing to wait for. */
  whenSettled(): Promise<void> | undefined {
    const { promise, resolve }: PromiseWithResolvers<void> = Promise.withResolvers();
    let settled: Promise<void> | undefined = promise;
    this.#writes.all.wait(() => {
      settled = undefined;
      resolve();
    });
    return settled;
  }

  /** The output gate of a 2xx that creates a dialog, which must be replicated too. */
  whenDialogCommitted(visit: Visit, done: (outcome: Outcome) => void): void {
    const dialog = new ReplicaConfirmation(this.#options.store, visit.key, Infinity);
    const pending = visit.copy && this.#writes.of(visit.key);
    whenAll([...this.#unconfirmed(visit), dialog, ...(pending ? [delayBy(pending)] : [])], done);
  }

  /** The output gate of an effect on behalf of a session. It waits for all its writes, and fails if it has moved. */
  whenSynced(key: KeyDigest, done: (outcome: Outcome) => void, own?: Visit): void {
    const { store, stored } = this.#options;
    const open = this.#unconfirmed(own);
    if (stored?.for(key) !== undefined) {
      const copy = stored.find(key);
      if (store.hasLeft(key) && !this.isVisiting(key, own)) return done('conflict');
      return whenAll(copy?.isDirty === true ? [...open, copy.lastCommit!] : open, done);
    }
    const held = store.findUnlessLeft(key);
    const wait = (): void =>
      whenAll([...open, new ReplicaConfirmation(store, key, Infinity)], (outcome) =>
        done(store.hasLeft(key) ? 'conflict' : outcome),
      );
    if (held === undefined) wait();
    else store.whenSure(held, wait);
  }

  /**
   * Calls back once the running step has ended, if the visit's values are in a database. A handler may write just after it
   * has responded. Replication needs no such wait, because it sends the whole step anyway.
   */
  afterStep(visit: Visit, callback: () => void): void {
    if (visit.copy === undefined) callback();
    else void Promise.resolve().then(callback);
  }

  /** Records that the running code reads or is about to write a session in replicated memory. */
  usesMemory(key: KeyDigest, own: Visit | undefined, isWrite: boolean): void {
    const { store } = this.#options;
    for (const visit of this.#visits(own)) {
      let seen = visit.seenOf(key) as ReplicaConfirmation | undefined;
      if (seen?.outcome === 'conflict' && visit.isRunning) continue;
      if (seen?.isUnsent !== true) {
        const sinceMark = seen?.outcome === undefined ? seen?.sinceMark : undefined;
        seen = new ReplicaConfirmation(store, key, sinceMark ?? Infinity);
      }
      visit.see(key, seen);
      if (!isWrite) continue;
      seen.sinceMark = Math.min(seen.sinceMark, store.mark());
      this.#writes.add(visit, key, seen);
    }
  }

  /** Applies a write to replicated memory, unless the session has left. */
  writeMemory(key: KeyDigest, own: Visit | undefined, apply: () => void): void {
    const { store } = this.#options;
    if (own !== undefined) this.#takeBack(own);
    this.usesMemory(key, own, true);
    if (store.hasLeft(key)) {
      if (own !== undefined) own.loss = 'conflict';
      return store.discarded(key);
    }
    if (own?.admitsWrite?.() === false) return;
    apply();
    if (own?.awaitsAnswer !== true) return;
    own.seenOf(key)?.wait((outcome) => {
      if (outcome !== 'kept') own.loss = outcome;
    });
  }

  /**
   * A ringing call takes its session back, as its answer would, because it would otherwise have to fail. So does a handler
   * from which such a call has taken the session.
   */
  #takeBack({ key, session, hasRung }: Visit): void {
    const { store } = this.#options;
    if (session !== undefined && (hasRung || (!session.isHeld && store.wasOvertaken(key))))
      store.takeBack(session);
  }

  /** Records that the running code uses a stored session that has left. It finds no values, and must not report that. */
  usesDeparted(key: KeyDigest, isWrite: boolean): void {
    const { store } = this.#options;
    if (isWrite) store.discarded(key);
    this.current.see(key, lostState);
  }

  /**
   * Records that the running code reads or writes a copy, and returns whether it may.
   * @throws {SessionStoreError} if the database is down, or the code has seen a state that was lost
   */
  usesCopy(copy: Copy, own: Visit | undefined, isWrite: boolean): boolean {
    const { stored } = this.#options;
    const { key } = copy;
    const visits = this.#visits(own);
    if (visits.some((visit) => visit.hasConflict(key))) throw this.refuse('conflict', own);
    if (!copy.isLoaded) stored!.load(copy);
    const isRefused =
      isWrite && (stored!.isDown || copy.isStalled) && visits.some(({ hasClient }) => hasClient);
    if (!copy.isLoaded || isRefused) throw this.refuse('down', own);
    if (isWrite && visits.some((it) => it.key === key && it.admitsWrite?.() === false))
      return false;
    for (const visit of visits) visit.use(copy, isWrite);
    if (isWrite) this.#written(copy, visits, own);
    return true;
  }

  #written({ key, next }: Copy, visits: readonly Visit[], own: Visit | undefined): void {
    for (const visit of visits) this.#writes.add(visit, key, next);
    if (own !== undefined) own.lastWrite = next;
  }

  /** Returns the error for code that cannot have its session's values. A module may catch it, so its visit records it too. */
  refuse(failure: Failure, own: Visit | undefined): SessionStoreError {
    for (const visit of this.#visits(own)) visit.refused(failure);
    return new SessionStoreError(failure);
  }

  /** Whether a handler of a session is among the running code. It may go on although the session has moved. */
  isVisiting(key: KeyDigest, own: Visit | undefined): boolean {
    return this.#visits(own).some((visit) => visit.isRunning && visit.key === key);
  }

  /** Returns the writes of other handlers that a message may report for them, and whose fate it therefore shares. */
  #unreported(
    handler: Visit | undefined,
    key: KeyDigest | undefined,
    isOfCall: boolean,
  ): Confirmation[] {
    const { stored } = this.#options;
    if (handler !== undefined)
      return isOfCall ? [] : this.#writes.unreported((it) => it.key === (key ?? handler.key));
    if (key === undefined)
      return isOfCall && stored?.isDown === true ? [] : this.#writes.unreported();
    // The callback may run after its handler has failed.
    return stored?.find(key)?.hasJustLostWrite === true
      ? [lostState]
      : this.#writes.unreportedFor(key);
  }

  #visits(own: Visit | undefined): readonly Visit[] {
    const { current } = this;
    return own?.isRunning === true && own !== current ? [own, current] : [current];
  }

  #unconfirmed(own: Visit | undefined, current = this.#context.getStore()): Confirmation[] {
    const open = current?.unconfirmed() ?? [];
    if (current !== undefined) this.#writes.reported(current);
    if (own === undefined || own === current) return open;
    this.#writes.reported(own);
    return [...open, ...own.unconfirmed()];
  }
}

/** Calls back with the first failure, or once all are kept. */
function whenAll(open: readonly Wait[], done: (outcome: Outcome) => void): void {
  let left = open.length;
  if (left === 0) return done('kept');
  for (const confirmation of open)
    confirmation.wait((outcome) => {
      if (left <= 0) return;
      left = outcome === 'kept' ? left - 1 : 0;
      if (left === 0) done(outcome);
    });
}
