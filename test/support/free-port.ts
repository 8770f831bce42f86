import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { cliLimits } from '../../src/cli/limits.ts';
import { processLimits } from '../../src/host/config/limits.ts';

const address = '127.0.0.1';

/**
 * Below the ports that the system gives out by itself, so that nobody gets one by chance between its
 * choice here and its use, and above those of the clusters of `cluster.ts`. Each process begins elsewhere.
 */
const first = 27_100;
const count = 5_600;
let turn = process.pid * 61;

/** A port of loopback that nobody has at the moment; each is given once. */
export function freeUdpPort(): Promise<number> {
  return freePort([isFreeForUdp]);
}

export function freeTcpPort(): Promise<number> {
  return freePort([isFreeForTcp]);
}

/** Ports that are free for UDP and TCP, all different. The ports of a peer's further worker processes are reserved too. */
export async function freeSipPorts(wanted: number, processes = 1): Promise<number[]> {
  const offsets = Array.from({ length: processes }, (_, at) => at * processLimits.portStep);
  const ports: number[] = [];
  while (ports.length < wanted) ports.push(await freePort([isFreeForUdp, isFreeForTcp], offsets));
  return ports;
}

/** A port for `sailring cluster --base-port`, with all the ports of that many peers above it. */
export function freeBasePort(peers: number): Promise<number> {
  const offsets = Array.from({ length: (peers + 1) * cliLimits.clusterPortsEach }, (_, at) => at);
  return freePort([isFreeForUdp, isFreeForTcp], offsets);
}

type Check = (port: number) => Promise<boolean>;

/** Finds a port such that the ports at all `offsets` from it are free, and reserves them. */
async function freePort(checks: readonly Check[], offsets = [0]): Promise<number> {
  for (let tries = 0; tries < count; tries++) {
    const base = first + (turn++ % (count - Math.max(...offsets)));
    const ports = offsets.map((offset) => base + offset);
    if (await reserveAll(ports, checks)) return base;
  }
  throw new Error('no port is free');
}

/** Reserves all ports or none. A port is tried only once it is reserved, so that the trial disturbs no other test. */
async function reserveAll(ports: readonly number[], checks: readonly Check[]): Promise<boolean> {
  const reservations: Server[] = [];
  for (const port of ports) {
    const reservation = await reserve(port);
    if (reservation !== undefined) {
      reservations.push(reservation);
      if ((await Promise.all(checks.map((isFree) => isFree(port)))).every(Boolean)) continue;
    }
    for (const each of reservations) each.close();
    return false;
  }
  return true;
}

/**
 * Tests in other processes look for ports at the same time: each is reserved by a socket in Linux's abstract
 * namespace, which goes with its process. Other systems reserve a TCP port in the next range, which lies below the
 * ephemeral ports of macOS.
 */
function reserve(port: number): Promise<Server | undefined> {
  const place =
    process.platform === 'linux'
      ? { path: `\0sailring-test-port-${port}` }
      : { host: address, port: port + count };
  const reservation = createServer().listen(place).unref();
  return once(reservation, 'listening').then(
    () => reservation,
    () => undefined,
  );
}

async function isFreeForUdp(port: number): Promise<boolean> {
  const socket = createSocket('udp4');
  socket.bind(port, address);
  const isFree = await once(socket, 'listening').then(
    () => true,
    () => false,
  );
  socket.close();
  await once(socket, 'close');
  return isFree;
}

async function isFreeForTcp(port: number): Promise<boolean> {
  const server = createServer().listen(port, address);
  const isFree = await once(server, 'listening').then(
    () => true,
    () => false,
  );
  if (!isFree) return false;
  server.close();
  await once(server, 'close');
  return true;
}
