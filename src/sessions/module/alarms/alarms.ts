import type { KeyDigest } from '../../../base/key-digest.ts';
import { sessionLimits } from '../../replication/limits.ts';
import {
  hasRoom,
  type HeldSession,
  type SessionStore,
  type SessionUse,
} from '../../replication/store.ts';
import type { Outcome } from '../../store/round.ts';
import { SessionStoreError } from '../../store/store-error.ts';
import type { SessionPlaces } from '../../store/waker.ts';
import type { Gates } from '../gates.ts';
import type { EmbeddedApplication, Session } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import type { SessionEntries } from '../session-entries.ts';
import { hasBackup } from '../stored-calls.ts';
import type { StoredSessions } from '../stored-sessions.ts';
import type { Visit } from '../visit.ts';
import { AlarmQueue, type AlarmClock } from './alarm-queue.ts';
import {
  alarmCount,
  alarmNames,
  readAlarm,
  retryDelayMs,
  writeAlarm,
  type StoredAlarm,
} from './stored-alarm.ts';

/*
 * Fires the alarms of the sessions for which this instance is the primary.
 *
 * 1. When an alarm is due, this instance makes sure that it may run it. In replicated memory, the replicas confirm its role.
 *    In a database, it commits the time of the next attempt, so that an alarm which crashes its peers backs off.
 * 2. The handler runs, while the alarm stays in the session. A new primary therefore fires it again.
 * 3. The alarm is deleted in the turn in which the handler ends, so it is stored with the handler's last writes. If the
 *    handler has failed, the alarm gets a later time instead.
 *
 * A merge of replicated sessions decides each entry alone, so it could keep the deletion but not the writes. A handler that
 * writes just after a stall is therefore interrupted, and runs again at whichever instance turns out to be the primary.
 */

export interface AlarmsOptions extends AlarmClock {
  readonly store: SessionStore;
  readonly stored: StoredSessions | undefined;
  readonly gates: Gates;
  readonly application: Pick<EmbeddedApplication, 'alarm'>;
  readonly sessionOf: (visit: Visit) => Session;
  readonly hasDialog: (key: KeyDigest) => boolean;
  /** Updates the expiry of a session after one of its alarms has ended. */
  readonly settle: (key: KeyDigest) => void;
  /** It is defined if `stored` is. */
  readonly places: SessionPlaces | undefined;
  readonly instance: string;
  readonly newToken: () => string;
  readonly count: (reason: string) => void;
  readonly report: (summary: string, error: unknown) => void;
}

/** A handler that is running. */
interface Firing {
  readonly key: KeyDigest;
  readonly name: string;
  readonly alarm: StoredAlarm;
  readonly visit: Visit;
  /** The ID that this instance has last stored under the name, or undefined if it has deleted the alarm. */
  storedId: string | undefined;
  /** Whether the handler has begun or written since its last `await`. An interruption must not divide such a step. */
  isInStep?: boolean;
  isInterrupted?: boolean;
}

export class Alarms {
  readonly #options: AlarmsOptions;
  readonly #queue: AlarmQueue;
  /** The running handlers, by the key of their session followed by the alarm's name. */
  readonly #firing = new Map<string, Firing>();
  /** The alarms whose latest run was interrupted. The next one is not, because the handler may cause the stall itself. */
  readonly #interrupted = new WeakMap<SessionEntries, Set<string>>();
  #wasUsed = false;
  #isStopped = false;

  constructor(options: AlarmsOptions) {
    this.#options = options;
    this.#queue = new AlarmQueue(options, (key, name) => this.#confirm(key, name));
  }

  /** Whether the module relies on alarms. An older module may have a member named `alarm` for its own purposes. */
  get isInUse(): boolean {
    return this.#wasUsed && this.#hasHandler;
  }

