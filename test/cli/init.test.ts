import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import {
  existsSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import type { TLSSocket } from 'node:tls';
import { connect, createServer } from 'node:tls';
import { init } from '../../src/cli/init/init.ts';
import { linkCertificateError } from '../../src/host/config/certificate-pair.ts';
import { ManualPage } from '../support/manual-page.ts';
import { requireTool } from '../support/tools.ts';
import { run } from './recorded-output.ts';

const folder = mkdtempSync(join(tmpdir(), 'sailring-init-'));
after(() => {
  rmSync(folder, { recursive: true });
});

const hosts = ['peer-1=192.0.2.11', 'peer-2=2001:db8::12', 'peer-3=peer-3.example.com'];
const servers = ['--public', 'sip.example.com', '--sip-server', '5080', '--http-server', '8081'];
const day = 86_400_000;

let made = 0;

/** Another output folder for each test. */
function fresh(): string {
  made += 1;
  return join(folder, String(made));
}

async function setUp(output: string, ...args: readonly string[]): Promise<string> {
  const { exitCode, out, err } = await run(['init', '--output', output, ...args]);
  assert.deepEqual([exitCode, err], [0, '']);
  return out;
}

/** Every file below a folder with its content. */
function contents(output: string): Map<string, string> {
  const files = readdirSync(output, { recursive: true, withFileTypes: true });
  return new Map(
    files
      .filter((file) => file.isFile())
      .map((file) => join(file.parentPath, file.name))
      .map((path) => [path.slice(output.length + 1), readFileSync(path, 'utf8')]),
  );
}

/** One connection with mutual TLS; resolves to the first name that each side showed. */
async function greet(output: string, from: string, to: string): Promise<(string | undefined)[]> {
  const identity = (name: string): Record<'cert' | 'key' | 'ca', Buffer> => {
    const read = (file: string): Buffer => readFileSync(join(output, name, file));
    return { cert: read('link.pem'), key: read('link.key'), ca: read('ca.pem') };
  };
  const server = createServer({ ...identity(to), requestCert: true, rejectUnauthorized: true });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const accepted = once(server, 'secureConnection');
  const client = connect({ ...identity(from), host: '127.0.0.1', port, servername: to });
  const [other] = (await accepted) as [TLSSocket];
  const names = [client, other].map(
    (side) => side.getPeerCertificate().subjectaltname?.split(',')[0],
  );
  client.destroy();
  other.destroy();
  server.close();
  return names;
}

describe('sailring init', () => {
  for (const [what, args, words] of [
    ['servers', servers, /scp -rp \S+\/peer-2 '\[2001:db8::12\]':\n/u],
    ['an HTTP server', ['--http-server', '10.0.0.9:80'], /sudo sh peer-1\/install\.sh/u],
    [
      'a SIP server elsewhere',
      ['--public', 'a.b:5', '--sip-server', 'pbx.example.com:80'],
      /peer-1/u,
    ],
    ['the demo application', ['--public', '[2001:db8::1]', '--demo'], /peer-1/u],
  ] as const)
    it(`writes hosts with ${what} that can start`, async () => {
      const output = fresh();
      assert.match(await setUp(output, ...hosts, ...args), words);
      for (const name of ['peer-1', 'peer-2', 'peer-3']) {
        const file = join(output, name, 'peer.yaml');
        const checked = await run(['check', '-c', file]);
        assert.deepEqual(checked, { exitCode: 0, out: `${file}: ok\n`, err: '' });
      }
    });

  it('lets nobody else read a secret', async () => {
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    const rights = (path: string): string =>
      (statSync(join(output, path)).mode & 0o777).toString(8);
    assert.deepEqual(['.', 'authority', 'peer-1'].map(rights), ['700', '700', '700']);
    const secrets = [...contents(output).keys()].filter((path) => path.endsWith('.key'));
    assert.equal(secrets.length, 3 + 3 * hosts.length);
    assert.deepEqual(new Set(secrets.map(rights)), new Set(['600']));
    assert.ok(!existsSync(join(output, 'peer-1', 'ca.key')));
  });

  it('makes certificates that TLS accepts in both directions', async () => {
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    assert.deepEqual(await greet(output, 'peer-1', 'peer-2'), ['DNS:peer-2', 'DNS:peer-1']);
  });

  it('issues a certificate for the worker processes of a host, and never for another host', async () => {
    const output = fresh();
    const errorFor = (member: string): string | undefined => {
      const certificate = new X509Certificate(readFileSync(join(output, 'a', 'link.pem')));
      return linkCertificateError('link.pem', certificate, member, Date.now())?.message;
    };
    for (const args of [['a=192.0.2.1', 'a.5=192.0.2.2', ...servers], ['--renew']]) {
      await setUp(output, ...args);
      for (const member of ['a', 'a.2', 'a.64']) assert.equal(errorFor(member), undefined);
      for (const member of ['a.5', 'a.5.2', 'b.2'])
        assert.match(errorFor(member)!, /is for DNS:a, DNS:a\.2, DNS:a\.3, \.\.\., not for/u);
    }
  });

  it('makes certificates that openssl accepts when it is strict', async (t) => {
    if (!requireTool('openssl', t)) return;
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    for (const purpose of ['sslserver', 'sslclient']) {
      const args = ['-x509_strict', '-purpose', purpose, '-CAfile', 'ca.pem', 'link.pem'];
      const options = { cwd: join(output, 'peer-1'), encoding: 'utf8' } as const;
      assert.equal(execFileSync('openssl', ['verify', ...args], options), 'link.pem: OK\n');
    }
  });

  it('adds a host, and changes only the seeds of the others', async () => {
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    writeFileSync(join(output, 'peer-1', 'peer.yaml'), 'mine');
    const before = contents(output);
    await setUp(output, 'peer-1=192.0.2.11', 'peer-4=192.0.2.14');
    const now = contents(output);
    for (const [path, content] of before)
      if (!/^(?:authority\/(?:cluster|generated|printed)\.|prometheus\.yml)/u.test(path))
        assert.equal(
          now.get(path),
          content.replace(/(?<=seeds: .*)\]$/mu, ", '192.0.2.14:7946']"),
          path,
        );
    for (const name of ['gossip.key', 'stamp.key', 'ca.pem'])
      assert.equal(now.get(`peer-4/${name}`), before.get(`peer-1/${name}`));
    assert.match(now.get('peer-4/peer.yaml')!, /192\.0\.2\.11:7946.*192\.0\.2\.14:7946/u);
    assert.deepEqual(await greet(output, 'peer-4', 'peer-3'), ['DNS:peer-3', 'DNS:peer-4']);
  });

  it('changes configurations when told so, and no key', async () => {
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    const before = contents(output);
    await setUp(output, '--public', 'new.example.com', '--overwrite');
    const changed = [...contents(output)].filter(([path, text]) => before.get(path) !== text);
    const names = changed.map(([path]) => path).toSorted();
    const files = ['peer-1', 'peer-2', 'peer-3'].map((name) => `${name}/peer.yaml`);
    assert.deepEqual(names, ['authority/cluster.json', 'authority/generated.json', ...files]);
  });
});

