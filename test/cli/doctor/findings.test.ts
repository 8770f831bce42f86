import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import type { Overview, PathOverview } from '../../../src/observability/status/shape.ts';
import type { OwnPeer } from '../../../src/cli/doctor/cluster.ts';
import { finding, textOf, verdictOf, type Finding } from '../../../src/cli/doctor/finding.ts';
import {
  certificateFinding,
  dnsFinding,
  probeFinding,
} from '../../../src/cli/doctor/network-findings.ts';
import { hasPath, pathFindings } from '../../../src/cli/doctor/path-findings.ts';
import { statusFindings } from '../../../src/cli/doctor/peer-findings.ts';
import type { Outcome } from '../../../src/cli/doctor/probe.ts';
import {
  floatingTargets,
  listenerTargets,
  publicTargets,
  serverRestriction,
  socketText,
  type Settings,
  type Target,
} from '../../../src/cli/doctor/targets.ts';
import { objectIdentifier, octets } from '../../../src/base/der.ts';
import { parseConfig, shownConfig } from '../../../src/host/config/index.ts';
import { overviewWith, peerWith } from '../../support/overview.ts';
import { issue } from './certificates.ts';
import { selfSignedPair } from '../../../src/host/io/self-signed.ts';

function settingsOf(sections: object): Settings {
  const file = {
    name: 'peer-1',
    stamps: { keys: [{ id: 'k1', secret: 'a secret of the tests alone' }] },
    application: { kind: 'embedded', module: 'demo' },
    ...sections,
  };
  const world = { hostname: 'host', env: {}, readFile: () => Buffer.alloc(1) };
  const parsed = parseConfig(JSON.stringify(file), 'peer.yaml', world);
  assert.ok(parsed.ok, JSON.stringify(parsed));
  return shownConfig(parsed.config) as Settings;
}

const texts = (targets: Target[]) => targets.map((one) => `${one.place} ${socketText(one)}`);
const tls = { certificate: 'cert.pem', key: 'key.pem' };
const target: Target = { place: 'listener', label: 'a', transport: 'tls', address: '::1', port: 1 };

describe('the targets of the doctor', () => {
  const resolved = (...addresses: string[]) => new Map([['sip.example.com', addresses]]);
  const site = settingsOf({
    sip: {
      publicAddress: 'sip.example.com:5060',
      floating: { public: ['192.0.2.10', '2001:db8::10'] },
      listeners: [
        { transport: 'udp', address: '::' },
        { transport: 'tcp', address: '0.0.0.0' },
        { transport: 'ws', address: '127.0.0.1', advertise: 'wss:sip.example.com:443' },
      ],
    },
  });

  it('include a floating address only with the listeners that receive it', () => {
    assert.deepEqual(texts(floatingTargets(site)), [
      'floating udp 192.0.2.10:5060',
      'floating tcp 192.0.2.10:5060',
      'floating udp [2001:db8::10]:5060',
    ]);
  });

  it('include each public socket once, with the transport of its clients', () => {
    assert.deepEqual(texts(publicTargets(site, resolved('192.0.2.10'), [])), [
      'public wss 192.0.2.10:443',
    ]);
    assert.deepEqual(texts(publicTargets(site, resolved('203.0.113.1'), [])), [
      'outside udp 203.0.113.1:5060',
      'outside tcp 203.0.113.1:5060',
      'outside wss 203.0.113.1:443',
    ]);
  });

  it('send no UDP to a public address with the TLS port', () => {
    const listeners = [{ transport: 'udp' }, { transport: 'tls', tls }];
    const secure = settingsOf({ sip: { publicAddress: '192.0.2.1:5061', listeners } });
    assert.deepEqual(texts(publicTargets(secure, new Map(), [])), ['outside tls 192.0.2.1:5061']);
  });
});

