/**
 * Runs in a network namespace of its own, where it may add and remove addresses. It sends datagrams to a wildcard UDP
 * listener and exits with an assertion error if a datagram comes back from the wrong address.
 *
 * Argument: the wildcard address.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { createSocket, type RemoteInfo } from 'node:dgram';
import { once } from 'node:events';
import { isIPv6 } from 'node:net';
import { isUdpBatched } from '../../src/host/io/udp/index.ts';
import type { Arrival } from '../../src/proxy/sip-proxy/arrival.ts';
import { listener, ListenerRig, unexpected, type RigOptions } from '../host/io/sip/sip-rig.ts';
import { findTool } from './tools.ts';
import { asked } from './waiting.ts';

const wildcard = process.argv[2]!;
const message = Buffer.from('OPTIONS');

function ip(command: string): string {
  return execFileSync(findTool('ip')!, command.split(' '), { encoding: 'utf8' });
}

/** Linux adds the local route of an IPv6 address in the background, and drops datagrams to it until then. */
async function addIpv6(address: string): Promise<void> {
  ip(`address add ${address}/128 dev lo nodad`);
  await asked(() => ip(`-6 route show table local ${address}`) !== '');
}

async function startListener(
  port: number,
  limits: RigOptions['limits'] = {},
): Promise<ListenerRig> {
  const rig = new ListenerRig([listener({ address: wildcard, port })], {
    publicAddress: '127.0.0.7:5060',
    limits,
  });
  await rig.listeners.start();
  return rig;
}

async function client(address: string): Promise<{
  send: (to: string) => Promise<Arrival>;
  sourceOf: (send: () => void) => Promise<string>;
}> {
  const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4').bind(0, address);
  await once(socket, 'listening');
  return {
    send: async (to) => {
      socket.send(message, rig.port(), to);
      return (await rig.inbox.take()).arrival;
    },
    sourceOf: async (send) => {
      const received = once(socket, 'message') as Promise<[Buffer, RemoteInfo]>;
      send();
      return (await received)[1].address;
    },
  };
}

function sendOnFlow({ flow, address, port }: Arrival): void {
  const target = { transport: 'UDP', address, port, serverName: '' } as const;
  assert.ok(rig.listeners.sendOnFlow(flow, target, message));
}

/** One client socket sends to all the addresses before any reply is sent. */
async function checkReplies(from: string, addresses: readonly string[]): Promise<void> {
  const { send, sourceOf } = await client(from);
  const arrivals: Arrival[] = [];
  for (const address of addresses) arrivals.push(await send(address));
  for (const [at, arrival] of arrivals.entries()) {
    assert.equal(await sourceOf(() => rig.answer(arrival.flow, 'OK', arrival)), addresses[at]);
    assert.equal(await sourceOf(() => sendOnFlow(arrival)), addresses[at]);
  }
  const { address, port } = arrivals[0]!;
  const target = { transport: 'UDP', address, port, serverName: '' } as const;
  const withoutFlow = await sourceOf(() => rig.listeners.send(target, message, unexpected));
  assert.equal(withoutFlow, addresses.at(-1), 'a request without a flow');
}

ip('link set lo up');
for (const address of ['192.0.2.1/32', '192.0.2.2/32', '192.0.2.3/32']) {
  ip(`address add ${address} dev lo`);
}
const hasIpv6 = isIPv6(wildcard);
if (hasIpv6) for (const last of [1, 2]) await addIpv6(`2001:db8::${last}`);
let rig = await startListener(0);

await checkReplies('192.0.2.1', ['192.0.2.2', '192.0.2.1', '192.0.2.3']);
if (hasIpv6) await checkReplies('2001:db8::1', ['2001:db8::1', '2001:db8::2']);

// No interface lists these addresses. The first is advertised; only IP_PKTINFO reveals the second.
await checkReplies('127.0.0.1', ['127.0.0.7']);
if (isUdpBatched) await checkReplies('127.0.0.1', ['127.0.0.2', '127.0.0.3']);

// The first datagram to a floating address already gets its reply from that address.
ip('address add 192.0.2.100/32 dev lo');
await checkReplies('192.0.2.1', ['192.0.2.100']);
if (hasIpv6) {
  await addIpv6('2001:db8::100');
  await checkReplies('2001:db8::1', ['2001:db8::100']);
}

// A flow keeps its address across a restart, and still works after the address has moved away.
const phone = await client('192.0.2.1');
const floating = await phone.send('192.0.2.100');
const port = rig.port();
await rig.listeners.stop();
rig = await startListener(port);
assert.equal(await phone.sourceOf(() => sendOnFlow(floating)), '192.0.2.100');
ip('address delete 192.0.2.100/32 dev lo');
assert.equal(await phone.sourceOf(() => sendOnFlow(floating)), '192.0.2.1');

await assert.rejects(startListener(port), { code: 'EADDRINUSE' });

// The periodic scan binds an added address and closes the socket of a removed one.
rig = await startListener(0, { udpAddressScanMs: 1 });
const bound = rig.counters.get('sip_udp_addresses', 'bound');
ip('address add 192.0.2.101/32 dev lo');
await rig.counted('sip_udp_addresses', 'bound', bound + 1);
ip('address delete 192.0.2.101/32 dev lo');
await rig.counted('sip_udp_addresses', 'closed');

// Beyond the limit of addresses, the wildcard socket still serves the client.
rig = await startListener(0, { udpAddressesMax: 1 });
assert.equal((await phone.send('192.0.2.2')).flow, 'u0');
assert.ok(rig.counters.get('sip_udp_addresses', 'limit') > 0);
assert.match(rig.logged[0]!.text, /limit of 1 local addresses/);
process.exit(0);
