import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { parse } from 'yaml';
import { Authority } from '../../src/cli/init/authority.ts';
import type { SetUp } from '../../src/cli/init/set-up.ts';
import { withSeeds } from '../../src/cli/init/yaml-edits.ts';
import { asteriskPeerYaml } from '../support/asterisk-peer.ts';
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
    );
    const [own, wanted] = [output.read('peer-2/peer.yaml'), asteriskPeerYaml(12)].map((text) => ({
      ...(parse(text) as object),
      link: '',
      admin: '',
      dataDir: '',
    }));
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
      'sip:\n  publicAddress: 192.0.2.9:5060\n',
      true,
      /^\S+\.yaml:2:18: warning: .* ignored: sip\.publicAddress;.*\n$/u,
    ],
    ['sip:\n  sourceHeader:\u00a0X-A\n', true, /:2:16: warning: .*U\+00A0.*\n.* ignored: sip;/u],
    [
      'trunks: [{ name: a, sources: [192.0.2.0/2] }]\n',
      true,
      /^\S+:1:31: warning: .*has bits.*\n$/u,
    ],
    ['sip:\n\tsourceHeader: X-A\n', false, /--settings is not valid YAML in line 2: .*tab/u],
    ['sip:\n\u00a0 sourceHeader: X-A\n', false, /line 2: .*U\+00A0[^]*unknown key/u],
    ['processes:\u00a02\n', false, /line 1: .*U\+00A0/u],
    ['```yaml\nprocesses: 2\n```\n', false, /line 1: .*Markdown code fence/u],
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

async function withSettings(
  settings: string,
  line: string,
  err?: RegExp,
): Promise<[Output, string]> {
  const output = new Output();
  writeFileSync(`${output.folder}.yaml`, settings);
  return [output, await output.init(`${line} --settings ${output.folder}.yaml`, err)];
}

describe('The configuration that sailring init generates', () => {
  const keysOf = (output: Output, host: string): string =>
    JSON.stringify(parse(output.read(`${host}/peer.yaml`)));
  const safeByDefault = /ban|failFast|pauseMs|sendFromInternal|keyType/u;

  it('has no key for what is safe by default, although the stored site has chosen some', async () => {
    const output = await generated(`${hosts} ${floating}`);
    assert.doesNotMatch(keysOf(output, 'peer-1'), safeByDefault);
    const saved = JSON.parse(output.read('authority/cluster.json')) as SetUp;
    const choices = {
      hasBans: true,
      sendsFromInternal: true,
      hasShortWaits: true,
      prefersRsa: true,
    };
    writeFileSync(output.path('authority/cluster.json'), JSON.stringify({ ...saved, ...choices }));
    await output.init('peer-4=192.0.2.14');
    assert.doesNotMatch(keysOf(output, 'peer-4'), safeByDefault);
  });
});

