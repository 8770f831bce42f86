import type { Counters } from '../../../base/counters.ts';
import { OldestFirstMap } from '../../../base/oldest-first-map.ts';
import { transactionLimits } from '../../../protocol/sip/limits.ts';
import { recordLimits } from './limits.ts';
import type { WriteRecord } from './line.ts';
import type { CutShort, RecordKind } from './record-kind.ts';
import { isSuccess, merge, type Report } from './report.ts';

interface Entry {
  readonly key: string;
  reports: Report[];
  /** A written entry stays for one transaction timeout, so that retransmissions do not begin a second record. */
  isWritten: boolean;
  /** The tick at which the entry is written or, if it has been, removed. */
  dueTick: number;
}

/** Collects the reports for the records that this peer writes, and writes each record once when it is finished. */
export class RecordTable {
  readonly #kind: RecordKind;
  readonly #write: WriteRecord;
  readonly #counters: Counters;
  readonly #entriesMax: number;
  readonly #entries: OldestFirstMap<string, Entry>;
  /** The written entries are kept apart, so that a flood of short transactions cannot evict a call in progress. */
  readonly #written: OldestFirstMap<string, Entry>;
  /** The entries by their tick, so that a tick does not visit the calls in progress. */
  readonly #due = new Map<number, Set<Entry>>();
  /** The entries that have had reports since the last tick. They are judged there, off the path of a message. */
  readonly #changed = new Set<Entry>();
  #tick = 0;

  constructor(
    kind: RecordKind,
    write: WriteRecord,
    counters: Counters,
    entriesMax: number = recordLimits.entriesMax,
  ) {
    this.#kind = kind;
    this.#write = write;
    this.#counters = counters;
    this.#entriesMax = entriesMax;
    this.#entries = new OldestFirstMap(entriesMax);
    this.#written = new OldestFirstMap(entriesMax);
  }

  add(report: Report): void {
    const key = this.#kind.keyOf(report);
    const written = this.#written.get(key);
    if (written !== undefined) {
      if (report.isWritten === true || !this.#kind.beginsAnother(report, written.reports)) return;
      this.#remove(written);
    }
    const entry = this.#entries.get(key) ?? this.#begin(key);
    const known = entry.reports.find(({ id }) => id === report.id);
    if (known === undefined) entry.reports = withReport(entry.reports, report);
    else merge(known, report);
    if (report.isWritten === true) entry.isWritten = true;
    this.#changed.add(entry);
  }

  /**
   * Writes the records that are finished. Call it every {@link recordLimits.tickMs}. Waiting times are counted in ticks,
   * so a stalled process reads the reports that queued up before it declares a timeout.
   */
  tick(): void {
    this.#tick++;
    for (const entry of this.#changed)
      this.#schedule(entry, entry.isWritten ? 0 : this.#kind.waitMs(entry.reports));
    this.#changed.clear();
    for (const entry of this.#due.get(this.#tick) ?? []) {
      if (this.#written.get(entry.key) === entry) this.#remove(entry);
      else this.#finish(entry);
    }
  }

  /** Removes the entries of the selected calls and returns their reports, for a handover to another peer. */
  take(isSelected: (call: string) => boolean): Report[] {
    return [...this.#entries.values(), ...this.#written.values()]
      .filter(({ reports }) => isSelected(reports[0]!.call))
      .flatMap((entry) => {
        this.#remove(entry);
        return entry.reports.map((report) => ({ ...report, isWritten: entry.isWritten }));
      });
  }

  /** Writes all records that are still unfinished. */
  close(): void {
    for (const entry of this.#entries.values()) this.#finish(entry, 'shutdown');
  }

  #begin(key: string): Entry {
    if (this.#entries.size >= this.#entriesMax) {
      this.#counters.count('sip_log_events', 'evicted');
      this.#finish(this.#entries.evict(), 'evicted');
    }
    const entry = { key, reports: [], isWritten: false, dueTick: 0 };
    this.#entries.set(key, entry);
    return entry;
  }

  #finish(entry: Entry, cutShort?: CutShort): void {
    this.#remove(entry);
    if (!entry.isWritten) {
      const record = this.#kind.recordOf(entry.reports, cutShort);
      if (record === undefined) return;
      this.#write(record);
    }
    entry.isWritten = true;
    entry.reports = entry.reports.map(({ call, id, method, cseq }) => ({ call, id, method, cseq }));
    if (this.#written.size >= this.#entriesMax) this.#remove(this.#written.evict());
    this.#written.set(entry.key, entry);
    this.#schedule(entry, transactionLimits.timeoutMs);
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.key);
    this.#written.delete(entry.key);
    this.#changed.delete(entry);
    this.#unschedule(entry);
  }

  #schedule(entry: Entry, waitMs: number): void {
    this.#unschedule(entry);
    entry.dueTick = this.#tick + Math.ceil(waitMs / recordLimits.tickMs);
    this.#due.set(entry.dueTick, (this.#due.get(entry.dueTick) ?? new Set<Entry>()).add(entry));
  }

  #unschedule(entry: Entry): void {
    const due = this.#due.get(entry.dueTick);
    if (due?.delete(entry) === true && due.size === 0) this.#due.delete(entry.dueTick);
  }
}

/** Adds a transaction. At the limit it replaces a re-INVITE or a failed one, but never the call's first, its answer or its repairs. */
function withReport(reports: readonly Report[], report: Report): Report[] {
  const added = [...reports, { ...report }];
  if (added.length <= recordLimits.transactionsPerCallMax) return added;
  const isAnswer = ({ request, responses }: Report): boolean =>
    request !== undefined && request.dialog === undefined && responses?.some(isSuccess) === true;
  return added.toSpliced(
    added.findIndex((each, at) => at > 0 && !isAnswer(each) && each.repairs === undefined),
    1,
  );
}
