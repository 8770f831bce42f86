import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { describe, it, type TestContext } from 'node:test';
import { connect } from 'node:tls';
import type { ApiBody } from '../../src/host/admin/index.ts';
import { loadConfig } from '../../src/host/config/index.ts';
import { run } from '../cli/recorded-output.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { ringOf, startPeerProcess } from '../support/peers.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const gossipKey = Buffer.from('the first gossip key of a test..').toString('base64');

function copyOf(t: TestContext, fixture: string): string {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-stored-'));
  t.after(() => {
    rmSync(folder, { recursive: true, force: true });
  });
  cpSync(join(import.meta.dirname, '../fixtures/stored', fixture), folder, { recursive: true });
  return folder;
}

/** Starts a lone peer on a copy of a data folder, and returns a reader of its admin pages. */
async function peerOn(t: TestContext, fixture: string, more: object = {}) {
  const { admin, http, gossip } = await startPeerProcess(t, 'peer-1', {
    application: { kind: 'embedded', module: 'demo' },
    gossip: { listen: anyPort, keys: [gossipKey] },
    dataDir: copyOf(t, fixture),
    ...more,
  });
  const page = async (path: string) => (await fetch(`http://${admin}${path}`)).text();
  return { admin, http, gossip, page };
}

describe('What an earlier release has stored', () => {
  it('opens as cluster state and gossip keys', async (t) => {
    const { page } = await peerOn(t, 'data-0.1.0');
    const { rules, ring, clusterState } = JSON.parse(await page('/status')) as ApiBody<'Status'>;
    assert.deepEqual([rules.source, ring.members[0]?.weight], ['cluster', 2]);
    assert.equal(clusterState.digest, 'MOsl5EBc');
    assert.match(await page('/rules'), /Räume/u);
    assert.match(await page('/policy'), /round-robin/u);
    assert.match(await page('/gossip/keys'), /e6004128.*02892f74/u);
  });

  it("opens as pins, which apply to today's spelling of their routing keys", async (t) => {
    const { admin, gossip } = await peerOn(t, 'data-0.3.0', { weight: 0.1 });
    await startPeerProcess(t, 'peer-2', {
      application: { kind: 'embedded', module: 'demo' },
      gossip: { listen: anyPort, keys: [gossipKey], seeds: [gossip] },
      weight: 100,
    });
    await ringOf([admin], 2);
    const isPinned = async (user: string): Promise<boolean> =>
      /INVITE goes to peer-1/u.test(
        (await run(['explain', `sip:${user}@example.com`, '--admin', admin])).out,
      );
    const users = ['555-0100', '+3120555', '555-0101'];
    assert.deepEqual(await Promise.all(users.map(isPinned)), [true, true, false]);
  });

  it("opens as ACME's account and certificate", async (t) => {
    const [port, closed] = await freeSipPorts(2);
    const { http } = await peerOn(t, 'data-0.6.0', {
      acme: { directory: `https://127.0.0.1:${closed}/`, agreeToTerms: true },
      http: { listeners: [anyPort, { ...anyPort, port, tls: { acme: ['example.com'] } }] },
    });
    const socket = connect({ host: '127.0.0.1', port: port!, rejectUnauthorized: false });
    t.after(() => socket.destroy());
    await once(socket, 'secureConnect');
    assert.match(socket.getPeerX509Certificate()!.validTo, /2126/u);
    const url = `http://${http}/.well-known/acme-challenge/${'t'.repeat(22)}`;
    const [challenge] = (await once(
      get(url, { headers: { host: 'example.com' } }),
      'response',
    )) as [IncomingMessage];
    assert.match(await text(challenge), /\.4cra6tauFrlsWwEEgv2JdWcTNzXgr7ekywXVN8KDUr0$/u);
  });

  it('opens as a site of init, which takes a further host', async (t) => {
    t.mock.timers.enable({ apis: ['Date'], now: Date.parse('2027-02-01') });
    const site = copyOf(t, 'site-0.2.0');
    const read = (name: string): string => readFileSync(join(site, name), 'utf8');
    await run(['init', '-o', site, 'peer-2=192.0.2.12']);
    for (const host of ['peer-1', 'peer-2'])
      assert.ok(loadConfig(join(site, host, 'peer.yaml')).ok, host);
    assert.match(read('peer-2/peer.yaml'), /port: 5080[^]*port: 8081/u);
    for (const key of ['gossip.key', 'stamp.key'])
      assert.equal(read(`peer-2/${key}`), read(`peer-1/${key}`));
    const authority = new X509Certificate(read('peer-1/ca.pem'));
    assert.ok(new X509Certificate(read('peer-2/link.pem')).verify(authority.publicKey));
  });
});
