import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  globSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { parse } from 'yaml';
import { type Config, loadConfig } from '../../src/host/config/index.ts';
import { ManualPage } from '../support/manual-page.ts';
import { shippedFile } from '../support/namespace-site.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-init-overwrite-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const hosts = 'a=192.0.2.11 b=192.0.2.12';
const servers = '--sip-server self:5062 --http-server self:8081';
const sprayed = `${hosts} --public 198.51.100.10 ${servers}`;
const floating = `${hosts} --floating 192.0.2.10 ${servers}`;
const usualListeners = (address: string): string[] => [
  `udp ${address}:5060`,
  `tcp ${address}:5060`,
  `http ${address}:8080`,
];

class Site {
  readonly #output = mkdtempSync(join(folder, 'site-'));

  /** Returns all that the command prints. */
  async init(line: string, settings?: string, expectedCode = 0): Promise<string> {
    const file = `${this.#output}.yaml`;
    if (settings !== undefined) writeFileSync(file, settings);
    const args = [...line.split(' '), ...(settings ? ['--settings', file] : [])];
    const { out, err, exitCode } = await run(['init', '-o', this.#output, ...args]);
    assert.equal(exitCode, expectedCode, err);
    return err + out;
  }

  path(name: string): string {
    return join(this.#output, name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }

  copies(): string[] {
    return globSync('**/*.{replaced,generated}*', { cwd: this.#output }).sort();
  }

  config(host = 'b'): Config {
    const result = loadConfig(this.path(`${host}/peer.yaml`));
    assert.ok(result.ok);
    return result.config;
  }

  listeners(host = 'b'): string[] {
    const { sip, http } = this.config(host);
    return [
      ...sip.listeners.map(({ transport, address, port }) => `${transport} ${address}:${port}`),
      ...http.listeners.map(({ address, port }) => `http ${address}:${port}`),
    ];
  }
}

async function siteOf(line: string, settings?: string): Promise<Site> {
  const site = new Site();
  await site.init(line, settings);
  return site;
}

describe('Listeners in the --settings of sailring init', () => {
  it('give direct server return its address, also after later runs', async () => {
    const site = await siteOf(sprayed);
    const settings = new ManualPage('deploy/sprayer.md').file('settings.yaml');
    assert.doesNotMatch(await site.init('--overwrite', settings), /warning/u);
    await site.init('--overwrite', `${settings}callsMax: 5\n`);
    assert.doesNotMatch(await site.init('c=192.0.2.13'), /warning/u);
    for (const host of ['a', 'c'])
      assert.deepEqual(site.listeners(host), usualListeners('198.51.100.10'));
  });

  it('cause a warning if the generated sprayer cannot reach them', async () => {
    const settings = new ManualPage('deploy/sprayer.md').file('settings.yaml');
    const printed = await new Site().init(`${sprayed} --front-end nftables`, settings);
    assert.match(printed, /warning: .* do not use them with direct server return/u);
  });

  it('add the ports for ACME to the firewall and the sprayer', async () => {
    const site = await siteOf(`${sprayed} --front-end nftables`);
    const settings = new ManualPage('guides/tls.md').file('settings.yaml');
    const printed = await site.init('--overwrite', settings);
    assert.doesNotMatch(printed, /warning/u);
    assert.match(printed, /clients: 5060\/udp 5060\/tcp 5061\/tcp 8080\/tcp 80\/tcp 443\/tcp\n/u);
    assert.match(site.read('nftables.conf'), /tcp dport \{ 80, 443, 5060, 5061/u);
  });

  it('give ACME its HTTP listener in a site without a web server', async () => {
    const settings = new ManualPage('guides/tls.md').file('settings.yaml');
    const line = `${hosts} --public example.com --sip-server self:5062`;
    assert.match(await new Site().init(line, settings, 1), /keep only the listener for ACME/u);
    const site = await siteOf(line, settings.replace(/^.* port: 443, .*\n/mu, ''));
    assert.ok(site.listeners().includes('http 0.0.0.0:80'));
  });

  for (const [line, listener, expected] of [
    [sprayed, 'port: 5080', '192.0.2.12:5080'],
    [sprayed, 'address: 192.0.2.11', '192.0.2.12:5060'],
    ['a=127.0.0.1 b=127.0.0.2 --public 127.0.0.1 --demo', 'address: 127.0.0.1', '127.0.0.2:5060'],
    [floating, 'address: 192.0.2.10, port: 5080', '0.0.0.0:5080'],
    [floating, 'address: 192.0.2.11', '0.0.0.0:5060'],
    [floating, 'address: 192.0.2.11, port: 5080', '192.0.2.12:5080'],
  ] as const)
    it(`bind "${listener}" to ${expected}`, async () => {
      const site = await siteOf(
        line,
        `sip: { listeners: [{ name: x, transport: udp, ${listener} }] }`,
      );
      const { address, port } = site.config().sip.listeners.find(({ name }) => name === 'x')!;
      assert.equal(`${address}:${port}`, expected);
    });

  it('advertise no address of another host', async () => {
    const settings = "sip: { listeners: [{ transport: udp, advertise: '192.0.2.11:5060' }] }";
    const site = await siteOf(sprayed, settings);
    assert.equal(site.config().sip.listeners[0]!.advertise, '192.0.2.12:5060');
  });

  for (const key of ['address: 192.0.2.11', "advertise: '192.0.2.11:5060'"])
    it(`keep a host from leaving while they have "${key}"`, async () => {
      const settings = `sip: { listeners: [{ transport: udp, ${key} }] }`;
      const site = await siteOf(sprayed, settings);
      for (const line of ['--remove a', '--overwrite a=192.0.2.21'])
        assert.match(await site.init(line, undefined, 1), /sip\.listeners .* 192\.0\.2\.11/u);
      await site.init('--overwrite --remove a', settings.replace('.11', '.12'));
      assert.deepEqual(site.listeners(), usualListeners('192.0.2.12'));
    });

  it('may define an anchor for a key that is copied as it is', async () => {
    const settings = 'sip: { listeners: [{ transport: udp, name: &n edge }] }\ngroup: *n\n';
    assert.equal((await siteOf(sprayed, settings)).config().group, 'edge');
  });

  it('take the port of WSS for HTTPS only if WSS gets another one', async () => {
    const site = await siteOf(sprayed);
    const line = `--overwrite --tls-certificate ${site.path('a/link.pem')} --tls-key ${site.path('a/link.key')}`;
    const https =
      'http: { listeners: [{ port: 443, tls: &t { certificate: cert.pem, key: key.pem } }] }\n';
    assert.match(await site.init(line, https, 1), /both use port 443/u);
    await site.init(line, `${https}sip: { listeners: [{ transport: wss, port: 8443, tls: *t }] }`);
    assert.deepEqual(
      site.listeners().filter((text) => text.endsWith('443')),
      ['wss 192.0.2.12:8443', 'http 192.0.2.12:443'],
    );
  });

  for (const list of ['5', '[5]', '[{ transport: upd }]', '[{ transport: udp, prot: 1 }]'])
    it(`are rejected as ${list}`, async () => {
      const printed = await new Site().init(sprayed, `sip: { listeners: ${list} }`, 1);
      assert.match(printed, /would be invalid/u);
    });

  for (const [name, settings] of [
    [
      'the complete file of one peer',
      shippedFile('examples/kamailio/peer.yaml').replace(/^rules:.*/mu, ''),
    ],
    ['a trial on loopback', 'sip: { listeners: [{ transport: udp, address: 127.0.0.1 }] }'],
    ['an empty list', 'sip: { listeners: [] }'],
  ] as const)
    it(`do not replace the generated ones with ${name}`, async () => {
      const site = new Site();
      assert.match(await site.init(sprayed, settings), /warning: .*sip\.listeners/u);
      assert.deepEqual(site.listeners(), usualListeners('192.0.2.12'));
    });

  it('stay ignored in a site of an earlier release until they change', async () => {
    const site = await siteOf(sprayed);
    const settings = 'sip: { listeners: [{ transport: udp, trunksOnly: true }] }\n';
    writeFileSync(site.path('authority/settings.yaml'), settings);
    assert.match(await site.init('--overwrite', `${settings}callsMax: 5`), /"appliedSettings"/u);
    assert.ok(!site.config().sip.listeners[0]!.trunksOnly);
    assert.doesNotMatch(await site.init('--overwrite'), /"appliedSettings"/u);
    appendFileSync(site.path('b/peer.yaml'), 'weight: 2\n');
    assert.match(await site.init('--overwrite'), /"appliedSettings"/u);
    await site.init('--overwrite', settings.replace('udp', 'udp, name: carriers'));
    assert.ok(site.config().sip.listeners[0]!.trunksOnly);
  });
});

describe('Restricted listeners in the --settings of sailring init', () => {
  const tls = '{ certificate: cert.pem, key: key.pem }';
  const mutual =
    '{ certificate: cert.pem, key: key.pem, clientCa: ca.pem, clientCertificates: required }';
  const carriers = '{ transport: udp, trunksOnly: true }';
  const stamps = `stamps: { keys: [{ id: k, secret: ${'s'.repeat(32)} }] }`;

  for (const [list, open, line = sprayed] of [
    [carriers, []],
    ['{ transport: tcp, trunksOnly: true }', []],
    ['{ transport: udp, type: internal }', []],
    ["{ transport: udp, type: internal, advertise: '192.0.2.10:5060' }", [], floating],
    [`${carriers}, { transport: udp, port: 5080 }`, ['udp 5080', 'tls 5061', 'wss 443']],
    [`${carriers}, { transport: tcp, trunksOnly: false }`, ['tcp 5060', 'tls 5061', 'wss 443']],
    [`{ transport: tls, trunksOnly: true, tls: ${tls} }`, ['udp 5060', 'tcp 5060', 'wss 443']],
  ] as const)
    it(`leave open [${open.join(', ')}] with ${list}`, async () => {
      const site = await siteOf(line);
      const files = `--tls-certificate ${site.path('a/link.pem')} --tls-key ${site.path('a/link.key')}`;
      await site.init(`--overwrite ${files}`, `sip: { listeners: [${list}] }`);
      const found = site
        .config()
        .sip.listeners.filter((it) => !it.trunksOnly && it.type !== 'internal');
      assert.deepEqual(new Set(found.map((it) => `${it.transport} ${it.port}`)), new Set(open));
    });

  it('keep serving their trunk on the other transport, and say what they close', async () => {
    const site = new Site();
    const settings = 'sip: { listeners: [{ name: carriers, transport: udp, trunksOnly: true }] }';
    assert.match(await site.init(sprayed, settings), /note: .*restrictions.* 5060\/tcp/u);
    assert.equal(site.config().sip.listeners[1]!.name, 'carriers');
  });

  it('leave the usual port to the phones if carriers have another one', async () => {
    const site = new Site();
    const settings = 'sip: { listeners: [{ transport: udp, port: 5080, trunksOnly: true }] }';
    assert.match(await site.init(sprayed, settings), /note: .*5060\/udp, 5060\/tcp .*everybody/u);
    assert.ok(!site.config().sip.listeners[0]!.trunksOnly);
  });

  it('restrict a new site even if their list is ignored', async () => {
    const site = await siteOf(sprayed, `sip: { listeners: [${carriers}] }\n${stamps}`);
    await site.init('c=192.0.2.13');
    assert.deepEqual(
      site.config('c').sip.listeners.map((it) => it.trunksOnly),
      [true, true],
    );
  });

  const access = { allow: ['10.0.0.0/8'] };
  const limited = `access: ${JSON.stringify(access)}`;
  for (const [list, expected] of [
    [`{ port: 80, ${limited} }`, access],
    [`{ port: 80, redirectToHttpsPort: 443 }, { port: 443, tls: ${tls}, ${limited} }`, access],
    [`{ tls: ${mutual} }`, { deny: ['all'] }],
    [`{ port: 80 }, { port: 443, tls: ${tls}, ${limited} }`, undefined],
    [`{ port: 9090, ${limited} }`, undefined],
  ] as const)
    it(`give port 8080 the access ${JSON.stringify(expected)} with ${list}`, async () => {
      const site = await siteOf(sprayed, `http: { listeners: [${list}] }`);
      const { http } = parse(site.read('b/peer.yaml')) as Config;
      assert.deepEqual(http.listeners[0]!.access, expected);
    });
});

describe('Other generated keys in the --settings of sailring init', () => {
  it('add sendFromInternal to the floating addresses, but no address', async () => {
    const floating = 'sip: { floating: { sendFromInternal: false, public: [192.0.2.99] } }';
    const site = await siteOf(`${hosts} --floating 192.0.2.10/24 ${servers}`, floating);
    const expected = { public: ['192.0.2.10'], sendFromInternal: false };
    assert.deepEqual(site.config().sip.floating, expected);
  });

  it('add the keys of an alias to a generated group', async () => {
    const settings =
      'pools: { default: { sip: &same { failover: { attemptsMax: 2 } } } }\nsip: *same';
    const { failover, listeners } = (await siteOf(sprayed, settings)).config().sip;
    assert.deepEqual([failover.attemptsMax, listeners.length], [2, 2]);
  });

  it('rotate the stamp key', async () => {
    const site = await siteOf(sprayed);
    writeFileSync(site.path('b/stamp-2.key'), 'k'.repeat(44));
    const page = readFileSync(new URL('../../docs/operate/security.md', import.meta.url), 'utf8');
    await site.init('--overwrite', /`(stamps: .*?)`/u.exec(page)![1]);
    await site.init('--overwrite');
    assert.deepEqual(
      site.config().stamps.keys.map(({ id }) => id),
      ['k1', 'k2'],
    );
  });
});

describe('sailring init --overwrite', () => {
  const demo = `${hosts} --floating 192.0.2.10 --demo`;

  for (const name of ['a/peer.yaml', 'a/rules.xml', 'a/stamp.key', 'a/keepalived.conf'])
    it(`keeps each edit of ${name} in a private copy`, async () => {
      const site = await siteOf(demo);
      const original = site.read(name);
      const copies = [`${name}.replaced`, `${name}.replaced.2`];
      const edited = (copy: string): Buffer => Buffer.from(`${original}# é ${copy}\n`, 'latin1');
      for (const copy of copies) {
        writeFileSync(site.path(name), edited(copy));
        await site.init('--interface eth0');
        assert.ok((await site.init('--overwrite')).includes(`is in ${site.path(copy)}`));
        assert.equal(site.read(name), original);
      }
      for (const copy of copies) {
        assert.deepEqual(readFileSync(site.path(copy)), edited(copy));
        assert.equal(statSync(site.path(copy)).mode & 0o777, 0o600);
      }
      const [find] = /^find [^|]*/mu.exec(site.read('a/install.sh'))!;
      const installed = execFileSync('sh', ['-c', find], { cwd: site.path('a'), encoding: 'utf8' });
      assert.doesNotMatch(installed, /replaced/u);
    });

  it('copies only edited files after hosts have come and gone', async () => {
    const site = await siteOf(floating, 'callsMax: 1');
    appendFileSync(site.path('a/peer.yaml'), 'weight: 2\n');
    await site.init('c=192.0.2.13 d=192.0.2.14 --rtpengine');
    await site.init('--remove c');
    await site.init('--overwrite', 'callsMax: 2');
    await site.init('--overwrite --floating 192.0.2.9');
    assert.deepEqual(site.copies(), ['a/peer.yaml.replaced']);
  });

  it('copies only edited files in a site without a record', async () => {
    const site = await siteOf(floating, 'callsMax: 1');
    rmSync(site.path('authority/generated.json'));
    appendFileSync(site.path('a/peer.yaml'), 'weight: 2\n');
    await site.init('--overwrite', 'callsMax: 2');
    assert.deepEqual(site.copies(), ['a/peer.yaml.replaced']);
  });

  it('keeps no copy of a secret that has been rotated in the authority folder', async () => {
    const site = await siteOf(floating);
    writeFileSync(site.path('authority/gossip.key'), `${Buffer.alloc(32, 1).toString('base64')}\n`);
    writeFileSync(site.path('authority/admin.token'), `${'1'.repeat(64)}\n`);
    await site.init('c=192.0.2.13');
    assert.doesNotMatch(await site.init('--overwrite'), /warning/u);
    assert.deepEqual(site.copies(), []);
    assert.equal(site.read('a/gossip.key'), site.read('authority/gossip.key'));
  });

  it('gives the hosts the new CA after the authority folder has been lost', async () => {
    const site = await siteOf(floating);
    rmSync(site.path('authority'), { recursive: true });
    await site.init(`${floating} --overwrite`);
    assert.equal(site.read('a/ca.pem'), site.read('authority/ca.pem'));
    await site.init('--renew');
  });

  it('keeps an edited rtpengine.conf until its addresses change', async () => {
    const site = await siteOf(`${floating} --rtpengine`);
    appendFileSync(site.path('a/rtpengine.conf'), 'recording-dir = /var/spool/rtpengine\n');
    await site.init('--overwrite', 'callsMax: 2');
    assert.match(site.read('a/rtpengine.conf'), /recording-dir/u);
    await site.init('--overwrite a=192.0.2.21');
    assert.deepEqual(site.copies(), ['a/rtpengine.conf.replaced']);
  });
});
