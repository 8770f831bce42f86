import assert from 'node:assert/strict';
import { hash } from 'node:crypto';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type {
  Authentication,
  EmbeddedSipRequest,
  Session,
} from '../../../src/sessions/module/interface.ts';
import { applicationLimits } from '../../../src/sessions/module/limits.ts';
import { parseSipMessage, type SipMessage } from '../../../src/protocol/sip/index.ts';
import { readSource } from '../../../src/proxy/sip-proxy/rewrite/source-parameter.ts';
import { hostModule, moduleConfig } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';
import { HostBench, sipRequest } from './embedded-bench.ts';

async function received(...headers: string[]): Promise<[EmbeddedSipRequest, HostBench]> {
  const requests: EmbeddedSipRequest[] = [];
  const bench = new HostBench(() => ({
    sip(request) {
      requests.push(request);
      request.respond({ status: 200 });
    },
  }));
  await bench.host.start();
  bench.send('REGISTER', { requestUri: 'sip:%2B49@Example.COM:5070;User=phone', headers });
  return [requests[0]!, bench];
}

describe('the source of a request', () => {
  it('is what the ingress peer saw, at every instance and whatever the sender claims', async () => {
    const seen: [instance: string, source: unknown][] = [];
    const trunks = [{ name: 'carrier', sources: ['192.0.2.1'] }];
    const cluster = new SimulatedCluster(
      { seed: 1, peers: 3, sprayer: 'per-packet', config: () => ({ ...moduleConfig(), trunks }) },
      hostModule(
        ({ instance }) => ({ sip: ({ source }) => void seen.push([instance, source]) }),
        () => undefined,
      ),
    );
    const time = new VirtualTime(cluster.clock);
    await time.run(100);
    for (const [address, trunk] of [['192.0.2.1', 'carrier'], ['203.0.113.9']]) {
      for (let call = 0; call < 12; call++) {
        const lines = [
          'MESSAGE sip:bob@example.com SIP/2.0',
          `Via: SIP/2.0/TLS 192.0.2.1:1;branch=z9hG4bK${address}-${call};received=192.0.2.1;rport=2;src=192.0.2.1!3`,
          'From: <sip:ann@example.com>;tag=1',
          'To: <sip:bob@example.com>',
          `Call-ID: ${address}-${call}`,
          'CSeq: 1 MESSAGE',
          'X-Sailring-Trunk: forged',
        ];
        cluster.peer('p1').receive(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), `${address}:4242`);
      }
      await time.run(100);
      assert.equal(new Set(seen.map(([instance]) => instance)).size, 3);
      for (const [, source] of seen.splice(0))
        assert.deepEqual(source, { address, port: 4242, transport: 'UDP', trunk });
    }
  });

  const sourceWith = (parameters: string): unknown => {
    const bytes = sipRequest('MESSAGE', { headers: ['X-Sailring-Trunk: forged'] });
    const parsed = parseSipMessage(Buffer.from(bytes.toString().replace(';peer=a', parameters)));
    assert.ok(parsed.ok);
    return readSource(parsed.message);
  };

  it('is undefined for an application of the cluster', () => {
    assert.equal(sourceWith(';src=app;sr=a~u0~x'), undefined);
    assert.equal(sourceWith(';sr=a~amodule~x'), undefined);
  });
});

it('a request offers its addresses in parsed form', async () => {
  const [request] = await received(
    'm: "Doe, J" <sip:j@[::1]:5062;Transport=TCP>;+sip.instance="<urn:a;b>";Expires=5, *, <broken',
    'Diversion: <tel:+4930>;reason=busy, sip:x@y;__proto__=1',
  );
  const { target, from, to } = request;
  assert.deepEqual([target.user, target.host, target.port], ['+49', 'example.com', 5070]);
  assert.deepEqual([from.displayName, from.user, to.user], ['Ann "A"', 'ann', '42']);
  assert.deepEqual(JSON.parse(JSON.stringify(request.addresses('Contact'))), [
    {
      displayName: 'Doe, J',
      uri: 'sip:j@[::1]:5062;Transport=TCP',
      scheme: 'sip',
      user: 'j',
      host: '[::1]',
      port: 5062,
      uriParameters: { transport: 'TCP' },
      parameters: { '+sip.instance': '<urn:a;b>', expires: '5' },
    },
  ]);
  assert.deepEqual(
    request.addresses('Diversion').map(({ user }) => user),
    ['+4930', 'x'],
  );
});

