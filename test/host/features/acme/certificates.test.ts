import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { describe, it } from 'node:test';
import { acmeLimits } from '../../../../src/host/features/acme/limits.ts';
import { renewalIdOf } from '../../../../src/host/features/acme/x509.ts';
import { AcmeCluster, assertServes, issuedCluster } from './acme-cluster.ts';
import { dayMs, json, problem } from './fake-ca.ts';

const hourMs = 3_600_000;
const all = ['p1', 'p2', 'p3'];

describe('a certificate', () => {
  it('is renewed once after two thirds of its lifetime', async () => {
    const cluster = await issuedCluster();
    await cluster.run(59 * dayMs);
    assertServes(cluster, 1);
    await cluster.run(2 * dayMs);
    assertServes(cluster, 2);
  });

  for (const rejectsReplaces of [false, true])
    it(`is renewed early if the CA asks for that${rejectsReplaces ? ', and rejects "replaces"' : ''}`, async () => {
      const cluster = await issuedCluster();
      const { ca } = cluster;
      ca.renewalUnixMs = cluster.unixMs + 2 * dayMs;
      await cluster.run(dayMs, hourMs);
      assertServes(cluster, 1);
      const id = renewalIdOf(new X509Certificate(ca.issued[0]!));
      assert.equal(ca.requests.filter(({ url }) => url === `renewal/${id}`).length, 3 * 9);
      let rejections = Number(rejectsReplaces);
      ca.intercept = ({ url }) =>
        url === 'new' && rejections-- > 0 ? problem(409, 'alreadyReplaced') : undefined;
      await cluster.run(2 * dayMs);
      assertServes(cluster, 2);
      assert.equal(ca.orders[1]!.replaces, rejectsReplaces ? undefined : id);
    });

  for (const status of ['pending', 'processing'])
    it(`is renewed after the error of a ${status} challenge has been reported`, async () => {
      const cluster = await issuedCluster();
      const error = { type: 'urn:ietf:params:acme:error:connection', detail: 'no route' };
      const challenges = [{ type: 'http-01', url: 'challenge/1', status, error }];
      let polls = 0;
      cluster.ca.intercept = ({ url }) => {
        if (url !== 'authorization/1') return undefined;
        if (++polls === 5) throw new Error('the CA has not finished');
        return json({ status: 'pending', identifier: { value: 'example.com' }, challenges });
      };
      cluster.unixMs += 61 * dayMs;
      await cluster.run(2_000, 1_000);
      assert.match(cluster.notice, /port 80 .*no route/u);
      assert.equal(polls, status === 'pending' ? 2 : 5);
      await cluster.run(60_000);
      assertServes(cluster, 2);
    });

  it('is renewed although each order with "replaces" gets 500', async () => {
    const cluster = await issuedCluster();
    cluster.ca.renewalUnixMs = cluster.unixMs + dayMs;
    cluster.ca.intercept = ({ url, body }) => {
      if (url !== 'new') return undefined;
      const { payload } = JSON.parse(body!) as { payload: string };
      const isReplacing = Buffer.from(payload, 'base64url').includes('replaces');
      return isReplacing ? problem(500, 'serverInternal') : undefined;
    };
    await cluster.run(3 * dayMs);
    assertServes(cluster, 2);
  });

  it('is renewed before it expires, whatever the CA suggests', async () => {
    const cluster = await issuedCluster();
    cluster.ca.renewalUnixMs = cluster.unixMs + 200 * dayMs;
    await cluster.run(85 * dayMs);
    assertServes(cluster, 2);
  });

  it('has the renewal identifier of RFC 9773 section 4.1', () => {
    const raw = Buffer.from(
      '0603551d2304183016801469885b6b87464041e1b37b847ba0ae2cde01c8d4',
      'hex',
    );
    assert.equal(
      renewalIdOf({ raw, serialNumber: '87654321' } as never),
      'aYhba4dGQEHhs3uEe6CuLN4ByNQ.AIdlQyE',
    );
  });

  it('is served until all peers have a further name, and is removed once it has expired', async () => {
    const cluster = await issuedCluster();
    for (const name of all.toReversed()) {
      assert.deepEqual(cluster.served, [cluster.ca.issued[0]]);
      if (name === 'p1') assert.match(cluster.notice, /waits until you restart p1 with/u);
      cluster.start(name, { names: ['example.com', 'www.example.com'] });
      await cluster.run(60_000);
    }
    assertServes(cluster, 2);
    assert.equal(cluster.ca.orders.length, 2);
    await cluster.run(92 * dayMs);
    assert.equal(String(cluster.disks.get('p1')).match(/BEGIN CERT/gu)!.length, 1);
  });

  it('outlasts a rotation of the stamp keys, and its private key is never shared in plain text', async () => {
    const cluster = await issuedCluster();
    for (const secrets of [['old', 'new'], ['new', 'old'], ['new']])
      for (const name of all) {
        cluster.start(name, { secrets });
        await cluster.run(60_000);
        assertServes(cluster, 1);
      }
    const { state, store, certificates, names } = cluster.peers.get('p1')!;
    assert.ok(state.clock < 20);
    for (const key of [store.accountKey!, certificates.issuedFor(names)!.key]) {
      const plain = key.export({ type: 'pkcs8', format: 'der' }).toString('base64url');
      assert.ok(!state.bytes.includes(plain.slice(48, 80)));
    }
  });

  it('is ordered once more for a peer with other stamp keys', async () => {
    const cluster = await issuedCluster();
    cluster.start('p3', { secrets: ['other'] });
    await cluster.run(dayMs);
    assert.deepEqual([cluster.served, cluster.ca.issued.length], [cluster.ca.issued, 2]);
  });
});

