import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { callFlows } from '../../src/host/admin/ladder.ts';
import { ClusterTrace } from '../../src/observability/diagnostics/trace/cluster-trace.ts';
import type { OutcomeFilter, TracedPeer } from '../../src/observability/diagnostics/trace/index.ts';
import { tracedPeer } from '../../src/observability/diagnostics/trace/shape.ts';
import { fairWeather } from '../../src/testing/network.ts';
import { CallSite } from './call-site.ts';

const config = { trace: true, log: { access: 'stdout', calls: 'stdout' } };
const headers = ['Reason: Q.850;cause=21', 'Warning: 399 switch "Account is empty"'];
const stated = { reasonHeader: 'Q.850;cause=21', warning: '399 switch "Account is empty"' };

async function traced(site: CallSite, filter: Omit<OutcomeFilter, 'nowMs'>): Promise<TracedPeer[]> {
  const { core, name } = site.site.cluster.running[0]!;
  const { clock, counters, links } = core.world;
  const members = () => core.membership.members();
  const parts = { self: name, clock, counters, links, members, view: core.view, local: core.trace };
  const outcome = { ...filter, nowMs: clock.unixMs() };
  const found = new ClusterTrace(parts).trace({ outcome }, undefined, undefined);
  for (let step = 0; step < 10; step++) {
    site.run(100);
    await new Promise(setImmediate);
  }
  return (await found).map((peer) => tracedPeer.parse(peer));
}

function callIdsOf(peers: readonly TracedPeer[]): Set<string> {
  return new Set(peers.flatMap((it) => ('hops' in it ? it.hops : [])).map(({ name }) => name));
}

function linesOf(site: CallSite, callId: string, method = 'INVITE'): Record<string, unknown>[] {
  return site.site.cluster.running
    .flatMap(({ records }) => records)
    .filter((line) => line['callId'] === callId && (line['method'] ?? method) === method);
}

describe('the reason of a failed call', () => {
  it('is in the trace and both logs, and newer successful calls do not displace it', async () => {
    const site = new CallSite({ config });
    site.server.behaviour = () => ({ rejection: 403, rejectionHeaders: headers });
    const { callId } = site.phone.call('sip:room@example.com');
    site.run(10_000);
    site.server.behaviour = () => ({ ringMs: 50 });
    site.place(70);
    const lines = linesOf(site, callId);
    assert.equal(lines.length, 2);
    for (const line of lines) assert.partialDeepStrictEqual(line, { status: 403, ...stated });
    for (const status of ['failed', '403', '4xx'])
      assert.deepEqual(callIdsOf(await traced(site, { statuses: [status] })), new Set([callId]));
    const { flows } = callFlows(await traced(site, { statuses: ['failed'] }));
    assert.match(flows[0]!.steps[1]!.note, /; ".+"; Reason: Q\.850;cause=21; Warning: 399 switch/u);
    const sinceMs = site.site.cluster.running[0]!.core.world.clock.unixMs() - 10_000;
    assert.equal(callIdsOf(await traced(site, { statuses: ['failed'], sinceMs })).size, 0);
    assert.deepEqual(callIdsOf(await traced(site, { untilMs: sinceMs })), new Set([callId]));
  });

  it('is kept for a rejection that has caused a failover, whose call has not failed', async () => {
    const site = new CallSite({ config, remoteServers: 2 });
    let rejecter = '';
    for (const [name, server] of site.site.servers)
      server.behaviour = () => {
        rejecter ||= name;
        return rejecter === name ? { rejection: 503, rejectionHeaders: headers } : { ringMs: 50 };
      };
    const { callId } = site.phone.call('sip:room@example.com');
    site.run(1_000);
    assert.partialDeepStrictEqual(linesOf(site, callId), [
      { status: 200, failovers: [{ from: rejecter, status: 503, ...stated }] },
    ]);
    assert.equal(callIdsOf(await traced(site, { statuses: ['failed'] })).size, 0);
    assert.match(
      JSON.stringify(callFlows(await traced(site, { statuses: ['503'] }))),
      /cause=21.*failed over/u,
    );
  });

  it("is found by its trunk, with the rejection of the carrier's first gateway", async () => {
    const gateways = ['198.51.100.3:5060', '198.51.100.4:5060'];
    const site = new CallSite({ config: { ...config, trunks: [{ name: 'acme', gateways }] } });
    let rejecter = '';
    for (const name of ['one', 'two'])
      site.site.client(name, 'UDP').behaviour = () => ({
        rejection: (rejecter ||= name) === name ? 503 : 403,
        rejectionHeaders: headers,
      });
    const { callId } = site.server.call('sip:+4930123@acme.trunk.invalid');
    site.run(10_000);
    const lines = linesOf(site, callId);
    assert.equal(lines.length, 2);
    for (const line of lines)
      assert.partialDeepStrictEqual(line, {
        trunk: 'acme',
        status: 403,
        ...stated,
        failovers: [{ status: 503, ...stated }],
      });
    const failed = (trunk: string) => traced(site, { statuses: ['failed'], trunk });
    assert.deepEqual(callIdsOf(await failed('acme')), new Set([callId]));
    assert.equal(callIdsOf(await failed('another')).size, 0);
  });

  it('is the Reason of its BYE', async () => {
    const site = new CallSite({ config });
    const { caller } = site.place(1)[0]!;
    caller.send('BYE', ['Reason: SIP;cause=408;text="RTP timeout"'], () => undefined);
    site.run(5_000);
    const endReasons = linesOf(site, caller.callId, 'BYE').map((line) => line['endReason']);
    assert.deepEqual(endReasons, Array(2).fill('SIP;cause=408;text="RTP timeout"'));
    assert.match(JSON.stringify(callFlows(await traced(site, {}))), /Reason: SIP;cause=408/u);
  });
});

