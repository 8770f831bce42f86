import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { trunkMetrics } from '../../src/host/admin/metrics/status-metrics.ts';
import { overviewSource } from '../../src/observability/status/cluster-overview.ts';
import { explainedText } from '../../src/cli/explain/explained-text.ts';
import { overviewTables } from '../../src/cli/status/overview-text.ts';
import { hashedShardOf } from '../../src/cluster/tables/index.ts';
import { explainSip } from '../../src/observability/diagnostics/explain/explain-sip.ts';
import type { Explanation } from '../../src/observability/diagnostics/explain/index.ts';
import type { SavedRequest } from '../../src/observability/diagnostics/explain/saved-request.ts';
import type { TrunkLimitSettings } from '../../src/proxy/sip-proxy/trunks/limits/settings.ts';
import { hostModule, moduleConfig } from '../../src/testing/module-host.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { peerOf, Site, type SiteOptions } from './site/site.ts';
import type { Call, RequestOptions, StrictAgent } from './site/strict-agent.ts';
import { serialize } from './site/text-message.ts';

type Direction = 'incoming' | 'outgoing';

const hosts = ['203.0.113.1', '203.0.113.2'];

/** A site with the trunk `acme`, whose parties answer every call. */
class Trunked {
  readonly site: Site;
  readonly gateways: StrictAgent[];
  readonly servers: StrictAgent[];
  /** The time at which each call first reached the carrier or a server. */
  readonly arrivals = new Map<string, number>();
  limits: TrunkLimitSettings | undefined;
  #turn = 0;

  constructor(limits: TrunkLimitSettings | undefined, options: Partial<SiteOptions> = {}) {
    this.limits = limits;
    this.site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 3, serverTransport: 'UDP', countsRequests: true },
      ...{ publicSpread: 'random', serverSpread: 'random' },
      config: () => ({
        health: { probeUp: true },
        trunks: [{ name: 'acme', sources: hosts, gateways: hosts, limits: this.limits }],
      }),
      ...options,
    });
    this.gateways = this.site.carrier('carrier.example', 'UDP', ['gw1', 'gw2'], hosts);
    this.servers = [...this.site.servers.values()];
    for (const agent of this.parties) {
      agent.behaviour = (callId, { method }) => {
        if (method === 'INVITE' && !this.arrivals.has(callId))
          this.arrivals.set(callId, this.site.cluster.clock.nowMs);
        return { ringMs: 20 };
      };
    }
    this.run(4_000);
  }

  get parties(): StrictAgent[] {
    return [...this.gateways, ...this.servers];
  }

  /** The peer that decides on the calls of the trunk. */
  get coordinator(): string {
    return peerOf(this.site.cluster.running[0]!.core.tables.ownersOf(hashedShardOf('acme'))[0]!);
  }

  run(durationMs: number): void {
    this.site.cluster.clock.run(durationMs);
  }

  delayLinks(delayMs: number): void {
    const { cluster } = this.site;
    for (const from of cluster.running)
      for (const to of cluster.running) cluster.congest(from.name, to.name, delayMs, false);
  }

  dial(direction: Direction, options?: RequestOptions, user = '+15550100'): Call {
    const callers = direction === 'incoming' ? this.gateways : this.servers;
    const running = callers.filter(({ isRunning }) => isRunning);
    const host = direction === 'incoming' ? 'example.com' : 'acme.trunk.invalid';
    return running[this.#turn++ % running.length]!.call(`sip:${user}@${host}`, undefined, options);
  }

  /** Places calls at an interval, and waits for their responses. */
  place(direction: Direction, count: number, intervalMs = 0, user?: string): Call[] {
    const calls = Array.from({ length: count }, () => {
      if (intervalMs > 0) this.run(intervalMs);
      return this.dial(direction, {}, user);
    });
    this.site.cluster.clock.runUntil(() => calls.every(({ status }) => status), 40_000);
    this.run(100);
    return calls;
  }

  /** Returns the distinct numbers of calls that the processes count. */
  counts(direction: Direction): number[] {
    const counts = this.site.cluster.running.map(
      ({ core }) => core.features.trunks.monitor.status[0]![direction]!.calls,
    );
    return [...new Set(counts)];
  }

  /** Returns the largest number of calls that have arrived within one second. */
  get peakRate(): number {
    const times = [...this.arrivals.values()];
    return Math.max(...times.map((at) => times.filter((it) => it <= at && it > at - 1_000).length));
  }
}

