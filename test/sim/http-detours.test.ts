import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock } from '../../src/protocol/http/index.ts';
import { linkWaitLimits } from '../../src/proxy/http-proxy/limits.ts';
import { explainHttp } from '../../src/observability/diagnostics/explain/explain-http.ts';
import { linkSilenceMs } from '../../src/testing/links.ts';
import { ModuleSite } from './module-site.ts';
import { WebSite, type Fetch } from './web-site.ts';

/** Asserts that the session's server has responded, and that the client keeps its cookies. */
function assertKept({ status, instance, cookies }: Fetch): void {
  assert.deepEqual({ status, instance, cookies }, { status: 200, instance: 'p1', cookies: '' });
}

/** Returns a site with a cookie session at p1. Its requests then enter at p2. */
function withSession(...options: ConstructorParameters<typeof WebSite>) {
  const site = new WebSite(...options);
  return { site, cluster: site.cluster, cookies: site.sessionAt('p1') };
}

describe('HTTP while the link between two live peers is down', () => {
  it('takes a detour for a cookie, a session ID and a routing key', () => {
    const { site, cluster, cookies } = withSession();
    const room = site.roomAt('p1');
    const { id } = site.fetch('p1', `/join?room=${room}`);
    cluster.cut('p1', 'p2');
    for (const pauseMs of [0, 5_000, 60_000]) {
      site.run(pauseMs);
      assertKept(site.fetch('p2', '/page', cookies));
      assertKept(site.fetch('p2', `/page?sid=${id}`));
      assert.equal(site.fetch('p2', `/page?room=${room}`).instance, 'p1');
    }
    assert.equal(site.count('p2', 'http_slow_links', 'detour'), 9);
    assert.equal(site.count('p3', 'http_slow_links', 'passed-on'), 9);
    assert.equal(site.count('p2', 'http_retries', 'refused'), 0);
  });

  it('sends a request without affinity to another instance at once', () => {
    const site = new WebSite();
    site.cluster.cut('p1', 'p2');
    const instances = [1, 2, 3].map(() => site.fetch('p2', '/page').instance);
    assert.deepEqual(new Set(instances), new Set(['p2', 'p3']));
    assert.equal(site.count('p2', 'http_slow_links', 'waited'), 0);
  });

  it('repeats a GET that was in flight at the same instance, and fails a POST', () => {
    const { site, cluster, cookies } = withSession();
    const [get, post] = ['', 'order'].map((body) => site.send('p2', '/page', cookies, body));
    site.run(5);
    cluster.cut('p1', 'p2');
    site.run(100);
    assertKept(get!);
    assert.deepEqual([post!.status, post!.cookies], [502, '']);
  });

  it('carries a body and a WebSocket over the detour', () => {
    const { site, cluster, cookies } = withSession();
    cluster.cut('p1', 'p2');
    assertKept(site.fetch('p2', '/page', cookies, 'order'));
    assert.deepEqual(site.deliveries.at(-1)!.events, ['order', 'end']);
    const upgrade = `${cookies}Connection: Upgrade\r\nUpgrade: websocket\r\n`;
    const socket = site.fetch('p2', '/open', upgrade);
    const { peer, response, events } = site.deliveries.at(-1)!;
    const headers = HeaderBlock.of([['Upgrade', 'websocket']]);
    response.head({ status: 101, reason: '', headers, framing: { kind: 'tunnel' } });
    site.run(30_000);
    assert.deepEqual([peer, events, socket.status], ['p1', [], undefined]);
    response.end([]);
    site.run(100);
    assert.equal(socket.status, 101);
  });

  it('keeps a connection with an NTLM login at its worker process', () => {
    const site = new WebSite({ workers: 2 });
    const login = { client: 'c'.repeat(22), instance: 'p1', begin: () => undefined };
    site.remote = { ...site.remote, login };
    site.fetch('p2', '/page');
    for (const worker of ['p1', 'p1.2']) site.cluster.cut(worker, 'p2');
    site.fetch('p2', '/page');
    const [direct, detoured] = site.deliveries.map(({ peer, envelope }) => [peer, envelope.client]);
    assert.deepEqual(detoured, direct);
  });

  it('keeps a session at an instance whose SIP server the ingress peer has adopted', () => {
    const { site, cluster, cookies } = withSession({ peers: 2, config: () => ({ instances: {} }) });
    const { upstreams, view } = cluster.peer('p2').core;
    cluster.cut('p1', 'p2');
    for (let second = 0; second < 4; second++) {
      upstreams.isExpected('p1');
      site.run(1_000);
    }
    assert.equal(view().instances.get('p1')?.isServer, true);
    const page = site.send('p2', '/page', cookies);
    site.run(linkWaitLimits.waitMs + 100);
    assert.deepEqual([page.status, page.cookies], [503, '']);
  });

  it('leaves a replicated session of an embedded module at its primary', async () => {
    const site = await ModuleSite.start();
    const { instance: primary, cookies } = await site.count('p1', '');
    const others = ['p1', 'p2', 'p3'].filter((name) => name !== primary);
    site.cluster.cut(primary!, others[0]!);
    for (let count = 2; count < 12; count++) {
      const page = await site.count(others[count % 2]!, cookies);
      assert.deepEqual(page, { instance: primary, count, cookies: '' });
    }
  });

  it('finds another detour when the third peer loses its link too', () => {
    const { site, cluster, cookies } = withSession({ peers: 4 });
    cluster.cut('p1', 'p2');
    assertKept(site.fetch('p2', '/page', cookies));
    const via = site.count('p3', 'http_slow_links', 'passed-on') === 1 ? 'p3' : 'p4';
    cluster.cut(via, 'p1');
    assertKept(site.fetch('p2', '/page', cookies, 'order'));
  });

  it('reaches an instance through its other worker process, or on a detour', () => {
    const { site, cluster, cookies } = withSession({ workers: 2 });
    for (const worker of ['p1', 'p1.2']) {
      const inFlight = site.send('p2', '/page', cookies);
      site.run(5);
      cluster.cut(worker, 'p2');
      site.run(100);
      assertKept(inFlight);
      assertKept(site.fetch('p2', '/page', cookies));
    }
    assert.ok(site.count('p2', 'http_slow_links', 'detour') > 0);
  });

  it('lets a session fail over whose server refuses it', () => {
    const { site, cluster, cookies } = withSession();
    cluster.cut('p1', 'p2');
    site.stop('p1');
    const { status, instance } = site.fetch('p2', '/page', cookies, 'order');
    assert.equal(status, 200);
    assert.notEqual(instance, 'p1');
  });

  it('does not move a session if the link of the third peer is full', (t) => {
    const { site, cluster, cookies } = withSession();
    cluster.cut('p1', 'p2');
    const full = t.mock.method(cluster.peer('p3').core.world.links, 'openHttp', () => undefined);
    const page = site.fetch('p2', '/page', cookies, 'order');
    assert.deepEqual([page.status, page.cookies], [502, '']);
    assert.equal(site.count('p2', 'http_resets', 'refused'), 1 + linkWaitLimits.resendsMax);
    full.mock.restore();
    assertKept(site.fetch('p2', '/page', cookies));
  });
});

