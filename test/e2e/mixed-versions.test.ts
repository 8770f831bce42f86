import assert from 'node:assert/strict';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { ownLevel } from '../../src/cluster/features.ts';
import { lockName } from '../../src/host/io/state/folder-lock.ts';
import { CallServer } from '../support/call-server.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { browse } from '../support/http-browse.ts';
import {
  endPeerProcess,
  startPeerProcess,
  startSprayer,
  type PeerProcess,
} from '../support/peers.ts';
import { openUdpCaller, type Call } from '../support/sip-caller.ts';
import { startSipp, type SippProcess } from '../support/sipp-process.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { suite } from '../support/suite.ts';
import { requireTool } from '../support/tools.ts';
import { installRelease, plantLaterVersion, releaseLevels, releases } from '../support/versions.ts';
import { asked } from '../support/waiting.ts';

/** At twenty a second: far more than peers need to find each other. */
const looksMax = 800;
/** Peers that have just started are slow: nothing is replaced before they have served so many. */
const warmUpRequests = 200;
const callsMin = 50;

const names = ['peer-1', 'peer-2', 'peer-3'] as const;
const rules = readFileSync(join(import.meta.dirname, '../../dcr-examples/conference.xml'), 'utf8');

/** What is read of `/status`, which all versions answer. */
interface Status {
  readonly state: string;
  readonly level: number;
  readonly clusterState: { readonly digest: string };
  readonly rules: { readonly source: string };
  readonly ring: {
    readonly members: readonly { readonly name: string; readonly weight: number }[];
  };
  readonly members: readonly { readonly state: string; readonly link?: string }[];
  readonly counters: Readonly<Record<string, Readonly<Record<string, number>>>>;
}

interface SavedData {
  readonly name: string;
  readonly dataDir: string;
  /** The digest of the cluster state in the folder. */
  readonly digest: string;
}

async function statusOf({ admin }: PeerProcess): Promise<Status> {
  return (await (await fetch(`http://${admin}/status`)).json()) as Status;
}

/** Returns the keys that give the peer at an index its instances. */
type Layout = (at: number) => object;

const withModule: Layout = () => ({ application: { kind: 'embedded', module: 'demo' } });

/**
 * Starts a SIP server and a web server.
 * @param isStrict whether the web server rejects the sessions of other servers, which only a drain may move
 */
async function startServer(t: TestContext, name: string, isStrict: boolean) {
  const calls = new CallServer();
  const web = createServer(({ headers: { cookie = '' } }, response) => {
    const [, owner = name] = /CONFSESSION=([\w-]+)/u.exec(cookie) ?? [];
    if (isStrict && owner !== name) response.statusCode = 409;
    else if (cookie === '') response.setHeader('Set-Cookie', `CONFSESSION=${name}; Path=/`);
    response.end(name);
  }).listen(0, '127.0.0.1');
  t.after(() => {
    web.close().closeAllConnections();
  });
  await once(web, 'listening');
  const sip = { host: '127.0.0.1', port: await calls.start(t) };
  return { name, calls, sip, http: { ...sip, port: (web.address() as AddressInfo).port } };
}

/** Three peers whose processes are replaced by those of other versions: name, ports and dataDir stay. */
class MixedCluster {
  readonly #t: TestContext;
  readonly #data: string;
  readonly #ports: readonly number[];
  readonly layout: Layout;
  readonly peers = new Map<string, PeerProcess>();

  /** @param programs the `main.ts` of each peer; this version runs where one is missing */
  static async start(
    t: TestContext,
    programs: readonly string[],
    layout = withModule,
  ): Promise<MixedCluster> {
    const cluster = new MixedCluster(t, await freeSipPorts(names.length * 4), layout);
    for (const [at, name] of names.entries()) await cluster.replace(name, programs[at]);
    return cluster;
  }