function tally(calls: readonly Call[]): Record<string, number> {
  const groups = Map.groupBy(calls, ({ status }) => String(status));
  return Object.fromEntries([...groups].map(([status, all]) => [status, all.length]));
}

function invite(uri: string, sentBy: string): Buffer {
  return serialize([
    ...[`INVITE ${uri} SIP/2.0`, `Via: SIP/2.0/UDP ${sentBy};branch=z9hG4bK1`, 'Max-Forwards: 70'],
    ...['From: <sip:a@a>;tag=1', `To: <${uri}>`, 'Call-ID: explained', 'CSeq: 1 INVITE'],
  ]);
}

function hangUp(calls: readonly Call[]): void {
  for (const { dialogs } of calls) for (const dialog of dialogs.values()) dialog.hangUp();
}

const layouts: Readonly<Record<string, Partial<SiteOptions>>> = {
  'spread over the peers': {},
  'through one peer': { publicSpread: 'floating', serverSpread: 'floating' },
  'with sidecar servers and worker processes': { remoteServers: 0, workers: 2 },
  'where few peers keep each shard': { peers: 9 },
};
const directions = [
  ['incoming', 486],
  ['outgoing', 480],
] as const;

describe('the limits of a trunk', () => {
  for (const [name, layout] of Object.entries(layouts)) {
    it(`hold for calls ${name}`, () => {
      const rig = new Trunked({ callsPerSecond: 5 }, layout);
      for (const [direction] of directions)
        assert.deepEqual(tally(rig.place(direction, 20, 210)), { 200: 20 }, direction);
      rig.arrivals.clear();
      rig.run(1_000);
      const { 200: answered = 0, 480: rejected = 0 } = tally(rig.place('outgoing', 60, 67));
      assert.ok(answered >= 20 && answered + rejected === 60, `${answered} calls`);
      assert.equal(rig.peakRate, 5);

      const full = new Trunked({ callsMax: 10 }, layout);
      for (const [direction, status] of directions) {
        assert.deepEqual(tally(full.place(direction, 25)), { 200: 10, [status]: 15 });
        full.run(2_000);
        assert.deepEqual(tally(full.place(direction, 2)), { [status]: 2 });
        assert.deepEqual(full.counts(direction), [10]);
      }
    });
  }

  it('accept incoming calls at exactly the allowed rate', () => {
    const rig = new Trunked({ callsPerSecond: 5 });
    assert.deepEqual(tally(rig.place('incoming', 100, 200)), { 200: 100 });
  });

  it('let a dialler replace each call as it ends', () => {
    const rig = new Trunked({ callsMax: 4 });
    const calls: Call[] = [];
    const next = (): void => {
      if (calls.length === 100) return;
      const call = rig.dial('outgoing');
      calls.push(call);
      call.onFinal = () =>
        rig.site.cluster.clock.after(rig.site.cluster.random() * 200, () => {
          hangUp([call]);
          next();
        });
    };
    for (let line = 0; line < 4; line++) next();
    rig.run(15_000);
    assert.deepEqual(tally(calls), { 200: 100 });
  });

  it('take the values of one direction first, and follow a reload', () => {
    const rig = new Trunked(undefined);
    rig.place('incoming', 2);
    rig.run(1_100);
    assert.deepEqual(rig.counts('incoming'), [2]);
    rig.limits = { callsMax: 1, status: 503, incoming: { callsMax: 3, status: 603 } };
    for (const { name } of rig.site.cluster.running) rig.site.cluster.reload(name);
    assert.deepEqual(tally(rig.place('incoming', 3)), { 200: 1, 603: 2 });
    const outgoing = rig.place('outgoing', 3);
    assert.deepEqual(tally(outgoing), { 200: 1, 503: 2 });
    assert.ok(outgoing.every(({ response }) => response!.all('retry-after').length === 0));
  });

  it('pass and count emergency calls, and never reject a re-INVITE', () => {
    const rig = new Trunked({ callsMax: 1, callsPerSecond: 1 });
    const [first] = rig.place('outgoing', 1);
    const statuses: number[] = [];
    for (const dialog of first!.dialogs.values())
      dialog.send('INVITE', [], (status) => statuses.push(status));
    const calls = [
      rig.dial('outgoing', { headers: ['Priority: emergency'] }),
      rig.dial('outgoing', {}, '112'),
      rig.dial('outgoing', {}, '1120'),
    ];
    rig.run(1_000);
    assert.deepEqual([...statuses, ...calls.map(({ status }) => status)], [200, 200, 200, 480]);
    assert.deepEqual(rig.counts('outgoing'), [3]);
  });

  for (const direction of ['incoming', 'outgoing'] as const) {
    it(`admit only two further ${direction} calls for an emergency mark, and every call to 911`, () => {
      const rig = new Trunked({ callsMax: 1 });
      rig.place(direction, 1);
      const marked = Array.from({ length: 20 }, (_, at) => {
        rig.run(1_000);
        const mark = at % 2 === 0 ? 'Priority: emergency' : 'Resource-Priority: esnet.0';
        return rig.dial(direction, { headers: [mark] });
      });
      const dialled = Array.from({ length: 10 }, () => rig.dial(direction, {}, '911'));
      rig.run(1_000);
      assert.deepEqual([tally(marked)[200], tally(dialled)], [2, { 200: 10 }]);
    });
  }

  it('admit only two calls above the rate in a burst of emergency marks', () => {
    const rig = new Trunked({ callsPerSecond: 1 }, { peers: 1 });
    rig.place('outgoing', 1);
    const headers = ['Priority: emergency'];
    const marked = Array.from({ length: 20 }, () => rig.dial('outgoing', { headers }));
    rig.run(1_000);
    assert.deepEqual(tally(marked), { 200: 2, 480: 18 });
  });

  it('count an emergency call at once', () => {
    const rig = new Trunked({ callsMax: 3 }, { peers: 1 });
    for (const user of ['+15550100', '112', '112']) {
      rig.dial('outgoing', {}, user);
      rig.run(10);
    }
    assert.deepEqual(tally(rig.place('outgoing', 2)), { 480: 2 });
  });

  for (const peers of [2, 3]) {
    it(`hold in a burst at ${peers} peers whose coordinator responds late`, () => {
      const rig = new Trunked(
        { callsMax: 5, ...(peers === 2 && { callsPerSecond: 100 }) },
        { peers },
      );
      rig.delayLinks(400);
      rig.site.cluster.clock.after(300, () => rig.delayLinks(0));
      assert.deepEqual(tally(rig.place('outgoing', 30)), { 200: 5, 480: 25 });
    });

    it(`hold at each of ${peers} peers while their links stay slow`, () => {
      // Over UDP, the copies of one INVITE would get different verdicts at different peers.
      const rig = new Trunked({ callsMax: 5 }, { peers, serverTransport: 'TCP' });
      rig.delayLinks(6_000);
      rig.place('outgoing', 100, 50);
      const { size } = rig.arrivals;
      assert.ok(size >= 5 && size <= 5 * peers, `${size} calls`);
    });
  }

  it('hold for the calls that wait while the coordinator is briefly suspected', () => {
    const rig = new Trunked({ callsMax: 5 }, { serverTransport: 'TCP' });
    const { cluster } = rig.site;
    rig.delayLinks(600);
    cluster.clock.after(20, () => cluster.suspect(rig.coordinator, 400));
    cluster.clock.after(100, () => rig.delayLinks(0));
    assert.deepEqual(tally(rig.place('outgoing', 30)), { 200: 5, 480: 25 });
  });

  it("reject no call within the rate when the coordinator's host dies", () => {
    const rig = new Trunked({ callsMax: 39, callsPerSecond: 20 });
    rig.site.killPeer(rig.coordinator, 'host');
    rig.site.checkHealth();
    const calls = [];
    for (let count = 0; count < 80; count++) {
      calls.push(rig.dial('outgoing'));
      rig.run(56);
      hangUp(calls);
    }
    rig.run(3_000);
    assert.deepEqual(tally(calls), { 200: 80 });
  });

  it('free the channel of a rejected call at once after a peer has joined', () => {
    const rig = new Trunked({ callsMax: 5 });
    rig.site.start('p4');
    rig.run(500);
    for (const gateway of rig.gateways) gateway.behaviour = () => ({ rejection: 486 });
    for (let round = 0; round < 3; round++) {
      assert.deepEqual(tally(rig.place('outgoing', 5)), { 486: 5 });
      assert.deepEqual(rig.counts('outgoing'), [0]);
    }
  });

  it('keep the place of a challenged call for its INVITE with credentials', () => {
    const rig = new Trunked({ callsMax: 2, callsPerSecond: 2 });
    for (const gateway of rig.gateways)
      gateway.behaviour = (_, request) =>
        request.all('authorization').length > 0 ? { ringMs: 20 } : { rejection: 407 };
    const [server, uri] = [rig.servers[0]!, 'sip:1@acme.trunk.invalid'];
    const challenged = [server.call(uri), server.call(uri)];
    rig.run(750);
    const other = rig.dial('outgoing');
    rig.run(200);
    const repeated = challenged.map(({ response }) => server.call(uri, response));
    rig.run(3_000);
    assert.deepEqual(tally([...challenged, other, ...repeated]), { 407: 2, 480: 1, 200: 2 });
    assert.deepEqual(rig.counts('outgoing'), [2]);
  });

  it('hold while a burst waits for overloaded servers, and count no call twice', () => {
    const rig = new Trunked({ callsMax: 60 }, { remoteServers: 1 });
    const weigh = ({ method }: { method: string }) => (method === 'INVITE' ? 1 : 0.1);
    for (const server of rig.servers) server.capacity = { serviceMs: 50, queuedMax: 200, weigh };
    hangUp(rig.place('incoming', 20, 200));
    rig.run(2_000);
    assert.deepEqual(tally(rig.place('incoming', 200, 20)), { 200: 60, 486: 140 });
    const { running } = rig.site.cluster;
    assert.ok(running.some(({ core }) => core.world.counters.get('sip_admission_queue', 'waited')));
  });

  it('hold while calls wait for a slow DNS lookup, and free the places if it fails', () => {
    const rig = new Trunked({ callsMax: 5 });
    const { clock, running } = rig.site.cluster;
    let isFailing = true;
    for (const { core } of running) {
      const { sip } = core.world;
      const resolve = sip.resolve.bind(sip);
      sip.resolve = (destination, seed, found) =>
        clock.after(3_000, () => (isFailing ? found([]) : resolve(destination, seed, found)));
    }
    assert.deepEqual(tally(rig.place('outgoing', 10, 250)), { 500: 5, 480: 5 });
    isFailing = false;
    rig.run(1_000);
    assert.deepEqual(tally(rig.place('outgoing', 10, 250)), { 200: 5, 480: 5 });
  });

  it('give the retransmissions of an INVITE the verdict of its first copy at any peer', () => {
    const rig = new Trunked({ callsPerSecond: 3 });
    let isLosing = true;
    for (const gateway of rig.gateways) gateway.admits = () => !isLosing;
    rig.site.cluster.clock.after(5_000, () => (isLosing = false));
    assert.deepEqual(tally(rig.place('incoming', 8)), { 200: 3, 486: 5 });
    const rejected = rig.site.cluster.running.map(
      ({ core }) => core.features.trunks.monitor.status[0]!.incoming!.rejected.callsPerSecond,
    );
    assert.deepEqual(rejected.sort(), [0, 0, 5]);
  });

  it('count a call once although it fails over', () => {
    const rig = new Trunked({ callsMax: 9 });
    rig.gateways[0]!.behaviour = () => ({ rejection: 503 });
    rig.servers[0]!.behaviour = (_, { method }) => ({ isSilent: method === 'INVITE' });
    assert.deepEqual(tally(rig.place('outgoing', 9)), { 200: 9 });
    rig.servers[0]!.standStill();
    assert.deepEqual(tally(rig.place('incoming', 9)), { 200: 9 });
    rig.servers[0]!.goOn();
    rig.run(10_000);
    assert.deepEqual([rig.counts('outgoing'), rig.counts('incoming')], [[9], [9]]);
  });

  it('free the place of a call after CANCEL, crossing BYEs and the death of its server', () => {
    const rig = new Trunked({ callsMax: 6 });
    for (const [direction] of directions) {
      const cancelled = Array.from({ length: 6 }, () => rig.dial(direction));
      for (const call of cancelled) call.cancel();
      rig.run(1_000);
      assert.deepEqual(tally(cancelled), { 487: 6 });
      const calls = rig.place(direction, 6);
      assert.deepEqual(tally(calls), { 200: 6 });
      hangUp(calls);
      for (const { received } of rig.parties) for (const dialog of received) dialog.hangUp();
      rig.run(200);
      assert.deepEqual(rig.counts(direction), [0]);
    }
    rig.place('outgoing', 6);
    const [closed, silent] = rig.servers as [StrictAgent, StrictAgent];
    for (const server of [closed, silent]) server.crash();
    rig.site.wire.close('UDP', closed.address);
    rig.run(40_000);
    assert.deepEqual(rig.counts('outgoing'), [2]);
    closed.start();
    rig.run(20_000);
    assert.deepEqual(rig.counts('outgoing'), [2]);
  });

  for (const fault of ['process', 'host', 'pause'] as const) {
    it(`lose no call and keep the counts when the coordinator fails (${fault})`, () => {
      const rig = new Trunked({ callsPerSecond: 5, callsMax: 40 });
      const { site, coordinator } = rig;
      site.cluster.clock.after(2_100, () => {
        if (fault === 'pause') site.pause(coordinator, 600);
        else site.killPeer(coordinator, fault);
      });
      const calls = rig.place('incoming', 30, 333);
      assert.deepEqual(tally(calls), { 200: 30 });
      if (fault !== 'pause') site.start(coordinator);
      rig.run(5_000);
      assert.deepEqual(rig.counts('incoming'), [30]);
      assert.deepEqual(tally(rig.place('incoming', 12, 333)), { 200: 10, 486: 2 });
    });
  }

  it('keep the rate across the death of the coordinator', () => {
    const rig = new Trunked({ callsPerSecond: 5 });
    rig.place('outgoing', 5);
    rig.site.killPeer(rig.coordinator, 'process');
    rig.site.checkHealth();
    rig.place('outgoing', 30, 50);
    assert.equal(rig.peakRate, 5);
    assert.ok(rig.arrivals.size >= 10);
  });

  it('show in the overview, the metrics and explain, and make nothing look unhealthy', async () => {
    const rig = new Trunked({ callsMax: 3, outgoing: { callsPerSecond: 50, status: 503 } });
    const { running } = rig.site.cluster;
    for (const { core } of running) core.monitor.start({ version: '', notices: () => [] });
    rig.place('incoming', 2);
    rig.place('outgoing', 40, 50);
    const { core } = running.find(({ name }) => name === rig.coordinator)!;
    const looking = overviewSource({ ...core.world, monitor: core.monitor })({ hasHistory: false });
    rig.run(100);
    const overview = await looking;
    assert.deepEqual(overview.problems, []);
    assert.match(
      overviewTables(overview).join('\n'),
      /^acme +not probed +2 of 3 +3 of 3, max 50\/s +37 out /mu,
    );

    const metrics = trunkMetrics({ trunks: core.features.trunks.monitor.status }).join('');
    for (const line of [
      'sailring_trunk_calls{trunk="acme",direction="in"} 2',
      'sailring_trunk_limit{trunk="acme",direction="out",limit="callsPerSecond"} 50',
      'sailring_trunk_rejections_total{trunk="acme",direction="out",limit="callsMax"} 37',
    ])
      assert.ok(metrics.includes(`${line}\n`), line);

    const { sip: options, surroundings } = core.explainable()!;
    const explain = async (uri: string, address: string, port: number): Promise<string> => {
      const saved = { bytes: invite(uri, `${address}:${port}`) } as SavedRequest;
      const scene = { options, surroundings, stampKeys: [] };
      return explainedText((await explainSip(saved, { address, port }, scene)) as Explanation);
    };
    assert.match(
      await explain('sip:1@acme.trunk.invalid', '10.0.2.1', 5080),
      /outgoing calls on the trunk acme: 3 of 3, max 50\/s.*503 Trunk Call Limit Reached/su,
    );
    assert.match(await explain('sip:1@example.com', hosts[0]!, 5060), /acme: 2 of 3.*goes to s/su);
    assert.deepEqual(tally(rig.place('incoming', 2)), { 200: 1, 486: 1 });
  });

  it('make explain name the next trunk of a route when the first one is full', async () => {
    const trunks = [
      { name: 'acme', sources: hosts, gateways: hosts, limits: { callsMax: 1 } },
      { name: 'globex', sources: ['203.0.113.9'], gateways: ['gw.globex.example'] },
    ];
    const outbound = [{ trunks: ['acme', 'globex'] }];
    const rig = new Trunked(undefined, {
      config: () => ({ health: { probeUp: true }, trunks, outbound, sip: { country: 'GB' } }),
    });
    const { core } = rig.site.cluster.running.find(({ name }) => name === rig.coordinator)!;
    const explain = async (): Promise<string> => {
      const { sip: options, surroundings } = core.explainable()!;
      const saved = { bytes: invite('tel:+442079460123', '10.0.2.1:5080') } as SavedRequest;
      const scene = { options, surroundings, stampKeys: [] };
      const source = { address: '10.0.2.1', port: 5080 };
      return explainedText((await explainSip(saved, source, scene)) as Explanation);
    };
    assert.match(await explain(), /trunk acme, first to .*203\.0\.113.*\(acme, then globex\)/u);
    rig.place('outgoing', 1);
    assert.match(
      await explain(),
      /trunk globex, first to the gateway gw\.globex\.example, by the route/u,
    );
  });
});