describe('an order', () => {
  it('yields one certificate wherever its peer crashes', async () => {
    for (let crashAt = 1; crashAt <= 11; crashAt++) {
      const cluster = new AcmeCluster();
      cluster.onResponse = (peer) =>
        cluster.ca.requests.length === crashAt && cluster.peers.delete(peer);
      await cluster.run(30_000);
      assert.equal(cluster.peers.size, 2);
      assertServes(cluster, 1);
    }
  });

  it('is left to a live peer that works on it', async () => {
    const cluster = new AcmeCluster();
    cluster.onResponse = (_, { url }) =>
      url === 'challenge/0' && cluster.run(acmeLimits.orderMs / 2);
    await cluster.run(5_000);
    assertServes(cluster, 1);
  });

  it('is made once for another key type, while the other peers keep their certificate', async () => {
    const cluster = await issuedCluster();
    cluster.start('p1', { keyType: 'rsa' });
    assert.deepEqual(cluster.served, cluster.ca.issued);
    await cluster.run(5_000, 1_000);
    const { certificates, names } = cluster.peers.get('p1')!;
    assert.equal(certificates.issuedFor(names)?.key.asymmetricKeyType, 'rsa');
    await cluster.run(dayMs);
    assert.deepEqual(cluster.served, cluster.ca.issued.toReversed());
    for (const name of all) cluster.start(name, { keyType: 'rsa' });
    await cluster.run(dayMs);
    assertServes(cluster, 2);
  });

  it('follows the last restart of a slow rollout at once', async () => {
    const cluster = await issuedCluster();
    for (const name of all) {
      await cluster.run(2 * acmeLimits.rolloutMs);
      cluster.start(name, { names: ['example.org'] });
    }
    await cluster.run(5_000);
    assertServes(cluster, 2);
  });

  it('is repeated at once with corrected settings', async () => {
    const cluster = new AcmeCluster();
    cluster.ca.intercept = () => problem(400, 'invalidContact');
    await cluster.run(hourMs / 2);
    cluster.ca.intercept = () => undefined;
    cluster.start('p1', { email: 'b@example.com' });
    await cluster.run(5_000);
    assertServes(cluster, 1);
  });

  it('is abandoned if the CA never completes it', async () => {
    const cluster = new AcmeCluster();
    cluster.ca.intercept = ({ url }) =>
      url === 'order/0' ? problem(500, 'serverInternal') : undefined;
    await cluster.run(dayMs);
    assertServes(cluster, 1);
    assert.equal(cluster.counters.get('acme', 'failed'), acmeLimits.resumesMax - 1);
  });

  it('passes to a peer that can reach the CA', async () => {
    const cluster = new AcmeCluster();
    cluster.onResponse = (peer) => {
      if (peer !== 'p3') throw new Error('no route');
    };
    await cluster.run(100_000);
    assertServes(cluster, 1);
  });

  it('repeats a request after badNonce, but not for ever', async () => {
    for (const further of [0, 1]) {
      const cluster = new AcmeCluster();
      let left = acmeLimits.nonceRetriesMax + further;
      cluster.ca.intercept = ({ url }) =>
        url === 'new' && left-- > 0 ? problem(400, 'badNonce') : undefined;
      await cluster.run(5_000);
      assert.equal(cluster.ca.issued.length, 1 - further);
    }
  });

  for (const retryAfter of ['86400', 'Wed, 02 Jan 2030 00:00:01 GMT'])
    it(`obeys Retry-After: ${retryAfter}, also after a restart`, async () => {
      const cluster = new AcmeCluster();
      cluster.ca.intercept = () =>
        problem(429, 'rateLimited', { 'retry-after': retryAfter }, 'too\u001B\nmany');
      await cluster.run(5_000);
      assert.match(
        cluster.notice,
        /^critical cannot get .* 429: too many \(rateLimited\) The next attempt is at 2030-01-02T00:00/u,
      );
      cluster.ca.intercept = () => undefined;
      for (const name of all) cluster.start(name, { email: 'b@example.com' });
      await cluster.run(23 * hourMs);
      assert.equal(cluster.ca.requests.length, 1);
      await cluster.run(2 * hourMs);
      assertServes(cluster, 1);
    });

  for (const [step, orders, issued] of [
    ['challenge', 5, 0],
    ['chain', 1, 1],
  ] as const)
    it(`stays within the CA's limits if a peer crashes at each ${step}`, async () => {
      const cluster = new AcmeCluster(1);
      cluster.onResponse = (peer, { url }) => {
        if (url.startsWith(step)) cluster.start(peer);
      };
      await cluster.run(hourMs, 5_000);
      assert.deepEqual([cluster.ca.orders.length, cluster.ca.issued.length], [orders, issued]);
    });

  it("stays within the CA's limits if each certificate is damaged", async () => {
    const cluster = new AcmeCluster(1);
    cluster.ca.intercept = ({ url }) => (url.startsWith('chain') ? json({}) : undefined);
    await cluster.run(60_000);
    assert.equal(cluster.ca.issued.length, 2);
    await cluster.run(7 * dayMs - hourMs);
    assert.equal(cluster.ca.issued.length, acmeLimits.duplicatesMax + 1);
  });

  it('is not repeated for each new name of a peer in a restart loop', async () => {
    const cluster = new AcmeCluster(1);
    cluster.ca.intercept = ({ url }) =>
      url.startsWith('challenge') ? problem(400, 'connection') : undefined;
    for (let at = 0; at < 30; at++) {
      cluster.start(`pod-${at}`);
      await cluster.run(60_000, 10_000);
      cluster.peers.delete(`pod-${at}`);
    }
    assert.equal(cluster.ca.orders.length, 2 + acmeLimits.shortenedMax);
  });

  it('waits for an hour if no attempt can be stored', async () => {
    const cluster = new AcmeCluster(1, { hasDisk: false });
    await cluster.run(acmeLimits.unstoredMs);
    assert.match(cluster.notice, /p1 cannot write to its dataDir/u);
    assert.deepEqual(cluster.ca.requests, []);
    await cluster.run(hourMs);
    assertServes(cluster, 1);
  });

  for (const skewDays of [70, 400])
    it(`stays within the CA's limits if a clock is ${skewDays} days ahead`, async () => {
      const cluster = await issuedCluster();
      cluster.start('p1', { skewMs: skewDays * dayMs });
      await cluster.run(6 * dayMs);
      assert.ok(cluster.ca.issued.length <= acmeLimits.duplicatesMax + 1);
      cluster.start('p1');
      const { length } = cluster.ca.issued;
      await cluster.run(62 * dayMs);
      assertServes(cluster, length + 1);
    });

  it('never replaces a certificate by the nonsense of a CA', async () => {
    const foreign = (await issuedCluster()).ca.issued[0]!;
    for (const step of ['directory', 'account', 'new', 'authorization', 'order', 'chain'])
      for (const body of ['', 'null', '<html>', '{"status":7}', foreign, foreign.slice(0, 200)]) {
        const cluster = await issuedCluster();
        cluster.ca.intercept = ({ url }) =>
          url.startsWith(step) ? { ...json({}), body } : undefined;
        cluster.unixMs += 61 * dayMs;
        await cluster.run(2_000, 1_000);
        assert.deepEqual(cluster.served, [cluster.ca.issued[0]]);
        assert.match(cluster.notice, /^warning cannot renew/u);
      }
  });
});

it('responds only to the challenges of its own names', async () => {
  const { certificates, store } = (await issuedCluster()).peers.get('p2')!;
  const token = 'a'.repeat(43);
  const path = `/.well-known/acme-challenge/${token}`;
  assert.equal(
    certificates.challengeResponse('Example.com:80', path),
    `${token}.${store.thumbprint}`,
  );
  assert.equal(certificates.challengeResponse('example.org', path), undefined);
  assert.equal(certificates.challengeResponse('example.com', `${path}<b>`), undefined);
});