  private constructor(t: TestContext, ports: readonly number[], layout: Layout) {
    this.#t = t;
    this.layout = layout;
    this.#ports = ports;
    this.#data = mkdtempSync(join(tmpdir(), 'sailring-data-'));
    t.after(() => {
      rmSync(this.#data, { recursive: true, force: true });
    });
  }

  /** Drains the process, starts one of another version in its place and waits until all are one cluster. */
  async replace(name: string, program: string | undefined): Promise<void> {
    const before = this.peers.get(name);
    if (before !== undefined) await endPeerProcess(before);
    const peer = await startPeerProcess(this.#t, name, this.#configOf(name), program);
    this.peers.set(name, peer);
    await this.#whole();
  }

  #configOf(name: string): Readonly<Record<string, unknown>> {
    const own = names.findIndex((each) => each === name) * 4;
    const listen = (at: number): object => ({ address: '127.0.0.1', port: this.#ports[at] });
    const seeds = names.map((_, at) => `127.0.0.1:${this.#ports[at * 4] ?? 0}`);
    return {
      gossip: { listen: listen(own), seeds, profile: 'fast' },
      link: { listen: listen(own + 1) },
      sip: {
        listeners: [
          { transport: 'udp', ...listen(own + 2) },
          { transport: 'tcp', ...listen(own + 2) },
        ],
        internal: { address: '127.0.0.1', port: 0 },
      },
      http: {
        listeners: [listen(own + 3)],
        contextRoots: [{ path: '/', kind: 'converged' }],
        cookies: { sessionCookies: ['CONFSESSION'] },
      },
      ...this.layout(own / 4),
      dataDir: join(this.#data, name),
      drainTimeoutMs: 60_000,
      drainQuietMs: 1_000,
    };
  }

  statuses(): Promise<Status[]> {
    return Promise.all([...this.peers.values()].map(statusOf));
  }

  async #whole(): Promise<void> {
    const { size } = this.peers;
    for (let look = 1; ; look++) {
      const seen = await this.statuses();
      assert.ok(look < looksMax, `the peers do not become one cluster: ${JSON.stringify(seen)}`);
      const isWhole = seen.every(
        ({ state, ring, members }) =>
          state === 'ready' &&
          ring.members.length >= size &&
          members.filter(({ link }) => link === 'up').length === size - 1,
      );
      const digests = new Set(seen.map(({ clusterState }) => clusterState.digest));
      if (isWhole && digests.size === 1) return;
      await pause(50);
    }
  }

  async reachLevel(expected: number): Promise<void> {
    await asked(async () => (await this.statuses()).every(({ level }) => level === expected));
  }

  /** Copies the data folder of a peer whose last order has been confirmed, and therefore saved. */
  async copyData(name: string): Promise<SavedData> {
    const dataDir = mkdtempSync(join(this.#data, 'copy-'));
    const filter = (path: string): boolean => !path.endsWith(lockName);
    cpSync(join(this.#data, name), dataDir, { recursive: true, filter });
    const { clusterState } = await statusOf(this.peers.get(name)!);
    return { name, dataDir, digest: clusterState.digest };
  }

  /** What an operator decides through one of the peers. */
  async order(name: string, path: string, body: string): Promise<void> {
    const peer = this.peers.get(name)!;
    const answer = await fetchAdmin(`http://${peer.admin}${path}`, { method: 'PUT', body });
    assert.deepEqual([answer.status, answer.ok], [200, true], await answer.text());
  }
}

/** Calls, cancelled calls and browsers through a sprayer, until `work` is done. What failed, and how much there was. */
async function underLoad(
  t: TestContext,
  cluster: MixedCluster,
  work: () => Promise<void>,
): Promise<void> {
  const { sip, http } = await startSprayer(t, [...cluster.peers.values()]);
  const target = sip.udp;
  const load: readonly [scenario: string, args: readonly string[]][] = [
    ['call', ['-r', '15', '-d', '1000']],
    // Only the demo has a user that rings.
    ...(cluster.layout === withModule ? [['cancelled', ['-r', '5']] as const] : []),
  ];
  // A 180 behind its 200 is no fault, on the way of a repeated INVITE, nor a 487 again whose ACK was late.
  const lenient = ['-m', '9999', '-default_behaviors', 'all,-abortunexp'];
  // Six drains can take longer than the default lifetime of a SIPp process.
  const lifetime = ['-timeout', '600'];
  // What peers do for the first time takes them so long that phones repeat their requests.
  for (const [scenario] of load) {
    const warmUp = await startSipp(t, { scenario, target, args: ['-r', '10', '-m', '30'] });
    await warmUp.done;
  }
  const starvation = new StarvationWatch(t);
  const sipps: SippProcess[] = [];
  for (const [scenario, args] of load)
    sipps.push(await startSipp(t, { scenario, target, args: [...args, ...lenient, ...lifetime] }));
  let isOver = false;
  t.after(() => {
    isOver = true;
  });
  let requests = 0;
  const count = (): boolean => {
    requests += 1;
    return isOver;
  };
  const visitors = Array.from({ length: 6 }, () => browse(`http://${http}`, count));
  while (requests < warmUpRequests) await pause(50);
  await work();
  for (const sipp of sipps) await asked(async () => (await sipp.counts()).calls > callsMin);
  const hasLoadLasted = sipps.every((sipp) => !sipp.hasEnded());
  isOver = true;
  const outcomes = await Promise.all(sipps.map((sipp) => sipp.finish()));
  const faults = (await Promise.all(visitors)).flat();
  const calls = outcomes.map(({ failed, calls: all }) => `${failed} of ${all}`).join(' and ');
  t.diagnostic(`${calls} calls failed, ${faults.length} of ${requests} requests`);
  starvation.judge(t, () => {
    assert.ok(hasLoadLasted, 'SIPp ended before the last peer was replaced');
    assert.deepEqual(faults, []);
    for (const { failed, successful, complaints } of outcomes) {
      assert.equal(failed, 0, complaints);
      assert.ok(successful > callsMin);
    }
  });
}

/** Whether links were closed for what a peer said. */
async function violations(cluster: MixedCluster): Promise<number[]> {
  const seen = await cluster.statuses();
  return seen.map(({ counters }) =>
    Object.values(counters['link_violations'] ?? {}).reduce((sum, each) => sum + each, 0),
  );
}

/** Checks that every peer has the rules and the weight that the test has set, and that no link was closed. */
async function assertAgreement(cluster: MixedCluster): Promise<void> {
  for (const { rules: run, ring } of await cluster.statuses()) {
    assert.equal(run.source, 'cluster');
    assert.equal(ring.members.find(({ name }) => name === 'peer-2')?.weight, 2);
  }
  assert.deepEqual(await violations(cluster), [0, 0, 0]);
}

/** Starts a peer without seeds, because in a cluster the other peers would make up for a folder that it cannot read. */
async function assertReadable(
  t: TestContext,
  { name, dataDir, digest }: SavedData,
  program: string | undefined,
): Promise<void> {
  const application = { kind: 'embedded', module: 'demo' };
  const peer = await startPeerProcess(t, name, { application, dataDir }, program);
  const status = await statusOf(peer);
  assert.deepEqual([status.rules.source, status.clusterState.digest], ['cluster', digest]);
  await endPeerProcess(peer);
}

async function replaceAll(
  cluster: MixedCluster,
  program: string | undefined,
  level: number,
): Promise<void> {
  for (const name of names) await cluster.replace(name, program);
  await cluster.reachLevel(level);
}

/** Replaces all peers in turn, during calls that begin before the first replacement and end after the last. */
async function replaceAllDuringCalls(
  t: TestContext,
  cluster: MixedCluster,
  program: string | undefined,
  level: number,
): Promise<void> {
  const caller = await openUdpCaller(t);
  const addressOf = (at: number): string => cluster.peers.get(names[at % names.length]!)!.sip.udp;
  const calls: Call[] = [];
  await asked(async () => {
    calls.push(await caller.call(`${level}00${calls.length}`, addressOf(calls.length)));
    if (cluster.layout !== withModule) return calls.length >= 12;
    return names.every((name) => calls.some(({ instance }) => instance === name));
  });
  await replaceAll(cluster, program, level);
  for (const [at, call] of calls.entries()) {
    const { status } = await caller.within(call, 'BYE', addressOf(at + 1));
    assert.equal(status, 200, `a call that began at ${call.instance} was lost`);
  }
}

describe('peers of several versions', () => {
  it('are one cluster of the previous release and this version, while one goes and returns', async (t) => {
    if (!requireTool('sipp', t)) return;
    const released = await installRelease(t, releases.at(-1)!);
    if (released === undefined) return;
    const cluster = await MixedCluster.start(t, [released, released]);
    await underLoad(t, cluster, async () => {
      await cluster.order('peer-1', '/rules', rules);
      await cluster.replace('peer-1', undefined);
      await cluster.order('peer-3', '/instances/peer-2', '{"weight":2}');
      await cluster.order('peer-2', '/policy', '{"algorithm":"round-robin"}');
      await cluster.replace('peer-1', released);
    });
    await assertAgreement(cluster);
  });

  // Each of the following tests replaces all peers under load, which takes a minute.
  if (suite !== 'release') return;
  for (const kind of ['sidecar', 'remote'] as const)
    it(`lose no call or request of ${kind} servers when all are upgraded and rolled back`, async (t) => {
      if (!requireTool('sipp', t)) return;
      const release = releases.at(-1)!;
      const released = await installRelease(t, release);
      if (released === undefined) return;
      const servers = await Promise.all(
        ['a', 'b', 'c'].map((name) => startServer(t, name, kind === 'remote')),
      );
      const list = servers.map(({ name, sip, http }) => ({
        name,
        sip: `${sip.host}:${sip.port}`,
        http: `${http.host}:${http.port}`,
      }));
      const layout: Layout = (at) =>
        kind === 'remote'
          ? { instances: { list } }
          : { application: { kind: 'upstream', sip: servers[at]!.sip, http: servers[at]!.http } };
      const cluster = await MixedCluster.start(t, [released, released, released], layout);
      // A sidecar's peer drains its server, so it would wait for a call that outlasts the upgrade.
      const replace = kind === 'remote' ? replaceAllDuringCalls.bind(undefined, t) : replaceAll;
      await underLoad(t, cluster, async () => {
        await replace(cluster, undefined, ownLevel);
        await replace(cluster, released, releaseLevels[release]!);
      });
      for (const { calls } of servers)
        assert.deepEqual([calls.calls > 0, calls.strays], [true, []]);
      assert.deepEqual(await violations(cluster), [0, 0, 0]);
    });

  it('keep their calls and data folders when all are upgraded from the newest release and rolled back', async (t) => {
    if (!requireTool('sipp', t)) return;
    const release = releases.at(-1)!;
    const released = await installRelease(t, release);
    if (released === undefined) return;
    const cluster = await MixedCluster.start(t, [released, released, released]);
    await cluster.order('peer-1', '/rules', rules);
    await cluster.order('peer-1', '/instances/peer-2', '{"weight":1.5}');
    await assertReadable(t, await cluster.copyData('peer-1'), undefined);
    let upgraded: SavedData | undefined;
    await underLoad(t, cluster, async () => {
      await replaceAllDuringCalls(t, cluster, undefined, ownLevel);
      await cluster.order('peer-1', '/instances/peer-2', '{"weight":2}');
      await cluster.order('peer-1', '/policy', '{"algorithm":"round-robin"}');
      upgraded = await cluster.copyData('peer-1');
      await replaceAllDuringCalls(t, cluster, released, releaseLevels[release]!);
    });
    await assertAgreement(cluster);
    await assertReadable(t, upgraded!, released);
  });

  it('are one cluster with a later one, which says what this version does not know', async (t) => {
    if (!requireTool('sipp', t)) return;
    const later = await plantLaterVersion(t);
    const cluster = await MixedCluster.start(t, []);
    await underLoad(t, cluster, async () => {
      await cluster.order('peer-1', '/rules', rules);
      await cluster.replace('peer-3', later);
      await cluster.replace('peer-2', later);
    });
    assert.deepEqual(await violations(cluster), [0, 0, 0]);
    const [first] = await cluster.statuses();
    assert.ok((first?.counters['link_frames']?.['unknown'] ?? 0) > 0);
  });
});
