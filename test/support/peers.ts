import assert from 'node:assert/strict';
import { spawn, type ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import type { TestContext } from 'node:test';
import { stringify } from 'yaml';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { Counters } from '../../src/base/counters.ts';
import { Sprayer, type SprayerAddresses } from '../../src/host/io/sprayer/sprayer.ts';
import { firstLine, stopAfter } from './cluster.ts';
import { freeSipPorts } from './free-port.ts';
import { main } from './program.ts';
import { asked } from './waiting.ts';

/** What `sailring start --json` says. */
export interface PeerProcess {
  readonly pid: number;
  readonly name: string;
  readonly sip: { readonly udp: string; readonly tcp: string; readonly ws?: string };
  readonly http: string;
  readonly admin: string;
  readonly gossip: string;
  readonly link: string;
}

const anyPort = { address: '127.0.0.1', port: 0 };

/**
 * Starts one peer as a process of its own on free ports; `config` goes over the defaults here.
 *
 * @param program `main.ts` of another version
 * @param logged receives the peer's standard error, which by default is that of the test
 * @param node the Node program that runs the peer
 */
export async function startPeerProcess(
  t: TestContext,
  name: string,
  config: Readonly<Record<string, unknown>>,
  program: string = main,
  logged?: (text: string) => void,
  node: string = process.execPath,
): Promise<PeerProcess> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-peer-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const file = join(folder, 'peer.yaml');
  const [sipPort] = await freeSipPorts(1);
  const complete = {
    name,
    link: { listen: anyPort },
    stamps: { keys: [{ id: 'test', secret: 'a secret of the tests alone' }] },
    sip: {
      listeners: ['udp', 'tcp'].map((transport) => ({ transport, ...anyPort, port: sipPort })),
      internal: anyPort,
    },
    http: { listeners: [anyPort] },
    admin: { listen: anyPort },
    drainTimeoutMs: 0,
    log: { level: 'warn' },
    ...config,
    // Without seeds or keys, a peer would accept no members.
    gossip: { listen: anyPort, insecure: true, ...(config['gossip'] as object | undefined) },
  };
  await writeFile(file, stringify(complete));
  const child = spawn(node, [program, 'start', '-c', file, '--json'], {
    stdio: ['ignore', 'pipe', logged === undefined ? 'inherit' : 'pipe'],
  });
  if (logged !== undefined) child.stderr?.setEncoding('utf8').on('data', logged);
  stopAfter(t, child);
  const line = await firstLine(child);
  if (line === undefined) throw new Error(`${name} did not start`);
  const peer = JSON.parse(line) as PeerProcess;
  children.set(peer.pid, child);
  files.set(peer.pid, { file, complete });
  return peer;
}

const files = new Map<number, { file: string; complete: object }>();

/** Replaces sections in the file with which a peer started, and returns the file's path. */
export async function editPeerFile({ pid }: PeerProcess, sections: object): Promise<string> {
  const { file, complete } = files.get(pid)!;
  await writeFile(file, stringify({ ...complete, ...sections }));
  return file;
}

/** Replaces sections in the file with which a peer started, reloads it, and returns the peer's report. */
export async function reloadPeerProcess(
  peer: PeerProcess,
  sections: object,
): Promise<{ changed: string[]; needsRestart: string[] }> {
  await editPeerFile(peer, sections);
  const headers = { 'content-type': 'application/json' };
  const response = await fetchAdmin(`http://${peer.admin}/reload`, {
    method: 'POST',
    headers,
    body: '{}',
  });
  return (await response.json()) as never;
}

const children = new Map<number, ChildProcess>();

/** Stops a peer by SIGTERM, or kills it, and waits until it is gone. */
export async function endPeerProcess(
  { pid }: PeerProcess,
  signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM',
): Promise<void> {
  const child = children.get(pid);
  if (child === undefined) throw new Error(`${pid} is no peer of this test`);
  children.delete(pid);
  const gone = once(child, 'exit');
  child.kill(signal);
  await gone;
}

/** What a peer writes behind its first line, a line each. */
export function linesOf({ pid }: PeerProcess): AsyncIterator<string> {
  const output = children.get(pid)?.stdout;
  if (!output) throw new Error(`${pid} is no peer of this test`);
  return createInterface({ input: output })[Symbol.asyncIterator]();
}

/** Waits until the ring of every peer has `count` members. */
export async function ringOf(admins: readonly string[], count: number): Promise<void> {
  await asked(async () => {
    const sizes = await Promise.all(
      admins.map(async (admin) => {
        const status = (await (await fetch(`http://${admin}/status`)).json()) as {
          ring: { members: readonly unknown[] };
        };
        return status.ring.members.length;
      }),
    );
    return sizes.every((size) => size === count);
  });
}

/** Peers that know each other, behind a per-packet sprayer. */
export async function startPeers(
  t: TestContext,
  configs: readonly Readonly<Record<string, unknown>>[],
  gossip: Readonly<Record<string, unknown>> = {},
): Promise<{ peers: PeerProcess[]; public: SprayerAddresses }> {
  const [first, ...others] = configs.map(
    (config, index) => (seeds: readonly string[]) =>
      startPeerProcess(t, `peer-${index + 1}`, {
        gossip: { listen: anyPort, seeds, ...gossip },
        ...config,
      }),
  );
  const seed = await first!([]);
  const peers = [seed, ...(await Promise.all(others.map((start) => start([seed.gossip]))))];
  await ringOf(
    peers.map(({ admin }) => admin),
    peers.length,
  );
  return { peers, public: await startSprayer(t, peers) };
}

/** A per-packet sprayer in front of these peers. */
export async function startSprayer(
  t: TestContext,
  peers: readonly Pick<PeerProcess, 'sip' | 'http'>[],
): Promise<SprayerAddresses> {
  // It tells by TCP whether a peer lives. At another port it would take the living for dead, and a stranger for a peer.
  for (const { sip } of peers) {
    assert.equal(sip.tcp, sip.udp, 'a peer behind the sprayer needs one port for UDP and TCP');
  }
  const sprayer = new Sprayer({
    mode: 'per-packet',
    sip: anyPort,
    http: anyPort,
    peers: peers.map(({ sip, http }) => ({ sip: sip.udp, http })),
    counters: new Counters(),
  });
  t.after(() => sprayer.stop());
  return sprayer.start();
}
