import assert from 'node:assert/strict';
import { copyFileSync, rmSync, writeFileSync } from 'node:fs';
import { after, afterEach, before, describe, it } from 'node:test';
import { checkHello, helloProof } from '../../../../src/host/io/link/hello.ts';
import type { LinkTlsFiles } from '../../../../src/host/io/link/index.ts';
import { isLoopback } from '../../../../src/host/io/link/trust.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Certificates, withoutOpenssl } from '../accept/certificates.ts';
import { TestPeer, envelope, linked, stopAll } from './test-peer.ts';

useIdleClock();

describe('links with a secret', () => {
  it('join only peers that know it, in both directions', async (t) => {
    const [a, b] = [new TestPeer('a', { secret: 's' }), new TestPeer('b', { secret: 's' })];
    const stranger = new TestPeer('c');
    t.after(() => stopAll(a, b, stranger));
    await linked(a, b);
    await stranger.links.start();
    a.links.setPeers([b.member(), stranger.member()]);
    stranger.links.setPeers([a.member()]);
    for (const peer of [a, stranger]) await peer.until(() => peer.downReasons.length > 0);
    assert.deepEqual([a.ups, a.links.isUp('c'), stranger.ups], [1, false, 0]);
  });

  it('reject a proof for another run of the receiver, for the other direction or of another secret', () => {
    const [a, b] = [
      { name: 'a', epoch: 1, address: '' },
      { name: 'b', epoch: 5 },
    ];
    const hello = { kind: 'hello', cluster: 'c', peer: 'a', epoch: 1, lane: 'sip' } as const;
    const outcomes = [
      helloProof('s', a, b),
      helloProof('s', a, { ...b, epoch: 4 }),
      helloProof('s', b, a),
      helloProof('t', a, b),
    ].map((proof) =>
      checkHello(
        { ...hello, protocol: 3, windowBytes: 1, clockMs: 0, proof },
        { cluster: 'c', self: b, secret: 's' },
        a,
        () => true,
      ),
    );
    assert.deepEqual(outcomes, [undefined, 'bad_proof', 'bad_proof', 'bad_proof']);
  });
});