  get #hasHandler(): boolean {
    return typeof this.#options.application.alarm === 'function';
  }

  /** Whether a session must not expire. */
  keepsAlive(held: HeldSession | undefined): boolean {
    return this.isInUse && held !== undefined && alarmCount(held) > 0;
  }

  *work(): Generator<readonly [key: KeyDigest, work: object]> {
    for (const firing of this.#firing.values()) yield [firing.key, firing];
  }

  /** A running alarm counts as absent, so that code which sets only a missing alarm gets a further run. */
  get(held: SessionEntries, name: string): number | undefined {
    const alarm = readAlarm(held, name);
    return alarm?.id === this.#firing.get(held.key + name)?.alarm.id ? undefined : alarm?.atUnixMs;
  }

  set(held: SessionEntries, name: string, atUnixMs: number | undefined, use?: SessionUse): void {
    if (atUnixMs === undefined) writeAlarm(held, name, undefined);
    else {
      this.#checkNew(held, name);
      const id = this.#options.newToken();
      writeAlarm(held, name, { atUnixMs, id, failures: 0, ...this.#originIn(held.key) }, use);
    }
    const firing = this.#firing.get(held.key + name);
    if (firing !== undefined) firing.storedId = readAlarm(held, name)?.id;
    this.#arm(held, name);
  }

  /** Must be called when a session has got entries from another instance. */
  load(held: SessionEntries): void {
    this.#queue.deleteSession(held.key);
    for (const name of alarmNames(held)) this.#arm(held, name);
  }

  /** Must be called when a session has moved away or expired. */
  unload(key: KeyDigest): void {
    this.#queue.deleteSession(key);
  }

  stop(): void {
    this.#isStopped = true;
    this.#queue.stop();
  }

  #checkNew(held: SessionEntries, name: string): void {
    const { alarmsPerSessionMax } = applicationLimits;
    if (!this.#hasHandler)
      throw new TypeError(
        `Cannot set the alarm "${name}": return an alarm handler from createApplication first`,
      );
    if (alarmCount(held) < alarmsPerSessionMax || readAlarm(held, name) !== undefined) return;
    this.#options.count('limit');
    throw new RangeError(
      `Cannot set the alarm "${name}": the session has the maximum of ${alarmsPerSessionMax} alarms; delete some, or use more routing keys`,
    );
  }

  #arm(held: SessionEntries, name: string, delayMs?: number): void {
    const alarm = readAlarm(held, name);
    if (alarm === undefined) return this.#queue.delete(held.key, name);
    const earliestMs = delayMs === undefined ? -Infinity : this.#options.unixMs() + delayMs;
    this.#wasUsed = true;
    this.#queue.set(held.key, name, Math.max(alarm.atUnixMs, earliestMs));
  }

  /** Returns the entries of a session, unless it has left. */
  #heldOf(key: KeyDigest): SessionEntries | undefined {
    const { store, stored } = this.#options;
    if (this.#isStopped || store.hasLeft(key)) return undefined;
    return (stored?.for(key) ?? store).find(key);
  }

  #confirm(key: KeyDigest, name: string): void {
    const { store, stored, gates, places, hasDialog, count } = this.#options;
    const entries = this.#heldOf(key);
    if (entries === undefined) return;
    if (!this.#hasHandler) {
      // During a rolling deployment, the session may move on to a version of the module that has the handler.
      count('no-handler');
      return this.#arm(entries, name, applicationLimits.sessionSweepMs);
    }
    const held = store.find(key);
    if (held !== undefined && store.isPostponed(held))
      return this.#arm(entries, name, sessionLimits.retryMs);
    if (store.isMoving(key)) return this.#arm(entries, name, sessionLimits.gatePollMs);
    if (stored?.for(key) !== undefined) {
      const visit = gates.visit(key);
      return gates.whenLoaded(visit, () => this.#claim(visit, name));
    }
    // The backup lets such an alarm wait for an instance that can place calls.
    if (hasBackup(held) && !hasDialog(key) && places?.hasReadyInstance === false)
      return this.#arm(entries, name, applicationLimits.rerunMs);
    store.confirmRole(held!, (isConfirmed) => {
      if (!held!.isHeld) return;
      const firing = this.#begin(gates.visit(key), name, isConfirmed, sessionLimits.gatePollMs);
      if (firing !== undefined) this.#fire(firing);
    });
  }

  /** Returns a new run of an alarm that is due and may run, and otherwise schedules the alarm again. */
  #begin(visit: Visit, name: string, mayRun: boolean, delayMs: number): Firing | undefined {
    const { key } = visit;
    const entries = this.#heldOf(key);
    // The end of a running handler arms its alarm again, so two runs of one name never overlap.
    if (entries === undefined || this.#firing.has(key + name)) return undefined;
    const alarm = readAlarm(entries, name);
    if (!mayRun || alarm === undefined || alarm.atUnixMs > this.#options.unixMs()) {
      this.#arm(entries, name, delayMs);
      return undefined;
    }
    const firing = { key, name, alarm, storedId: alarm.id, visit };
    this.#firing.set(key + name, firing);
    return firing;
  }

  /**
   * An alarm waits while the database is down or all instances are stopping, because its failures would delay it long beyond
   * that time. The alarms of a session with dialogs fire nevertheless, because they may have to end a call.
   */
  #claim(visit: Visit, name: string): void {
    const { store, stored, hasDialog, places, unixMs } = this.#options;
    const { key, copy } = visit;
    const waitMs = this.#headStartLeftMs(key, readAlarm(copy, name));
    if (waitMs > 0) return this.#arm(copy!, name, waitMs);
    if (store.isMoving(key)) return this.#arm(copy!, name, sessionLimits.gatePollMs);
    const { isDown } = stored!;
    const mayRun = hasDialog(key) || (!isDown && places!.hasReadyInstance);
    const firing = this.#begin(visit, name, mayRun, mayRun ? 0 : applicationLimits.rerunMs);
    if (firing === undefined) return;
    const { runs = 0 } = firing.alarm;
    const atUnixMs = Math.ceil(unixMs() + retryDelayMs(runs));
    hasRoom(() => writeAlarm(copy!, name, { ...firing.alarm, atUnixMs, runs: runs + 1 }));
    const claimed = (outcome: Outcome): void => {
      const isClaimed = outcome === 'kept' || (outcome === 'down' && hasDialog(key));
      visit.isChecked = outcome === 'kept';
      if (isClaimed && !this.#isStopped && readAlarm(copy, name)?.id === firing.alarm.id)
        return this.#fire(firing);
      this.#firing.delete(key + name);
      this.#arm(copy!, name);
    };
    if (isDown) claimed('down');
    else copy!.commit().wait(claimed);
  }

  #originIn(key: KeyDigest): Pick<StoredAlarm, 'runs' | 'setBy'> | undefined {
    const { stored, places, instance, hasDialog } = this.#options;
    if (stored?.for(key) === undefined) return undefined;
    const hasDeadPeers = places!.deadPeers.size > 0;
    return hasDeadPeers || hasDialog(key)
      ? { runs: 0, setBy: [instance, hasDeadPeers] }
      : undefined;
  }

  /**
   * An instance that counts as dead may only be cut off, and then it may alone have the calls for which it has set an alarm.
   * Both sides reach the database, so it gets a head start for its claim. Its replica has those calls too, unless the
   * partition had already begun.
   */
  #headStartLeftMs(key: KeyDigest, alarm: StoredAlarm | undefined): number {
    const { places, hasDialog, unixMs } = this.#options;
    if (alarm?.setBy === undefined) return 0;
    const [instance, hadDeadPeers] = alarm.setBy;
    if (!places!.deadPeers.has(instance) || (hasDialog(key) && !hadDeadPeers)) return 0;
    return alarm.atUnixMs + applicationLimits.alarmHeadStartMs - unixMs();
  }

  #fire(firing: Firing): void {
    void this.#options.gates.run(firing.visit, () => this.#run(firing));
  }

  async #run(firing: Firing): Promise<void> {
    const { application, sessionOf, count, report } = this.#options;
    const { key, name, alarm, visit } = firing;
    const { id, failures } = alarm;
    const mayInterrupt =
      visit.copy === undefined && this.#interrupted.get(visit.session!)?.delete(name) !== true;
    visit.admitsWrite = () => this.#admitsWrite(firing, mayInterrupt);
    beginStep(firing);
    count('fired');
    let hasFailed = false;
    try {
      const result = application.alarm!(sessionOf(visit), name, { id, failures });
      if (result !== undefined) await this.#withTimeLimit(result);
    } catch (error) {
      hasFailed = true;
      if (firing.isInterrupted !== true && !(error instanceof SessionStoreError)) {
        count('handler-error');
        report(`the application failed on the alarm ${JSON.stringify(name)}`, error);
      }
    }
    this.#firing.delete(key + name);
    this.#finish(firing, hasFailed || visit.loss !== undefined);
  }

  #admitsWrite(firing: Firing, mayInterrupt: boolean): boolean {
    const { key, name, alarm, storedId, isInStep, visit } = firing;
    // Another primary may have finished its own run first.
    if (readAlarm(visit.copy ?? this.#heldOf(key), name)?.id !== storedId) {
      if (visit.copy !== undefined) throw this.#options.gates.refuse('conflict', visit);
      return false;
    }
    const canRepeat = mayInterrupt && storedId === alarm.id && isInStep !== true;
    firing.isInterrupted ||= canRepeat && this.#options.store.mayBeReplaced(key);
    if (firing.isInterrupted)
      throw new Error(
        `The alarm "${name}" cannot write, because the peer was paused during its handler; let the handler end, and it will run again`,
      );
    beginStep(firing);
    return true;
  }

  #withTimeLimit(result: Promise<void>): Promise<void> {
    const { schedule, now, count } = this.#options;
    const { alarmHandlerMs } = applicationLimits;
    const { promise, reject } = Promise.withResolvers<never>();
    const cancel = schedule(now() + alarmHandlerMs, () => {
      count('timeout');
      reject(
        new Error(
          `The handler did not end within ${alarmHandlerMs / 60_000} minutes; split its work into several alarms`,
        ),
      );
    });
    return Promise.race([result, promise]).finally(cancel);
  }

  #finish({ key, name, alarm, visit, isInterrupted }: Firing, mustRepeat: boolean): void {
    const held = this.#isStopped ? undefined : (visit.copy ?? this.#heldOf(key));
    // The claim has already stored the time of the next run.
    const wasFenced =
      visit.copy !== undefined && (visit.refusal !== undefined || visit.hasConflict(key));
    visit.end();
    if (held === undefined) return;
    if (wasFenced || readAlarm(held, name)?.id !== alarm.id) this.#arm(held, name);
    else if (isInterrupted === true) {
      this.#interrupted.set(held, (this.#interrupted.get(held) ?? new Set<string>()).add(name));
      this.#arm(held, name);
    } else if (mustRepeat) this.#repeat(held, name);
    else this.set(held, name, undefined);
    this.#options.settle(key);
  }

  #repeat(held: SessionEntries, name: string): void {
    const alarm = readAlarm(held, name)!;
    const delayMs = retryDelayMs(alarm.failures);
    const atUnixMs = Math.ceil(this.#options.unixMs() + delayMs);
    // A full session keeps the former entry, and only this instance knows the delay.
    hasRoom(() => writeAlarm(held, name, { ...alarm, atUnixMs, failures: alarm.failures + 1 }));
    this.#arm(held, name, delayMs);
  }
}

function beginStep(firing: Firing): void {
  if (firing.isInStep === true) return;
  firing.isInStep = true;
  void Promise.resolve().then(() => (firing.isInStep = false));
}
