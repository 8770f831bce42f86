import assert from 'node:assert/strict';
import { generateKeyPairSync, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { after, describe, it } from 'node:test';
import { connect, createServer, type TLSSocket } from 'node:tls';
import { signCertificate } from '../../../../src/cli/init/certificate.ts';
import { TlsCredentials } from '../../../../src/host/io/accept/tls-credentials.ts';
import type { CertificatePair, PairFiles } from '../../../../src/host/io/certificate-files.ts';
import { selfSignedPair } from '../../../../src/host/io/self-signed.ts';

const dayMs = 86_400_000;
const acme = ['example.com', 'www.example.com'];
const fewer = acme.slice(1);
const directory = mkdtempSync(join(tmpdir(), 'sailring-issued-'));
after(() => {
  rmSync(directory, { recursive: true });
});

function pairOf(subject: string, names = acme, days = 30): CertificatePair {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const validity = { notBefore: Date.now() - 90 * dayMs, notAfter: Date.now() + days * dayMs };
  const pem = signCertificate({ subject, issuer: 'CA', publicKey, names, ...validity }, privateKey);
  const key = Buffer.from(privateKey.export({ type: 'pkcs8', format: 'pem' }));
  return { cert: Buffer.from(pem), key, certificate: new X509Certificate(pem), intermediates: [] };
}

function filesOf({ cert, key }: CertificatePair): PairFiles {
  const folder = mkdtempSync(join(directory, 'pair-'));
  const files = { certificate: join(folder, 'cert.pem'), key: join(folder, 'key.pem') };
  writeFileSync(files.certificate, cert);
  writeFileSync(files.key, key);
  return files;
}

async function listenerWith(
  store: { issued?: CertificatePair },
  ofFiles?: CertificatePair,
): Promise<TlsCredentials> {
  const files = { acme, servers: [], ...(ofFiles && filesOf(ofFiles)) };
  const credentials = new TlsCredentials(files, undefined, () => store.issued);
  await credentials.refresh();
  return credentials;
}

function servedBy({ server }: TlsCredentials): string {
  return new X509Certificate(server.cert as Buffer).subject;
}

/** Returns the subject of the client certificate in an in-memory handshake. */
async function sentBy({ outgoing }: TlsCredentials): Promise<string | undefined> {
  const [near, far] = duplexPair();
  const server = createServer({
    ...selfSignedPair(),
    requestCert: true,
    rejectUnauthorized: false,
  });
  server.emit('connection', far);
  const client = connect({ socket: near, secureContext: outgoing, rejectUnauthorized: false });
  const [accepted] = (await once(server, 'secureConnection')) as [TLSSocket];
  const subject = accepted.getPeerX509Certificate()?.subject;
  client.destroy();
  accepted.destroy();
  return subject;
}

async function assertPresents(listener: TlsCredentials, name: string): Promise<void> {
  assert.deepEqual(
    [servedBy(listener), await sentBy(listener), listener.shown[0]!.file.startsWith('acme:')],
    [`CN=${name}`, `CN=${name}`, name !== 'files'],
  );
}

describe('a listener with tls.acme', () => {
  it('presents its placeholder to clients, but not to servers', async () => {
    const listener = await listenerWith({});
    assert.deepEqual(
      [servedBy(listener), await sentBy(listener), listener.shown],
      ['CN=sailring', undefined, []],
    );
  });

  it('loads each new certificate, and keeps the last one if the store loses it', async () => {
    const store: { issued?: CertificatePair } = {};
    const listener = await listenerWith(store);
    for (const name of ['issued', 'renewed']) {
      store.issued = pairOf(name);
      assert.deepEqual(await listener.refresh(), { isNew: true });
      await assertPresents(listener, name);
    }
    delete store.issued;
    assert.deepEqual(await listener.refresh(), { isNew: false });
    await assertPresents(listener, 'renewed');
  });

  for (const [condition, issued, files, expected] of [
    ['the CA has issued nothing', undefined, pairOf('files'), 'files'],
    ['both have all names', pairOf('issued'), pairOf('files'), 'issued'],
    ['the files have more names', pairOf('issued', fewer), pairOf('files'), 'files'],
    ['the files have expired', pairOf('issued', fewer), pairOf('files', acme, -1), 'issued'],
    ['only the files are valid', pairOf('issued', acme, -1), pairOf('files', fewer), 'files'],
    ['it has expired and there are no files', pairOf('issued', acme, -1), undefined, 'issued'],
  ] as const)
    it(`presents the certificate "${expected}" if ${condition}`, async () => {
      await assertPresents(await listenerWith(issued ? { issued } : {}, files), expected);
    });

  for (const [first, second, issued, files] of [
    ['issued', 'files', pairOf('issued', acme, 1), pairOf('files')],
    ['files', 'issued', pairOf('issued', fewer), pairOf('files', acme, 1)],
  ] as const)
    it(`changes to the certificate "${second}" when "${first}" expires`, async ({ mock }) => {
      const listener = await listenerWith({ issued }, files);
      await assertPresents(listener, first);
      mock.timers.enable({ apis: ['Date'], now: Date.now() + 2 * dayMs });
      assert.deepEqual(await listener.refresh(), { isNew: true });
      await assertPresents(listener, second);
      assert.deepEqual(await listener.refresh(), { isNew: false });
    });
});

describe('a trunk of a listener with tls.acme', () => {
  it("follows the listener's certificate if it only overrides the CA", async () => {
    for (const files of [undefined, pairOf('files')]) {
      const store: { issued?: CertificatePair } = {};
      const listener = await listenerWith(store, files);
      const trunk = listener.overriddenBy({ ca: filesOf(pairOf('CA')).certificate });
      await trunk.refresh();
      assert.equal(await sentBy(trunk), files?.certificate.subject);
      store.issued = pairOf('issued');
      await trunk.refresh();
      assert.equal(await sentBy(trunk), 'CN=issued');
    }
  });

  it('presents its own certificate if it has one', async () => {
    const listener = await listenerWith({ issued: pairOf('issued') });
    const trunk = listener.overriddenBy(filesOf(pairOf('trunk', fewer)));
    await trunk.refresh();
    assert.equal(await sentBy(trunk), 'CN=trunk');
  });
});
