import assert from 'node:assert/strict';
import type { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { connect as connectTcp, createServer, type AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import { it, type TestContext } from 'node:test';
import { connect } from 'node:tls';
import { makeCertificate } from '../support/certificate.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { startPebble } from '../support/pebble.ts';
import {
  endPeerProcess,
  reloadPeerProcess,
  startPeerProcess,
  type PeerProcess,
} from '../support/peers.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

async function certificateAt(port: number): Promise<X509Certificate> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false });
  await once(socket, 'secureConnect');
  const certificate = socket.getPeerX509Certificate()!;
  socket.destroy();
  return certificate;
}

const stampsOf = (keyIds: readonly string[]): object => ({
  keys: keyIds.map((id) => ({ id, secret: `the ${id} secret of this test` })),
});

/** Peers with HTTPS, SIP over TLS and WSS, and a sprayer that passes the challenges of Pebble to them in turn. */
async function startSite(t: TestContext, keyType: string) {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-acme-'));
  t.after(() => rm(folder, { recursive: true, force: true, maxRetries: 5 }));
  const peers = new Map<string, PeerProcess & { ports: number[] }>();
  const opened: PromiseWithResolvers<void> = Promise.withResolvers();
  const seen = { challenges: 0, log: '' };
  const sprayer = createServer((socket) => {
    const turn = seen.challenges++;
    void opened.promise.then(() => {
      const port = Number([...peers.values()][turn % peers.size]!.http.split(':')[1]);
      pipeline(socket, connectTcp(port, '127.0.0.1'), socket, () => undefined);
    });
  }).unref();
  await once(sprayer.listen(0, '127.0.0.1'), 'listening');
  const settings = {
    httpPort: (sprayer.address() as AddressInfo).port,
    certificateValidityPeriod: 18,
  };
  const { child: pebble, ...acme } = await startPebble(t, folder, settings, {
    PEBBLE_WFE_NONCEREJECT: '20',
  });
  return {
    ...{ folder, seen, pebble, openSprayer: opened.resolve },
    async start(name: string, keyIds = ['old'], files = {}) {
      const ports = await freeSipPorts(3);
      const tls = { acme: ['example.com'], ...files };
      const config = {
        acme: { ...acme, keyType, email: 'ops@example.com', agreeToTerms: true },
        dataDir: join(folder, name),
        instances: { list: [{ name: 'web', http: '127.0.0.1:9' }] },
        stamps: stampsOf(keyIds),
        gossip: { listen: { port: 0 }, seeds: [...peers.values()].map(({ gossip }) => gossip) },
        http: {
          listeners: [
            { port: 0, redirectToHttpsPort: 443, access: { allow: ['192.0.2.1'] } },
            { port: ports[0], tls },
          ],
        },
        sip: {
          internal: { port: 0 },
          listeners: ['tls', 'wss'].map((transport, at) => ({
            transport,
            port: ports[at + 1],
            tls,
          })),
        },
        log: { level: 'debug' },
      };
      const peer = await startPeerProcess(t, name, config, undefined, (text) => (seen.log += text));
      peers.set(name, { ...peer, ports });
    },
    reload: (name: string, keyIds: readonly string[]) =>
      reloadPeerProcess(peers.get(name)!, { stamps: stampsOf(keyIds) }),
    async kill(...names: string[]) {
      for (const name of names) {
        const peer = peers.get(name)!;
        peers.delete(name);
        await endPeerProcess(peer, 'SIGKILL');
      }
    },
    page: async (name: string, path: string) =>
      (await fetch(`http://${peers.get(name)!.admin}${path}`)).text(),
    /** Returns the certificate if all listeners present the same one. */
    async served() {
      const all = await Promise.all(
        [...peers.values()].flatMap(({ ports }) => ports.map(certificateAt)),
      );
      return all.every(({ raw }) => raw.equals(all[0]!.raw)) ? all[0] : undefined;
    },
  };
}

it('keeps one certificate from Pebble on all listeners of a cluster', async (t) => {
  if (!requireTool('pebble', t) || !requireTool('openssl', t)) return;
  const site = await startSite(t, 'ecdsa');
  const serial = async () => (await site.served())?.serialNumber;
  for (const name of ['p1', 'p2', 'p3']) await site.start(name);

  await t.test('it is issued although the ordering peer crashes', async () => {
    await asked(() => site.seen.challenges > 0);
    assert.match(await site.page('p2', '/overview'), /the certificate for example.com/u);
    await site.kill('p1');
    site.openSprayer();
    await asked(async () => (await site.served())?.issuer.includes('Pebble') === true);
  });

  await t.test('it is renewed', async () => {
    const first = await serial();
    await asked(async () => ((await serial()) ?? first) !== first);
  });

  site.pebble.kill('SIGKILL');
  const renewed = await serial();
  assert.ok(renewed);

  await t.test('a peer that joins serves it at once', async () => {
    await site.start('p4');
    assert.equal(await serial(), renewed);
  });

  await t.test('it outlasts a restart of all peers while the CA is down', async () => {
    await site.kill('p2', 'p3', 'p4');
    for (const name of ['p2', 'p3']) await site.start(name, ['old', 'new']);
    const failure =
      /cannot renew the certificate for example.com: .*ECONNREFUSED.*next attempt is at/su;
    await asked(async () => failure.test(await site.page('p3', '/overview')));
    assert.equal(await serial(), renewed);
  });

  await t.test('it outlasts the removal of the old stamp key', async () => {
    for (const name of ['p2', 'p3'])
      await asked(async () => 'changed' in (await site.reload(name, ['new', 'old'])));
    await site.kill('p2');
    await site.start('p5', ['new']);
    await asked(async () => (await serial()) === renewed);
  });

  await t.test('no log line or admin page has a private key', async () => {
    const pages = await Promise.all(
      ['/config', '/state', '/status', '/metrics'].map((it) => site.page('p3', it)),
    );
    assert.match(pages.join(), /acme\/certificate.*acme:example.com/su);
    assert.doesNotMatch(pages.join() + site.seen.log, /PRIVATE KEY|MIGHAgEA/u);
  });
});

it('serves the files until Pebble has issued an RSA certificate', async (t) => {
  if (!requireTool('pebble', t) || !requireTool('openssl', t)) return;
  const site = await startSite(t, 'rsa');
  const { certificate, key } = await makeCertificate(site.folder, 'former');
  await site.start('p1', undefined, { certificate, key });
  assert.match((await site.served())!.subject, /former/u);
  site.openSprayer();
  await asked(async () => (await site.served())?.issuer.includes('Pebble') === true);
  assert.equal((await site.served())!.publicKey.asymmetricKeyType, 'rsa');
});
