import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import type { Run } from '../support/alarm-module.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

const alarmCount = 1_000;
/** This covers the crash and three drains, each of which lasts for the default `drainQuietMs`. */
const periodMs = 160_000;
/** The time before the first alarm, in which all are set. */
const leadMs = 5_000;
const keys = Array.from({ length: 100 }, (_, at) => `key-${at}`);
const anyPort = { address: '127.0.0.1', port: 0 };

/** Three real peers that run `alarm-module.ts` with the default timeouts. */
class Site {
  readonly peers = new Map<string, PeerProcess>();
  readonly #t: TestContext;
  readonly #journal: string;

  constructor(t: TestContext) {
    const folder = mkdtempSync(join(tmpdir(), 'sailring-alarms-'));
    t.after(() => rm(folder, { recursive: true }));
    this.#t = t;
    this.#journal = process.env['ALARM_JOURNAL'] = join(folder, 'runs');
    writeFileSync(this.#journal, '');
  }

  get runs(): Run[] {
    const lines = readFileSync(this.#journal, 'utf8').split('\n').slice(0, -1);
    return lines.map((line) => JSON.parse(line) as Run);
  }

  async start(name: string): Promise<void> {
    const peer = await startPeerProcess(this.#t, name, {
      application: {
        kind: 'embedded',
        module: join(import.meta.dirname, '../support/alarm-module.ts'),
        store: 'memory',
      },
      gossip: { listen: anyPort, seeds: [...this.peers.values()].map(({ gossip }) => gossip) },
      http: { listeners: [anyPort], affinityKeys: ['key'] },
      drainTimeoutMs: undefined,
    });
    this.peers.set(name, peer);
    await this.#untilRingIsComplete();
  }

  async restart(name: string, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    await endPeerProcess(this.peers.get(name)!, signal);
    this.peers.delete(name);
    await this.#untilRingIsComplete();
    await this.start(name);
  }

  fetch(key: string, path: string, init?: RequestInit): Promise<Response> {
    const [ingress] = this.peers.values();
    return fetch(`http://${ingress!.http}${path}?key=${key}`, init);
  }

  async instanceOf(key: string): Promise<string> {
    return (await this.fetch(key, '/instance')).text();
  }

  async namesOf(...wanted: string[]): Promise<string[]> {
    const names: string[] = [];
    for (const key of wanted)
      names.push(...((await (await this.fetch(key, '/names')).json()) as string[]));
    return names.sort();
  }

  #untilRingIsComplete(): Promise<void> {
    return ringOf(
      [...this.peers.values()].map(({ admin }) => admin),
      this.peers.size,
    );
  }
}

async function sendsLargestBody(site: Site): Promise<void> {
  const instances = await Promise.all(keys.map((key) => site.instanceOf(key)));
  const target = instances.findIndex((it) => it !== instances[0]);
  const body = randomBytes(1_048_576);
  const response = await site.fetch(keys[0]!, `/relay/${keys[target]}`, { method: 'POST', body });
  assert.equal(response.headers.get('x-instance'), instances[target]);
  assert.ok(body.equals(await response.bytes()));
  assert.equal((await site.fetch(keys[0]!, '/internal/echo', { method: 'POST' })).status, 403);
}

/** Returns the time of each alarm, by its name. */
async function setAlarms(site: Site): Promise<Map<string, number>> {
  const firstMs = Date.now() + leadMs;
  const alarms = Array.from(
    { length: alarmCount },
    (_, at) => [`a${at}`, firstMs + (at * periodMs) / alarmCount] as const,
  );
  for (const [index, key] of keys.entries()) {
    const body = JSON.stringify(alarms.filter((_, at) => at % keys.length === index));
    assert.equal((await site.fetch(key, '/alarms', { method: 'PUT', body })).status, 204);
  }
  return new Map(alarms);
}

async function firesAll(t: TestContext, site: Site): Promise<void> {
  const dueMs = await setAlarms(site);
  const faults = [
    [await site.instanceOf('board'), 'SIGKILL'] as const,
    ...[...site.peers.keys()].map((name) => [name, 'SIGTERM'] as const),
  ];
  for (const [at, [name, signal]] of faults.entries()) {
    await asked(() => site.runs.length >= alarmCount * (0.02 + 0.15 * at));
    const before = site.runs.length;
    await site.restart(name, signal);
    t.diagnostic(`${signal} and restart of ${name}: from run ${before} to ${site.runs.length}`);
  }
  await asked(() => new Set(site.runs.map(({ name }) => name)).size === alarmCount);
  await asked(async () => new Set(await site.namesOf(...keys)).size === alarmCount);

  const { runs } = site;
  const delaysMs = [...dueMs]
    .map(([name, unixMs]) => runs.find((it) => it.name === name)!.unixMs - unixMs)
    .sort((one, other) => one - other);
  t.diagnostic(`duplicates: ${runs.length - alarmCount}`);
  t.diagnostic(`delay: median ${delaysMs[alarmCount / 2]} ms, longest ${delaysMs.at(-1)} ms`);
  assert.ok(delaysMs[0]! >= 0, 'an alarm fired before its time');
  assert.equal(new Set(runs.map(({ id }) => id)).size, alarmCount);
  const names = [...dueMs.keys()].sort();
  assert.deepEqual(await site.namesOf(...keys), names);
  assert.deepEqual(await site.namesOf('board'), names);
}

describe('A Hono module on three real peers', () => {
  it('sends 1 MiB to another session, and fires 1,000 alarms through a crash and a rolling restart', async (t) => {
    const site = new Site(t);
    for (const name of ['peer-1', 'peer-2', 'peer-3']) await site.start(name);
    await sendsLargestBody(site);
    await firesAll(t, site);
    for (const peer of site.peers.values()) await endPeerProcess(peer, 'SIGKILL');
  });
});
