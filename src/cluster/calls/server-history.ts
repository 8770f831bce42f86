import type { Counters } from '../../base/counters.ts';
import { globalShard, type SharedTable, type SharedTables } from '../tables/index.ts';
import { transactionLimits } from '../../protocol/sip/limits.ts';
import { dialogLimits } from './limits.ts';

export interface ServerHistoryParts {
  readonly tables: SharedTables;
  readonly clock: { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly onRestart: (instance: string) => void;
  readonly onReturn: (instance: string) => void;
  /** Called when a peer has reported that it finds the port of an instance closed. */
  readonly onClosedReport: (instance: string) => void;
}

/** The keys of the entries in an instance's shard. Each value is the Unix time in ms at which it was written. */
const restart = 'restart';
const returned = 'returned';
const adopted = 'adopted';
const whole = 'whole';
/** A report of a closed port has one of these keys, followed by the name of its host. */
const reportKeys = { 'was-open': 'closed for ', 'never-open': 'never open for ' } as const;

/** Whether a host that finds a server's port closed has ever had a response from there. */
export type ClosedPort = keyof typeof reportKeys;

interface Report {
  readonly key: string;
  readonly kind: ClosedPort;
  readonly host: string;
  readonly ageMs: number;
}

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
        if (shard === globalShard || key === whole || key === adopted) return;
        if (key !== returned) this.#findRestart(shard);
        if (value === undefined) return;
        if (key === returned) return onReturn(shard);
        if (this.#restartKeys.has(shard)) onRestart(shard);
        if (key !== restart) onClosedReport(shard);
      },
    });
  }

  /** Reports that a host finds the port of an instance closed now. A firewall can look the same, so it takes two hosts. */
  reportClosed(instance: string, host: string, kind: ClosedPort): void {
    this.#write(instance, reportKeys[kind] + host);
  }

  /** Returns the kinds of the other hosts' reports that are newer than this host's and than the latest known restart. */
  openReports(instance: string, host: string): ClosedPort[] {
    const restartAgeMs = this.#events.ageMs(instance, this.#restartKeys.get(instance) ?? restart);
    const reports = this.#reportsOf(instance);
    const ageMsMax = Math.min(
      restartAgeMs,
      reports.find((it) => it.host === host)?.ageMs ?? Infinity,
    );
    return reports.filter(({ ageMs }) => ageMs < ageMsMax).map(({ kind }) => kind);
  }

  /** Records that the port of an instance's SIP server is closed, if no second host is needed to confirm it. */
  portClosed(instance: string): void {
    this.#write(instance, restart);
  }

  /** Records that an instance serves again after it was declared down. */
  returned(instance: string): void {
    this.#write(instance, returned);
  }

  /** Records that a sidecar server serves while its own peer is absent. */
  servesAdopted(instance: string): void {
    this.#write(instance, adopted);
  }

  /** Whether a sidecar server has served through other peers until just now, and none has found its port closed since. */
  wasJustAdopted(instance: string): boolean {
    const adoptedMs = this.#events.ageMs(instance, adopted);
    const closedMs = this.#reportsOf(instance)[0]?.ageMs ?? Infinity;
    return adoptedMs <= dialogLimits.adoptedMs && adoptedMs < closedMs;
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

  /** Returns the time since the port of an instance was last proven to be closed, or 0. */
  sinceRestartMs(instance: string): number {
    const key = this.#restartKeys.get(instance);
    return key === undefined ? 0 : this.#events.ageMs(instance, key);
  }

  /** Returns the time since an instance last returned, or Infinity. */
  sinceReturnMs(instance: string): number {
    return this.#events.ageMs(instance, returned);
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
    const isFresh = this.#events.ageMs(globalShard, instance) < dialogLimits.historyRenewalMs;
    // A later report may replace one of those that prove a restart.
    const isUnmarked = this.#restartKeys.has(instance) && !this.#events.get(instance, whole);
    if ((isFresh && !isUnmarked) || !this.isComplete(instance)) return;
    this.#write(instance, whole);
    this.#write(globalShard, instance);
  }

  /** Two hosts must have found the port closed at about the same time. It does not matter how late their reports meet. */
  #findRestart(instance: string): void {
    const reports = this.#reportsOf(instance);
    const isConfirmed = ({ host, ageMs }: Report): boolean =>
      reports.some(
        (it) => it.host !== host && Math.abs(it.ageMs - ageMs) <= dialogLimits.closedReportsApartMs,
      );
    const report = reports.find((it) => it.kind === 'was-open' && isConfirmed(it));
    const restartAgeMs = this.#events.ageMs(instance, restart);
    if (report !== undefined && report.ageMs < restartAgeMs)
      this.#restartKeys.set(instance, report.key);
    else if (restartAgeMs < Infinity) this.#restartKeys.set(instance, restart);
    else this.#restartKeys.delete(instance);
  }

  /** Returns the reports of a closed port, the latest first. */
  #reportsOf(instance: string): Report[] {
    const reports: Report[] = [];
    for (const [key] of this.#events.entriesOf(instance)) {
      const kind = key.startsWith(reportKeys['was-open']) ? 'was-open' : 'never-open';
      if (!key.startsWith(reportKeys[kind])) continue;
      const host = key.slice(reportKeys[kind].length);
      reports.push({ key, kind, host, ageMs: this.#events.ageMs(instance, key) });
    }
    return reports.sort((one, other) => one.ageMs - other.ageMs);
  }

  #write(shard: string, key: string): void {
    this.#events.set(shard, key, Math.round(this.#parts.clock.unixMs()));
  }
}
