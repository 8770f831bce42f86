import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { oldestLevel, ownLevel } from '../../src/cluster/features.ts';
import { HeaderBlock } from '../../src/protocol/http/index.ts';
import { httpLimits } from '../../src/protocol/http/limits.ts';
import { IssuerTable } from '../../src/proxy/http-proxy/issuers/issuer-table.ts';
import { SharedIssuers } from '../../src/proxy/http-proxy/issuers/shared-issuers.ts';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import type { SimulatedLinks } from '../../src/testing/links.ts';
import type { Hosted } from '../../src/testing/peer.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { WebEntry, type Page } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';
import { loneTracker } from '../support/lone-tracker.ts';
import { announceLevel } from './announce-level.ts';

const ignore = (): void => undefined;

/** Sidecar web servers that respond with their name. `/ID` issues that session ID. */
class Site {
  readonly cluster: SimulatedCluster<WebEntry>;
  readonly links: SimulatedLinks;
  readonly names: readonly string[];

  constructor(peers: number) {
    const application = { kind: 'upstream', http: { host: '127.0.0.1', port: 8081 } };
    const options = {
      seed: 1,
      sprayer: 'per-packet',
      peers,
      config: () => ({
        application,
        sip: { listeners: undefined },
        http: { listeners: [{ port: 8080 }] },
      }),
    } as const;
    this.cluster = new SimulatedCluster(options, ({ core }): Hosted<WebEntry> => ({
      application: new WebEntry(core),
      take: () => true,
      stop: ignore,
      http: ({ target }, { instance }, response) => {
        const end = (): void => {
          const headers = HeaderBlock.of(
            target === '/' ? [] : [['Mcp-Session-Id', target.slice(1)]],
          );
          response.head({ status: 200, reason: '', headers, framing: { kind: 'chunked' } });
          response.data(Buffer.from(instance));
          response.end([]);
        };
        return { end, data: ignore, reset: ignore, pause: ignore, resume: ignore };
      },
    }));
    this.links = this.cluster.peer('p1').environment.links;
    this.names = this.cluster.running.map(({ name }) => name);
  }

  issue(id: string, through = 'p1'): string {
    return this.#get(through, `/${id}`, '');
  }

  use(id: string, through: string): string {
    return this.#get(through, '/', `Mcp-Session-Id: ${id}\r\n`);
  }

  /** Starts 30 sessions through p1, and uses every second one. Returns the instance of each ID. */
  startSessions(prefix = 'id'): Map<string, string> {
    const ids = Array.from({ length: 30 }, (_, at) => `${prefix}${at}`);
    const sessions = new Map(ids.map((id) => [id, this.issue(id)]));
    for (const [at, id] of ids.entries()) if (at % 2 === 0) this.use(id, 'p1');
    return sessions;
  }

  assertFound(sessions: ReadonlyMap<string, string>, through: string): void {
    for (const [id, instance] of sessions) {
      // Round robin would find the instance by chance, but not twice in a row.
      assert.deepEqual([this.use(id, through), this.use(id, through)], [instance, instance], id);
    }
  }

  restart(names: readonly string[]): void {
    for (const name of names) {
      this.cluster.leave(name);
      this.cluster.clock.run(1_000);
      this.cluster.join(name);
      this.cluster.clock.run(5_000);
    }
  }

  #get(through: string, target: string, headers: string): string {
    const peer = this.cluster.peer(through);
    let result = 'none';
    const answered = (page: Page | undefined): void => void (result = String(page?.body));
    const request = httpRequest(target, headers);
    const visit = { request, remote: httpClient, answered, body: Buffer.alloc(0) };
    peer.run(() => peer.application.enter(visit));
    this.cluster.clock.run(20);
    return result;
  }
}

describe('an idle HTTP session', () => {
  for (const peers of [2, 10]) {
    it(`survives a rolling restart of ${peers} peers that lose a fifth of their frames`, () => {
      const site = new Site(peers);
      assert.equal(site.cluster.peer('p1').core.tables.keepersOf('p2').length, 1);
      site.links.interceptTables = () => (site.cluster.random() < 0.2 ? [] : [0]);
      const sessions = site.startSessions();
      site.cluster.clock.run(20_000);
      for (const name of site.names) {
        site.restart([name]);
        site.cluster.clock.run(15_000);
      }
      site.assertFound(sessions, 'p2');
    });
  }

  it('survives the crash of the peer that saw its ID issued', () => {
    const site = new Site(10);
    const sessions = site.startSessions();
    site.cluster.kill('p1', 'process', 1_000);
    site.cluster.clock.run(3_000);
    site.cluster.join('p1');
    site.cluster.settle();
    site.assertFound(sessions, 'p3');
  });

  it('survives rolling restarts beside a peer of the previous release and after its upgrade', () => {
    const site = new Site(5);
    const before = site.startSessions('before');
    site.restart(['p1']);
    announceLevel(site.cluster, 'p5', oldestLevel);
    const meanwhile = site.startSessions('meanwhile');
    site.restart(['p1', 'p2', 'p3', 'p4']);
    announceLevel(site.cluster, 'p5', ownLevel);
    site.restart(site.names);
    site.assertFound(new Map([...before, ...meanwhile]), 'p3');
  });
});

describe('a session ID', () => {
  it('goes only to the keepers of its shard when it is issued and used', () => {
    const site = new Site(12);
    const receivers = new Set<string>();
    site.links.interceptTables = (_from, to, text) => {
      if (text.includes('-ids"')) receivers.add(to);
      return [0];
    };
    site.issue('one');
    for (const name of site.names) site.use('one', name);
    site.cluster.clock.run(10_000);
    assert.equal(receivers.size, 2);
  });

  for (const isKnown of [true, false]) {
    it(`moves in all caches although frames are lost, through a peer that ${isKnown ? 'knows' : 'does not know'} it`, () => {
      const site = new Site(12);
      const first = site.issue('one');
      const knows = (name: string): boolean =>
        [...site.cluster.peer(name).core.tables.snapshot().keys()].some((it) => it.startsWith('#'));
      const mover = site.names.findLast((name) => !knows(name))!;
      const others = site.names.filter((name) => name !== mover);
      for (const name of isKnown ? site.names : others.slice(0, 6)) site.use('one', name);
      site.links.interceptTables = () => [];
      let second = first;
      while (second === first) second = site.issue('one', mover);
      // A peer with the outdated entry records its use after the move.
      for (const name of others.slice(6)) site.use('one', name);
      site.links.interceptTables = undefined;
      site.cluster.clock.run(10_000);
      for (const name of site.names) site.assertFound(new Map([['one', second]]), name);
    });
  }

  it('is not evicted from the shared tables by a flood of unused IDs', () => {
    const { tables, counters, clock } = loneTracker();
    const shared = new SharedIssuers({
      ...{ cache: new IssuerTable(), tables, counters },
      clock: { now: clock.now, unixMs: clock.now },
    });
    const issue = (digest: string): void =>
      shared.issued({ digest, instance: 'a', isUsed: false }, false);
    const [used, unused] = [digestOf('used'), digestOf('unused')];
    for (const digest of [used, unused]) issue(digest);
    shared.used(used, 'a');
    for (let at = 0; at < httpLimits.sharedIdsMax + 9_998; at++) issue(`flood${at}`);
    assert.deepEqual([shared.issuerOf(used), shared.issuerOf(unused)], ['a', undefined]);
    assert.equal(counters.get('shared_tables', 'session-ids-full'), 10_000);
  });
});