describe('links with mutual TLS', { skip: withoutOpenssl }, () => {
  let made: Certificates;
  let ofA: LinkTlsFiles;
  let ofB: LinkTlsFiles;
  let ofStranger: LinkTlsFiles;
  const started: TestPeer[] = [];

  function issue(file: string, authority: string, peer: string): LinkTlsFiles {
    const pair = made.issue(file, authority, `DNS:${peer}`, { commonName: 'peer' });
    return { ...pair, ca: made.path(`${authority}.pem`) };
  }

  before(() => {
    made = new Certificates();
    made.authority('ours');
    made.authority('theirs');
    ofA = issue('a', 'ours', 'a');
    ofB = issue('b', 'ours', 'b');
    ofStranger = issue('stranger', 'theirs', 'a');
  });
  after(() => {
    made.remove();
  });
  afterEach(async () => {
    await stopAll(...started.splice(0));
  });

  async function start(name: string, tls?: LinkTlsFiles): Promise<TestPeer> {
    const peer = new TestPeer(name, tls === undefined ? {} : { tls });
    started.push(peer);
    await peer.links.start();
    return peer;
  }

  /** Says that it is another one than its certificate names, which it does not notice at its start. */
  async function impostor(name: string, real: string, tls: LinkTlsFiles): Promise<TestPeer> {
    const self = { name: real, epoch: 1 };
    const peer = new TestPeer(name, { tls, self });
    started.push(peer);
    await peer.links.start();
    self.name = name;
    return peer;
  }

  it('join peers whose certificates name them', async () => {
    const a = new TestPeer('a', { tls: ofA });
    const b = new TestPeer('b', { tls: ofB });
    started.push(a, b);
    await linked(a, b);
    a.links.sendSipRequest('b', Buffer.from('secret'), envelope);
    await b.until(() => b.requests.length === 1);
  });

  it('refuse a peer with a certificate of another authority', async () => {
    const a = await start('a', { ...ofStranger, ca: ofA.ca });
    const b = await start('b', ofB);
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await Promise.all([a, b].map((peer) => peer.until(() => peer.downReasons.length > 0)));
    assert.deepEqual([a.ups, b.ups], [0, 0]);
  });

  it('refuse a peer without a certificate', async () => {
    const a = await start('a');
    const b = await start('b', ofB);
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await Promise.all([a, b].map((peer) => peer.until(() => peer.downReasons.length > 0)));
    assert.deepEqual([a.ups, b.ups], [0, 0]);
  });

  it('refuse a caller whose certificate names another peer', async () => {
    const a = await impostor('a', 'b', ofB);
    const b = await start('b', ofB);
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await a.until(() => a.downReasons.length > 0);
    assert.equal(a.downReasons[0], 'distrusted');
    assert.equal(a.links.findings('b').failure?.details, 'certificate');
    assert.ok(b.counters.get('link_refusals', 'certificate') > 0);
    assert.deepEqual(a.ups, 0);
  });

  it('refuse to dial a peer whose certificate names another', async () => {
    const a = await start('a', ofA);
    const b = await impostor('b', 'a', ofA);
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await a.until(() => a.downReasons.length > 0);
    assert.equal(a.downReasons[0], 'distrusted');
    assert.equal(a.links.findings('b').failure?.details, 'certificate does not name b');
    assert.equal(a.ups, 0);
    assert.equal(b.counters.get('link_batches', 'received'), 0);
  });

  it('take a new certificate without a restart', async () => {
    const rotating = issue('rotating', 'theirs', 'a');
    const limits = { certificateRefreshMs: 10, reconnectBackoffMaxMs: 20 };
    const a = new TestPeer('a', { tls: { ...rotating, ca: ofA.ca }, limits });
    const b = new TestPeer('b', { tls: ofB, limits });
    started.push(a, b);
    await Promise.all([a.links.start(), b.links.start()]);
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await Promise.all([a, b].map((peer) => peer.until(() => peer.downReasons.length > 0)));
    copyFileSync(ofA.certificate, rotating.certificate);
    copyFileSync(ofA.key, rotating.key);
    await a.untilUp(b);
    await b.untilUp(a);
  });

  it('use the old files until the new ones fit, and say why', async () => {
    const live = issue('live', 'ours', 'b');
    const fresh = issue('fresh', 'ours', 'b');
    const a = await start('a', ofA);
    const b = new TestPeer('b', { tls: live, limits: { certificateRefreshMs: 5 } });
    started.push(b);
    await b.links.start();
    const spoils: [() => void, RegExp][] = [
      [() => copyFileSync(fresh.certificate, live.certificate), /live.key does not belong to/u],
      [() => writeFileSync(live.certificate, ''), /live.pem contains no certificate/u],
      [
        () => {
          copyFileSync(ofA.certificate, live.certificate);
          copyFileSync(ofA.key, live.key);
        },
        /for DNS:a, not for this peer, b/u,
      ],
      [() => rmSync(live.key), /old ones: cannot read .*live.key: ENOENT/u],
    ];
    for (const [spoil, fault] of spoils) {
      spoil();
      await b.until(() => fault.test(b.logged.at(-1) ?? ''));
    }
    b.links.setPeers([a.member()]);
    a.links.setPeers([b.member()]);
    await a.untilUp(b);
    await b.untilUp(a);
    assert.equal(b.counters.get('link_certificates', 'reloaded'), 0);
    assert.ok(b.counters.get('link_certificates', 'broken') >= spoils.length);
    assert.notEqual(b.links.certificates[0]!.fault, undefined);
    copyFileSync(fresh.certificate, live.certificate);
    copyFileSync(fresh.key, live.key);
    await b.until(() => b.logged.at(-1) === 'link TLS files reloaded');
    assert.equal(b.counters.get('link_certificates', 'reloaded'), 1);
    const inForce = b.links.certificates.map(({ file }) => file);
    assert.deepEqual(inForce, [live.certificate, live.ca]);
  });

  it('do not start with files that cannot be used', async () => {
    const files: [Partial<LinkTlsFiles>, RegExp][] = [
      [{ key: '/nonexistent' }, /cannot read \/nonexistent: ENOENT; check that the file exists/u],
      [
        { key: ofB.key },
        /b.key does not belong to the certificate in .*a.pem; use the certificate and the key/u,
      ],
      [{ certificate: ofA.key }, /a.key contains no certificate; use a PEM file/u],
      [{ ca: ofA.key }, /a.key contains no certificate/u],
      [ofB, /for DNS:b, not for this peer, a; issue one with .* DNS:a/u],
    ];
    for (const [wrong, fault] of files) {
      const peer = new TestPeer('a', { tls: { ...ofA, ...wrong } });
      await assert.rejects(peer.links.start(), fault);
    }
  });
});

describe('plaintext links', () => {
  it('are refused off loopback unless named insecure', async () => {
    // An address for documentation, which no machine has: once allowed, the bind itself fails.
    const listen = { address: '192.0.2.1', port: 0 };
    await assert.rejects(new TestPeer('a', { listen }).links.start(), /need TLS/);
    const insecure = new TestPeer('a', { listen, insecure: true });
    await assert.rejects(insecure.links.start(), /No address added/);
  });

  const addresses: [string, boolean][] = [
    ['127.0.0.1', true],
    ['127.9.9.9', true],
    ['::1', true],
    ['localhost', true],
    ['0.0.0.0', false],
    ['::', false],
    ['10.0.0.1', false],
    ['::ffff:10.0.0.1', false],
    ['127.0.0.1.example.org', false],
  ];
  for (const [address, expected] of addresses) {
    it(`take ${address} for ${expected ? 'loopback' : 'reachable from elsewhere'}`, () => {
      assert.equal(isLoopback(address), expected);
    });
  }
});
