import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { after, before, describe, it, type TestContext } from 'node:test';
import { connect, type ConnectionOptions, type TLSSocket } from 'node:tls';
import type { ServerTlsConfig } from '../../../../src/host/config/config.ts';
import { httpLimits } from '../../../../src/protocol/http/limits.ts';
import { HeaderBlock } from '../../../../src/protocol/http/index.ts';
import type { ServeHttp } from '../../../../src/host/io/http/index.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { Certificates, tlsOf, withoutOpenssl, type Pair } from '../accept/certificates.ts';
import { RawClient, type Rig, startRig } from './http-rig.ts';
import { echoing, nothing } from './listener-parts.ts';

useIdleClock();

/** A request with what only a peer may say, each name in another case. */
const forged =
  'GET / HTTP/1.1\r\nHost: a\r\nclient-cert: :AAAA:\r\nClient_Cert: :AAAA:\r\n' +
  'CLIENT-CERT-CHAIN: :AAAA:\r\nX-Kept: as it is\r\n\r\n';

describe('The certificate of an HTTPS client', { skip: withoutOpenssl }, () => {
  let made: Certificates;
  let server: Pair;
  let client: Pair;

  before(() => {
    made = new Certificates();
    made.authority('root');
    server = made.issue('server', 'root', 'DNS:a.example.org,IP:127.0.0.1');
    client = made.issue('client', 'root', 'DNS:client.example.org');
  });
  after(() => {
    made.remove();
  });

  function start(
    t: TestContext,
    tls: Partial<ServerTlsConfig> = {},
    instance: ServeHttp = echoing,
  ): Promise<Rig> {
    const asked = { clientCa: made.path('root.pem'), clientCertificates: 'optional' } as const;
    const listener = { tls: tlsOf(server, { ...asked, ...tls }) };
    return startRig(t, { instances: { p1: instance }, listener });
  }

  function shown({ certificate, key }: Pair): ConnectionOptions {
    return { cert: readFileSync(certificate), key: readFileSync(key) };
  }

  function fieldOf({ certificate }: Pair): string {
    const { raw } = new X509Certificate(readFileSync(certificate));
    return `Client-Cert: :${raw.toString('base64')}:`;
  }

  async function dial(rig: Rig, t: TestContext, options: ConnectionOptions): Promise<TLSSocket> {
    const to = { host: '127.0.0.1', port: rig.port, ca: made.ca('root') };
    const socket = connect({ ...to, ...options });
    t.after(() => socket.destroy());
    await once(socket, 'secureConnect');
    return socket;
  }

  /** The lines of the request that speak of certificates, as the application got it. */
  async function told(t: TestContext, socket: TLSSocket): Promise<string[]> {
    const raw = new RawClient(t, socket);
    raw.send(forged);
    const text = await raw.until(/\r\n\r\n[^]*\n$/);
    assert.match(text, /^X-Kept: as it is$/m);
    return text.match(/^client.cert.*$/gim) ?? [];
  }

  it('reaches the application', async (t) => {
    const rig = await start(t);
    assert.deepEqual(await told(t, await dial(rig, t, shown(client))), [fieldOf(client)]);
  });

  it('is told by nobody else', async (t) => {
    assert.deepEqual(await told(t, await dial(await start(t), t, {})), []);
    const unasked = await start(t, { clientCertificates: 'none' });
    assert.deepEqual(await told(t, await dial(unasked, t, shown(client))), []);
  });

  it('is left out above its limit', async (t) => {
    const names = Array.from({ length: 800 }, (_, at) => `DNS:n${at}.a-long-name.example.org`);
    const large = made.issue('large', 'root', names.join(','));
    assert.ok(fieldOf(large).length > httpLimits.certificateFieldBytesMax);
    assert.deepEqual(await told(t, await dial(await start(t), t, shown(large))), []);
  });

  for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
    it(`is known again when the session is resumed by ${maxVersion}`, async (t) => {
      const rig = await start(t);
      const options = { ...shown(client), maxVersion };
      const first = await dial(rig, t, options);
      await told(t, first);
      // By TLS 1.3 it comes behind the handshake.
      const session = first.getSession();
      assert.ok(session !== undefined);
      const second = await dial(rig, t, { ...options, session });
      assert.equal(second.isSessionReused(), true);
      assert.deepEqual(await told(t, second), [fieldOf(client)]);
    });
  }

  it('chooses no answer of a cache behind the client', async (t) => {
    const varying: ServeHttp = (_, __, ___, response) => {
      const headers = HeaderBlock.of([['Vary', 'Accept, client-cert']]);
      response.head({ status: 204, reason: 'No Content', headers, framing: { kind: 'none' } });
      response.end([]);
      return nothing;
    };
    const raw = new RawClient(t, await dial(await start(t, {}, varying), t, {}));
    raw.send(forged);
    const text = await raw.until(/\r\n\r\n$/);
    assert.deepEqual(text.match(/^vary.*$/gim), ['Vary: *']);
  });
});
