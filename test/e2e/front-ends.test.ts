import assert from 'node:assert/strict';
import { symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { NamespaceSite, shippedFile, type SiteProcess } from '../support/namespace-site.ts';
import { requireNamespaces } from '../support/namespaces.ts';
import { StreamLine, udpLine, type Line } from '../support/phone-lines.ts';
import { Phone } from '../support/phone.ts';
import { SiteSockets } from '../support/site-sockets.ts';
import { findTool, requireTool } from '../support/tools.ts';

/*
 * The three front ends of deploy/ stand in front of one cluster: nftables on the router, nginx on host 14 and HAProxy on
 * host 15. All phones are behind NAT. The servers accept a BYE for any call, so only a front end or a peer can lose one.
 */

const hosts = [11, 12, 13];
const token = 'a-token-that-only-this-test-uses';
const account = { domain: 'sip.example.com', password: '' };
const paths = [
  { name: 'nftables over UDP', address: '198.51.100.10', isUdp: true },
  { name: 'nftables over TCP', address: '198.51.100.10', isUdp: false },
  { name: 'nginx over UDP', address: '192.0.2.14', isUdp: true },
  { name: 'nginx over TCP', address: '192.0.2.14', isUdp: false },
  { name: 'HAProxy over TCP', address: '192.0.2.15', isUdp: false },
];

interface Call {
  readonly phone: Phone;
  readonly callId: string;
}

function peerConfig(host: number): string {
  const address = `192.0.2.${host}`;
  return JSON.stringify({
    name: `peer-${host - 10}`,
    gossip: {
      listen: { address },
      seeds: hosts.map((seed) => `192.0.2.${seed}:7946`),
      keys: [{ file: 'gossip.key' }],
    },
    link: { listen: { address }, insecure: true },
    stamps: { keys: [{ id: 'k1', secret: { file: 'stamp.key' } }] },
    admin: { listen: { address }, token },
    drainQuietMs: 500,
    sip: {
      publicAddress: 'sip.example.com:5060',
      listeners: ['udp', 'tcp'].map((transport) => ({ transport, address })),
    },
    application: { kind: 'upstream', sip: { host: '127.0.0.1', port: 5062 } },
  });
}

async function ringHas(site: NamespaceSite, members: readonly number[]): Promise<void> {
  for (const host of members) {
    const args = ['-fs', '--noproxy', '*', '-H', `Authorization: Bearer ${token}`];
    await site.until(`the ring of host ${host} has ${members.length} members`, async () => {
      const url = `http://192.0.2.${host}:7948/status`;
      const text = await site.run(host, 'curl', [...args, url]).catch(() => '{}');
      const { ring } = JSON.parse(text) as { ring?: { members: readonly unknown[] } };
      return ring?.members.length === members.length;
    });
  }
}

/** Starts the front ends from their files, and returns a function that waits until all have seen a host's state. */
async function startFrontEnds(
  site: NamespaceSite,
): Promise<(host: number, state: 'ready' | 'unready' | 'down') => Promise<void>> {
  await site.run('router', 'ip', ['address', 'add', '198.51.100.10/32', 'dev', 'wan']);
  site.nft('router', shippedFile('deploy/nftables.conf'));

  // The folder stands for /etc/nginx of Debian.
  symlinkSync('/etc/nginx/modules-enabled', join(site.folderOf(14), 'modules-enabled'));
  const addressed = shippedFile('deploy/nginx.conf').replaceAll(/peer-(\d)/g, '192.0.2.1$1');
  const file = site.write(14, 'nginx.conf', addressed);
  site.start(14, findTool('nginx')!, ['-c', file, '-g', `daemon off; pid ${file}.pid;`]);

  const config = site.write(15, 'haproxy.cfg', shippedFile('deploy/haproxy.cfg'));
  const haproxy = site.start(15, findTool('haproxy')!, ['-db', '-f', config]);

  const script = site.write('router', 'health.sh', shippedFile('deploy/front-end-health.sh'));
  const addresses = hosts.map((host) => `192.0.2.${host}`);
  const checks = [
    site.start('router', 'bash', [script, 'nftables', ...addresses]),
    site.start(14, 'bash', [script, 'nginx', ...addresses]),
  ];
  const last = (program: SiteProcess, pattern: string): string | undefined =>
    [...program.output().matchAll(new RegExp(pattern, 'g'))].at(-1)?.[1];
  return (host, state) =>
    site.until(`all front ends see host ${host} as ${state}`, () => {
      const isUp = last(haproxy, `sip/peer-${host - 10} is (\\w+)`) !== 'DOWN';
      const states = checks.map((check) => last(check, `${host} is (\\w+)`));
      return isUp === (state === 'ready') && states.every((seen) => seen === state);
    });
}

/** Opens three phones for each path. They call one after another, so round robin gives each peer one of them. */
async function openPhones(t: TestContext, site: NamespaceSite): Promise<Call[]> {
  const home = new SiteSockets(t, site, 'home');
  const calls: Call[] = [];
  for (const { name, address, isUdp } of paths) {
    for (const at of [1, 2, 3]) {
      const line: Line = isUdp
        ? udpLine(await home.bind('192.168.7.20'), address)
        : new StreamLine('TCP', () => home.connect(address, 5060));
      const phone = new Phone({ ...account, user: `${name.replaceAll(' ', '-')}-${at}`, line });
      calls.push({ phone, callId: await phone.call('desk') });
    }
  }
  return calls;
}

function callFromAll(phones: readonly Phone[]): Promise<Call[]> {
  return Promise.all(phones.map(async (phone) => ({ phone, callId: await phone.call('desk') })));
}

async function phonesHangUp(calls: readonly Call[]): Promise<void> {
  await Promise.all(
    calls.map(async ({ phone, callId }) => {
      assert.equal(await phone.hangUp(callId), 200, phone.user);
    }),
  );
}

async function serversHangUp(servers: readonly Phone[], calls: readonly Call[]): Promise<void> {
  await Promise.all(
    calls.map(async ({ phone, callId }) => {
      const server = servers.find((one) => one.hasCall(callId));
      assert.equal(await server?.hangUp(callId), 200, `the server hangs up on ${phone.user}`);
      await phone.hear('BYE', callId);
    }),
  );
}

const tools = ['conntrack', 'curl', 'haproxy', 'nginx', 'nginx-stream'] as const;

describe('The front ends of deploy/', () => {
  it('carry calls while one host dies and another drains', async (t) => {
    if (!tools.every((tool) => requireTool(tool, t)) || !requireNamespaces(t)) return;
    const site = new NamespaceSite(t, [...hosts, 14, 15]);
    const servers = await Promise.all(
      hosts.map(async (host) => {
        const socket = await new SiteSockets(t, site, host).bind('127.0.0.1', 5062);
        return new Phone({ ...account, user: 'desk', line: udpLine(socket, '127.0.0.1', 5070) });
      }),
    );
    const peers = hosts.map((host) => site.startPeer(host, peerConfig(host)));
    await site.until('the peers start', () =>
      peers.every((peer) => peer.output().includes(' ready ')),
    );
    await ringHas(site, hosts);
    const seen = await startFrontEnds(site);
    for (const host of hosts) await seen(host, 'ready');

    const first = await openPhones(t, site);
    const phones = first.map(({ phone }) => phone);
    await serversHangUp(servers, first);

    const held = await callFromAll(phones);
    const behindRouter = phones.filter(({ user }) => user.startsWith('nftables-over-UDP'));
    const routed = await callFromAll([...behindRouter, ...behindRouter, ...behindRouter]);
    site.killHost(12);
    // These calls start before any front end or peer has noticed the failure.
    const startMs = performance.now();
    const during = await Promise.all(
      phones.map(async (phone) => {
        const callId = await phone.call('desk');
        t.diagnostic(`${phone.user}: answered after ${Math.round(performance.now() - startMs)} ms`);
        return { phone, callId };
      }),
    );
    await Promise.all([seen(12, 'down'), ringHas(site, [11, 13])]);
    await phonesHangUp([...held, ...during]);
    // Any peer can reach a phone behind NAT through the router, even if the phone's own peer has died.
    const survivors = [servers[0]!, servers[2]!];
    const served = routed.filter(({ callId }) => survivors.some((one) => one.hasCall(callId)));
    await serversHangUp(survivors, served);

    // The drain lasts only while the host has a call.
    const beforeDrain = await callFromAll(phones);
    while (!beforeDrain.some(({ callId }) => servers[2]!.hasCall(callId)))
      beforeDrain.push(...(await callFromAll(phones)));
    peers[2]!.child.kill('SIGTERM');
    const duringDrain = await callFromAll(phones);
    await seen(13, 'unready');
    await serversHangUp(survivors, beforeDrain);
    await phonesHangUp(duringDrain);
    await site.until('the drained peer exits', () => peers[2]!.child.exitCode !== null);
    await serversHangUp(survivors, await callFromAll(phones));
  });
});
