import assert from 'node:assert/strict';
import {
  appendFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { parse } from 'yaml';
import type { SetUp } from '../../src/cli/init/set-up.ts';
import { withoutSeeds } from '../../src/cli/init/yaml-edits.ts';
import { forHost, shippedFile } from '../support/namespace-site.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-init-site-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const root = join(import.meta.dirname, '../..');
const hosts = 'peer-1=192.0.2.11 peer-2=192.0.2.12 peer-3=192.0.2.13';
const floating = '--floating 192.0.2.10 --floating-internal 192.0.2.20 --sip-server self:5062';
const behind = '--public 198.51.100.10 --sip-server 5062 --http-server 8081 --front-end';

class Output {
  readonly folder = mkdtempSync(join(folder, 'site-'));

  async init(line: string, expectedErr = /^$/u): Promise<string> {
    const { out, err } = await run(['init', '-o', this.folder, ...line.split(' ')]);
    assert.match(err, expectedErr);
    return out;
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }
}

async function generated(line: string): Promise<Output> {
  const output = new Output();
  await output.init(line);
  return output;
}

/** Returns options that use the link certificate of another site as the certificate for clients. */
async function tlsOptions(): Promise<string> {
  const other = await generated('a=192.0.2.1 --http-server 80');
  return `--tls-certificate ${other.path('a/link.pem')} --tls-key ${other.path('a/link.key')}`;
}

const adminOf = (output: Output, host: string): unknown =>
  (parse(output.read(`${host}/peer.yaml`)) as { admin?: unknown }).admin;

const withoutComments = (text: string): string => text.replaceAll(/ *#.*/gu, '');

describe('The files that sailring init generates for the reference site', () => {
  for (const [frontEnd, name] of [
    ['haproxy', 'haproxy.cfg'],
    ['nftables', 'nftables.conf'],
    ['nftables', 'front-end-health.service'],
    ['nginx', 'nginx.conf'],
  ] as const)
    it(`equal deploy/${name}`, async () => {
      const output = await generated(`${hosts} ${behind} ${frontEnd}`);
      const shipped = shippedFile(`deploy/${name}`).replaceAll(
        /(?<=server )peer-(\d):/gu,
        '192.0.2.1$1:',
      );
      assert.equal(output.read(name), shipped);
    });

  it('equal deploy/keepalived, with the admin server on the address of the host', async () => {
    const output = await generated(`${hosts} ${floating}`);
    for (const host of [11, 12, 13]) {
      const shipped = (name: string): string =>
        forHost(shippedFile(`deploy/keepalived/${name}`), host);
      assert.equal(
        withoutComments(output.read(`peer-${host - 10}/keepalived.conf`)),
        withoutComments(shipped('keepalived.conf')).replaceAll('127.0.0.1', `192.0.2.${host}`),
      );
      const [own, wanted] = [output.read(`peer-${host - 10}/peer.yaml`), shipped('peer.yaml')].map(
        (text) => parse(text) as Record<string, unknown>,
      );
      for (const key of ['name', 'gossip', 'sip', 'application'])
        assert.deepEqual(own![key], wanted![key], key);
    }
  });

  it('have the configuration of examples/asterisk, with TLS on the links', async () => {
    const example = `--rules ${root}/examples/asterisk/rules.xml --settings ${root}/examples/asterisk/peer.yaml`;
    const output = new Output();
    await output.init(
      `${hosts} ${floating} --public sip.example.com ${example} ${await tlsOptions()}`,
      /^[^\n]*: warning: [^\n]* ignored: name, dataDir, gossip\.listen\.address, link\.listen\.address, link\.insecure, sip\.internal\.advertise, application\.sip\.host;[^\n]*\n$/u,
    );
    const [own, wanted] = [
      output.read('peer-2/peer.yaml'),
      forHost(shippedFile('examples/asterisk/peer.yaml'), 12),
    ].map((text) => ({ ...(parse(text) as object), link: '', admin: '', dataDir: '' }));
    assert.deepEqual(own, wanted);
    assert.doesNotMatch(output.read('peer-2/peer.yaml'), /insecure/u);
    assert.equal((await run(['check', '-c', output.path('peer-2/peer.yaml')])).exitCode, 0);
    for (const name of [
      'peer-2/key.pem',
      'peer-2/admin.token',
      'authority/key.pem',
      'sailring-token',
    ])
      assert.equal(statSync(output.path(name)).mode & 0o777, 0o600, name);
  });
});

describe('sailring init --settings', () => {
  for (const [settings, isWritten, expected] of [
    ['sip:\n  sourceHeader: X-A\n  publicAddress: 192.0.2.10:5060\nadmin:\n', true, /^$/u],
    [
      'sip:\n  listeners: [{ transport: udp, trunksOnly: true }]\n',
      true,
      /^\S+\.yaml:2:14: warning: .* ignored: sip\.listeners;.*\n$/u,
    ],
    ['sip:\n  sourceHeader:\u00a0X-A\n', true, /:2:16: warning: .*U\+00A0.*\n.* ignored: sip;/u],
    [
      'trunks: [{ name: a, sources: [192.0.2.0/2] }]\n',
      true,
      /^\S+:1:31: warning: .*has bits.*\n$/u,
    ],
    ['sip:\n\tsourceHeader: X-A\n', false, /--settings is not valid YAML in line 2: .*tab/u],
    ['sip:\n\u00a0 sourceHeader: X-A\n', false, /U\+00A0[^]*unknown key/u],
  ] as const)
    it(`reports ${expected.source}`, async () => {
      const output = new Output();
      const file = `${output.folder}.yaml`;
      writeFileSync(file, settings);
      const line = `${hosts} --public 192.0.2.10 --sip-server 5062 --settings ${file}`;
      await output.init(line, expected);
      assert.equal(existsSync(output.path('peer-1/peer.yaml')), isWritten);
    });
});

describe('sailring init on an existing site', () => {
  for (const [frontEnd, name, added] of [
    ['haproxy', 'haproxy.cfg', /server peer-4 192\.0\.2\.14:443/u],
    ['nginx', 'nginx.conf', /server 192\.0\.2\.14:5061/u],
    ['nftables', 'nftables.conf', /mod 4 map .* 3 : 192\.0\.2\.14.*\{ 443, 5060/su],
  ] as const)
    it(`adds a host to ${name}, also for TLS and WSS`, async () => {
      const output = await generated(`${hosts} ${behind} ${frontEnd} ${await tlsOptions()}`);
      await output.init('peer-4=192.0.2.14');
      assert.match(output.read(name), added);
      assert.equal(output.read('peer-4/key.pem'), output.read('peer-1/key.pem'));
    });

  it('adds a host to keepalived and Prometheus, and keeps an edited file', async () => {
    const output = await generated(`${hosts} ${floating} --interface ens3`);
    appendFileSync(output.path('peer-2/keepalived.conf'), '# mine\n');
    const printed = await output.init('peer-4=192.0.2.14');
    for (const name of [
      'peer-1/keepalived.conf',
      'peer-2/keepalived.conf.generated',
      'prometheus.yml',
    ])
      assert.match(output.read(name), /192\.0\.2\.14/u, name);
    assert.match(output.read('peer-2/keepalived.conf'), /# mine/u);
    assert.match(output.read('peer-4/keepalived.conf'), /interface ens3\n.*priority 3\n/su);
    assert.match(
      printed,
      /warning: \S+peer-2\/keepalived\.conf was edited.*sudo sh peer-1\/install\.sh/su,
    );
  });

  it('removes a host from all files, keeps edits, and says what stays valid', async () => {
    const output = await generated(`${hosts} ${floating} --front-end haproxy`);
    appendFileSync(output.path('peer-1/peer.yaml'), 'weight:   2 # mine\n');
    const before = output.read('peer-1/peer.yaml');
    const printed = await output.init('--remove peer-2');
    assert.equal(output.read('peer-1/peer.yaml'), before.replace("'192.0.2.12:7946', ", ''));
    for (const name of [
      'peer-3/peer.yaml',
      'peer-3/keepalived.conf',
      'haproxy.cfg',
      'prometheus.yml',
      'authority/cluster.json',
    ])
      assert.doesNotMatch(output.read(name), /192\.0\.2\.12/u, name);
    assert.ok(!existsSync(output.path('peer-2')));
    assert.match(printed, /instance forget peer-2.*certificate of peer-2.*stay valid/su);
    await output.init('--renew');
  });

  it('gives a new host the admin server that the site began with', async () => {
    const [single, several] = [
      await generated('peer-1=192.0.2.11 --http-server 80'),
      await generated(`${hosts} --http-server 80`),
    ];
    for (const output of [single, several]) await output.init('peer-4=192.0.2.14');
    assert.equal(adminOf(single, 'peer-4'), undefined);
    assert.deepEqual(adminOf(several, 'peer-4'), {
      listen: { address: '192.0.2.14' },
      token: { file: 'admin.token' },
      readToken: { file: 'read.token' },
    });
  });

  it('removes a seed from a list in block style', () => {
    for (const indent of ['  ', '    ']) {
      const text = `gossip:\n  seeds:\n${indent}- a:1\n${indent}- b:1\n  keys: []\n`;
      assert.deepEqual(parse(withoutSeeds(text, ['a:1'])), {
        gossip: { seeds: ['b:1'], keys: [] },
      });
    }
  });

  it('passes new rules on to all hosts', async () => {
    const output = await generated(`${hosts} ${floating} --rules ${root}/dcr-examples/callee.xml`);
    await output.init(`--rules ${root}/dcr-examples/conference.xml`);
    assert.equal(output.read('peer-3/rules.xml'), shippedFile('dcr-examples/conference.xml'));
  });

  for (const [line, error] of [
    ['--remove peer3', /unknown host "peer3"; the hosts are peer-1, peer-2, peer-3/u],
    ['--remove peer-1 peer-2 peer-3', /cannot remove the last host/u],
    ['--floating 192.0.2.10', /add --overwrite/u],
    ['--overwrite --floating 192.0.2.10:5060', /is not an IP address/u],
    ['--overwrite --floating 192.0.2.11', /192\.0\.2\.11 is used twice/u],
    ['--overwrite --floating 2001:db8::10', /of one family/u],
    ['--overwrite --floating-internal 192.0.2.20', /pass --sip-server self:5062/u],
    ['--interface a{b', /not the name of a network interface/u],
    ['--overwrite --front-end nftables --public sip.example.com', /public IPv4 address/u],
    [`--rules ${root}/dcr-examples/conference.xml`, /--rules changes .* add --overwrite/u],
    [`--tls-key ${root}/LICENSE`, /together/u],
    [`--tls-key ${root}/LICENSE --tls-certificate ${root}/LICENSE`, /is not the private key/u],
    [`--overwrite --settings ${root}/package.json`, /would be invalid: unknown key/u],
  ] as const)
    it(`rejects ${line.replaceAll(root, '.')}`, async () => {
      const output = await generated(`${hosts} ${behind} haproxy`);
      const before = output.read('authority/cluster.json');
      assert.match((await run(['init', '-o', output.folder, ...line.split(' ')])).err, error);
      assert.equal(output.read('authority/cluster.json'), before);
    });
});

/** Returns a site with one host and only the files that 0.2.0 wrote. */
async function siteOfSecondRelease(options = '--sip-server 5062'): Promise<Output> {
  const output = await generated(`peer-1=192.0.2.11 --public sip.example.com ${options}`);
  for (const name of [
    'authority/admin.token',
    'authority/read.token',
    'peer-1/install.sh',
    'peer-1/sailring.service',
    'prometheus.yml',
    'alerts.yaml',
    'sailring-token',
  ])
    rmSync(output.path(name));
  const { publicAddress, servers, hosts } = JSON.parse(
    output.read('authority/cluster.json'),
  ) as SetUp;
  writeFileSync(
    output.path('authority/cluster.json'),
    JSON.stringify({ publicAddress, servers, hosts }),
  );
  const released = output.read('peer-1/peer.yaml').replace(/^dataDir: .*/mu, 'dataDir: data');
  writeFileSync(output.path('peer-1/peer.yaml'), released);
  return output;
}

describe('sailring init on a site of release 0.2.0', () => {
  for (const lines of [
    ['peer-2=192.0.2.12'],
    ['--renew', 'peer-2=192.0.2.12', 'peer-3=192.0.2.13', '--remove peer-3'],
    ['peer-2=192.0.2.12', 'peer-1=192.0.2.21 --overwrite'],
  ])
    it(`keeps the admin servers on loopback, without tokens: ${lines.join('; ')}`, async () => {
      const output = await siteOfSecondRelease();
      for (const line of lines)
        assert.doesNotMatch(await output.init(line), /password|has its admin/u);
      for (const host of ['peer-1', 'peer-2']) {
        assert.equal(adminOf(output, host), undefined);
        assert.ok(!existsSync(output.path(`${host}/admin.token`)));
      }
      assert.equal(output.read('peer-2/gossip.key'), output.read('peer-1/gossip.key'));
    });

  it('opens the admin servers in the way that its warning describes', async () => {
    const output = await siteOfSecondRelease();
    assert.match(await output.init('peer-2=192.0.2.12'), /warning: .*"isAdminOpen": true/u);
    assert.match(output.read('prometheus.yml'), /targets: \['127\.0\.0\.1:7948'\]/u);
    const saved = JSON.parse(output.read('authority/cluster.json')) as SetUp;
    // Release 0.2.0 rejects a description with any other member.
    assert.deepEqual(Object.keys(saved), ['publicAddress', 'servers', 'hosts']);
    writeFileSync(
      output.path('authority/cluster.json'),
      JSON.stringify({ ...saved, isAdminOpen: true }),
    );
    await output.init('--overwrite');
    assert.match(output.read('peer-1/peer.yaml'), /token: \{ file: admin\.token/u);
    assert.match(output.read('prometheus.yml'), /'192\.0\.2\.11:7948', '192\.0\.2\.12:7948'/u);
  });

  it('gives a new host of the demo the same rule file as the others', async () => {
    const output = await siteOfSecondRelease('--demo');
    appendFileSync(output.path('peer-1/rules.xml'), '<!-- The comment of another release. -->\n');
    await output.init('peer-2=192.0.2.12');
    assert.equal(output.read('peer-2/rules.xml'), output.read('peer-1/rules.xml'));
    await output.init('--overwrite');
    assert.equal(output.read('peer-1/rules.xml'), shippedFile('dcr-examples/conference.xml'));
  });

  it('neither overwrites nor deletes the files that the operator has added', async () => {
    const output = await siteOfSecondRelease();
    const own = ['cert.pem', 'install.sh', 'keepalived.conf', 'key.pem', 'rules.xml'];
    const paths = [...own.map((name) => `peer-1/${name}`), 'prometheus.yml'];
    for (const path of paths) writeFileSync(output.path(path), 'mine');
    await output.init('peer-2=192.0.2.12 --overwrite');
    await output.init('--remove peer-1');
    assert.deepEqual(readdirSync(output.path('peer-1')).sort(), own);
    for (const path of paths) assert.equal(output.read(path), 'mine', path);
  });

  it("saves the operator's own unit when it no longer knows that the site is of 0.2.0", async () => {
    const output = await siteOfSecondRelease();
    writeFileSync(output.path('peer-1/sailring.service'), 'mine');
    await output.init('--front-end haproxy --overwrite');
    assert.match(
      await output.init('--overwrite'),
      /its content is in .*sailring\.service\.replaced/u,
    );
    assert.equal(output.read('peer-1/sailring.service.replaced'), 'mine');
  });

  it('opens the admin servers for a front end, and says how a kept file must change', async () => {
    const output = await siteOfSecondRelease();
    const released = output.read('peer-1/peer.yaml');
    const printed = await output.init('peer-2=192.0.2.12 --front-end haproxy');
    assert.equal(output.read('peer-1/peer.yaml'), released);
    assert.match(
      printed,
      /peer-1\/peer\.yaml has its admin server on loopback.*\n.*has a dataDir/u,
    );
    assert.doesNotMatch(await output.init('--overwrite'), /warning/u);
    assert.equal(output.read('peer-1/admin.token'), output.read('peer-2/admin.token'));
  });
});