describe('sailring init --renew', () => {
  /** At this time, and what it complains of. */
  function at(now: number, output: string, args: readonly string[], renew?: true): string {
    let complaint = '';
    const out = {
      out: () => undefined,
      err: (text: string) => (complaint += text),
      readStdin: () => Promise.reject(new Error('nothing is asked')),
    };
    const options = { output, publicAddress: 'a', demo: true, public: 'a' } as const;
    init(args, renew ? { output, renew } : options, out, now);
    return complaint;
  }

  function certificate(output: string, path: string): X509Certificate {
    return new X509Certificate(readFileSync(join(output, path)));
  }

  it('gives all hosts later certificates for the same keys', () => {
    const output = fresh();
    const begin = Date.UTC(2030, 0, 1);
    assert.equal(at(begin, output, hosts), '');
    const [old, ca] = ['peer-1/link.pem', 'peer-1/ca.pem'].map((path) => certificate(output, path));
    const key = readFileSync(join(output, 'peer-1/link.key'));
    assert.equal(at(begin + 700 * day, output, [], true), '');
    const renewed = certificate(output, 'peer-1/link.pem');
    assert.deepEqual(readFileSync(join(output, 'peer-1/link.key')), key);
    assert.equal(renewed.publicKey.equals(old!.publicKey), true);
    assert.equal(Date.parse(renewed.validTo) - Date.parse(old!.validTo), 700 * day);
    assert.equal(Date.parse(renewed.validFrom), begin + 699 * day);
    assert.equal(certificate(output, 'peer-1/ca.pem').raw.equals(ca!.raw), true);
  });

  it('renews the authority in time; what either signed holds under the other', () => {
    const output = fresh();
    // Ten years on, certificates write their dates in another form.
    const begin = Date.UTC(2041, 0, 1);
    assert.equal(at(begin, output, hosts), '');
    const [link, ca] = ['peer-1/link.pem', 'peer-1/ca.pem'].map((path) =>
      certificate(output, path),
    );
    assert.match(
      at(begin + 3000 * day, output, ['peer-4=192.0.2.14']),
      /first run: sailring init --renew/u,
    );
    assert.equal(at(begin + 3000 * day, output, [], true), '');
    const next = certificate(output, 'peer-1/ca.pem');
    assert.equal(Date.parse(next.validTo), begin + 6650 * day);
    for (const [issued, issuer] of [
      [link!, next],
      [certificate(output, 'peer-1/link.pem'), ca!],
    ] as const)
      assert.ok(issued.checkIssued(issuer) && issued.verify(issuer.publicKey));
  });
});