describe('the finding of a probe', () => {
  const remote = { isLocal: false, isResting: false };
  const cases: [Target['place'], Outcome, string, holders?: string[]][] = [
    ['listener', { status: 200 }, 'ok'],
    ['listener', { status: 503 }, 'warning'],
    ['listener', { error: 'timeout' }, 'failed'],
    ['floating', { status: 200 }, 'ok'],
    ['floating', { status: 503 }, 'failed'],
    ['floating', { error: 'timeout' }, 'failed'],
    ['floating', { error: 'timeout' }, 'skipped', ['peer-2']],
    ['floating', { error: 'timeout' }, 'failed', ['peer-1']],
    ['floating', { error: 'timeout' }, 'failed', ['peer-2', 'peer-3']],
    ['floating', { error: 'ECONNREFUSED' }, 'failed', ['peer-2']],
    ['public', { error: 'ECONNREFUSED' }, 'failed'],
    ['outside', { error: 'ECONNREFUSED' }, 'skipped'],
    ['outside', { status: 403 }, 'skipped'],
  ];
  for (const [place, outcome, result, holders = []] of cases)
    it(`is ${result} for ${JSON.stringify({ place, ...outcome, holders })}`, () => {
      const state = (['down', 'up', 'conflict'] as const)[holders.length]!;
      const other = { address: '::2', state: 'up', severity: 'ok', holders: ['peer-4'] } as const;
      const addresses = [other, { ...other, address: target.address, state, holders }];
      const overview = overviewWith({ floating: { addresses, moves: [] } });
      const found = probeFinding({ ...target, place }, outcome, { ...remote, overview });
      assert.equal(found.result, result);
      assert.equal(found.remedy === undefined, result === 'ok');
    });

  it('is skipped if the probe of a shared address has bypassed the firewall', () => {
    const results = (['listener', 'floating', 'public'] as const).map(
      (place) =>
        probeFinding({ ...target, place }, { status: 200 }, { ...remote, isLocal: true }).result,
    );
    assert.deepEqual(results, ['ok', 'skipped', 'skipped']);
  });

  it('is no warning for an HTTP rejection that a routing script may have sent', () => {
    const resultOf = (hasScript: boolean): string =>
      probeFinding({ ...target, transport: 'http' }, { status: 403 }, { ...remote, hasScript })
        .result;
    assert.deepEqual([resultOf(true), resultOf(false)], ['ok', 'warning']);
  });

  it('is no warning for the 503 of a draining peer', () => {
    const found = probeFinding(target, { status: 503 }, { isLocal: true, isResting: true });
    assert.equal(found.result, 'skipped');
  });

  it("is a warning if the holder drops the port of the servers' outbound proxy", () => {
    const row = { address: '::1', state: 'up', severity: 'ok', holders: ['peer-2'] } as const;
    const overview = overviewWith({ floating: { addresses: [row], moves: [] } });
    const proxy = { ...target, place: 'floating', restriction: serverRestriction } as const;
    const found = probeFinding(proxy, { error: 'timeout' }, { ...remote, overview });
    assert.equal(found.result, 'warning');
  });
});

