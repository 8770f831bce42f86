import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { serversAt } from '../../src/host/io/discovery/found-servers.ts';
import type { ConfigKeys } from '../../src/testing/configs.ts';
import { Site } from './site/site.ts';
import { WebSite } from './web-site.ts';

const spread = { publicSpread: 'random', serverSpread: 'fixed' } as const;
const opaque = /^_[\w-]{13,}$/u;

describe('The sticky cookie', () => {
  const routeIn = (cookies: string): string => /BEROUTE=(\S+)\.k\d\./u.exec(cookies)![1]!;
  const remote = (...list: object[]): ConfigKeys => ({
    application: undefined,
    instances: { list },
  });
  const byAddress = remote(
    ...[1, 2, 3].map((at) => ({ name: `10.0.2.${at}_80`, http: `10.0.2.${at}:80` })),
  );
  const second = '10.0.2.2_80';

  /** Checks that every peer sends a session to its instance, and keeps its cookies. */
  function assertSticks(site: WebSite, cookies: string, instance: string): void {
    for (const { name } of site.cluster.running) {
      const page = site.fetch(name, '/page', cookies);
      assert.deepEqual([page.instance, page.cookies], [instance, '']);
      assert.equal(site.deliveries.at(-1)!.envelope.reason, 'stamp');
    }
  }

  for (const [name, http, isOpaque] of [
    ['10.0.2.1_80', '10.0.2.1:80', true],
    ['ipv6-2001-db8--21_80', '[2001:db8::21]:80', true],
    ['web-10-0-2-1', '10.0.2.1:80', true],
    ['app1.corp.test_80', 'app1.corp.test:80', true],
    ['app_80', 'app:80', true],
    ['app', 'app:80', false],
    ['web.1', '10.0.2.1:80', false],
  ] as const) {
    it(`${isOpaque ? 'hides' : 'shows'} the name ${name} of the server at ${http}`, () => {
      const site = new WebSite({ config: () => remote({ name, http }) });
      const cookies = site.sessionAt(name);
      if (isOpaque) assert.match(routeIn(cookies), opaque);
      else assert.equal(routeIn(cookies), name);
      assertSticks(site, cookies, name);
    });
  }

  it('hides the SRV target of a server from DNS', () => {
    const site = new WebSite({ config: () => remote() });
    const found = serversAt([{ target: 'a', host: '10.1.0.1', port: 80, priority: 0, weight: 0 }], {
      name: '_http._tcp.test',
      type: 'srv',
      transport: 'tcp',
      nameBy: 'target',
    });
    for (const peer of site.cluster.running)
      peer.run(() => peer.core.servers.discovered(found, 'default'));
    site.run(5_000);
    const cookies = site.sessionAt('a_80');
    assert.match(routeIn(cookies), opaque);
    assertSticks(site, cookies, 'a_80');
  });

  for (const workers of [1, 2]) {
    it(`hides only the peer that is named after its host, with ${workers} processes`, () => {
      const config = (name: string): ConfigKeys => (name === 'p2' ? { name: undefined } : {});
      const site = new WebSite({ config, workers });
      assert.match(routeIn(site.sessionAt('p2')), opaque);
      assert.equal(routeIn(site.sessionAt('p3')), 'p3');
      assertSticks(site, site.sessionAt('p2'), 'p2');
    });
  }

  it('fails over when its instance is gone, and is renewed in the opaque form', () => {
    const site = new WebSite({ config: () => ({ name: undefined }) });
    const cookies = site.sessionAt('p2');
    site.cluster.leave('p2');
    site.cluster.settle();
    const moved = site.fetch('p1', '/page', cookies);
    assert.equal(site.deliveries.at(-1)!.envelope.reason, 'stamp-key');
    assert.match(routeIn(moved.cookies), opaque);
    assertSticks(site, moved.cookies, moved.instance!);
  });

  it('stays valid if it shows a name that would now be hidden', () => {
    const before = new WebSite({ config: () => remote({ name: second, http: 'app:80' }) });
    const readable = before.sessionAt(second);
    assert.equal(routeIn(readable), second);
    assertSticks(new WebSite({ config: () => byAddress }), readable, second);
  });

  it('stays valid while the peers sign with different keys of a rotation', () => {
    const keys = ['k1', 'k2'].map((id) => ({ id, secret: id.repeat(16) }));
    const config = (name: string): ConfigKeys => ({
      ...byAddress,
      stamps: { keys: name === 'p1' ? keys : keys.toReversed() },
    });
    const site = new WebSite({ config });
    const cookies = site.sessionAt(second);
    for (const peer of ['p2', 'p3']) {
      assert.equal(site.fetch(peer, '/page', cookies).instance, second);
      assert.equal(site.deliveries.at(-1)!.envelope.reason, 'stamp');
    }
  });
});

