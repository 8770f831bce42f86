import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { pollLimits } from '../../src/proxy/http-proxy/limits.ts';
import { pollMs, WebSite, type Fetch } from './web-site.ts';

const idKinds = {
  sid: { affinityKeys: ['room', 'sid'] },
  header: {
    affinityKeys: ['room'],
    sessionIds: [{ response: { header: 'X-Id' }, request: { header: 'X-Id' } }],
  },
};
type IdKind = keyof typeof idKinds;

/** A long-polling client. Each of its requests enters at the next peer, and it joins again after an error. */
class Member {
  instance: string | undefined;
  readonly #site: WebSite;
  readonly #kind: IdKind;
  readonly #room: number;
  #sent = 0;
  #current: Fetch | undefined;
  #hasLeft = false;

  constructor(site: WebSite, kind: IdKind, room: number) {
    this.#site = site;
    this.#kind = kind;
    this.#room = room;
    this.#send(undefined);
  }

  leave(): void {
    this.#hasLeft = true;
    this.#current?.disconnect();
  }

  #send(id: string | undefined): void {
    if (this.#hasLeft) return;
    const { running, clock } = this.#site.cluster;
    const { name } = running[this.#sent++ % running.length]!;
    const query = id !== undefined && this.#kind === 'sid' ? `&sid=${id}` : '';
    const header = id !== undefined && this.#kind === 'header' ? `X-Id: ${id}\r\n` : '';
    const target = `/${id === undefined ? 'join' : 'poll'}?room=${this.#room}${query}`;
    this.#current = this.#site.send(name, target, header, '', () =>
      clock.after(20, () => {
        const { status, instance, id: issued = id } = this.#current!;
        this.instance = status === 200 ? instance : undefined;
        this.#send(status === 200 ? issued : undefined);
      }),
    );
  }
}

function siteOf(kind: IdKind, isRemote = false): WebSite {
  const list = [1, 2, 3].map((at) => ({ name: `s${at}`, http: `10.0.2.${at}:8080` }));
  const remote = isRemote ? { application: undefined, instances: { list } } : {};
  return new WebSite({ config: () => ({ ...remote, http: idKinds[kind] }) });
}

/** Returns the instances at which a new member arrives through each peer. */
function arrivals(site: WebSite, room: number): string[] {
  const { running } = site.cluster;
  return [...new Set(running.map(({ name }) => site.fetch(name, `/join?room=${room}`).instance!))];
}

for (const kind of ['sid', 'header'] as const) {
  describe(`a room of long-polling clients (${kind})`, () => {
    it('stays at a draining instance until its clients have gone', () => {
      const site = siteOf(kind);
      const room = site.roomAt('p1');
      const member = new Member(site, kind, room);
      site.run(3_000);
      site.cluster.drain('p1');
      for (let check = 0; check < 60; check++) {
        site.run(2_000);
        assert.deepEqual([member.instance, arrivals(site, room)], ['p1', ['p1']]);
      }
      member.leave();
      site.run(pollLimits.lingerMs + 1_000);
      assert.ok(!arrivals(site, room).includes('p1'));
      assert.equal(site.count('p2', 'http_reconnects', 'drain'), 0);
    });

    it('moves together when its instance is disabled', () => {
      const site = siteOf(kind);
      const room = site.roomAt('p1');
      const members = [1, 2].map(() => new Member(site, kind, room));
      site.run(3_000);
      site.cluster.disable('p1');
      site.run(pollMs + 3_000);
      const [arrival, ...others] = arrivals(site, room);
      assert.notEqual(arrival, 'p1');
      assert.deepEqual([...members.map((it) => it.instance), ...others], [arrival, arrival]);
    });

    it('stays when the ring changes', () => {
      const site = siteOf(kind);
      const members = Array.from({ length: 12 }, (_, room) => new Member(site, kind, room));
      site.run(3_000);
      site.cluster.join();
      site.run(900_000);
      members.forEach(({ instance }, room) => assert.deepEqual(arrivals(site, room), [instance]));
    });

    for (const isRemote of [false, true]) {
      it(`moves together when its hung ${isRemote ? 'remote' : 'sidecar'} server is ejected`, () => {
        const site = siteOf(kind, isRemote);
        const server = isRemote ? 's1' : 'p1';
        const room = site.roomAt(server);
        const members = [1, 2].map(() => new Member(site, kind, room));
        site.run(3_000);
        site.freeze(server);
        site.run(10_000);
        site.eject(server, true);
        site.run(2_000);
        const [arrival, ...others] = arrivals(site, room);
        assert.notEqual(arrival, server);
        assert.deepEqual([...members.map((it) => it.instance), ...others], [arrival, arrival]);
      });

      it(`stays together when its ${isRemote ? 'remote' : 'sidecar'} server restarts`, () => {
        const site = siteOf(kind, isRemote);
        const server = isRemote ? 's1' : 'p1';
        const room = site.roomAt(server);
        const member = new Member(site, kind, room);
        site.run(pollMs + 3_000);
        site.stop(server);
        site.run(15_000);
        site.start(server);
        for (let check = 0; check < 20; check++) {
          site.run(3_000);
          assert.deepEqual(arrivals(site, room), [member.instance]);
        }
        assert.notEqual(member.instance, server);
      });
    }
  });
}

describe('the routing key of a request with a session ID', () => {
  /** Returns whether a request at p2 keeps a room at p1 when that drains. */
  function keepsRoom(target: (room: number, id: string) => string, headers = ''): boolean {
    const site = siteOf('sid');
    const room = site.roomAt('p1');
    const { id } = site.fetch('p2', `/join?room=${room}`);
    site.fetch('p2', target(room, id!), headers);
    site.cluster.drain('p1');
    site.run(3_000);
    return arrivals(site, room).includes('p1');
  }

  it('is active after a response, and while the request waits', () => {
    assert.ok(keepsRoom((room, id) => `/page?room=${room}&sid=${id}`));
    assert.ok(keepsRoom((room, id) => `/poll?room=${room}&sid=${id}`));
  });

  it('is not active for an invented ID, a rejected request or a WebSocket handshake', () => {
    assert.ok(!keepsRoom((room) => `/poll?room=${room}&sid=invented`));
    assert.ok(!keepsRoom((room) => `/poll?room=${room}`));
    assert.ok(!keepsRoom((room, id) => `/forbidden?room=${room}&sid=${id}`));
    const upgrade = 'Connection: Upgrade\r\nUpgrade: websocket\r\n';
    assert.ok(!keepsRoom((room, id) => `/open?room=${room}&sid=${id}`, upgrade));
  });

  it('is active for a client that also has a sticky cookie', () => {
    const site = siteOf('sid');
    const room = site.roomAt('p1');
    const { cookies } = site.fetch('p2', `/page?room=${room}`);
    const { id } = site.fetch('p2', `/join?room=${room}`, cookies);
    site.fetch('p3', `/poll?room=${room}&sid=${id}`, cookies);
    site.cluster.drain('p1');
    site.run(3_000);
    assert.deepEqual(arrivals(site, room), ['p1']);
  });

  it('is not tracked beyond the limit', () => {
    const site = new WebSite({ peers: 1 });
    const { id } = site.fetch('p1', '/join');
    for (let room = 0; room <= pollLimits.roomsMax; room++)
      site.send('p1', `/open?room=${room}&sid=${id}`);
    assert.equal(site.count('p1', 'http_overlooked', 'polled-room'), 1);
  });
});