describe('authenticate', () => {
  const realm = 'example.com';
  let calls = 0;

  async function registrar(settings: Partial<Authentication> = {}): Promise<HostBench> {
    const password = (user: string): string | undefined => (user === 'ann' ? 'secret' : undefined);
    const bench = new HostBench(() => ({
      async sip(request) {
        const check = (): Promise<unknown> =>
          request.authenticate({ realm, password, ...settings });
        if ((await check()) === 'ann' && (await check()) === 'ann')
          request.respond({ status: 200 });
      },
    }));
    await bench.host.start();
    return bench;
  }

  async function send(bench: HostBench, header?: string, from = '192.0.2.1'): Promise<SipMessage> {
    const bytes = sipRequest('REGISTER', {
      callId: `c${calls++}`,
      headers: header ? [header] : [],
    });
    bench.deliver(Buffer.from(bytes.toString().replace(';peer=a', `;src=${from}!1;sr=a~u0~x`)));
    await setImmediate();
    return bench.responses()[0]!;
  }

  function credentials(challenge: SipMessage, given: Record<string, string> = {}): string {
    const issued = /nonce="([^"]+)"/.exec(challenge.header('WWW-Authenticate') ?? '')?.[1] ?? '';
    const { user = 'ann', password = 'secret', nc = '00000001', algorithm = 'MD5' } = given;
    const { nonce = issued } = given;
    const h = (text: string): string => hash(algorithm.replace('-', ''), text);
    const middle = nc === '' ? nonce : `${nonce}:${nc}:c:auth`;
    const response = h(`${h(`${user}:${realm}:${password}`)}:${middle}:${h('REGISTER:sip:x')}`);
    const qop = nc === '' ? '' : `, qop=auth, nc=${nc}, cnonce="c"`;
    return `Authorization: Digest username="${user}", realm="${realm}", nonce="${nonce}", uri="sip:x", response="${response}", algorithm=${algorithm}${qop}`;
  }

  const outcome = (response: SipMessage): number | string =>
    response.header('WWW-Authenticate')?.includes('stale=true') ? 'stale' : response.status;

  it("accepts another instance's nonce once for each count, from one address, for a limited time", async () => {
    const challenge = await send(await registrar());
    const bench = await registrar();
    const tried = async (given: Record<string, string>, from?: string): Promise<unknown> =>
      outcome(await send(bench, credentials(challenge, given), from));
    assert.equal(await tried({ password: 'guess' }), 401);
    assert.equal(await tried({ user: 'eve', password: 'undefined' }), 401);
    assert.equal(await tried({ algorithm: 'SHA-256' }), 401);
    assert.equal(await tried({ nc: 'zz' }), 401);
    assert.equal(await tried({ nonce: `${(1_700_000_000_000).toString(36)}-x.k1.y` }), 'stale');
    assert.equal(await tried({}, '192.0.2.2'), 'stale');
    assert.equal(await tried({ nc: '' }), 200);
    assert.equal(await tried({}), 'stale');
    assert.equal(await tried({ nc: '00000002' }), 200);
    bench.advance(applicationLimits.nonceMs);
    assert.equal(await tried({ nc: '00000003' }), 'stale');
    assert.equal(bench.counters.get('application_sip', 'nonce-stale'), 4);
  });

  it('offers the given algorithms, and takes a stored hash from an asynchronous lookup', async () => {
    const ha1 = hash('sha256', `ann:${realm}:secret`);
    const password = (): Promise<{ ha1: string }> => Promise.resolve({ ha1 });
    const bench = await registrar({ algorithms: ['SHA-256', 'MD5'], password });
    const challenge = await send(bench);
    assert.match(challenge.headers('WWW-Authenticate').join('\n'), /=SHA-256\n.*=MD5$/);
    assert.equal((await send(bench, credentials(challenge, { algorithm: 'SHA-256' }))).status, 200);
  });

  it('names a setting that it cannot use', async () => {
    const bench = await registrar({ realm: '' });
    assert.equal((await send(bench)).status, 500);
    assert.match(bench.logs.join(), /needs a realm/);
  });
});

describe('a value with a lifetime', () => {
  const hourMs = 3_600_000;
  async function stored(): Promise<[Session, HostBench]> {
    const [{ session }, bench] = await received();
    session.set('short', 1, { lifeMs: 1_000 });
    session.set('long', 2, { lifeMs: 3 * hourMs });
    return [session, bench];
  }

  it('expires on time, and keeps its session until then, also at a new primary', async () => {
    const [session, bench] = await stored();
    bench.advance(1_000);
    assert.deepEqual([session.get('short'), session.get('long')], [undefined, 2]);
    const [{ session: resumed }, other] = await received();
    other.sessions.resume(bench.sessions);
    other.advance(3 * hourMs - 1);
    assert.equal(resumed.get('long'), 2);
    other.advance(applicationLimits.sessionSweepMs + 1);
    assert.equal(other.sessions.sessions.size, 0);
  });

  it('loses its lifetime when it is set without one', async () => {
    const [session, bench] = await stored();
    session.set('short', 3);
    bench.advance(60_000);
    assert.equal(session.get('short'), 3);
    assert.throws(() => {
      session.set('short', 4, { lifeMs: NaN });
    }, /lifeMs of the session value/);
  });
});
