import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { stringify } from 'yaml';
import { transactionLimits } from '../src/protocol/sip/limits.ts';
import { startProgram, subjectCore } from './processes.ts';
import type { Started } from './processes.ts';
import { answersOk, ports, until } from './ports.ts';
import type { SipPorts, SubjectPorts } from './ports.ts';

/** A peer's configuration file as an object; see docs/reference/configuration.md. */
export interface PeerFile {
  readonly name: string;
  readonly adminPort: number;
  readonly settings: Readonly<Record<string, unknown>>;
  readonly environment?: Readonly<Record<string, string>>;
  /** The `src/main.ts` to run. The default is that of this checkout. */
  readonly program?: string;
  readonly usesAllCores?: boolean;
}

const here = import.meta.dirname;

/** Ports of the peer with this number, all on loopback. */
export function portsOf(
  first: number,
  index: number,
): Record<'gossip' | 'link' | 'internal' | 'admin' | 'outside', number> {
  const own = first + index * 10;
  return { gossip: own, link: own + 1, internal: own + 2, admin: own + 3, outside: own + 4 };
}

/** @param firstPort of the peers of this cluster, and what tells it from others */
export function peer(
  name: string,
  index: number,
  firstPort: number,
  sides: Readonly<Record<string, unknown>>,
): PeerFile {
  const own = portsOf(firstPort, index);
  return {
    name,
    adminPort: own.admin,
    settings: {
      name,
      cluster: { name: `bench-${firstPort}` },
      gossip: {
        listen: { port: own.gossip },
        seeds: [`127.0.0.1:${portsOf(firstPort, 0).gossip}`],
      },
      link: { listen: { port: own.link } },
      stamps: { keys: [{ id: 'bench', secret: 'a secret that only measurements use' }] },
      admin: { listen: { port: own.admin } },
      log: { level: 'warn' },
      ...sides,
    },
  };
}

/** A peer with a SIP server upstream. Number 0 listens where the load comes in. */
export function sipPeer(
  name: string,
  index: number,
  { subject, callees, peers }: SipPorts,
  callee: 0 | 1,
): PeerFile {
  const own = portsOf(peers, index);
  return peer(name, index, peers, {
    sip: {
      publicAddress: `127.0.0.1:${subject}`,
      listeners: [{ transport: 'udp', port: index === 0 ? subject : own.outside }],
      internal: { port: own.internal },
      // Saturation is what is measured here.
      overload: { eventLoopDelayMs: 0 },
    },
    http: { listeners: [] },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: callees[callee] } },
  });
}

/** A peer without an application, which sends straight to both callees as remote servers. */
export function remoteSipPeer(
  name: string,
  index: number,
  sipPorts: SipPorts,
  serverNames: readonly string[] = ['server-0', 'server-1'],
): PeerFile {
  const { settings, ...file } = sipPeer(name, index, sipPorts, 0);
  const list = sipPorts.callees.map((port, at) => ({
    name: serverNames[at],
    sip: `127.0.0.1:${port}`,
  }));
  return { ...file, settings: { ...settings, application: undefined, instances: { list } } };
}

/** A peer with an HTTP server upstream. Number 0 listens where the load comes in. */
export function httpPeer(
  name: string,
  index: number,
  origin: 0 | 1,
  { subject, peers }: SubjectPorts = { subject: ports.subjectHttp, peers: ports.peers },
): PeerFile {
  const own = portsOf(peers, index);
  return peer(name, index, peers, {
    sip: { internal: { port: own.internal } },
    http: { listeners: [{ port: index === 0 ? subject : own.outside }] },
    rules: { file: join(here, 'peers', 'user-rules.xml') },
    application: { kind: 'upstream', http: { host: '127.0.0.1', port: ports.origins[origin] } },
  });
}

/** Until no peer asks others about new SIP requests any more: how they run, but after a change of the ring. */
export const settleMs: number = transactionLimits.timeoutMs;

/** Starts peers and waits until each is ready and knows all others. */
export async function startPeers(files: readonly PeerFile[]): Promise<readonly Started[]> {
  const started: Started[] = [];
  const processes = files.reduce(
    (sum, { settings }) => sum + Number(settings['processes'] ?? 1),
    0,
  );
  const servers = (files[0]?.settings['instances'] as { list: unknown[] } | undefined)?.list.length;
  try {
    // One after the other: many that start at once would find each other's links silent.
    for (const file of files) {
      const peer = startPeer(file);
      started.push(peer);
      await until(`peer ${file.name}`, peer, () =>
        answersOk(`http://127.0.0.1:${file.adminPort}/readyz`),
      );
    }
    for (const [index, file] of files.entries()) {
      await until(`what peer ${file.name} knows of the others`, started[index]!, () =>
        knowsAll(file.adminPort, servers ?? files.length, processes),
      );
    }
  } catch (error) {
    for (const peer of started) await peer.stop();
    throw error;
  }
  return started;
}

/** Returns the entry point of a checkout, by default of this one. */
export function programOf(checkout: string | undefined): string {
  // npm runs scripts in the package's folder and passes the user's folder in INIT_CWD.
  const program = resolve(
    process.env['INIT_CWD'] ?? '',
    checkout ?? join(here, '..'),
    'src',
    'main.ts',
  );
  if (!existsSync(program)) {
    throw new Error(
      `${program} does not exist; set --checkout to the root folder of a Sailring checkout`,
    );
  }
  return program;
}

function startPeer(file: PeerFile): Started {
  const program = file.program ?? programOf(undefined);
  const core = file.usesAllCores === true ? undefined : subjectCore;
  const parameters = [program, 'start', '-c', written(file)];
  return startProgram(process.execPath, parameters, core, file.environment);
}

/** Path of the configuration file. */
export function written({ name, adminPort, settings, program }: PeerFile): string {
  // A checkout without stores rejects the key, and keeps values in memory anyway.
  const hasStores = program === undefined || existsSync(join(program, '../host/io/store'));
  const known = (key: unknown, value: unknown): unknown =>
    key === 'store' && !hasStores ? undefined : value;
  const folder = join(here, 'build', 'peers');
  mkdirSync(folder, { recursive: true });
  const path = join(folder, `${name}-${adminPort}.yaml`);
  writeFileSync(path, stringify(settings, known));
  return path;
}

interface Status {
  readonly ring: { readonly members: readonly unknown[] };
  readonly members: readonly { readonly status: string; readonly link?: string }[];
}

/** Whether a peer sees a ring of all peers, and has links to all their processes. */
export async function knowsAll(
  adminPort: number,
  peers: number,
  processes: number,
): Promise<boolean> {
  const response = await fetch(`http://127.0.0.1:${adminPort}/status`);
  const { ring, members } = (await response.json()) as Status;
  // A peer without an application always has the status `disabled`.
  const ready = members.filter(
    ({ status, link }) =>
      (status === 'ready' || status === 'disabled') && (link === 'up' || link === 'self'),
  );
  return ring.members.length === peers && ready.length === processes;
}
