/*
 * Measures a peer with many remote servers: node bench/many-servers.ts POOLS SERVERS
 *
 * The first part times updates of the cluster view in this process. The second starts a real peer in front of that
 * many UDP sockets on loopback, and then closes all of them at once. It needs Linux.
 */
import { spawn } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as pause } from 'node:timers/promises';
import '../test/support/state-home.ts';
import { ownLevel } from '../src/cluster/features.ts';
import type { AnnouncedMember, Announcement } from '../src/cluster/view/index.ts';
import { ViewKeeper } from '../src/cluster/view/view-keeper.ts';

const [pools = 200, servers = 1_000] = process.argv.slice(2).map(Number);
const poolOf = (at: number): string => `tenant-${at % pools}`;
const report = (what: string, value: number): void =>
  void process.stdout.write(`${what}: ${value.toFixed(1)}\n`);

function member(at: number, change: Partial<Announcement> = {}): AnnouncedMember {
  const address = `10.0.${at >> 8}.${at & 255}`;
  const announced: Announcement = {
    level: ownLevel,
    epoch: 0,
    status: 'ready',
    weight: 1,
    link: '',
    sipInternal: '',
    sipTransport: 'UDP',
    applications: [`${address}:5060`],
    pool: poolOf(at),
    ...change,
  };
  return {
    name: `s-${at}`,
    address,
    port: 0,
    state: 'alive',
    incarnation: 0,
    tags: {},
    isServer: true,
    announced,
  };
}

const keeper = new ViewKeeper('peer', 0);
const members = Array.from({ length: servers }, (_, at) => member(at));
keeper.membersChanged(members, 0);
for (const [what, change] of [
  ['ring', { weight: 2 }],
  ['health', { health: 'gone' }],
] as const) {
  const before = process.cpuUsage();
  for (let at = 0; at < 20; at++) {
    members[at] = member(at, { weight: 2, ...change });
    keeper.membersChanged([...members], 0);
    if (keeper.dueMs < Infinity) keeper.catchUp(0);
  }
  const { user, system } = process.cpuUsage(before);
  report(`CPU ms for one ${what} change`, (user + system) / 20_000);
}

const sockets = members.map(() => createSocket('udp4').bind(0, '127.0.0.1'));
await Promise.all(sockets.map((socket) => once(socket, 'listening')));
for (const socket of sockets) {
  socket.on('message', (request, { port, address }) => {
    const text = request.toString();
    if (text.startsWith('OPTIONS'))
      socket.send(text.replace(/^.*/u, 'SIP/2.0 200 OK'), port, address);
  });
}
const listen = { address: '127.0.0.1', port: 0 };
const list = sockets.map((socket, at) => ({
  name: `s-${at}`,
  sip: `127.0.0.1:${socket.address().port}`,
  pool: poolOf(at),
}));
const folder = mkdtempSync(join(tmpdir(), 'sailring-bench-'));
const file = join(folder, 'peer.yaml');
writeFileSync(
  file,
  JSON.stringify({
    gossip: { listen },
    link: { listen },
    admin: { listen },
    sip: { listeners: [{ transport: 'udp', ...listen }], internal: listen },
    http: { listeners: [listen] },
    instances: { list },
  }),
);
const startMs = performance.now();
const main = join(import.meta.dirname, '../src/main.ts');
const peer = spawn(process.execPath, [main, 'start', '--config', file, '--json'], {
  stdio: ['ignore', 'pipe', 'ignore'],
});
peer.on('exit', (code) => {
  if (code !== null) throw new Error(`the peer exited with status ${code}`);
});
const proc = (name: string): string => readFileSync(`/proc/${peer.pid ?? 0}/${name}`, 'latin1');
/** Fields 14 and 15 of proc_pid_stat(5) are the user and system time, in ticks of 10 ms. */
const cpuMs = (): number =>
  proc('stat')
    .split(' ')
    .slice(13, 15)
    .reduce((sum, ticks) => sum + 10 * Number(ticks), 0);
try {
  const [line] = (await once(createInterface({ input: peer.stdout }), 'line')) as [string];
  const { admin } = JSON.parse(line) as { admin: string };
  report('ms until ready', performance.now() - startMs);
  report('CPU ms until ready', cpuMs());
  await pause(5_000);
  const settledMs = cpuMs();
  await pause(4_000);
  report('CPU ms per idle second', (cpuMs() - settledMs) / 4);
  report('resident MiB', Number(/VmRSS:\s*(\d+)/u.exec(proc('status'))?.[1]) / 1_024);
  const [failedMs, idleMs] = [performance.now(), cpuMs()];
  for (const socket of sockets) socket.close();
  for (let gone = 0; gone < servers;) {
    await pause(500);
    gone = (await (await fetch(`http://${admin}/instances`)).text()).split('"gone"').length - 1;
  }
  report('ms until all servers are seen as down', performance.now() - failedMs);
  report('CPU ms for that', cpuMs() - idleMs);
} finally {
  peer.kill('SIGKILL');
  rmSync(folder, { recursive: true });
}