describe('A site of a release that kept no record of its files', () => {
  it('gets a new host in files whose comments the release worded differently, and keeps an added comment', async () => {
    const output = await generated(
      `${hosts} --sip-server 5062 --public 192.0.2.1 --front-end haproxy`,
    );
    rmSync(output.path('authority/generated.json'));
    const edit = (name: string, from: RegExp, to: string): string => {
      const text = output.read(name).replace(from, to);
      assert.notEqual(text, output.read(name));
      writeFileSync(output.path(name), text);
      return text;
    };
    edit('haproxy.cfg', /deploy\/README/u, 'docs/front-ends');
    edit('prometheus.yml', /^ *# List every worker.*\n/mu, '');
    const unit = edit('peer-1/sailring.service', /^/u, '# Ask Anna before a restart.\n');
    await output.init('peer-4=192.0.2.14');
    for (const name of ['haproxy.cfg', 'prometheus.yml'])
      assert.match(output.read(name), /192\.0\.2\.14/u);
    assert.equal(output.read('peer-1/sailring.service'), unit);
  });
});

describe('The files that depend on the configuration', () => {
  const settings = `processes: 2
drainTimeoutMs: 1h
admin: { listen: { port: 9000 } }
gossip: { listen: { port: 9001 } }
link: { listen: { port: 9002 } }
sip: { internal: { port: 9003 } }
log: { calls: /srv/cdr/calls.log, access: /var/log/sailring/access.log }
`;

  it('follow --settings, also for a host that is added or removed', async () => {
    const [output, printed] = await withSettings(
      settings,
      `${hosts} ${floating} --front-end nginx`,
    );
    assert.match(
      printed,
      /other hosts: 9001\/udp 9001\/tcp 9002\/tcp 9101\/udp.*\n {2}\/srv\/cdr\n.*192\.0\.2\.20:9003.*http:\/\/192\.0\.2\.11:9000\//su,
    );
    await output.init('peer-4=192.0.2.14');
    await output.init('--remove peer-2');
    for (const [name, expected] of [
      ['peer-1/keepalived.conf', /http:\/\/192\.0\.2\.11:9000\/readyz/u],
      [
        'peer-4/peer.yaml',
        /seeds: \[ ?'192\.0\.2\.11:9001', '192\.0\.2\.13:9001', '192\.0\.2\.14:9001' ?\]/u,
      ],
      [
        'peer-1/peer.yaml',
        /seeds: \[ ?'192\.0\.2\.11:9001', '192\.0\.2\.13:9001', '192\.0\.2\.14:9001' ?\]/u,
      ],
      ['peer-4/peer.yaml', /advertise: '192\.0\.2\.14:9003'/u],
      [
        'peer-4/sailring.service',
        /^TimeoutStopSec=3630$.*^ReadWritePaths=-\/srv\/cdr\nProtectHome/msu,
      ],
      ['front-end-health.sh', /^admin_port=9000$/mu],
      ['prometheus.yml', /'192\.0\.2\.14:9000', '192\.0\.2\.14:9100'/u],
    ] as const)
      assert.match(output.read(name), expected);
    assert.equal((await run(['check', '-c', output.path('peer-4/peer.yaml')])).err, '');
  });

  it('advertise the configured ports of a host with a DNS name, and no address of another host', async () => {
    const [output] = await withSettings(
      settings.replace('port: 9003', "port: 9003, advertise: 'a.example.com:9003'"),
      'a=a.example.com b=192.0.2.12 --public sip.example.com --sip-server self:5062',
      /ignored: sip\.internal\.advertise/u,
    );
    assert.match(
      output.read('a/peer.yaml'),
      /advertise: 'a\.example\.com:9001'.*advertise: 'a\.example\.com:9002'/su,
    );
    assert.doesNotMatch(output.read('b/peer.yaml'), /advertise/u);
  });

  for (const [frontEnd, name, expected] of [
    [
      'haproxy',
      'haproxy.cfg',
      /check port 7948.*bind :8080\n.*peer-1\.2 192\.0\.2\.11:8180 tcp-ut 5s port 8048 send-proxy-v2/su,
    ],
    [
      'nginx',
      'nginx.conf',
      /^(?!.*listen 8080;).*listen 8080 so_keepalive=on;\n[^}]*proxy_protocol on/su,
    ],
  ] as const)
    it(`give ${name} the edited listeners`, async () => {
      const output = await generated(`peer-1=192.0.2.11 ${behind} ${frontEnd}`);
      const edited = output
        .read('peer-1/peer.yaml')
        .replace(/(listeners: \[.*) \}\]/u, '$1, proxyProtocol: [198.51.100.10] }]');
      writeFileSync(output.path('peer-1/peer.yaml'), `${edited}processes: 2\nprocessPorts: own\n`);
      await output.init('peer-1=192.0.2.11');
      assert.match(output.read(name), expected);
    });

  it('listen on the public port of a floating address', async () => {
    const output = await generated(`${hosts} ${floating} --public 192.0.2.10:5080`);
    assert.match(output.read('peer-1/peer.yaml'), /udp, address: 0\.0\.0\.0, port: 5080/u);
  });

  it('give Prometheus the read-only token of --settings', async () => {
    const token = 'r'.repeat(32);
    const [output] = await withSettings(
      `admin: { token: ${'a'.repeat(32)}, readToken: ${token} }`,
      'a=192.0.2.11 --http-server 80',
    );
    assert.equal(output.read('sailring-token'), `${token}\n`);
  });

  for (const [text, error] of [
    [
      'log: { access: /home/ann/access.log }',
      /log\.access in \/home\/ann, which the systemd unit cannot write to/u,
    ],
    ['log: { calls: peer.yaml }', /writes log\.calls to peer\.yaml, which is one of the host's/u],
    ['log: { calls: link.key }', /writes log\.calls to link\.key, which is one of the host's/u],
    ['sip: { connections: { serverCa: /home/ann/ca.pem } }', /the systemd unit hides/u],
    ['admin: { listen: { port: 0 } }', /set a fixed port/u],
    ['gossip: { allow: [192.0.2.11, 192.0.2.12] }', /does not accept gossip from 192\.0\.2\.13/u],
    ['processes: 2\nadmin: { listen: { port: 8046 } }', /both use port 8046/u],
  ] as const)
    it(`are not written with ${JSON.stringify(text)}`, async () => {
      const [output] = await withSettings(text, `${hosts} ${floating}`, error);
      assert.deepEqual(readdirSync(output.folder), []);
    });

  it('keep relative log paths, and link them to the log folder of the unit', async () => {
    const log = { calls: 'calls.log', access: 'web logs/access.log' };
    const [output, printed] = await withSettings(JSON.stringify({ log }), `${hosts} ${floating}`);
    assert.deepEqual((parse(output.read('peer-1/peer.yaml')) as { log: unknown }).log, log);
    assert.doesNotMatch(printed, /warning/u);
    assert.doesNotMatch(output.read('peer-1/sailring.service'), /ReadWritePaths/u);
    assert.deepEqual(output.read('peer-1/install.sh').match(/^link_log .*/gmu), [
      "link_log '/etc/sailring/web logs/access.log' '/var/log/sailring/web logs-access.log'",
      'link_log /etc/sailring/calls.log /var/log/sailring/calls.log',
    ]);
    assert.equal((await run(['check', '-c', output.path('peer-1/peer.yaml')])).err, '');
  });

  it('link a relative log of an edited peer.yaml, but never in place of another file', async () => {
    const output = await generated(`${hosts} ${floating}`);
    const file = output.path('peer-1/peer.yaml');
    appendFileSync(file, 'log: { calls: calls.log, access: stamp.key }\n');
    assert.match((await run(['check', '-c', file])).err, /install\.sh does not link calls\.log/u);
    assert.match(await output.init('peer-1=192.0.2.11'), /writes log\.access to stamp\.key/u);
    assert.deepEqual(output.read('peer-1/install.sh').match(/^link_log \S+/gmu), [
      'link_log /etc/sailring/calls.log',
    ]);
  });

  for (const text of [
    'dataDir: state',
    'rules: { file: rules/main.xml, prefixes: prefixes.csv }',
    'sip: { connections: { serverCa: tls/ca.pem } }',
    'hep: { address: 192.0.2.9:9060, password: { file: hep.secret } }',
  ])
    it(`are written with the relative paths of ${JSON.stringify(text)}`, async () => {
      const [output] = await withSettings(text, `${hosts} ${floating}`, /^(?!.*error)/su);
      assert.ok(existsSync(output.path('peer-1/peer.yaml')));
    });

  it('follow an edited peer.yaml after the run that sailring check asks for', async () => {
    const output = await generated(`${hosts} ${floating}`);
    const file = output.path('peer-1/peer.yaml');
    const edited = output
      .read('peer-1/peer.yaml')
      .replace(/(admin:.*\n.*) \}/u, '$1, port: 9000 }');
    writeFileSync(file, `${edited}processes: 2\ndrainTimeoutMs: 1h\n`);
    // Like a certificate of release 0.3.0, this one lacks the name of the second worker process.
    const authority = new Authority(
      output.read('authority/ca.key'),
      output.read('authority/ca.pem'),
      Date.now(),
    );
    const issued = authority.issue('peer-1', output.read('peer-1/link.key'), [
      { name: 'peer-1.2', address: '' },
    ]);
    assert.match(
      (await run(['check', '-c', file])).err,
      /keepalived\.conf checks port 7948.*kills the peer.*admin port 9100/su,
    );
    writeFileSync(output.path('peer-1/link.pem'), issued);
    assert.match(
      (await run(['check', '-c', file])).err,
      /not for this peer, peer-1\.2.*sailring init --renew/u,
    );
    assert.equal((await run(['init', '-o', output.folder])).exitCode, 0);
    assert.deepEqual(await run(['check', '-c', file]), {
      exitCode: 0,
      out: `${file}: ok\n`,
      err: '',
    });
    assert.match(
      await output.init('peer-4=192.0.2.14'),
      /keys that peer-4 did not get: admin\.listen\.port, processes, drainTimeoutMs/u,
    );
    assert.match(output.read('peer-1/keepalived.conf'), /:9000\/readyz.*192\.0\.2\.14/su);
  });
});