describe('answered calls without an ACK', () => {
  const hasWarning = async (site: CallSite): Promise<boolean> =>
    (await site.overview()).problems.some(({ text }) => text.includes('sip.publicAddress'));
  const trunks = [{ name: 'acme', sources: ['0.0.0.0/1', '128.0.0.0/1'] }];

  function monitoredSite(options: ConstructorParameters<typeof CallSite>[0] = {}): CallSite {
    const site = new CallSite(options);
    for (const { core } of site.site.cluster.running)
      core.monitor.start({ version: 'test', notices: () => [] });
    return site;
  }

  /** Places calls whose caller never gets the 2xx, and therefore sends no ACK. */
  function placeUnacknowledged(site: CallSite, count: number, host = 'example.com'): void {
    site.phone.admits = ({ status }) => status !== 200;
    for (let call = 0; call < count; call++) site.phone.call(`sip:room@${host}`);
    site.run(40_000);
  }

  it('are a warning if they come from a trunk, which clears by itself', async () => {
    const site = monitoredSite({ config: { trunks } });
    placeUnacknowledged(site, 4);
    assert.equal(await hasWarning(site), false);
    placeUnacknowledged(site, 2);
    assert.equal(site.counter('sip_missing_acks', 'trunk'), 6);
    assert.equal(await hasWarning(site), true);
    site.run(130_000);
    assert.equal(await hasWarning(site), false);
  });

  it('are no warning among many good calls, even once those have left the window', async () => {
    const site = monitoredSite({ config: { trunks } });
    site.place(30);
    placeUnacknowledged(site, 6);
    for (let step = 0; step < 15; step++) {
      assert.equal(await hasWarning(site), false);
      site.run(8_000);
    }
  });

  it('are only counted if they come from a stranger who has dialled the address in Record-Route', async () => {
    const site = monitoredSite();
    placeUnacknowledged(site, 12, '10.0.0.100');
    assert.equal(site.counter('sip_missing_acks', 'other'), 12);
    assert.equal(await hasWarning(site), false);
  });

  it('do not include calls whose ACKs are late through loss, and pass other peers', () => {
    const site = monitoredSite({
      config: { trunks },
      weather: { ...fairWeather, loss: 0.1, duplicates: 0.2 },
    });
    for (let call = 0; call < 100; call++) site.phone.call('sip:room@example.com');
    site.run(60_000);
    assert.equal(site.counter('sip_missing_acks', 'trunk'), 0);
  });
});