for (const direction of ['incoming', 'outgoing'] as const)
  it(`an ${direction} call that is rejected at once frees its channel`, () => {
    const rig = new Trunked({ callsMax: 3 });
    for (const party of rig.parties) party.behaviour = () => ({ rejection: 404 });
    const calls: Call[] = [];
    // At a busy peer, the start and the end of such a call share one frame, so no other peer sees the call open.
    rig.site.cluster.peer('p1').environment.links.interceptTables = (_from, _to, text) =>
      text.includes('aacme"') ? [] : [0];
    while (calls.length < 30) {
      calls.push(rig.dial(direction));
      rig.run(100);
    }
    rig.run(1_000);
    assert.deepEqual(tally(calls), { 404: 30 });
  });

describe("incoming calls to the country's emergency numbers", () => {
  function inGermany(limits: TrunkLimitSettings, options: Partial<SiteOptions> = {}): Trunked {
    const trunks = [{ name: 'acme', sources: hosts, gateways: hosts, limits }];
    const sip = { country: 'DE', emergencyNumbers: ['4444'] };
    const config = () => ({ health: { probeUp: true }, sip, trunks });
    return new Trunked(undefined, { config, ...options });
  }

  for (const [name, layout] of Object.entries(layouts)) {
    it(`get two extra channels, which no other call gets, ${name}`, () => {
      const rig = inGermany({ callsMax: 3 }, layout);
      assert.deepEqual(tally(rig.place('incoming', 6)), { 200: 3, 486: 3 });
      const flood = rig.place('incoming', 30, 0, '110');
      assert.deepEqual(tally(flood), { 200: 2, 486: 28 });
      assert.deepEqual(tally(rig.place('incoming', 20, 300, '112')), { 486: 20 });
      assert.deepEqual(rig.counts('incoming'), [5]);
      const count = (reason: string): number =>
        rig.site.cluster.running.reduce(
          (sum, { counters }) => sum + counters.get('sip_trunk_limits', reason),
          0,
        );
      assert.deepEqual([count('emergency'), count('emergency-rejected')], [2, 48]);

      hangUp(flood);
      rig.run(1_000);
      assert.deepEqual(tally(rig.place('incoming', 2)), { 486: 2 });
      assert.deepEqual(tally(rig.place('incoming', 3, 0, '112')), { 200: 2, 486: 1 });
    });

    it(`exceed the rate by two calls ${name}`, () => {
      const rig = inGermany({ callsPerSecond: 3 }, layout);
      assert.deepEqual(tally(rig.place('incoming', 6)), { 200: 3, 486: 3 });
      assert.deepEqual(tally(rig.place('incoming', 20, 0, '112')), { 200: 2, 486: 18 });
    });
  }

  it('pass while a flood of other calls exceeds the rate', () => {
    const rig = inGermany({ callsPerSecond: 5 });
    const urgent: Call[] = [];
    for (let step = 1; step <= 500; step++) {
      rig.dial('incoming');
      if (step % 70 === 0) urgent.push(rig.dial('incoming', {}, '112'));
      rig.run(20);
    }
    assert.deepEqual(tally(urgent), { 200: 7 });
  });

  it('exceed the limit of both directions by two calls', () => {
    const rig = inGermany({ total: { callsMax: 2 } });
    rig.place('outgoing', 2);
    assert.deepEqual(tally(rig.place('incoming', 5, 0, '112')), { 200: 2, 486: 3 });
  });

  it('gain nothing by an emergency mark, and leave the exempt numbers unlimited', () => {
    const rig = inGermany({ callsMax: 1 });
    rig.place('incoming', 1);
    const headers = ['Priority: emergency'];
    const marked = Array.from({ length: 20 }, () => rig.dial('incoming', { headers }, '110'));
    rig.run(1_000);
    assert.deepEqual(tally(marked), { 200: 2, 486: 18 });
    for (const user of ['911', '999', '000', '4444'])
      assert.deepEqual(tally(rig.place('incoming', 3, 0, user)), { 200: 3 }, user);
    const service = rig.gateways[0]!.call('urn:service:sos');
    rig.run(1_000);
    assert.notEqual(service.status, 486);
  });

  for (const [sip, numbers, passing] of [
    [{}, undefined, ['112']],
    [{ country: 'GB' }, undefined, ['112']],
    [{ country: 'CH' }, undefined, ['112', '118', '144']],
    [{}, { country: 'DE', format: 'national' }, ['110', '112']],
  ] as const) {
    it(`are ${passing.join(', ')} with ${JSON.stringify({ sip, numbers })}`, () => {
      const trunks = [{ name: 'acme', sources: hosts, numbers, limits: { callsMax: 1 } }];
      const rig = new Trunked(undefined, { peers: 1, config: () => ({ sip, trunks }) });
      rig.place('incoming', 1);
      const passed = ['110', '112', '118', '144', '1120'].filter((user) => {
        const calls = rig.place('incoming', 1, 1_000, user);
        hangUp(calls);
        return calls[0]!.status === 200;
      });
      assert.deepEqual(passed, passing);
    });
  }

  it('use one extra channel for all retransmissions and the retry with credentials', () => {
    const rig = inGermany({ callsMax: 1, callsPerSecond: 1 });
    rig.place('incoming', 1);
    for (const server of rig.servers)
      server.behaviour = (_, request) =>
        request.all('authorization').length > 0 ? { ringMs: 20 } : { rejection: 407 };
    const [gateway, uri] = [rig.gateways[0]!, 'sip:112@example.com'];
    let isLosing = true;
    gateway.admits = () => !isLosing;
    const challenged = [gateway.call(uri), gateway.call(uri)];
    rig.run(400);
    isLosing = false;
    rig.run(300);
    const repeated = challenged.map(({ response }) => gateway.call(uri, response));
    rig.run(3_000);
    assert.deepEqual(tally([...challenged, ...repeated]), { 407: 2, 200: 2 });
    assert.deepEqual(rig.counts('incoming'), [3]);
    assert.deepEqual(tally(rig.place('incoming', 1, 0, '112')), { 486: 1 });
  });

  it('get two extra channels at a module', async () => {
    const trunks = [{ name: 'acme', sources: hosts, limits: { callsMax: 1 } }];
    const site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
      ...{ publicSpread: 'random', serverSpread: 'fixed' },
      config: { ...moduleConfig(), sip: { country: 'DE' }, trunks },
      host: hostModule(
        () => ({ sip: (request) => request.respond({ status: 200 }) }),
        () => undefined,
      ),
    });
    const [gateway] = site.carrier('carrier.example', 'UDP', ['gw1', 'gw2'], hosts);
    const time = new VirtualTime(site.cluster.clock, 20);
    await time.run(4_000);
    for (const [user, expected] of [
      ['100', { 200: 1, 486: 9 }],
      ['110', { 200: 2, 486: 8 }],
      ['112', { 486: 10 }],
    ] as const) {
      const calls = Array.from({ length: 10 }, () => gateway!.call(`sip:${user}@example.com`));
      await time.run(2_000);
      assert.deepEqual(tally(calls), expected, user);
    }
  });

  it('show in explain', async () => {
    const rig = inGermany({ callsMax: 1 }, { peers: 1 });
    const explain = async (): Promise<string> => {
      const { sip: options, surroundings } = rig.site.cluster.running[0]!.core.explainable()!;
      const saved = { bytes: invite('sip:112@example.com', `${hosts[0]}:5060`) } as SavedRequest;
      const scene = { options, surroundings, stampKeys: [] };
      const source = { address: hosts[0]!, port: 5060 };
      return explainedText((await explainSip(saved, source, scene)) as Explanation);
    };
    rig.place('incoming', 2, 0, '110');
    assert.match(await explain(), /acme: 2 of 1.*goes to s/su);
    rig.place('incoming', 1, 0, '110');
    assert.match(await explain(), /486 Trunk Call Limit Reached/u);
  });
});