describe('HTTP without a link and without a detour', () => {
  for (const [fault, peers] of [
    ['two peers', 2],
    ['a blocked link port', 3],
  ] as const) {
    it(`waits, then rejects a session at once and lets a routing key fail over (${fault})`, () => {
      const { site, cluster, cookies } = withSession({ peers });
      const target = `/page?room=${site.roomAt('p1')}`;
      if (peers === 2) cluster.cut('p1', 'p2');
      else cluster.blockLinkPort('p1');
      const [page, keyed] = [site.send('p2', '/page', cookies), site.send('p2', target)];
      site.run(linkWaitLimits.waitMs - 100);
      assert.deepEqual([page.status, keyed.status], [undefined, undefined]);
      site.run(200);
      assert.deepEqual([page.status, page.cookies, keyed.status], [503, '', 200]);
      site.run(60_000);
      assert.partialDeepStrictEqual(site.fetch('p2', '/page', cookies), { status: 503, tookMs: 0 });
      assert.equal(site.count('p2', 'http_slow_links', 'timeout'), 3);
      assertKept(site.fetch('p1', '/page', cookies));
    });
  }

  it('delivers when the link is back, and waits anew in the next outage', () => {
    const { site, cluster, cookies } = withSession({ peers: 2 });
    for (let outage = 0; outage < 2; outage++) {
      cluster.divide(['p1'], 6_000, 600_000);
      const [page, left] = [1, 2].map(() => site.send('p2', '/page', cookies, 'order'));
      const before = site.deliveries.length;
      left!.disconnect();
      site.run(10_000);
      assertKept(page!);
      assert.equal(site.deliveries.length - before, 1);
    }
  });

  it('limits the waiting requests', () => {
    const { site, cluster, cookies } = withSession({ peers: 2 });
    cluster.cut('p1', 'p2');
    const send = (): Fetch => site.send('p2', '/page', cookies);
    const pages = Array.from({ length: linkWaitLimits.requestsMax + 1 }, send);
    site.run(50);
    assert.deepEqual([pages.at(-2)!.status, pages.at(-1)!.status], [undefined, 200]);
    assert.equal(site.count('p2', 'http_slow_links', 'full'), 1);
    pages[0]!.disconnect();
    assert.equal(send().status, undefined);
  });

  it('is explained', async () => {
    const { site, cluster, cookies } = withSession({ peers: 2 });
    const outcome = async (): Promise<unknown> => {
      const { http, surroundings } = cluster.peer('p2').core.explainable()!;
      const entrances = { listeners: [{ port: 8080 }], trustedProxies: [] };
      const scene = { ...http, entrances, surroundings, stampKeys: [] };
      const bytes = Buffer.from(`GET /page HTTP/1.1\r\nHost: a\r\n${cookies}\r\n`);
      const explained = await explainHttp(
        { protocol: 'http', bytes, source: undefined },
        undefined,
        scene,
      );
      return typeof explained === 'string' ? explained : explained.outcome;
    };
    cluster.cut('p1', 'p2');
    assert.partialDeepStrictEqual(await outcome(), { instance: 'p1', by: 'stamp' });
    site.send('p2', '/page', cookies);
    site.run(linkWaitLimits.waitMs + 100);
    assert.partialDeepStrictEqual(await outcome(), { kind: 'answer', status: 503 });
  });
});

