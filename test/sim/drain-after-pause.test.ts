import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Site } from './site/site.ts';

const userOf = (to = ''): string => /sip:(\w+)@/.exec(to)?.[1] ?? '';

function assertUsersAreFound(remoteServers: number, disturb: (site: Site) => void): void {
  const site = new Site({
    ...{ seed: 1, peers: remoteServers > 0 ? 3 : 4, remoteServers, serverTransport: 'UDP' },
    ...{ publicSpread: 'random', serverSpread: 'fixed' },
    rules: {
      kind: 'rule',
      sipKey: (subject) => userOf(subject.header('To') ?? ''),
      httpKey: () => null,
    },
  });
  const { cluster } = site;
  for (const server of site.servers.values()) {
    const registered = new Set<string>();
    server.reply = (request) => {
      if (request.method !== 'REGISTER') return {};
      registered.add(userOf(request.first('to')));
      return { headers: [`Contact: ${request.first('contact')};expires=3600`] };
    };
    server.behaviour = (_, request) =>
      registered.has(userOf(request.first('to'))) ? { ringMs: 10 } : { rejection: 404 };
  }
  const phone = site.client('phone', 'UDP');
  const users = Array.from({ length: 24 }, (_, index) => `u${index}`);
  for (const user of users) phone.register(user, () => undefined);
  cluster.clock.run(3_000);
  disturb(site);
  cluster.clock.run(1_000);
  const calls = users.map((user) => phone.call(`sip:${user}@example.com`));
  cluster.clock.run(5_000);
  assert.deepEqual(
    calls.map(({ status }) => status),
    users.map(() => 200),
  );
}

it('callers find the users of a peer that is drained while it catches up after a pause', () => {
  assertUsersAreFound(0, (site) => {
    const { cluster } = site;
    site.pause('p1', 6_000);
    cluster.clock.run(5_800);
    // A silent neighbour prolongs the copy of the tables.
    site.pause('p3', 2_400);
    cluster.clock.run(300);
    cluster.drain('p1');
  });
});

it('callers find the users of a draining server whose first keeper pauses while the second catches up', () => {
  assertUsersAreFound(3, (site) => {
    const { cluster } = site;
    cluster.clock.run(20_000);
    const [first, second] = cluster.peer('p1').core.tables.keepersOf('s3');
    site.pause(second!, 2_700);
    cluster.clock.run(2_500);
    site.pause(first!, 2_400);
    cluster.clock.run(300);
    for (const peer of cluster.running)
      peer.run(() => void peer.core.state.setInstance('s3', { status: 'draining' }));
  });
});
