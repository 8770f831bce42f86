import assert from 'node:assert/strict';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import type { Overview } from '../../src/observability/status/shape.ts';
import { OfficePhone } from './busy-office.ts';
import { fingerprintOf, makeCertificate } from './certificate.ts';
import { ManualPage } from './manual-page.ts';
import { OperatedSite } from './operated-site.ts';
import { SiteSockets } from './site-sockets.ts';

const addedUsers = ['fay', 'gus', 'hal', 'ivy'];
export const numbers = new Map([
  ...['alice', 'bob', 'carol', 'dave'].map((user, at) => [user, String(201 + at)] as const),
  ...addedUsers.map((user, at) => [user, String(211 + at)] as const),
]);

/** The Asterisk site with its phones. */
export interface Office {
  readonly site: OperatedSite;
  readonly phones: readonly OfficePhone[];
  /** The hosts that belong to the site. */
  readonly hosts: Set<number>;
}

/** Installs the site on the hosts 11 to 13 as its guide says, and registers the phones. Host 14 is spare. */
export async function installOffice(t: TestContext): Promise<Office> {
  const site = new OperatedSite(t, [11, 12, 13, 14]);
  const hosts = new Set([11, 12, 13]);
  await Promise.all([...hosts].map((host) => site.install(host)));
  await site.run(`cp -R '${join(import.meta.dirname, '../../examples/asterisk')}' site`);
  await newCertificate(site);
  for (const user of addedUsers) addUser(site, user);
  for (const file of ['pjsip.conf', 'pjsip-users.conf'])
    edit(site, `site/asterisk/${file}`, (text) => text.replaceAll('secret-of-', 'own-secret-of-'));
  edit(site, 'site/peer.yaml', (text) => `${text}drainQuietMs: 1s\n`);
  // The phones send no audio, so on a busy machine Asterisk would hang up a call that lasts for a whole operation.
  edit(site, 'site/asterisk/pjsip.conf', (text) => text.replace(/^rtp_timeout = 120.*/mu, ''));

  const sockets = new SiteSockets(t, site.network, 'outside');
  await site.network.run('outside', 'ip', ['address', 'add', '198.51.100.1/24', 'dev', 'eth0']);
  await site.network.run('router', 'ip', ['route', 'add', '198.51.100.0/24', 'via', '203.0.113.2']);
  site.network.start('outside', process.execPath, [join(import.meta.dirname, 'site-dns-main.ts')]);
  // The carrier only has to accept the peers' probes and Asterisk's REGISTER.
  new OfficePhone(await sockets.bind('198.51.100.1', 5060), 'carrier', '');

  const guide = new ManualPage('../examples/asterisk/README.md');
  await site.run(guide.commands('sailring init') + guide.commands('sh site/deploy.sh'));
  const phones: OfficePhone[] = [];
  for (const [user, number] of numbers)
    phones.push(new OfficePhone(await sockets.bind('203.0.113.2'), user, number));
  const office = { site, phones, hosts };
  await untilHealthy(office);
  for (const phone of phones) assert.equal(await phone.register(), 200);
  return office;
}

function addUser(site: OperatedSite, user: string): void {
  const number = numbers.get(user)!;
  edit(site, 'site/asterisk/pjsip-users.conf', (text) => {
    const alice = text.slice(0, text.indexOf('[bob]'));
    return `${text}\n${alice.replaceAll(/alice/giu, user).replace('201', number)}`;
  });
  const lines = `exten => ${number},1,Goto(phones,${user},1)\nexten => ${user},hint,PJSIP/${user}\n`;
  edit(site, 'site/asterisk/extensions.conf', (text) =>
    text.replace('[directory]\n', `$&${lines}`),
  );
  edit(site, 'site/asterisk/voicemail.conf', (text) => `${text}${user} => 1357,${user}\n`);
}

export function edit(
  { workstation }: OperatedSite,
  name: string,
  change: (text: string) => string,
): void {
  const path = join(workstation, name);
  writeFileSync(path, change(readFileSync(path, 'utf8')));
}

/** Saves a certificate for the phones as `cert.pem` and `key.pem`, and returns its fingerprint. */
export async function newCertificate(site: OperatedSite): Promise<string> {
  const files = await makeCertificate(site.network.folder, 'public', 'DNS:sip.example.com', 90);
  await site.run(`cp ${files.certificate} cert.pem; cp ${files.key} key.pem`);
  return fingerprintOf(files);
}

/** Returns the overview of a host, or undefined if its peer does not respond. */
export async function overviewAt({ site }: Office, host: number): Promise<Overview | undefined> {
  const token = readFileSync(
    join(site.workstation, 'sailring-cluster/sailring-token'),
    'utf8',
  ).trim();
  const args = [
    '-fs',
    '--noproxy',
    '*',
    '-H',
    `Authorization: Bearer ${token}`,
    `http://192.0.2.${host}:7948/overview`,
  ];
  const text = await site.network.run(host, 'curl', args).catch(() => undefined);
  return text === undefined ? undefined : (JSON.parse(text) as Overview);
}

/** Waits until all hosts report a healthy site, in which each has had its ports probed. */
export async function untilHealthy(office: Office, timeoutMs = 60_000): Promise<void> {
  const { site, hosts } = office;
  const isHealthy = async (host: number): Promise<boolean> => {
    const { summary, paths = [] } = (await overviewAt(office, host)) ?? {};
    const isProbed = new Set(paths.map(({ peer }) => peer)).size === hosts.size;
    return isProbed && summary === `${hosts.size} of ${hosts.size} instances up; no problems`;
  };
  const areHealthy = async () => (await Promise.all([...hosts].map(isHealthy))).every(Boolean);
  await site.network.until('all hosts report no problems', areHealthy, timeoutMs);
}