describe('sailring init refuses', () => {
  const output = fresh();
  const other = fresh();

  before(async () => {
    await setUp(output, ...hosts, ...servers);
    await setUp(other, 'peer-5=192.0.2.15', ...servers);
    writeFileSync(join(other, 'authority', 'cluster.json'), '{}');
  });

  for (const [args, complaint] of [
    [['-o', join(folder, 'none')], /name the hosts, each as name=address/u],
    [['192.0.2.14'], /"192\.0\.2\.14" is not name=address/u],
    [['peer-4=192.0.2.14:5060'], /is not a valid address for peer-4; .* without a port/u],
    [['peer-4=192.0.2.256'], /"192\.0\.2\.256" is not a valid address for peer-4/u],
    [['..=192.0.2.14'], /"\.\." cannot be the name of a peer/u],
    [['Authority=192.0.2.14'], /"Authority" cannot be the name of a peer/u],
    [['a/b=192.0.2.14'], /"a\/b" cannot be the name of a peer/u],
    [['peer-4=192.0.2.11'], /peer-1=192\.0\.2\.11 and peer-4=192\.0\.2\.11 conflict/u],
    [['PEER-1=192.0.2.14'], /conflict/u],
    [['a=192.0.2.14', 'a=192.0.2.15'], /conflict/u],
    [['peer-1=192.0.2.14'], /has 192\.0\.2\.11, but you passed 192\.0\.2\.14; add --overwrite/u],
    [['a=192.0.2.14', '--demo'], /has 127\.0\.0\.1:5080, but you passed nothing; add --overwrite/u],
    [['a=192.0.2.14', '--demo', '--sip-server', '1'], /--demo cannot be combined/u],
    [['a=192.0.2.14', '--sip-server', 'here'], /--sip-server "here" is not port or host:port/u],
    [['a=192.0.2.14', '--public', 'sip:a'], /--public "sip:a" is not host or host:port/u],
    [
      ['--overwrite', '--sip-server', '5070'],
      /of peer-1 would be invalid: .* would be this peer itself/u,
    ],
    [['--renew', 'peer-1'], /omit the host names/u],
    [['--renew', '-o', join(folder, 'none')], /contains no cluster to renew/u],
    [['a=192.0.2.14', '-o', join(folder, 'none')], /no application server given/u],
    [['a=192.0.2.14', '--sip-server', '1', '-o', join(folder, 'none')], /add --public/u],
    [['a=192.0.2.14', '-o', other], /cluster\.json is damaged/u],
  ] as const)
    it(args.join(' ').replaceAll(folder, '') || 'no host', async () => {
      const before = contents(folder);
      const { exitCode, out, err } = await run(['init', '-o', output, ...args]);
      assert.match(err, complaint);
      assert.deepEqual([exitCode, out], [1, '']);
      assert.deepEqual(contents(folder), before);
    });

  for (const [edit, cause] of [
    ['{"sendFromInternal": true,', /Unrecognized key: "sendFromInternal"/u],
    ['{"appliedSettings": "sip.listeners",', /appliedSettings: .*expected array/u],
    ['{,', /line 1 column 2/u],
  ] as const)
    it(`a cluster.json that begins with ${edit}`, async (t) => {
      const path = join(output, 'authority/cluster.json');
      const good = readFileSync(path, 'utf8');
      t.after(() => {
        writeFileSync(path, good);
      });
      writeFileSync(path, good.replace('{', edit));
      assert.match((await run(['init', '-o', output, '--overwrite'])).err, cause);
    });

  for (const [file, args, complaint] of [
    [
      'peer-2/link.pem',
      ['--renew'],
      /link\.pem is missing or damaged; copy it back from the host/u,
    ],
    ['peer-2/ca.pem', ['--renew'], /ca\.pem belongs to another CA/u],
    ['authority/ca.pem', ['--renew'], /ca\.key or ca\.pem in \S+ is damaged/u],
    ['authority/ca.key', ['peer-4=192.0.2.14'], /ca\.key or ca\.pem in \S+ is damaged/u],
    ['authority/gossip.key', ['peer-4=192.0.2.14'], /gossip key 1 is not 16, 24 or 32 bytes/u],
  ] as const)
    it(`${args.join(' ')} with a damaged ${file}`, async () => {
      const path = join(output, file);
      const good = readFileSync(path);
      writeFileSync(path, 'damaged');
      const before = contents(output);
      assert.match((await run(['init', '-o', output, ...args])).err, complaint);
      assert.deepEqual(contents(output), before);
      writeFileSync(path, good);
    });

  it('an authority without its key', async () => {
    const path = join(output, 'authority', 'ca.key');
    const key = readFileSync(path);
    rmSync(path);
    const { err } = await run(['init', '-o', output, 'peer-4=192.0.2.14']);
    assert.match(err, /authority\/ca\.key is missing; restore it/u);
    writeFileSync(path, key);
  });

  it('the folder of a host of another cluster', async () => {
    rmSync(join(output, 'peer-1', 'gossip.key'));
    writeFileSync(join(output, 'peer-1', 'gossip.key'), 'of another one');
    const { err } = await run(['init', '-o', output, 'peer-1=192.0.2.11']);
    assert.match(err, /peer-1\/gossip\.key already exists and belongs to another cluster/u);
  });
});

describe('docs/guides/tls.md', () => {
  it('makes link certificates with openssl, which outlast --overwrite', async (t) => {
    if (!requireTool('openssl', t)) return;
    const output = fresh();
    await setUp(output, ...hosts, ...servers);
    const commands = new ManualPage('guides/tls.md').commands('openssl x509');
    const options = { cwd: output, stdio: 'pipe' } as const;
    execFileSync('sh', ['-ec', commands], options);
    await setUp(output, '--overwrite');
    assert.equal(contents(output).get('peer-1/ca.pem'), contents(output).get('ca.pem'));
    assert.deepEqual(await greet(output, 'peer-1', 'peer-2'), ['DNS:peer-2', 'DNS:peer-1']);
  });
});