describe('HTTP sessions at a peer that does not respond', () => {
  it('survive a stall that gossip does not take for a death', () => {
    const { site, cluster, cookies } = withSession();
    cluster.standStill('p1', 5_000, 6_000);
    cluster.suspect('p1', 5_000);
    const pages = Array.from({ length: 45 }, () => site.fetch('p2', '/page', cookies));
    site.run(2_000);
    // The retry budget does not cover all the requests that were in flight when the link timed out.
    for (const page of pages.slice(31)) assertKept(page);
    assert.deepEqual(new Set(pages.map((page) => page.cookies)), new Set(['']));
  });

  it('survive a stall of the ingress peer', () => {
    const { site, cluster, cookies } = withSession();
    cluster.standStill('p2', 6_000, 3_000);
    const pages = Array.from({ length: 10 }, () => site.send('p2', '/page', cookies));
    site.run(8_000);
    for (const page of pages) assertKept(page);
  });

  it('survive a reset that arrives before the end of the link, but fail over after a second one', () => {
    const { site, cookies } = withSession();
    const before = site.deliveries.length;
    site.fetch('p2', '/open', cookies);
    for (let resets = 0; resets < 2; resets++) {
      site.deliveries.at(-1)!.response.reset('broken');
      site.run(100);
    }
    const isAtHome = site.deliveries.slice(before).map(({ peer }) => peer === 'p1');
    assert.deepEqual(isAtHome, [true, true, false]);
  });

  it('fail over without waiting for gossip when the process has ended', () => {
    const { site, cluster, cookies } = withSession();
    cluster.kill('p1', 'process', 3_000);
    for (let count = 0; count < 20; count++) {
      const { status, tookMs } = site.fetch('p2', '/page', cookies);
      assert.deepEqual([status, tookMs! < 20], [200, true]);
    }
  });

  it('get no sign from a host without power before its link times out', () => {
    const { site, cluster, cookies } = withSession();
    cluster.kill('p1', 'host', 4_000);
    const page = site.send('p2', '/page', cookies, 'order');
    site.run(linkSilenceMs - 100);
    assert.equal(page.status, undefined);
    site.run(200);
    assert.equal(page.status, 502);
  });

  it('fail over when gossip declares the host dead', () => {
    const { site, cluster, cookies } = withSession();
    cluster.kill('p1', 'host', 4_000);
    site.run(3_500);
    const page = site.fetch('p2', '/page', cookies);
    assert.equal(page.status, undefined);
    site.run(400 + cluster.gossipDelayMsMax + 50);
    assert.equal(page.status, 200);
  });
});
