import assert from 'node:assert/strict';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { after, before, describe, it } from 'node:test';
import {
  checkTlsFiles,
  loadConfig,
  type Config,
  type Problem,
} from '../../../src/host/config/index.ts';
import { Certificates, withoutOpenssl, type Pair } from '../io/accept/certificates.ts';

const dayMs = 86_400_000;

describe('a check of TLS files', { skip: withoutOpenssl }, () => {
  let made: Certificates;
  let own: Pair;
  let other: Pair;

  before(() => {
    made = new Certificates();
    made.authority('ours');
    made.authority('theirs');
    own = made.issue('peer-1', 'ours', 'DNS:peer-1', { days: 90 });
    other = made.issue('other', 'theirs', 'DNS:peer-1', { days: 90 });
  });
  after(() => {
    made.remove();
  });

  function load(tls: Partial<Pair & { ca: string }>): { file: string; config: Config } {
    const files = { ...own, ca: made.path('ours.pem'), ...tls };
    const file = made.path('peer.yaml');
    const lines = [
      'name: peer-1',
      'stamps: { keys: [{ id: a, secret: 0123456789abcdef0123456789abcdef }] }',
      'application: { kind: embedded, module: demo }',
      'link:',
      '  tls:',
      `    certificate: ${files.certificate}`,
      `    key: ${files.key}`,
      `    ca: ${files.ca}`,
      `http: { listeners: [{ tls: { certificate: ${own.certificate}, key: ${own.key} } }] }`,
    ];
    writeFileSync(file, lines.join('\n'));
    const loaded = loadConfig(file);
    assert.ok(loaded.ok, JSON.stringify(loaded));
    return { file, config: loaded.config };
  }

  /** Faults of a peer's files, each as `line what`. */
  function check(
    tls: Partial<Pair & { ca: string }>,
    days = 0,
    inForce?: Config,
  ): Record<string, string[]> {
    const { file, config } = load(tls);
    const now = Date.now() + days * dayMs;
    const { errors, warnings } = checkTlsFiles(file, config, now, inForce);
    const folder = made.path('');
    const told = ({ line, message }: Problem): string =>
      `${line} ${message.replaceAll(`${folder}/`, '').replace(/ on \d.*/u, '')}`;
    return { errors: errors.map(told), warnings: warnings.map(told) };
  }

  function written(name: string, ...parts: (string | Buffer)[]): string {
    writeFileSync(made.path(name), Buffer.concat(parts.map((part) => Buffer.from(part))));
    return made.path(name);
  }

  it('warns if a TLS trunk would present a certificate without client authentication', () => {
    const tls = made.issue('public', 'ours', 'DNS:a.example', { days: 90, usage: 'serverAuth' });
    const trunks = [{ transport: 'tls' }, { transport: 'tls', tls: own }, {}].map((trunk, at) => ({
      name: `t${at}`,
      gateways: [`192.0.2.${at + 1}:5061`],
      ...trunk,
    }));
    const sip = { listeners: [{ transport: 'udp' }, { transport: 'tls', port: 5061, tls }] };
    const more = `\nsip: ${JSON.stringify(sip)}\ntrunks: ${JSON.stringify(trunks)}`;
    const file = written('trunks.yaml', readFileSync(load({}).file), more);
    const loaded = loadConfig(file);
    assert.ok(loaded.ok, JSON.stringify(loaded));
    const { warnings } = checkTlsFiles(file, loaded.config, Date.now());
    assert.equal(warnings.length, 1);
    assert.match(warnings[0]!.message, /public\.pem does not allow client authentication/u);
  });

  it('finds nothing wrong with files that fit, as people save them', () => {
    const [certificate, key] = [readFileSync(own.certificate), readFileSync(own.key)];
    const ca = made.ca('ours');
    const both = written('both', key, certificate, ca);
    const forms: Partial<Pair & { ca: string }>[] = [
      {},
      { certificate: both, key: both },
      { certificate: written('marked', '\uFEFF', certificate) },
      { key: written('wide', Buffer.from(`\uFEFF${key.toString()}`, 'utf16le')) },
      { certificate: written('windows', certificate.toString().replaceAll('\n', '\r\n')) },
      { certificate: written('described', 'Certificate:\n    Data:\n', certificate) },
      { ca: written('two', made.ca('theirs'), ca) },
    ];
    for (const form of forms) assert.deepEqual(check(form), { errors: [], warnings: [] });
  });

  it('names each file that cannot be used', () => {
    const certificate = readFileSync(own.certificate);
    const stranger = made.issue('stranger', 'ours', 'DNS:peer-2', { days: 90 });
    const half = written('half', certificate, certificate.subarray(0, 200));
    const faults: [Partial<Pair & { ca: string }>, string][] = [
      [
        { key: other.key },
        '6 the key in other.key does not belong to the certificate in peer-1.pem',
      ],
      [{ key: own.certificate }, '7 peer-1.pem contains no private key'],
      [{ certificate: own.key }, '6 peer-1.key contains no certificate'],
      [{ certificate: half }, '6 half contains a truncated or damaged certificate'],
      [
        { certificate: written('turned', made.ca('ours'), certificate) },
        '6 turned does not begin with the certificate of peer-1.key',
      ],
      [stranger, '6 the certificate in stranger.pem is for DNS:peer-2, not for this peer, peer-1'],
      [other, '6 the certificate in other.pem is not signed by a CA in ours.pem'],
      [{ ca: own.key }, '8 peer-1.key contains no certificate'],
    ];
    for (const [files, fault] of faults)
      assert.deepEqual(check(files), { errors: [fault], warnings: [] });
  });

  it('warns of certificates that end soon, and refuses those that have ended', () => {
    // The authority is made for 30 days.
    const ca = written('authorities', made.ca('ours'));
    const { errors, warnings } = check({ ca }, 80);
    assert.deepEqual(errors, ['8 the certificate in authorities expired']);
    const soon = 'the certificate in peer-1.pem expires';
    assert.deepEqual(warnings, [`6 ${soon}`, `9 ${soon}`]);
    const over = 'the certificate in peer-1.pem expired';
    assert.deepEqual(
      check({ ca }, 91)['errors']?.filter((told) => told.includes(over)),
      [`6 ${over}`, `9 ${over}`],
    );
  });

  it('warns of what is wrong with the configuration in force, too, and refuses what is new', () => {
    const ended = load({}).config;
    const all = check({}, 91)['errors']!;
    assert.equal(all.length, 3);
    assert.deepEqual(check({}, 91, ended), { errors: [], warnings: all });
    // The file of a link that was renewed under another name has been cleared away.
    const old = { certificate: written('old', readFileSync(own.certificate)) };
    const { config } = load(old);
    rmSync(old.certificate);
    assert.deepEqual(check({}, 91, config)['errors'], []);
    assert.deepEqual(check({ key: other.key }, 91, ended)['errors'], [
      '6 the key in other.key does not belong to the certificate in peer-1.pem',
    ]);
  });
});
