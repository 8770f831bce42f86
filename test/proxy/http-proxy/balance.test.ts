import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { HttpSubject } from '../../../src/protocol/dcr/index.ts';
import type { HttpRemote } from '../../../src/proxy/http-proxy/forward.ts';
import {
  httpClient,
  httpRequest,
  type JourneySetting,
  journeyOf,
  roomRules,
  viewWithRoutes,
} from '../../support/http-journeys.ts';
import type { HttpRoute } from '../../../src/proxy/http-proxy/route.ts';

const view = viewWithRoutes({ p1: ['ready', ''], p2: ['ready', ''], p3: ['ready', ''] });
const web = [{ path: '/', kind: 'web', balance: 'client-address' }] as const;
const converged = [{ path: '/', kind: 'converged', balance: 'client-address' }] as const;

describe('balancing by client address', () => {
  function routes(
    remotes: readonly Partial<HttpRemote>[],
    headers: (at: number) => string = () => '',
    setting: Partial<JourneySetting> = {},
  ): HttpRoute[] {
    const routing = { contextRoots: web, trustedProxies: ['10.0.0.0/8'] };
    const { pipeline } = journeyOf({ view, routing, ...setting });
    return remotes.map((remote, at) => {
      const decision = pipeline.decide(httpRequest('/', headers(at)), { ...httpClient, ...remote });
      assert.ok(decision.kind === 'route');
      return decision;
    });
  }
  const instances = (found: readonly HttpRoute[]): Set<string | undefined> =>
    new Set(found.map(({ candidates }) => candidates[0]));
  const many = Array.from({ length: 50 }, (_, at) => at);

  it('keeps each client at one instance, whatever its port', () => {
    const ports = routes(many.map((port) => ({ port })));
    assert.equal(instances(ports).size, 1);
    assert.deepEqual([ports[0]?.reason, ports[0]?.keyDigest === ''], ['fallback', false]);
    assert.equal(instances(routes(many.map((at) => ({ address: `192.0.2.${at}` })))).size, 3);
    assert.equal(instances(routes(many.map((at) => ({ address: `2001:db8::${at}` })))).size, 1);
    assert.equal(instances(routes(many.map((at) => ({ address: `2001:db8:${at}::1` })))).size, 3);
  });

  it('knows the client behind trusted proxies, and believes nobody else', () => {
    const proxies = many.map((at) => ({ address: `10.0.0.${at}`, isTrusted: true }));
    const behind = (list: string) => (): string => `X-Forwarded-For: ${list}\r\n`;
    for (const list of [
      '192.0.2.1',
      '198.51.100.1, 192.0.2.1, 10.1.1.1',
      'a, 192.0.2.1:80,10.1.1.1',
    ])
      assert.equal(instances(routes(proxies, behind(list))).size, 1, list);
    const clients = (at: number): string => `X-Forwarded-For: 192.0.2.${at}\r\n`;
    assert.equal(instances(routes(proxies, clients)).size, 3);
    assert.equal(
      instances(
        routes(
          many.map(() => ({})),
          clients,
        ),
      ).size,
      1,
    );
    assert.equal(instances(routes(proxies, behind('unknown'))).size, 3);
  });

  it('knows the same client as the rules do', () => {
    const seen: unknown[] = [];
    const httpKey = ({ clientHost }: HttpSubject): string => String(seen.push(clientHost));
    const rules = { kind: 'rule', sipKey: () => null, httpKey } as const;
    const routing = { contextRoots: converged, trustedProxies: ['10.0.0.0/8'] };
    const proxy = { address: '10.0.0.1', isTrusted: true };
    routes([proxy, {}], () => 'X-Forwarded-For: 192.0.2.1, 10.0.0.2\r\n', { rules, routing });
    assert.deepEqual(seen, ['192.0.2.1', '192.0.2.7']);
  });

  it('stands behind the rules, in place of address and port', () => {
    const setting = { rules: roomRules, routing: { contextRoots: converged } };
    const ports = many.map((port) => ({ port }));
    assert.equal(instances(routes(ports, undefined, setting)).size, 1);
    const inTurn = [{ path: '/', kind: 'converged', balance: 'round-robin' }] as const;
    const turns = routes(ports, undefined, { ...setting, routing: { contextRoots: inTurn } });
    assert.deepEqual([turns[0]?.reason, instances(turns).size], ['round-robin', 3]);
  });
});
