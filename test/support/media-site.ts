import assert from 'node:assert/strict';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Asterisk } from './asterisk.ts';
import { filesOf } from './asterisk-site.ts';
import { makeCertificate } from './certificate.ts';
import { forHost, NamespaceSite, shippedFile, type SiteProcess } from './namespace-site.ts';
import { SiteEngine } from './site-engine.ts';
import { SiteSockets } from './site-sockets.ts';

export const balancers = [11, 12];
export const serverHosts = [21, 22];
const engineHosts = [41, 42];

export interface MediaSite {
  readonly site: NamespaceSite;
  readonly peers: Map<number, SiteProcess>;
  readonly servers: readonly Asterisk[];
  readonly engines: ReadonlyMap<string, SiteEngine>;
  readonly certificate: string;
}

const example = (name: string): string => shippedFile(`examples/rtpengine/${name}`);

/** Starts `examples/rtpengine/`. The router is the sprayer, with the address of `sip.example.com`. */
export async function startMediaSite(t: TestContext): Promise<MediaSite> {
  const site = new NamespaceSite(t, [...balancers, ...serverHosts, ...engineHosts]);
  const { certificate, key } = await makeCertificate(site.folder, 'public', 'DNS:sip.example.com');
  site.start('outside', process.execPath, [join(import.meta.dirname, 'site-dns-main.ts')]);
  await site.run('outside', 'ip', ['address', 'add', '198.51.100.1/24', 'dev', 'eth0']);
  await site.run('router', 'ip', ['route', 'add', '198.51.100.0/24', 'via', '203.0.113.2']);
  spray(site, balancers);
  const servers = await Promise.all(serverHosts.map((host) => startServer(site, host)));
  const control = await new SiteSockets(t, site, 'router').bind('192.0.2.1');
  const engines = new Map<string, SiteEngine>();
  for (const host of engineHosts) {
    site.addPublicAddress(host);
    const config = example('rtpengine.conf').replaceAll('.41', `.${host}`);
    engines.set(`rtp-${host - 40}`, new SiteEngine(site, host, config, control));
  }
  await Promise.all([...engines.values()].map((engine) => engine.start()));
  const peers = new Map<number, SiteProcess>();
  for (const host of balancers) {
    await site.run(host, 'cp', [certificate, 'cert.pem']);
    await site.run(host, 'cp', [key, 'key.pem']);
    site.write(host, 'rules.xml', shippedFile('examples/asterisk/rules.xml'));
    peers.set(host, site.startPeer(host, peerConfig(host)));
    site.startKeepalived(host, forHost(example('keepalived.conf'), host));
  }
  await site.peersReady(balancers);
  await site.holderOf('192.0.2.20');
  return { site, peers, servers, engines, certificate };
}

async function startServer(site: NamespaceSite, host: number): Promise<Asterisk> {
  await site.run(host, 'ip', ['route', 'delete', 'default']);
  await assert.rejects(site.run(host, 'ip', ['route', 'get', '203.0.113.2']));
  // Asterisk passes a hold on instead of playing music, so that re-INVITEs also come from the servers.
  const pjsip = example('pjsip.conf').replace('direct_media', 'moh_passthrough = yes\n$&');
  const server = new Asterisk(site, host, { ...filesOf(host), 'pjsip.conf': pjsip });
  await server.ready();
  return server;
}

export function peerConfig(host: number): string {
  return forHost(example('peer.yaml'), host).replace('/var/lib/sailring', 'data');
}

/**
 * Sends each UDP packet, and each new connection, to the next one of these balancers. The exception is a phone's initial
 * request, because Asterisk accepts a digest nonce only from the balancer that it has challenged.
 */
export function spray(site: NamespaceSite, hosts: readonly number[]): void {
  const next = `numgen inc mod ${hosts.length} map { ${hosts.map((host, at) => `${at} : 192.0.2.${host}`).join()} }`;
  const invites = ['+', '4', '6', '7', 'bob'].map((start) => `INVITE sip:${start}`);
  const pinned = (source: string, start: string): string => {
    // nftables compares at most 16 bytes at once.
    const bytes = Buffer.from(start).subarray(-16);
    const payload = `@th,${64 + 8 * (start.length - bytes.length)},${8 * bytes.length} 0x${bytes.toString('hex')}`;
    return `ip saddr ${source} udp dport 5060 ${payload} notrack ip daddr set 192.0.2.${hosts[0]}`;
  };
  const challenged = ['REGISTER', 'SUBSCRIBE', ...invites].map((it) => pinned('203.0.113.50', it));
  // A room answers at once. Asterisk takes a retransmission that the other balancer delivers after that for a second call.
  const dialIn = pinned('198.51.100.1', 'INVITE sip:+155506');
  site.nft(
    'router',
    `table ip sprayer
    flush table ip sprayer
    table ip sprayer {
      chain packets {
        type filter hook prerouting priority raw;
        ${[...challenged, dialIn].join('\n')}
        ip daddr 192.0.2.10 udp dport 5060 notrack ip daddr set ${next}
        iifname "lan" udp sport 5060 notrack ip saddr set 192.0.2.10
      }
      chain connections {
        type nat hook prerouting priority dstnat;
        ip daddr 192.0.2.10 ip protocol tcp dnat to ${next}
      }
    }\n`,
  );
}
