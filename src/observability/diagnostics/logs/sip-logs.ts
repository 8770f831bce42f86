import type { Clock } from '../../../base/clock.ts';
import type { Counters } from '../../../base/counters.ts';
import { Timer } from '../../../base/timer.ts';
import { PeerRequest, type RequestLinks } from '../../../cluster/messages/requests.ts';
import type { LivingPeer } from '../../../cluster/view/index.ts';
import { callRecord } from './call-record.ts';
import { recordLimits } from './limits.ts';
import type { RecordOutputs } from './line.ts';
import type { RecordKind } from './record-kind.ts';
import { RecordTable } from './record-table.ts';
import type { Candidate } from './recorders.ts';
import { ReportExchange, type SendReports } from './report-exchange.ts';
import type { Report } from './report.ts';
import { SipObserver } from './sip-observer.ts';
import { transactionLine } from './transaction-line.ts';

/*
 * The SIP lines of the access log, and the call records.
 *
 * No peer sees a whole call: the INVITE, its retransmission and the BYE may each enter at another peer, and a call that
 * a peer rejects reaches no instance and no table in `calls/`. Each peer therefore reports what it sees at the edge of
 * the cluster (sip-observer.ts) to the call's recorder, which the Call-ID selects (recorders.ts, report-exchange.ts).
 * The recorder merges the reports (record-table.ts) and writes one record (call-record.ts, transaction-line.ts).
 *
 * Unfinished records move when a peer joins or stops. They are lost if their recorder crashes, and the BYE of such a
 * call then yields a partial record. With both logs off, none of these objects exists.
 */

/** A batch of reports for one log. */
interface Batch {
  readonly log: keyof RecordOutputs;
  readonly reports: readonly Report[];
}

/** The reply is false if the receiver does not write that log. */
export const logReportsRequest = new PeerRequest<Batch, boolean>(
  'POST',
  '/log-reports',
  recordLimits.batchBytesMax,
);

export interface SipLogsParts {
  readonly self: Candidate;
  readonly outputs: RecordOutputs;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly links: () => RequestLinks;
}

export class SipLogs {
  readonly observer: SipObserver;
  readonly #parts: SipLogsParts;
  readonly #exchanges = new Map<keyof RecordOutputs, ReportExchange>();
  readonly #timer: Timer;
  #handover: { readonly untilMs: number; readonly done: () => void } | undefined;

  constructor(parts: SipLogsParts) {
    const { self, clock } = parts;
    this.#parts = parts;
    this.observer = new SipObserver({
      peer: self.name,
      unixMs: clock.unixMs,
      access: this.#open('access', transactionLine),
      calls: this.#open('calls', callRecord),
    });
    this.#timer = new Timer(clock, () => this.#tick());
    this.#timer.set(clock.now() + recordLimits.tickMs);
  }

  peersChanged(living: readonly LivingPeer[]): void {
    const others = living
      .filter(({ name }) => name !== this.#parts.self.name)
      .map(({ name, announced: { epoch } }) => ({ name, epoch }));
    for (const exchange of this.#exchanges.values()) exchange.peersChanged(others);
  }

  receive({ log, reports }: Batch): boolean {
    return this.#exchanges.get(log)?.receive(reports) ?? false;
  }

  /** Hands the unfinished records over to the other peers. The links must stay open until the promise settles. */
  async handOver(): Promise<void> {
    for (const exchange of this.#exchanges.values()) exchange.leave();
    if (this.#isIdle()) return;
    const untilMs = this.#parts.clock.now() + recordLimits.handoverMs;
    await new Promise<void>((done) => (this.#handover = { untilMs, done }));
  }

  stop(): void {
    this.#timer.stop();
    this.#handover?.done();
    for (const exchange of this.#exchanges.values()) exchange.close();
  }

  #isIdle(): boolean {
    return [...this.#exchanges.values()].every(({ isIdle }) => isIdle);
  }

  #tick(): void {
    const nowMs = this.#parts.clock.now();
    this.#timer.set(nowMs + recordLimits.tickMs);
    for (const exchange of this.#exchanges.values()) exchange.tick();
    const handover = this.#handover;
    if (handover !== undefined && (this.#isIdle() || nowMs >= handover.untilMs)) handover.done();
  }

  #open(log: keyof RecordOutputs, kind: RecordKind): ((report: Report) => void) | undefined {
    const { self, outputs, clock, counters, links } = this.#parts;
    const write = outputs[log];
    if (write === undefined) return undefined;
    const send: SendReports = (peer, reports, done) =>
      logReportsRequest.send(links(), peer, { log, reports }, done);
    const table = new RecordTable(kind, write, counters);
    const exchange = new ReportExchange({ self, table, send, counters, now: clock.now });
    this.#exchanges.set(log, exchange);
    return (report) => exchange.report(report);
  }
}
