import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { HeaderBlock } from '../../src/protocol/http/index.ts';
import { WebSite, type Fetch } from './web-site.ts';

const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n';
const acceptsEvents = 'Accept: text/event-stream\r\n';

/** Opens a WebSocket and an event stream through a peer. */
function connect(site: WebSite, query: string, cookies = ''): Fetch[] {
  const kinds = [
    [upgrade, 101, upgrade, 'tunnel'],
    [acceptsEvents, 200, 'Content-Type: text/event-stream\r\n', 'chunked'],
  ] as const;
  return kinds.map(([asked, status, lines, kind]) => {
    const fetch = site.fetch('p2', `/open${query}`, `${asked}${cookies}`);
    const { peer, response } = site.deliveries.at(-1)!;
    const head = { status, reason: '', headers: HeaderBlock.empty.followedBy(lines) };
    site.cluster.peer(peer).run(() => response.head({ ...head, framing: { kind } }));
    site.run(100);
    return fetch;
  });
}

const statusesOf = (fetches: readonly Fetch[]): unknown[] => fetches.map(({ status }) => status);

for (const [mode, prefix, workers] of [
  ['remote', 's', 1],
  ['sidecar', 'p', 1],
  ['sidecar with two workers', 'p', 2],
] as const) {
  const server = `${prefix}1`;
  const list = [1, 2, 3].map((at) => ({ name: `s${at}`, http: `10.0.2.${at}:8080` }));
  const remote = mode === 'remote' ? { application: undefined, instances: { list } } : {};
  const siteOf = (http = {}): WebSite =>
    new WebSite({
      workers,
      config: () => ({ ...remote, http: { affinityKeys: ['room'], ...http } }),
    });

  it(`a server whose health page drains it keeps its users, and gets no others (${mode})`, () => {
    const site = siteOf();
    const [room, session] = [`?room=${site.roomAt(server)}`, site.sessionAt(server)];
    const open = [...connect(site, room), ...connect(site, '', session)];
    for (const isDraining of [true, false]) {
      for (const peer of site.cluster.running) {
        if (mode !== 'remote' && peer.core.instance !== server) continue;
        peer.httpHealth.set(server, { health: 'up', isDraining });
        peer.run(() => peer.core.healthChanged(server));
      }
      site.run(30_000);
      const others = Array.from({ length: 6 }, () => site.fetch('p3', '/page').instance);
      assert.equal(others.includes(server), !isDraining);
      assert.equal(site.fetch('p3', '/page', session).instance, server);
      assert.equal(site.fetch('p3', `/page${room}`).instance, server);
      assert.ok(open.every(({ status }) => status === undefined));
    }
  });

  describe(`an ejected HTTP server (${mode})`, () => {
    it('loses its connections when it is down, and no other server does', () => {
      const site = siteOf();
      const ofRoom = connect(site, `?room=${site.roomAt(server)}`);
      const ofSession = connect(site, '', site.sessionAt(server));
      const others = connect(site, `?room=${site.roomAt(`${prefix}3`)}`);
      site.freeze(server);
      site.eject(server, true);
      site.run(1_500);
      assert.deepEqual(statusesOf([...ofRoom, ...ofSession]), [101, 200, 101, 200]);
      assert.equal(site.count('p2', 'http_reconnects', 'ejected'), 4);
      site.run(30_000);
      assert.deepEqual(statusesOf(others), [undefined, undefined]);
    });

    it('ends the wait of handshakes and possible polls, but not of other requests', () => {
      const site = siteOf();
      const page = `/page?room=${site.roomAt(server)}`;
      const session = site.sessionAt(server);
      site.freeze(server);
      const moving = [upgrade, acceptsEvents, ''].map((lines) => site.fetch('p2', page, lines));
      const staying = [site.fetch('p2', page, '', 'body'), site.fetch('p2', '/page', session)];
      site.eject(server, true);
      site.run(1_500);
      assert.deepEqual(statusesOf(moving), [502, 200, 200]);
      assert.deepEqual(statusesOf(staying), [undefined, undefined]);
    });

    for (const [situation, ejected, isDown, http] of [
      ['it only gets no new sessions', [1], false, {}],
      ['all servers are down', [1, 2, 3], true, {}],
      ['requests never fail over', [1], true, { retries: { attemptsMax: 1 } }],
    ] as const) {
      it(`keeps its connections and polls if ${situation}`, () => {
        const site = siteOf(http);
        const query = `?room=${site.roomAt(server)}`;
        const open = [...connect(site, query), site.fetch('p2', `/open${query}`)];
        for (const at of ejected.toReversed()) {
          site.eject(`${prefix}${at}`, isDown);
          site.run(2_000);
        }
        site.run(30_000);
        assert.deepEqual(statusesOf(open), [undefined, undefined, undefined]);
      });
    }
  });
}