describe('a call whose server sends from its other port', () => {
  /** Fills the trunk's only channel, and returns both ends of that call. */
  function answered(options: Partial<SiteOptions>) {
    const site = new Trunked({ callsMax: 1 }, { remoteServers: 2, ...options });
    const [call] = site.place('incoming', 1);
    const own = site.servers.find(({ received }) => received.length > 0)!;
    const other = site.servers.find((server) => server !== own)!;
    own.transactions.request = (request, ...rest) =>
      other.transactions.request({ ...request, source: other.address }, ...rest);
    const counted = () => {
      const sizes = site.site.cluster.running.flatMap(({ core }) =>
        ['s1', 's2'].map((name) => core.tracker.of(name).size),
      );
      return Math.max(...sizes);
    };
    return { site, call: call!, dialog: own.received[0]!, counted };
  }

  for (const peers of [3, 9])
    it(`stops counting at that server's BYE, with ${peers} peers`, () => {
      const { site, dialog, counted } = answered({ peers });
      dialog.hangUp();
      site.run(1_000);
      assert.deepEqual([dialog.byeStatus, counted()], [200, 0]);
      assert.deepEqual(tally(site.place('incoming', 1)), { 200: 1 });
    });

  const list = [
    { name: 's1', sip: '10.0.2.1:5080' },
    { name: 's2', sip: '10.0.2.1:5081', pool: 'second' },
  ];
  const config = { instances: { list }, trunks: [{ name: 'acme', sources: hosts }] };

  for (const peers of [3, 9])
    it(`stops counting at both ports at the carrier's BYE after a re-INVITE, with ${peers} peers`, () => {
      for (const seed of [1, 2]) {
        const { site, call, dialog, counted } = answered({ hasOneHost: true, peers, seed, config });
        let status = 0;
        dialog.send('INVITE', [], (latest) => (status = latest));
        site.run(1_000);
        hangUp([call]);
        site.run(1_000);
        assert.deepEqual([status, counted()], [200, 0]);
      }
    });
});
