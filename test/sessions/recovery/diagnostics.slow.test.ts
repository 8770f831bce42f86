import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { atOnce } from '../../../src/base/steps.ts';
import { Ladder } from '../../../src/host/admin/ladder.ts';
import { composeOverview } from '../../../src/observability/status/compose.ts';
import { Reports } from '../../../src/observability/status/reports.ts';
import type { Overview } from '../../../src/observability/status/shape.ts';
import { recordLimits } from '../../../src/observability/diagnostics/logs/limits.ts';
import { overviewLimits } from '../../../src/observability/status/limits.ts';
import { callNamed } from '../../../src/observability/diagnostics/trace/index.ts';
import type { Call } from '../../sim/site/strict-agent.ts';
import { RecoverySite, type RecoverySiteOptions } from './recovery-site.ts';

type Line = Readonly<Record<string, unknown>>;

function siteWith(options: RecoverySiteOptions = {}): RecoverySite {
  const keys = { trace: true, log: { access: 'stdout', calls: 'stdout' } };
  return new RecoverySite({ keys, countsRequests: true, ...options });
}

function linesOf(rig: RecoverySite, type: string, { callId }: Call): Line[] {
  return [...rig.site.cluster.peers.values()]
    .flatMap(({ records }) => JSON.parse(JSON.stringify(records)) as Line[])
    .filter((line) => line['type'] === type && line['callId'] === callId);
}

/** Returns the only record of a call, without the times of its repairs. */
function recordOf(rig: RecoverySite, call: Call): Line {
  const [record, ...others] = linesOf(rig, 'call', call);
  assert.ok(record);
  assert.deepEqual(others, []);
  const repairs = (record['repairs'] as Line[] | undefined)?.map(({ time, ...repair }) => {
    assert.ok(String(time) <= String(record['endTime']));
    return repair;
  });
  return { ...record, repairs };
}

function overviewOf({ site: { cluster } }: RecoverySite, olderPeers = false): Overview {
  const reports = new Reports();
  for (const { name, core } of cluster.running) {
    const report = { ...core.monitor.report({ hasHistory: false, hasEvents: false }) };
    if (olderPeers) delete report.repairs;
    atOnce(reports.add(name, report));
  }
  return atOnce(composeOverview(cluster.running[0]!.core.monitor.knowledge(), reports));
}

function notesOf(rig: RecoverySite): string[] {
  return (overviewOf(rig).notes ?? []).map(({ text }) => text.replace(/ \(.* ago\)$/u, ''));
}

function traceOf(rig: RecoverySite, { callId }: Call): string {
  const peers = rig.site.cluster.running.map(({ name, core }) => ({
    peer: name,
    ...core.trace!.hops({ calls: [callNamed(callId)] }),
  }));
  const text = new Ladder().lines(peers).join('\n');
  assert.doesNotMatch(text, /127\.0\.0\.1/u);
  return text;
}

/** Kills the server of some calls, and returns its name. */
function crash(rig: RecoverySite, [call]: readonly Call[]): string {
  const { name } = rig.legOf(call!);
  rig.crash(name);
  rig.run(5_000);
  return name;
}