describe('the finding of a certificate', () => {
  const unknownCa = 'UNABLE_TO_VERIFY_LEAF_SIGNATURE';
  const cases: [name: string, daysLeft: number, chainError: string, expected: RegExp][] = [
    ['sip.example.com', 60, unknownCa, /^ok .*private CA/u],
    ['*.example.com', 60, unknownCa, /^ok /u],
    ['sip.example.com', 2, unknownCa, /^warning .*expires on/u],
    ['sip.example.com', -1, unknownCa, /^failed it expired/u],
    ['sip.example.com', 91, unknownCa, /^failed it is not valid until/u],
    ['www.example.com', 60, unknownCa, /^failed .*not for sip\.example\.com/u],
    ['sip.example.com', 60, 'CERT_HAS_EXPIRED', /^failed its chain/u],
  ];
  for (const [name, daysLeft, chainError, expected] of cases)
    it(`matches ${expected.source} for ${name} with ${daysLeft} days left`, () => {
      const certificate = new X509Certificate(issue(name, daysLeft).certificate);
      const named = { ...target, names: ['sip.example.com'] };
      const found = certificateFinding(named, { certificate, chainError }, [], Date.now());
      assert.match(`${found.result} ${found.text}`, expected);
    });

  it('names the CA as the cause before it has issued the first automatic certificate', () => {
    const served = {
      certificate: new X509Certificate(selfSignedPair().cert),
      chainError: unknownCa,
    };
    const { result, text } = certificateFinding(target, served, [], Date.now());
    assert.match(`${result} ${text}`, /^failed the CA has not issued/u);
  });

  it('warns if the certificate of an HTTPS listener has neither the public name nor an alias', () => {
    const textFor = (name: string, publicAddress = 'sip.example.com:5060'): string => {
      const sip = { publicAddress, aliases: ['www.example.com'], listeners: [] };
      const [https] = listenerTargets(settingsOf({ sip, http: { listeners: [{ tls }] } }));
      const certificate = new X509Certificate(issue(name).certificate);
      const found = certificateFinding(
        https!,
        { certificate, chainError: unknownCa },
        [],
        Date.now(),
      );
      return `${found.result} ${found.text}`;
    };
    for (const name of ['sip.example.com', 'www.example.com', '*.example.com'])
      assert.match(textFor(name), /^ok /u);
    assert.match(textFor('other.example'), /^warning .*not for sip\.example\.com/u);
    assert.match(textFor('other.example', '192.0.2.1:5060'), /^ok /u);
  });

  it('fails for a public CA whose intermediate certificate is missing', () => {
    // Overwrite the key identifier with a Certificate Transparency extension of the same length.
    const raw = Buffer.from(new X509Certificate(issue('sip.example.com').certificate).raw);
    const extension = [objectIdentifier('1.3.6.1.4.1.11129.2.4.2'), octets(Buffer.alloc(15))];
    Buffer.concat(extension).copy(raw, raw.indexOf(objectIdentifier('2.5.29.14')));
    const certificate = new X509Certificate(raw);
    const results = [unknownCa, undefined].map(
      (chainError) =>
        certificateFinding(target, { certificate, chainError }, [], Date.now()).result,
    );
    assert.deepEqual(results, ['failed', 'ok']);
  });
});

describe('the finding of a DNS name', () => {
  const cases: [addresses: string[], floating: string[], result: string][] = [
    [[], [], 'failed'],
    [['192.0.2.1'], [], 'ok'],
    [['2001:db8::1'], ['2001:DB8:0::1'], 'ok'],
    [['192.0.2.1'], ['10.0.0.10'], 'ok'],
    [['10.0.0.11'], ['10.0.0.10'], 'failed'],
    [['192.0.2.11'], ['192.0.2.10'], 'failed'],
    [['192.0.2.10', '192.0.2.11'], ['192.0.2.10'], 'warning'],
  ];
  for (const [addresses, floating, result] of cases)
    it(`is ${result} for [${addresses.join()}] and the floating [${floating.join()}]`, () => {
      assert.equal(dnsFinding('sip.example.com', addresses, floating).result, result);
    });
});

const peers = [1, 2].map((n) => peerWith({ name: `peer-${n}`, address: `192.0.2.${n}:7947` }));
const linesOf = (found: Finding[]) => found.map((it) => `${it.result} ${it.check}: ${it.text}`);

function ownPeer(changes: Partial<Overview>, running?: Settings): OwnPeer {
  const body = { name: 'peer-1', state: 'ready', rules: {}, reasons: [] };
  const status = { body, error: '' } as unknown as OwnPeer['status'];
  return { status, overview: overviewWith({ peers, ...changes }), running };
}

