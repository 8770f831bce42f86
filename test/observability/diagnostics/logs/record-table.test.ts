import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { dialogLimits } from '../../../../src/cluster/calls/limits.ts';
import { callRecord } from '../../../../src/observability/diagnostics/logs/call-record.ts';
import { recordLimits } from '../../../../src/observability/diagnostics/logs/limits.ts';
import { clipped } from '../../../../src/observability/diagnostics/logs/line.ts';
import { RecordTable } from '../../../../src/observability/diagnostics/logs/record-table.ts';
import { ReportExchange } from '../../../../src/observability/diagnostics/logs/report-exchange.ts';
import type { Report, SeenRequest } from '../../../../src/observability/diagnostics/logs/report.ts';

function transaction(
  method: string,
  cseq: number,
  status: number,
  own: Partial<SeenRequest> = {},
): Report {
  const { callId = 'a', vias = 1 } = own;
  const atMs = cseq * 1_000 + vias;
  const texts = { peer: 'p1', from: '', to: '', uri: '', source: '', transport: 'UDP' };
  const dialog = method === 'BYE' ? 'd' : undefined;
  const request = {
    ...texts,
    atMs,
    callId,
    vias,
    dialog,
    party: 'caller',
    trunk: undefined,
    sender: undefined,
    ...own,
  };
  const responses = [{ atMs, status, dialog: 'd' }];
  return { call: callId, id: `${method} ${cseq} ${vias}`, method, cseq, request, responses };
}

function rig(reports: readonly Report[], entriesMax?: number) {
  const records: Record<string, unknown>[] = [];
  const counters = new Counters();
  const table = new RecordTable(
    callRecord,
    (one) => records.push({ ...one }),
    counters,
    entriesMax,
  );
  for (const report of reports) table.add(report);
  const after = (ms: number): unknown[][] => {
    for (let tick = 0; tick <= ms / recordLimits.tickMs; tick++) table.tick();
    return records.map(({ status, end, durationMs }) => [status, end, durationMs]);
  };
  return { table, counters, after, records };
}

const answered = transaction('INVITE', 1, 200);

describe('the table of call records', () => {
  it('gives the same record if the BYE is reported before the INVITE', () => {
    assert.deepEqual(rig([transaction('BYE', 5, 200), answered]).after(1_000), [
      [200, 'bye', 4_000],
    ]);
  });

  it('waits for the media sessions of a proxied call, and ignores that of another fork', () => {
    const byes = [{}, { vias: 3 }, { vias: 5, dialog: 'other' }].map((own) =>
      transaction('BYE', 5, 200, own),
    );
    const { table, after, records } = rig([
      { ...answered, routes: [{ atMs: 0, engine: 'former' }] },
      ...byes,
    ]);
    assert.deepEqual(after(1_000), []);
    for (const [at, bye] of byes.entries()) {
      const quality = {
        mos: 4 - at,
        jitterMs: 9 - at,
        packetLossPercent: 0,
        silent: 'callee',
      } as const;
      table.add({ ...bye, sessions: [{ atMs: 0, id: `s${at}`, engine: `e${at}`, ...quality }] });
    }
    after(1_000);
    const { engines, mos, jitterMs, silent } = records[0]!;
    assert.deepEqual([engines, mos, jitterMs, silent], [['e0', 'e1'], 3, 9, 'callee']);
  });

  it('ignores a challenged BYE, a BYE of another dialog, and a rejected leg of a proxying server', () => {
    const { table, after } = rig([
      answered,
      transaction('INVITE', 1, 486, { vias: 3, sender: 's1' }),
      transaction('BYE', 2, 401),
      transaction('BYE', 3, 200, { dialog: 'other' }),
    ]);
    assert.deepEqual(after(60_000), []);
    table.add(transaction('BYE', 9, 200));
    assert.deepEqual(after(1_000), [[200, 'bye', 8_000]]);
  });

  for (const status of [400, 483, 491, 500, 503]) {
    it(`goes on after a BYE that got ${status}`, () => {
      const { table, after } = rig([answered, transaction('BYE', 2, status)]);
      assert.deepEqual(after(60_000), []);
      table.add(transaction('BYE', 9, 200));
      assert.deepEqual(after(1_000), [[200, 'bye', 8_000]]);
    });
  }

  it('ends with a BYE whose receiver is gone', () => {
    const unreachable = { atMs: 2_001, status: 500, dialog: '', cause: 'no-instance' };
    const byes = [408, 430, 481].map((status) => transaction('BYE', 2, status));
    for (const bye of [...byes, { ...byes[0]!, responses: [unreachable] }])
      assert.deepEqual(rig([answered, bye]).after(1_000), [[200, 'bye', 1_000]]);
  });

  it('writes nothing for a stray BYE', () => {
    assert.deepEqual(rig([transaction('BYE', 2, 481)]).after(60_000), []);
  });

  it('keeps the answer of a call with more re-INVITEs than the limit', () => {
    const refreshes = Array.from({ length: 2 * recordLimits.transactionsPerCallMax }, (_, at) =>
      transaction('INVITE', at + 3, 200, { dialog: 'd' }),
    );
    const beginning = [transaction('INVITE', 1, 407), transaction('INVITE', 2, 200)];
    const { after } = rig([...beginning, ...refreshes, transaction('BYE', 100, 200)]);
    assert.deepEqual(after(1_000), [[200, 'bye', 98_000]]);
  });

  it('writes a call without a BYE after a day, or when it closes', () => {
    assert.deepEqual(rig([answered]).after(dialogLimits.confirmedMs), [[200, 'no-bye', undefined]]);
    const { table, after } = rig([answered]);
    table.close();
    assert.deepEqual(after(0), [[200, 'shutdown', undefined]]);
  });

  it('writes the oldest call early when it is full', () => {
    const { counters, after } = rig([answered, transaction('INVITE', 1, 200, { callId: 'b' })], 1);
    assert.deepEqual(after(0), [[200, 'evicted', undefined]]);
    assert.equal(counters.get('sip_log_events', 'evicted'), 1);
  });

  it('gets the reports back that an unreachable recorder did not take, up to the limit of the queue', () => {
    const { table, counters, after } = rig([]);
    let nowMs = 0;
    const self = { name: 'p1', epoch: 1 };
    const exchange = new ReportExchange({
      self,
      table,
      counters,
      send: () => undefined,
      now: () => nowMs,
    });
    exchange.peersChanged([{ name: 'p2', epoch: 1 }]);
    exchange.leave();
    const busy = transaction('INVITE', 1, 486);
    for (let at = 0; at <= recordLimits.queuedReportsMax; at++) exchange.report(busy);
    assert.equal(counters.get('sip_log_events', 'queue-full'), 1);
    nowMs = recordLimits.unreachableMs;
    exchange.tick();
    assert.deepEqual(after(recordLimits.retryMs), [[486, 'rejected', 0]]);
  });

  it('cuts long texts', () => {
    assert.equal(clipped('x'.repeat(9_000)), `${'x'.repeat(recordLimits.textCharactersMax - 1)}…`);
  });
});
