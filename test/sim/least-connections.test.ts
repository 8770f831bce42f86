import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { explainHttp } from '../../src/observability/diagnostics/explain/explain-http.ts';
import { HeaderBlock, type ResponseReceiver } from '../../src/protocol/http/index.ts';
import { slowStartLimits } from '../../src/proxy/http-proxy/limits.ts';
import type { Hosted } from '../../src/testing/peer.ts';
import { SimulatedCluster } from '../../src/testing/simulated-cluster.ts';
import { WebEntry } from '../../src/testing/web-entry.ts';
import { httpClient, httpRequest } from '../support/http-journeys.ts';

const ignore = (): void => undefined;

/** Three peers, whose servers keep `/stream` open as an event stream and respond to any other path at once. */
class Site {
  readonly cluster: SimulatedCluster<WebEntry>;
  readonly failing = new Map<string, number>();
  readonly #streams = new Map<string, ResponseReceiver[]>();
  #served: string[] = [];

  constructor(balance: string, keysOf: (name: string) => object = () => ({})) {
    const contextRoots = [{ path: '/', kind: 'web', balance }];
    const config = (name: string) => ({ http: { contextRoots }, ...keysOf(name) });
    const options = { seed: 1, sprayer: 'per-packet', peers: 3, config } as const;
    this.cluster = new SimulatedCluster(options, ({ core, name }): Hosted<WebEntry> => ({
      application: new WebEntry(core),
      take: () => true,
      stop: ignore,
      http: ({ target }, _envelope, response) => {
        const end = (): void => this.#respond(name, target, response);
        return { end, data: ignore, reset: ignore, pause: ignore, resume: ignore };
      },
    }));
  }

  #respond(name: string, target: string, response: ResponseReceiver): void {
    this.#served.push(name);
    const status = this.failing.get(name) ?? (target === '/missing' ? 404 : 200);
    response.head({ status, reason: '', headers: HeaderBlock.empty, framing: { kind: 'chunked' } });
    if (target !== '/stream' || status !== 200) response.end([]);
    else this.#streams.set(name, [...(this.#streams.get(name) ?? []), response]);
  }

  /** Sends requests through random peers, and returns how many each instance received. */
  send(target: string, count: number, pauseMs = 10): number[] {
    const { ready, random, clock } = this.cluster;
    this.#served = [];
    const visit = { body: Buffer.alloc(0), remote: httpClient, answered: ignore };
    for (let sent = 0; sent < count; sent++) {
      const peer = ready[Math.floor(random() * ready.length)]!;
      peer.run(() => peer.application.enter({ ...visit, request: httpRequest(target) }));
      clock.run(pauseMs);
    }
    clock.run(100);
    return ['p1', 'p2', 'p3'].map((name) => this.#served.filter((it) => it === name).length);
  }

  /** Ends the streams of an instance, cleanly or as a crash does. */
  close(name: string, how: 'end' | 'reset' = 'end'): void {
    for (const stream of this.#streams.get(name)?.splice(0) ?? []) {
      if (how === 'end') stream.end([]);
      else stream.reset('broken');
    }
    this.cluster.clock.run(100);
  }
}

/** Each of the three peers may be off by one connection. */
function assertNear(actual: number[], expected: number[], tolerance = 3): void {
  const isNear = actual.every((count, at) => Math.abs(count - expected[at]!) <= tolerance);
  assert.ok(isNear, `${actual.join()} is not near ${expected.join()}`);
}

describe('least connections through three ingress peers', () => {
  for (const how of ['end', 'reset'] as const)
    it(`refills an instance after the ${how} of its streams`, () => {
      const site = new Site('least-connections');
      assertNear(site.send('/stream', 90), [30, 30, 30]);
      site.close('p2', how);
      assertNear(site.send('/stream', 15), [0, 15, 0]);
    });

  it('follows the weights, with open streams and on an idle site', () => {
    const site = new Site('least-connections', (name) => ({ weight: name === 'p1' ? 2 : 1 }));
    assertNear(site.send('/', 120), [60, 30, 30]);
    assertNear(site.send('/stream', 120), [60, 30, 30]);
  });

  it('uses a standby instance only when the others are unavailable', () => {
    const site = new Site('least-connections', (name) => ({ priority: name === 'p3' ? 2 : 1 }));
    assert.equal(site.send('/stream', 30)[2], 0);
    site.close('p1');
    site.cluster.drain('p1');
    site.cluster.clock.run(1_000);
    assert.deepEqual(site.send('/stream', 10), [0, 10, 0]);
  });

  it('refills an instance although all instances send many 404 responses', () => {
    const site = new Site('least-connections');
    site.send('/stream', 90);
    site.send('/missing', 300);
    site.close('p2');
    assertNear(site.send('/missing', 15), [0, 15, 0]);
  });

  for (const status of [404, 429, 500])
    it(`gives an instance that fails with ${status} only its round-robin share`, () => {
      const site = new Site('least-connections');
      site.failing.set('p2', status);
      assertNear(site.send('/stream', 90), [30, 30, 30], 5);
    });

  it('starts a restarted server slowly, and then lets it catch up', () => {
    const site = new Site('least-connections');
    site.send('/stream', 900);
    site.close('p2', 'reset');
    assertNear(site.send('/stream', 90), [30, 30, 30], 6);
    site.cluster.clock.run(slowStartLimits.durationMs);
    assert.deepEqual(site.send('/stream', 90), [0, 90, 0]);
  });

  it('can be selected at run time, and counts the streams from before', async () => {
    const site = new Site('round-robin');
    site.send('/stream', 90);
    site.close('p2');
    assertNear(site.send('/', 30), [10, 10, 10]);
    for (const { core } of site.cluster.ready)
      await core.state.setPolicy({ httpAlgorithm: 'least-connections' });
    assert.deepEqual(site.send('/', 30), [0, 30, 0]);
  });

  it('is named by explain', async () => {
    const site = new Site('least-connections');
    site.send('/stream', 90);
    site.close('p2');
    const scene = {
      parts: site.cluster.peer('p1').core.http.options,
      surroundings: { self: 'p1', isReached: () => true },
      entrances: { listeners: [{ port: 80 }], trustedProxies: [] },
    } as unknown as Parameters<typeof explainHttp>[2];
    const saved = { bytes: Buffer.from('GET / HTTP/1.1\r\nHost: a\r\n\r\n') };
    const explained = await explainHttp(
      saved as Parameters<typeof explainHttp>[0],
      httpClient,
      scene,
    );
    assert.ok(typeof explained !== 'string');
    assert.match(explained.summary, /p2, which least connections selects/);
  });
});
