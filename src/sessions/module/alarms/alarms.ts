import type { KeyDigest } from '../../../base/key-digest.ts';
import { sessionLimits } from '../../replication/limits.ts';
import {
  hasRoom,
  type HeldSession,
  type SessionStore,
  type SessionUse,
} from '../../replication/store.ts';
import type { EmbeddedApplication, Session } from '../interface.ts';
import { applicationLimits } from '../limits.ts';
import { RequestFence } from '../request-fence.ts';
import { AlarmQueue, type AlarmClock } from './alarm-queue.ts';
import { alarmCount, alarmNames, readAlarm, writeAlarm, type StoredAlarm } from './stored-alarm.ts';

/*
 * Fires the alarms of the sessions for which this instance is the primary.
 *
 * 1. When an alarm is due, the replicas confirm the primary's role. No request has been routed here that would show it.
 * 2. The handler runs, while the alarm stays in the session. A new primary therefore fires it again.
 * 3. The alarm is deleted in the turn in which the handler ends, so it is replicated with the handler's last writes. If
 *    the handler has failed, the alarm gets a later time instead.
 *
 * A merge with a successor decides each entry alone, so it could keep the deletion but not the writes. A handler that
 * writes just after a stall is therefore interrupted, and runs again at whichever instance turns out to be the primary.
 */

export interface AlarmsOptions extends AlarmClock {
  readonly store: SessionStore;
  readonly application: Pick<EmbeddedApplication, 'alarm'>;
  readonly sessionOf: (key: KeyDigest, fence: RequestFence) => Session;
  /** Updates the expiry of a session after one of its alarms has ended. */
  readonly settle: (key: KeyDigest) => void;
  readonly newToken: () => string;
  readonly count: (reason: string) => void;
  readonly report: (summary: string, error: unknown) => void;
}

/** A handler that is running. */
interface Firing {
  readonly key: KeyDigest;
  readonly name: string;
  readonly alarm: StoredAlarm;
  readonly fence: RequestFence;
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
  readonly #interrupted = new WeakMap<HeldSession, Set<string>>();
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
  get(held: HeldSession, name: string): number | undefined {
    const alarm = readAlarm(held, name);
    return alarm?.id === this.#firing.get(held.key + name)?.alarm.id ? undefined : alarm?.atUnixMs;
  }

  set(held: HeldSession, name: string, atUnixMs: number | undefined, use?: SessionUse): void {
    if (atUnixMs === undefined) writeAlarm(held, name, undefined);
    else {
      this.#checkNew(held, name);
      writeAlarm(held, name, { atUnixMs, id: this.#options.newToken(), failures: 0 }, use);
    }
    const firing = this.#firing.get(held.key + name);
    if (firing !== undefined) firing.storedId = readAlarm(held, name)?.id;
    this.#arm(held, name);
  }

  /** Must be called when a session has got entries from another instance. */
  load(held: HeldSession): void {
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

  #checkNew(held: HeldSession, name: string): void {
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

  #arm(held: HeldSession, name: string, delayMs?: number): void {
    const alarm = readAlarm(held, name);
    if (alarm === undefined) return this.#queue.delete(held.key, name);
    const earliestMs = delayMs === undefined ? -Infinity : this.#options.unixMs() + delayMs;
    this.#wasUsed = true;
    this.#queue.set(held.key, name, Math.max(alarm.atUnixMs, earliestMs));
  }

  #heldOf(key: KeyDigest): HeldSession | undefined {
    const { store } = this.#options;
    return this.#isStopped || store.hasLeft(key) ? undefined : store.find(key);
  }

  #confirm(key: KeyDigest, name: string): void {
    const { store, unixMs, count } = this.#options;
    const held = this.#heldOf(key);
    if (held === undefined) return;
    if (!this.#hasHandler) {
      // During a rolling deployment, the session may move on to a version of the module that has the handler.
      count('no-handler');
      return this.#arm(held, name, applicationLimits.sessionSweepMs);
    }
    if (store.isPostponed(held)) return this.#arm(held, name, sessionLimits.retryMs);
    store.confirmRole(held, (isConfirmed) => {
      // The end of a running handler arms its alarm again, so two runs of one name never overlap.
      if (this.#isStopped || !held.isHeld || this.#firing.has(key + name)) return;
      const alarm = readAlarm(held, name);
      if (isConfirmed && alarm !== undefined && alarm.atUnixMs <= unixMs())
        void this.#fire({
          key,
          name,
          alarm,
          storedId: alarm.id,
          fence: new RequestFence(store, key),
        });
      else this.#arm(held, name, sessionLimits.gatePollMs);
    });
  }

  async #fire(firing: Firing): Promise<void> {
    const { application, sessionOf, count, report } = this.#options;
    const { key, name, alarm, fence } = firing;
    const { id, failures } = alarm;
    this.#firing.set(key + name, firing);
    const mayInterrupt = this.#interrupted.get(fence.session!)?.delete(name) !== true;
    fence.admitsWrite = () => this.#admitsWrite(firing, mayInterrupt);
    beginStep(firing);
    count('fired');
    let hasFailed = false;
    try {
      const result = application.alarm!(sessionOf(key, fence), name, { id, failures });
      if (result !== undefined) await this.#withTimeLimit(result);
    } catch (error) {
      hasFailed = true;
      if (firing.isInterrupted !== true) {
        count('handler-error');
        report(`the application failed on the alarm ${JSON.stringify(name)}`, error);
      }
    }
    this.#firing.delete(key + name);
    this.#finish(firing, hasFailed || fence.hasLostOwnWrite);
  }

  #admitsWrite(firing: Firing, mayInterrupt: boolean): boolean {
    const { key, name, alarm, storedId, isInStep } = firing;
    // Another primary may have finished its own run first.
    if (readAlarm(this.#heldOf(key), name)?.id !== storedId) return false;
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

  #finish({ key, name, alarm, fence, isInterrupted }: Firing, mustRepeat: boolean): void {
    const held = this.#heldOf(key);
    fence.session = fence.admitsWrite = undefined;
    if (held === undefined) return;
    if (readAlarm(held, name)?.id !== alarm.id) this.#arm(held, name);
    else if (isInterrupted === true) {
      this.#interrupted.set(held, (this.#interrupted.get(held) ?? new Set<string>()).add(name));
      this.#arm(held, name);
    } else if (mustRepeat) this.#repeat(held, name, alarm);
    else this.set(held, name, undefined);
    this.#options.settle(key);
  }

  #repeat(held: HeldSession, name: string, { id, failures }: StoredAlarm): void {
    const { alarmRetryMs, alarmRetryMsMax } = applicationLimits;
    const delayMs = Math.min(alarmRetryMs * 2 ** failures, alarmRetryMsMax);
    const atUnixMs = Math.ceil(this.#options.unixMs() + delayMs);
    // A full session keeps the former entry, and only this instance knows the delay.
    hasRoom(() => writeAlarm(held, name, { atUnixMs, id, failures: failures + 1 }));
    this.#arm(held, name, delayMs);
  }
}

function beginStep(firing: Firing): void {
  if (firing.isInStep === true) return;
  firing.isInStep = true;
  void Promise.resolve().then(() => (firing.isInStep = false));
}
