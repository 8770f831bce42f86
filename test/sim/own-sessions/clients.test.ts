import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Hono } from 'hono';
import { ipRestriction } from 'hono/ip-restriction';
import { HeaderChanges, parseRequestHead } from '../../../src/protocol/http/index.ts';
import type { HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import type { CreateApplication, FetchBindings } from '../../../src/sessions/module/interface.ts';
import { hostModule, moduleConfig, type HostedModule } from '../../../src/testing/module-host.ts';
import { SimulatedCluster } from '../../../src/testing/simulated-cluster.ts';
import { VirtualTime } from '../../../src/testing/virtual-time.ts';

const direct = { address: '203.0.113.7', port: 5_000, isTls: false, isTrusted: false };
const proxy = { ...direct, address: '10.0.0.9', isTrusted: true };

/**
 * Returns a function that sends a request through one peer to every instance, and resolves with their common response.
 * @param lacksAddress whether the envelopes lack the client's address, as they do if the ingress peer knows of no module
 */
async function site(module: CreateApplication, lacksAddress = false) {
  const served = new Set<string>();
  const host = hostModule(module, () => undefined);
  const http = { affinityKeys: ['key'], trustedProxies: ['10.0.0.0/24'] };
  const cluster = new SimulatedCluster<HostedModule>(
    { seed: 1, sprayer: 'per-packet', peers: 2, config: () => ({ ...moduleConfig(), http }) },
    (peer) => {
      const hosted = host(peer);
      return {
        ...hosted,
        http: (request, envelope, ...rest) => {
          served.add(peer.name);
          const { clientAddress: _unknown, ...bare } = envelope;
          return hosted.http!(request, lacksAddress ? bare : envelope, ...rest);
        },
      };
    },
  );
  const time = new VirtualTime(cluster.clock);
  await time.run(100);
  return async (remote: HttpRemote, lines: readonly string[], path = '/'): Promise<string> => {
    const texts: string[] = [];
    served.clear();
    for (const key of 'abcdef') {
      const head = [`GET ${path}?key=${key} HTTP/1.1`, ...lines, '', ''].join('\r\n');
      const parsed = parseRequestHead(Buffer.from(head));
      assert.equal(parsed.kind, 'head');
      const answered = (page?: { body: Buffer }) => void texts.push(String(page?.body));
      const visit = { request: parsed.head, remote, body: Buffer.alloc(0), answered };
      cluster.peer('p1').application.web.enter(visit);
    }
    await time.run(100);
    assert.deepEqual([texts.length, new Set(texts).size, served.size], [6, 1, 2], texts.join());
    return texts[0]!;
  };
}

function handlers(show: (client: { clientAddress: string; url: string }) => string) {
  return {
    http: () => ({ http: (request) => ({ status: 200, body: show(request) }) }),
    fetch: () => ({
      fetch: ({ url }, { clientAddress }) => new Response(show({ url, clientAddress })),
    }),
  } satisfies Record<string, CreateApplication>;
}

describe("The client's address", () => {
  const cases: readonly (readonly [HttpRemote, string[], string])[] = [
    [direct, ['X-Forwarded-For: 192.0.2.1', 'Forwarded: for=192.0.2.2'], '203.0.113.7'],
    [{ ...direct, address: '2001:db8::7' }, [], '2001:db8::7'],
    [proxy, [], '10.0.0.9'],
    [proxy, ['X-Forwarded-For: 192.0.2.1, 198.51.100.3, 10.0.0.8'], '198.51.100.3'],
    [proxy, ['Forwarded: for=192.0.2.1', 'X-Forwarded-For: 198.51.100.3:4711'], '198.51.100.3'],
    [proxy, ['Forwarded: for=192.0.2.1, for="[2001:db8::3]:4711"'], '2001:db8::3'],
    [proxy, ['X-Forwarded-For: ::ffff:198.51.100.3'], '198.51.100.3'],
    [proxy, ['X-Forwarded-For: 192.0.2.1, unknown'], '10.0.0.9'],
  ];
  const modules = handlers(({ clientAddress }) => clientAddress);

  for (const [name, module] of Object.entries(modules)) {
    for (const lacksAddress of [false, true]) {
      it(`reaches ${name} from ${lacksAddress ? 'X-Forwarded-For' : 'the envelope'}`, async () => {
        const ask = await site(module, lacksAddress);
        for (const [remote, lines, address] of cases)
          assert.equal(await ask(remote, ['Host: a', ...lines]), address);
      });
    }
  }

  it("does not depend on a listener's header rules", async () => {
    const ask = await site(modules.fetch);
    const requestChanges = HeaderChanges.of({ remove: ['X-Forwarded-For', 'Forwarded'] });
    assert.equal(await ask({ ...direct, requestChanges }, ['Host: a']), direct.address);
  });

  it("serves Hono's ipRestriction, and is the loopback address for context.fetch", async () => {
    const addressOf = ({ env }: { env: FetchBindings }): string => env.clientAddress;
    const ask = await site((context) =>
      new Hono<{ Bindings: FetchBindings }>()
        .get('/inner', (c) => c.text(addressOf(c)))
        .use(ipRestriction(addressOf, { allowList: ['203.0.113.0/24'] }))
        .get('/', (c) => context.fetch('a', '/inner', { headers: c.req.raw.headers })),
    );
    assert.equal(await ask(direct, ['Host: a']), '127.0.0.1');
    assert.equal(
      await ask(proxy, ['Host: a', 'X-Forwarded-For: 203.0.113.7, 192.0.2.1']),
      'Forbidden',
    );
  });
});

describe("The client's URL", () => {
  const [https, host, port] = [
    'X-Forwarded-Proto: https',
    'X-Forwarded-Host:',
    'X-Forwarded-Port:',
  ];
  const cases: readonly (readonly [HttpRemote, string[], string])[] = [
    [direct, ['Host: 10.0.0.1:8080', https, `${host} a.test`, `${port} 1`], 'http://10.0.0.1:8080'],
    [{ ...direct, isTls: true }, ['Host: a.test', 'Forwarded: host=b.test'], 'https://a.test'],
    [proxy, ['Host: 10.0.0.1:8080', https, `${host} a.test`], 'https://a.test'],
    [proxy, ['Host: [fd00::1]:8080', https, `${host} a.test:8443`], 'https://a.test:8443'],
    [proxy, ['Host: sailring', https, `${host} a.test`, `${port} 8443`], 'https://a.test:8443'],
    [proxy, ['Host: p.internal', `${https}, http`, `${host} a.test, b.test`], 'https://a.test'],
    [proxy, ['Host: localhost:8080', 'Forwarded: proto=https;host=a.test'], 'https://a.test'],
    [proxy, ['Host: 10.0.0.1', https, 'Forwarded: host=b.test'], 'https://10.0.0.1'],
    [proxy, ['Host: 10.0.0.1', `${host} b.test/path`], 'http://10.0.0.1'],
    [proxy, ['Host: localhost', `${port} 8081`], 'http://localhost:8081'],
    [proxy, ['Host: a.test', https, `${port} 8443`], 'https://a.test'],
    [proxy, ['Host: a.test', https, `${host} a.test:8443`], 'https://a.test:8443'],
    [proxy, ['Host: a.test:8080', `${host} a.test`, `${port} 81`], 'http://a.test:8080'],
    [proxy, ['Host: a.test', https, `${host} b.test`], 'https://a.test'],
    [proxy, ['Host: a.test:8443', 'Forwarded: proto=https;host=b.test'], 'https://a.test:8443'],
  ];

  for (const [name, module] of Object.entries(handlers(({ url }) => url.split('?')[0]!))) {
    it(`reaches ${name}, with a host that only a proxy can change`, async () => {
      const ask = await site(module);
      for (const [remote, lines, origin] of cases)
        assert.equal(await ask(remote, lines, '/page'), `${origin}/page`, lines.join());
    });
  }
});
