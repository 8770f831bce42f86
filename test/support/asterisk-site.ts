import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Asterisk } from './asterisk.ts';
import { asteriskPeerYaml } from './asterisk-peer.ts';
import { Baresip, type BaresipOptions } from './baresip.ts';
import { makeCertificate } from './certificate.ts';
import { forHost, NamespaceSite, shippedFile, type SiteProcess } from './namespace-site.ts';

export const hosts = [11, 12, 13];

/** A free address of the carrier, for a phone that calls through the trunk. */
export const secondGateway = '198.51.100.2';

export interface AsteriskSite {
  readonly site: NamespaceSite;
  readonly peers: Map<number, SiteProcess>;
  readonly servers: ReadonlyMap<number, Asterisk>;
  /** Another Asterisk, which requires the account's password and answers every call with an echo. */
  readonly carrier: Asterisk;
  /** Starts a phone and waits until it is registered. */
  readonly plugIn: (options: Omit<BaresipOptions, 'certificate'>) => Promise<Baresip>;
}

const carrierEndpoints = `
[udp]
type = transport
bind = 198.51.100.1:5060
[account]
type = endpoint
context = calls
allow = !all,ulaw
auth = account
aors = account
[account]
type = identify
endpoint = account
match = 192.0.2.0/24
[account]
type = aor
max_contacts = 3
[account]
type = auth
username = account
password = secret-of-account
`;

const carrierDialPlan = `
[calls]
exten => _[+19]X.,1,NoOp(\${EXTEN} from \${CALLERID(num)}, priority \${PJSIP_HEADER(read,Priority)})
 same => n,Answer()
 same => n,Echo()
`;

/** Starts `examples/asterisk/` and the shipped keepalived file on three hosts. */
export async function startAsteriskSite(t: TestContext): Promise<AsteriskSite> {
  const site = new NamespaceSite(t, hosts);
  const tls = await makeCertificate(site.folder, 'public', 'DNS:sip.example.com');
  site.start('outside', process.execPath, [join(import.meta.dirname, 'site-dns-main.ts')]);
  for (const address of ['198.51.100.1', secondGateway])
    await site.run('outside', 'ip', ['address', 'add', `${address}/24`, 'dev', 'eth0']);
  await site.run('router', 'ip', ['route', 'add', '198.51.100.0/24', 'via', '203.0.113.2']);
  const carrier = new Asterisk(site, 'outside', {
    'modules.conf': shippedFile('examples/asterisk/asterisk/modules.conf'),
    'pjsip.conf': carrierEndpoints,
    'extensions.conf': carrierDialPlan,
  });
  const servers = new Map(hosts.map((host) => [host, new Asterisk(site, host, filesOf(host))]));
  await Promise.all([carrier, ...servers.values()].map((server) => server.ready()));
  const peers = new Map<number, SiteProcess>();
  for (const host of hosts) {
    await site.run(host, 'cp', [tls.certificate, 'cert.pem']);
    await site.run(host, 'cp', [tls.key, 'key.pem']);
    site.write(host, 'rules.xml', shippedFile('examples/asterisk/rules.xml'));
    const config = asteriskPeerYaml(host).replace(
      '/var/lib/sailring',
      join(site.folderOf(host), 'data'),
    );
    peers.set(host, site.startPeer(host, config));
    site.startKeepalived(host);
  }
  await site.peersReady();
  await site.holderOf('192.0.2.10');
  const plugIn: AsteriskSite['plugIn'] = async (options) => {
    const phone = new Baresip(site, { ...options, certificate: tls.certificate });
    await phone.prints(options.registerSeconds === 0 ? /baresip is ready/ : /\[1 binding\]/);
    return phone;
  };
  return { site, peers, servers, carrier, plugIn };
}

/** Returns the files of `examples/asterisk/asterisk/` for a host. */
export function filesOf(host: number): Record<string, string> {
  const folder = 'examples/asterisk/asterisk';
  const names = readdirSync(join(import.meta.dirname, '../..', folder));
  return Object.fromEntries(
    names.map((name) => [name, forHost(shippedFile(`${folder}/${name}`), host)]),
  );
}