describe('sailring init --rtpengine', () => {
  const mediaOf = (output: Output, host: string): unknown =>
    (parse(output.read(`${host}/peer.yaml`)) as { media?: unknown }).media;
  const engine = (n: number): object => ({ name: `peer-${n}`, address: `192.0.2.1${n}:2223` });
  const interfaces = { outside: 'public', inside: 'private' };

  it('writes the settings of examples/rtpengine, and prints their ports', async () => {
    const output = new Output();
    const printed = await output.init(
      `--rtpengine-public rtp-1=203.0.113.41 rtp-1=192.0.2.41 rtp-2=192.0.2.42 ${floating}`,
    );
    const conf = withoutComments(output.read('rtp-1/rtpengine.conf'));
    assert.equal(conf, withoutComments(shippedFile('examples/rtpengine/rtpengine.conf')));
    const example = parse(shippedFile('examples/rtpengine/peer.yaml')) as { media: object };
    assert.deepEqual(mediaOf(output, 'rtp-2'), example.media);
    const range = conf.match(/(?<=port-m.. = )\d+/gu)!.join('-');
    assert.match(printed, new RegExp(`rtpengine-daemon.*2223/udp only.*${range}/udp`, 'su'));
    assert.match(printed, /warning: .*--rtpengine-public rtp-2=ADDRESS/u);
  });

  it('extends an existing site, follows its hosts, and keeps edits', async () => {
    const output = await generated(`${hosts} ${floating}`);
    assert.doesNotMatch(
      output.read('peer-1/install.sh') + output.read('peer-1/peer.yaml'),
      /rtpengine/u,
    );
    await output.init('--rtpengine');
    assert.match(output.read('peer-1/install.sh'), /systemctl start rtpengine-daemon/u);
    assert.doesNotMatch(await output.init('peer-4=192.0.2.14'), /warning/u);
    for (const host of ['peer-1', 'peer-4'])
      assert.deepEqual(mediaOf(output, host), { engines: [1, 2, 3, 4].map(engine), interfaces });
    assert.doesNotMatch(await output.init('--rtpengine'), /written|updated/u);

    const edited = output.read('peer-1/peer.yaml').replace('name: peer-3,', '$& weight: 0,');
    writeFileSync(output.path('peer-1/peer.yaml'), edited);
    assert.match(await output.init('--remove peer-2'), /peer-2: deleted\n.*engine drain peer-2/su);
    const engines = [engine(1), { ...engine(3), weight: 0 }, engine(4)];
    assert.deepEqual(mediaOf(output, 'peer-1'), { engines, interfaces });
    assert.equal((await run(['check', '-c', output.path('peer-1/peer.yaml')])).exitCode, 0);

    await output.init('--rtpengine-nat peer-1=203.0.113.11');
    await output.init('peer-1=192.0.2.11 --overwrite');
    assert.match(output.read('peer-1/rtpengine.conf'), /public\/192\.0\.2\.11!203\.0\.113\.11;/u);
  });

  const site = `a=192.0.2.11 b=192.0.2.12 ${floating} --rtpengine-nat`;
  for (const [line, error] of [
    ['a=192.0.2.11 --http-server 80', /add --sip-server/u],
    ['a=a.example --public sip.example --demo', /cannot use a\.example/u],
    [`${site} a=0.0.0.0`, /cannot use 0\.0\.0\.0/u],
    [`${site} c=203.0.113.1`, /unknown host "c"/u],
    [`${site} a=192.0.2.10`, /is a floating address/u],
    [`${site} a=203.0.113.1 --rtpengine-nat b=203.0.113.1`, /belongs to another host/u],
    [`${site} a=203.0.113.1 --rtpengine-public a=203.0.113.2`, /two media addresses/u],
  ] as const)
    it(`rejects ${line}`, async () => {
      const output = new Output();
      await output.init(`${line} --rtpengine`, error);
      assert.deepEqual(readdirSync(output.folder), []);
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
    assert.match(
      printed,
      /"Remove a host" in docs\/operate\/runbook\.md.*drain.*instance forget peer-2.*certificate of peer-2.*stay valid/su,
    );
    assert.match(shippedFile('docs/operate/runbook.md'), /^## Remove a host$/mu);
    await output.init('--renew');
  });

  it("removes a host from the seeds, keepalived's peers and Asterisk's ACL that deploy.sh installs", async () => {
    const output = await generated(`${hosts} ${floating}`);
    await output.init('--remove peer-2');
    const work = new Output();
    symlinkSync(output.folder, work.path('sailring-cluster'));
    // This stand-in for ssh unpacks the files of each host into a folder, and runs no command.
    const ssh = '#!/bin/sh\ncase $2 in *tar*) mkdir "$1" && tar -C "$1" -xf - ;; esac\n';
    writeFileSync(work.path('ssh'), ssh, { mode: 0o755 });
    const env = { PATH: `${work.folder}:${process.env['PATH']}` };
    const deploy = (site: string): unknown =>
      execFileSync('sh', [join(site, 'deploy.sh')], { cwd: work.folder, env, stdio: 'pipe' });
    const example = join(root, 'examples/asterisk');
    assert.throws(() => deploy(example), /replace each .*pjsip-users\.conf/u);
    cpSync(example, work.path('site'), { recursive: true });
    for (const name of ['pjsip.conf', 'pjsip-users.conf']) {
      const file = work.path(`site/asterisk/${name}`);
      writeFileSync(file, readFileSync(file, 'utf8').replaceAll('secret-of-', 'own-'));
    }
    deploy(work.path('site'));
    assert.ok(!existsSync(work.path('root@192.0.2.12')));
    for (const [own, other] of [
      ['192.0.2.11', '192.0.2.13'],
      ['192.0.2.13', '192.0.2.11'],
    ]) {
      const read = (name: string): string => work.read(`root@${own}/${name}`);
      const { gossip } = parse(read('peer/peer.yaml')) as { gossip: { seeds: string[] } };
      assert.deepEqual(gossip.seeds, ['192.0.2.11:7946', '192.0.2.13:7946']);
      assert.equal(
        /unicast_peer \{([^}]*)/u.exec(withoutComments(read('peer/keepalived.conf')))?.[1]?.trim(),
        other,
      );
      assert.match(read('asterisk/pjsip.conf'), /^permit = 192\.0\.2\.11,192\.0\.2\.13 /mu);
      assert.doesNotMatch(read('asterisk/pjsip.conf'), /^permit.*192\.0\.2\.12/mu);
    }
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

  it('replaces a seed in a list in block style', () => {
    for (const indent of ['  ', '    ']) {
      const text = `gossip:\n  seeds:\n${indent}- a:1\n${indent}- b:1\n  keys: []\n`;
      assert.deepEqual(parse(withSeeds(text, ['b:1', 'c:1'], ['a'])), {
        gossip: { seeds: ['b:1', 'c:1'], keys: [] },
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
    assert.deepEqual(
      readdirSync(output.path('peer-1')).sort(),
      [...own, 'peer.yaml.replaced'].sort(),
    );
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
    assert.equal(
      output.read('peer-1/peer.yaml'),
      released.replace(":7946']", ":7946', '192.0.2.12:7946']"),
    );
    assert.match(
      printed,
      /peer-1\/peer\.yaml has its admin server on loopback.*\n.*has a dataDir/u,
    );
    assert.doesNotMatch(await output.init('--overwrite'), /peer\.yaml has/u);
    assert.equal(output.read('peer-1/admin.token'), output.read('peer-2/admin.token'));
  });
});