describe('the diagnostics of a recovered call', () => {
  it('show one call with each of its recoveries', (t) => {
    const rig = siteWith();
    const calls = rig.conference();
    const call = calls[0]!;
    const [first, second] = [crash(rig, calls), crash(rig, calls)];
    const third = rig.legOf(call).name;
    for (let count = 0; count < recordLimits.transactionsPerCallMax; count++)
      rig.request(rig.dialogOf(call), 'INVITE');
    rig.legOf(call).dialog.hangUp();
    rig.run(40_000);

    const record = recordOf(rig, call);
    assert.partialDeepStrictEqual(record, {
      ...{ direction: 'incoming', instance: first, attempts: 1, status: 200 },
      ...{ end: 'bye', endedBy: 'callee' },
    });
    assert.deepEqual(record['repairs'], [
      { outcome: 'recovered', instance: first, newInstance: second },
      { outcome: 'recovered', instance: second, newInstance: third },
    ]);
    assert.ok(Number(record['setupMs']) < 1_000 && Number(record['durationMs']) > 10_000);

    const own = linesOf(rig, 'sip', call).filter((line) => line['sentBy'] === 'peer');
    assert.equal(own.length, 4);
    for (const line of own) assert.deepEqual([line['source'], line['status']], [undefined, 200]);

    const trace = traceOf(rig, call);
    t.diagnostic(trace.split('\n').slice(0, 14).join('\n'));
    assert.match(trace, new RegExp(`INVITE .*> ${second} +recovery of a call that ${first} has`));
    assert.match(trace, new RegExp(`INVITE .* recovery in the name of ${second}`));
    assert.deepEqual(
      notesOf(rig).sort(),
      [first, second].sort().map((name) => `${name} has lost 3 calls: 3 recovered`),
    );
    assert.equal(overviewOf(rig, true).notes, undefined);
  });

  it('show a move of its audio', (t) => {
    const rig = siteWith({ isAnchored: true, movesMedia: true });
    const [call] = rig.conference(1) as [Call];
    const { name } = rig.legOf(call);
    const [dead] = rig.site.engines.filter(({ sessions }) => sessions.length > 0);
    dead!.crash();
    rig.run(10_000);
    rig.dialogOf(call).hangUp();
    rig.run(5_000);
    const { repairs, engines, end } = recordOf(rig, call);
    assert.deepEqual([repairs, end], [[{ outcome: 'moved', instance: name }], 'bye']);
    assert.deepEqual(engines, [rig.site.engines.find((it) => it !== dead)!.name]);
    const trace = traceOf(rig, call);
    t.diagnostic(trace);
    assert.match(trace, /audio move in the name of the other party/u);
    assert.match(trace, new RegExp(`audio move in the name of ${name}`));
    assert.doesNotMatch(trace, /recovery/u);
    assert.deepEqual(notesOf(rig), [`${name} has lost the media engine of 1 call: 1 moved`]);
  });

  it('have one record, partial or not, although its recorder has died', () => {
    const rig = siteWith({ remoteServers: 0 });
    const calls = rig.conference(9);
    rig.cutPower(rig.legOf(calls[0]!).name);
    rig.untilAudio(calls, 20_000);
    rig.run(60_000);
    for (const call of calls) rig.dialogOf(call).hangUp();
    rig.run(40_000);
    const records = calls.map((call) => recordOf(rig, call));
    assert.deepEqual(new Set(records.map((it) => it['partial'])), new Set([true, undefined]));
    for (const { end } of records) assert.equal(end, 'bye');
  });
});

describe('the diagnostics of a call that a peer has hung up', () => {
  it('name the lost server, until the note expires', (t) => {
    const rig = siteWith({ lostCalls: 'hang-up' });
    const [call] = rig.conference(1) as [Call];
    const instance = crash(rig, [call]);
    assert.partialDeepStrictEqual(recordOf(rig, call), {
      ...{ status: 200, end: 'server-lost', endedBy: 'peer' },
      repairs: [{ outcome: 'hung-up', instance }],
    });
    t.diagnostic(traceOf(rig, call));
    assert.match(traceOf(rig, call), new RegExp(`BYE .* hang-up in the name of ${instance}`));
    assert.deepEqual(notesOf(rig), [`${instance} has lost 1 call: 1 hung up`]);
    for (const { core } of rig.site.cluster.running)
      core.monitor.start({ version: 'test', notices: () => [] });
    rig.run(overviewLimits.historyMs + overviewLimits.sampleMs);
    assert.deepEqual(notesOf(rig), []);
  });

  it('show that the new server has declined, which is no failure of that server', () => {
    const rig = siteWith();
    const calls = rig.conference(12);
    rig.behaviour = () => ({ rejection: 403 });
    const instance = crash(rig, calls);
    rig.run(10_000);
    assert.partialDeepStrictEqual(recordOf(rig, calls[0]!), {
      ...{ status: 200, end: 'server-lost', endedBy: 'peer' },
      repairs: [{ outcome: 'declined', instance, status: 403 }],
    });
    assert.deepEqual(notesOf(rig), [
      `${instance} has lost 12 calls: 12 not accepted again and hung up`,
    ]);
    const { problems, totals } = overviewOf(rig);
    assert.deepEqual(new Set(problems.map(({ subject }) => subject)), new Set([instance]));
    assert.equal(totals.errorRatio ?? 0, 0);
  });

  it('show that the caller has not accepted the re-INVITE', () => {
    const rig = siteWith();
    const [call] = rig.conference(1) as [Call];
    rig.dialogOf(call).state = 'ended';
    const instance = crash(rig, [call]);
    assert.partialDeepStrictEqual(recordOf(rig, call), {
      ...{ end: 'reinvite-failed', endedBy: 'peer' },
      repairs: [{ outcome: 'recovered', instance }, { outcome: 'unreachable' }],
    });
    assert.match(notesOf(rig).join(), /had 1 call whose repair failed at the re-INVITE: 1 hung/u);
  });

  it('name the cause also if the recorder has died with the server', () => {
    const rig = siteWith({ remoteServers: 0, lostCalls: 'hang-up' });
    const calls = rig.conference(9);
    rig.cutPower(rig.legOf(calls[0]!).name);
    rig.run(60_000);
    const records = calls.map((call) => recordOf(rig, call));
    assert.ok(records.some(({ partial }) => partial));
    for (const { end, endedBy } of records)
      assert.deepEqual([end, endedBy], ['server-lost', 'peer']);
  });
});