describe('The SIP stamp of a server that is named by its address', () => {
  const realName = /10\.0\.2\.\d_5080/u;

  /** Places six calls in each direction, and registers the phone. Returns the headers that the parties got. */
  function busySite() {
    const servers = { remoteServers: 3, namesByAddress: true, serverTransport: 'UDP' } as const;
    const site = new Site({ seed: 1, peers: 3, ...servers, ...spread });
    const phone = site.client('ann', 'UDP');
    const lines: string[] = [];
    for (const party of [phone, ...site.servers.values()]) {
      party.behaviour = () => ({ ringMs: 10 });
      party.admits = ({ head }) => lines.push(...head.split('\r\n')) > 0;
    }
    for (const server of [...site.servers.values(), ...site.servers.values()]) {
      server.call(`sip:ann@${phone.address}`);
      phone.call('sip:200@example.com');
    }
    phone.register('ann', () => undefined);
    site.cluster.clock.run(1_000);
    const stamped = lines.filter((line) =>
      /^(?:Via|Record-Route|Path):.*;(?:sr|beroute)=/u.test(line),
    );
    return { site, phone, stamped };
  }

  /** A strict server responds with 481 to the BYE of another server's call. */
  function assertHangsUp({ site, phone }: ReturnType<typeof busySite>): void {
    const dialogs = [phone, ...site.servers.values()].flatMap(({ received }) => received);
    for (const dialog of dialogs) dialog.hangUp();
    site.cluster.clock.run(1_000);
    assert.deepEqual(
      dialogs.map(({ byeStatus }) => byeStatus),
      Array(12).fill(200),
    );
  }

  it('is opaque in Record-Route, Path and Via, and leads back to the server', () => {
    const busy = busySite();
    for (const header of ['Record-Route', 'Path', 'Via']) {
      const lines = busy.stamped.filter((line) => line.startsWith(`${header}:`));
      assert.ok(
        lines.some((line) => /[=~]_[\w-]{26}[;*]/u.test(line)),
        header,
      );
      assert.deepEqual(
        lines.filter((line) => realName.test(line)),
        [],
      );
    }
    assertHangsUp(busy);
  });
});

for (const heir of ['p1', 'p3']) {
  it(`An opaque SIP stamp of an instance that is gone leads to its heir ${heir}`, () => {
    const config = (name: string): ConfigKeys => (name === 'p2' ? { name: undefined, heir } : {});
    const site = new Site({
      seed: 1,
      peers: 3,
      remoteServers: 0,
      serverTransport: 'UDP',
      config,
      ...spread,
    });
    const { clock } = site.cluster;
    const phone = site.client('ann', 'UDP');
    const receivers = new Set<string>();
    for (const [name, server] of site.servers) {
      server.behaviour = () => ({ ringMs: 10 });
      server.admits = ({ head }) => !head.startsWith('BYE') || receivers.add(name).size > 0;
    }
    const calls = Array.from({ length: 18 }, () => phone.call('sip:200@example.com'));
    clock.run(1_000);
    const hidden = calls.filter(({ response }) => response!.head.includes(';beroute=_'));
    assert.equal(hidden.length, site.servers.get('p2')!.received.length);
    site.kill('p2', 'process');
    clock.run(20_000);
    for (const { dialogs } of hidden) for (const dialog of dialogs.values()) dialog.hangUp();
    clock.run(1_000);
    assert.deepEqual([...receivers], [heir]);
  });
}
