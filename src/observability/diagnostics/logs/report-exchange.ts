import type { Counters } from '../../../base/counters.ts';
import { recordLimits } from './limits.ts';
import type { RecordTable } from './record-table.ts';
import { Recorders, type Candidate } from './recorders.ts';
import type { Report } from './report.ts';

/**
 * Sends a batch of reports to a peer. Returns undefined, and does not call `done`, if there is no link to it.
 *
 * @param done receives whether the peer has accepted the reports, or undefined if the request failed
 */
export type SendReports = (
  peer: string,
  reports: readonly Report[],
  done: (isAccepted: boolean | undefined) => void,
) => { reset(code: 'timeout'): void } | undefined;

export interface ReportExchangeParts {
  readonly self: Candidate;
  readonly table: RecordTable;
  readonly send: SendReports;
  readonly counters: Counters;
  /** Returns monotonic time in ms. */
  readonly now: () => number;
}

/** The reports for one peer. They stay here until that peer has acknowledged them. */
interface Queue {
  readonly reports: Report[];
  /** The time at which the queue was created or the peer last accepted a batch. */
  progressMs: number;
  request: ReturnType<SendReports>;
}

/** Brings all reports of a call to the one peer that writes its records, and follows changes of the membership. */
export class ReportExchange {
  readonly #parts: ReportExchangeParts;
  readonly #recorders = new Recorders();
  readonly #queues = new Map<string, Queue>();
  #isLeaving = false;

  constructor(parts: ReportExchangeParts) {
    this.#parts = parts;
    this.#recorders.setLiving([parts.self]);
  }

  /** Whether other peers have acknowledged all reports that were meant for them. */
  get isIdle(): boolean {
    return this.#queues.size === 0;
  }

  peersChanged(others: readonly Candidate[]): void {
    this.#recorders.setLiving([this.#parts.self, ...others]);
    this.#rebalance();
  }

  /** Takes a report of this peer's own pipeline. */
  report(report: Report): void {
    this.#route(report, recordLimits.queuedReportsMax);
  }

  /** Takes the reports of another peer. Returns false if this peer is stopping, so that the sender selects another. */
  receive(reports: readonly Report[]): boolean {
    if (this.#isLeaving) return false;
    for (const report of reports) this.report(report);
    return true;
  }

  tick(): void {
    const nowMs = this.#parts.now();
    for (const [peer, queue] of this.#queues) {
      if (nowMs - queue.progressMs < recordLimits.unreachableMs) continue;
      this.#parts.counters.count('sip_log_events', 'recorder-unreachable');
      this.#recorders.leaveOut(peer, nowMs + recordLimits.unreachableMs);
    }
    this.#rebalance();
    for (const [peer, queue] of this.#queues) this.#send(peer, queue);
    this.#parts.table.tick();
  }

  /** Begins to hand the unfinished records over to the other peers. */
  leave(): void {
    this.#isLeaving = true;
    this.#recorders.declined(this.#parts.self.name);
    this.tick();
  }

  /** Writes the records that no other peer has taken over. */
  close(): void {
    const { table } = this.#parts;
    for (const { reports } of this.#queues.values()) for (const one of reports) table.add(one);
    this.#queues.clear();
    table.close();
  }

  #recorderOf(call: string): string {
    return this.#recorders.of(call) ?? this.#parts.self.name;
  }

  #route(report: Report, queuedMax: number): void {
    const { self, table, counters, now } = this.#parts;
    const peer = this.#recorderOf(report.call);
    if (peer === self.name) return table.add(report);
    const queue = this.#queues.get(peer) ?? { reports: [], progressMs: now(), request: undefined };
    this.#queues.set(peer, queue);
    if (queue.reports.length < queuedMax) queue.reports.push(report);
    else counters.count('sip_log_events', 'queue-full');
  }

  /** Moves the unfinished records and the queued reports if their recorder has changed. */
  #rebalance(): void {
    const { self, table, now } = this.#parts;
    if (!this.#recorders.update(now())) return;
    const moved = table.take((call) => this.#recorderOf(call) !== self.name);
    for (const report of moved) this.#route(report, Infinity);
    for (const [peer, { reports, request }] of [...this.#queues]) {
      if (reports.every(({ call }) => this.#recorderOf(call) === peer)) continue;
      this.#queues.delete(peer);
      request?.reset('timeout');
      for (const report of reports) this.#route(report, Infinity);
    }
  }

  #send(peer: string, queue: Queue): void {
    if (queue.request !== undefined) return;
    const batch = queue.reports.slice(0, recordLimits.batchReportsMax);
    const reply = { hasCome: false };
    const request = this.#parts.send(peer, batch, (isAccepted) => {
      reply.hasCome = true;
      queue.request = undefined;
      if (this.#queues.get(peer) !== queue) return;
      if (isAccepted === false) this.#recorders.declined(peer);
      if (isAccepted !== true) return;
      queue.reports.splice(0, batch.length);
      queue.progressMs = this.#parts.now();
      if (queue.reports.length === 0) this.#queues.delete(peer);
      else if (this.#isLeaving || batch.length === recordLimits.batchReportsMax)
        this.#send(peer, queue);
    });
    if (!reply.hasCome) queue.request = request;
  }
}