describe('the findings of the status', () => {
  it('repeat each problem with its text, advice and severity', () => {
    const problems = [
      { severity: 'critical', kind: 'peer', subject: 'a', text: 'a DOWN', advice: 'Start it.' },
      { severity: 'warning', kind: 'settings', subject: 'b', text: 'b differs' },
    ] as const;
    const settings = { differingKeys: ['trunks'], notCompared: [] };
    assert.deepEqual(statusFindings(ownPeer({ problems, settings })).slice(1), [
      { result: 'failed', check: 'status', text: 'a DOWN', remedy: 'Start it.' },
      { result: 'warning', check: 'status', text: 'b differs' },
    ]);
  });

  it('call the settings equal only if all peers were compared', () => {
    const equal = { differingKeys: [], notCompared: [] };
    const results = [
      { settings: equal },
      { settings: { ...equal, differingKeys: ['trunks'] } },
      { settings: { ...equal, notCompared: ['peer-2'] } },
    ].map((changes) => statusFindings(ownPeer(changes)).at(-1)!.result);
    assert.deepEqual(results, ['ok', 'skipped', 'skipped']);
  });
});

describe('the findings of the paths', () => {
  const listeners = ['udp', 'tcp'].map((transport) => ({ transport, address: '0.0.0.0' }));
  const site = settingsOf({ sip: { listeners, publicAddress: '192.0.2.1:5060' } });
  const open: PathOverview = {
    ...{ peer: 'peer-1', role: 'client', transport: 'udp', address: '192.0.2.1:5060' },
    ...{ isFloating: false, state: 'open', reachedFrom: ['peer-2'] },
  };
  const lines = (changes: Partial<Overview>, running = site) =>
    linesOf(pathFindings(ownPeer(changes, running), site));

  it('pass only for a port that another host reaches', () => {
    const paths: PathOverview[] = [
      open,
      { ...open, transport: 'tcp', state: 'closed', reachedFrom: [] },
      { ...open, peer: 'peer-2', address: '192.0.2.2:5060', state: 'blocked' },
    ];
    assert.deepEqual(lines({ paths }), [
      'ok paths peer-1: peer-2 can reach udp 192.0.2.1:5060',
      'skipped paths peer-1: no other host has ever reached tcp 192.0.2.1:5060',
    ]);
  });

  it('name the ports without a result, and the reason', () => {
    const first = (...given: Parameters<typeof lines>) => lines(...given)[0]!;
    assert.match(lines({ paths: [open] })[1]!, /^skipped paths peer-1: .* probed tcp 5060, /u);
    assert.match(lines({ paths: [open] })[2]!, /^skipped paths peer-2: .* probed its ports, /u);
    assert.match(first({ peers: [peerWith({ isReporting: false })] }), /^skipped .*no report$/u);
    assert.match(first({ peers: [peers[0]!] }), /^skipped .*only one host$/u);
    assert.match(first({}, { ...site, cluster: { probePaths: false } }), /^skipped .*is false$/u);
  });

  it("replace the doctor's own probe of the same socket", () => {
    const udp = { ...target, transport: 'udp', address: '192.0.2.1', port: 5060 } as const;
    const overview = overviewWith({ paths: [open] });
    assert.ok(hasPath(udp, overview));
    assert.ok(!hasPath({ ...udp, transport: 'tls' }, overview));
    assert.ok(!hasPath(udp, overviewWith()));
  });
});

describe('the verdict', () => {
  const cases: [Finding['result'], check: string, isOk: boolean, line: string][] = [
    ['ok', 'file', true, 'OK: 0 failed, 0 warnings, 0 skipped, 2 ok'],
    ['skipped', 'paths', true, 'INCOMPLETE: 0 failed, 0 warnings, 1 skipped, 1 ok'],
    ['warning', 'file', true, 'WARNING: 0 failed, 1 warning, 0 skipped, 1 ok'],
    ['warning', 'status', false, 'WARNING: 0 failed, 1 warning, 0 skipped, 1 ok'],
    ['failed', 'file', false, 'FAILED: 1 failed, 0 warnings, 0 skipped, 1 ok'],
  ];
  for (const [result, check, isOk, line] of cases)
    it(`is "${line}" for the check ${check}`, () => {
      const checks = [finding('ok', 'peer', 'text'), finding(result, check, 'text')];
      assert.equal(textOf(checks).split('\n').at(-1), line);
      assert.deepEqual(verdictOf(checks), { ok: isOk, isComplete: result !== 'skipped', checks });
    });
});
