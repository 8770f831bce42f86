import type { Counters } from '../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../cluster/tables/index.ts';
import { transactionLimits } from '../sip/limits.ts';
import { dialogLimits } from './limits.ts';

export interface ServerHistoryParts {
  readonly tables: SharedTables;
  readonly clock: { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly onRestart: (instance: string) => void;
  readonly onReturn: () => void;
  /** Called when a peer has reported that it finds the port of an instance closed. */
  readonly onClosedReport: (instance: string) => void;
}

/** The keys of the entries in an instance's shard. Each value is the Unix time in ms at which it was written. */
const restart = 'restart';
const returned = 'returned';
const whole = 'whole';
const confirmed = 'confirmed';
/** This key is followed by the name of a host. */
const closedFor = 'closed for ';

/**
 * Records the events that decide how far the tracked calls of an instance can be trusted. Any peer may notice them,
 * while the keepers of the instance's shard are idle.
 *
 * If all keepers fail together, the shard is lost, and its successor looks like that of a server without calls. To tell
 * the two apart, the shard has the entry `whole`, and the global shard has an entry for each instance whose calls are tracked.
 */
export class ServerHistory {
  readonly #parts: ServerHistoryParts;
  readonly #events: SharedTable<number>;
  /** For each instance, the key of the entry that was written during its latest known restart. */
  readonly #restartKeys = new Map<string, string>();

  constructor(parts: ServerHistoryParts) {
    const { tables, counters, onRestart, onReturn, onClosedReport } = parts;
    this.#parts = parts;
    this.#events = tables.define<number>({
      name: 'history',
      entriesMax: dialogLimits.historyMax,
      onEvicted: () => counters.count('shared_tables', 'history-full'),
      lifeMs: () => dialogLimits.confirmedMs + dialogLimits.historyRenewalMs,
      onChange: ({ shard, key, value }) => {
        if (shard === globalShard || key === whole) return;
        if (key !== returned) this.#findRestart(shard);
        if (value === undefined) return;
        if (key === returned) return onReturn();
        if (this.#restartKeys.has(shard)) onRestart(shard);
        if (key.startsWith(closedFor)) onClosedReport(shard);
      },
    });
  }

  /** Reports that a host finds the port of an instance closed. A firewall can look the same, so it takes two hosts. */
  reportClosed(instance: string, host: string): void {
    this.#write(instance, closedFor + host);
  }

  /** Confirms the reports so far, without being a report that a further host could confirm. */
  confirmClosed(instance: string): void {
    this.#write(instance, confirmed);
  }

  /** Whether another host has reported the port of an instance closed since its latest known restart. */
  isClosedForOther(instance: string, host: string): boolean {
    const ageMsMax = this.#events.ageMs(instance, this.#restartKeys.get(instance) ?? restart);
    return this.#reportsOf(instance).some(
      (key) => key !== closedFor + host && this.#events.ageMs(instance, key) < ageMsMax,
    );
  }

  /** Records that the port of an instance's SIP server is closed, if no second host is needed to confirm it. */
  portClosed(instance: string): void {
    this.#write(instance, restart);
  }

  /** Records that an instance serves again after it was declared down. */
  returned(instance: string): void {
    this.#write(instance, returned);
  }

  /** Records that an instance may have calls that no peer has tracked. */
  missedCalls(instance: string): void {
    if (this.#events.get(globalShard, instance) === undefined) this.#write(globalShard, instance);
  }

  /**
   * Whether an event happened before the port of an instance was last seen closed. An age omits the time that its frame
   * was in transit, and a Unix time is only as good as the peer's clock, so both must agree if the ages are close.
   */
  precedesRestart(instance: string, ageMs: number, atUnixMs: number): boolean {
    const key = this.#restartKeys.get(instance);
    if (key === undefined) return false;
    const restartUnixMs = this.#events.get(instance, key)!;
    const leadMs = ageMs - this.#events.ageMs(instance, key);
    return leadMs > (atUnixMs > restartUnixMs ? transactionLimits.timeoutMs : 0);
  }

  /** Returns the time at which an instance last returned, or 0. Its earlier calls may have ended unseen. */
  returnedUnixMs(instance: string): number {
    return this.#events.get(instance, returned) ?? 0;
  }

  /** Whether the shard that this peer keeps has all calls that have passed the cluster. A restart leaves none to miss. */
  isComplete(instance: string): boolean {
    if (!this.#parts.tables.isCaughtUp(instance)) return false;
    const wasTracked = this.#events.get(globalShard, instance) !== undefined;
    const isWhole = this.#events.get(instance, whole) !== undefined;
    return !wasTracked || isWhole || this.#restartKeys.has(instance);
  }

  /** Must be called periodically by the owner of an instance's shard. */
  renew(instance: string): void {
    if (this.#events.ageMs(globalShard, instance) < dialogLimits.historyRenewalMs) return;
    if (!this.isComplete(instance)) return;
    this.#write(instance, whole);
    this.#write(globalShard, instance);
  }

  /** A report counts once a later one or a confirmation follows it, however late the two entries meet. */
  #findRestart(instance: string): void {
    const ageMsOf = (key: string): number => this.#events.ageMs(instance, key);
    const reports = this.#reportsOf(instance).sort((one, other) => ageMsOf(one) - ageMsOf(other));
    const isLatestConfirmed = ageMsOf(confirmed) <= ageMsOf(reports[0] ?? restart);
    const report = reports[isLatestConfirmed ? 0 : 1] ?? restart;
    const key = ageMsOf(report) < ageMsOf(restart) ? report : restart;
    if (ageMsOf(key) === Infinity) this.#restartKeys.delete(instance);
    else this.#restartKeys.set(instance, key);
  }

  #reportsOf(instance: string): string[] {
    const keys = Array.from(this.#events.entriesOf(instance), ([key]) => key);
    return keys.filter((key) => key.startsWith(closedFor));
  }

  #write(shard: string, key: string): void {
    this.#events.set(shard, key, Math.round(this.#parts.clock.unixMs()));
  }
}
