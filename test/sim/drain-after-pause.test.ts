import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Site } from './site/site.ts';

const userOf = (to = ''): string => /sip:(\w+)@/.exec(to)?.[1] ?? '';

it('callers find the users of a peer that is drained while it catches up after a pause', () => {
  const site = new Site({
    ...{ seed: 1, peers: 4, remoteServers: 0, serverTransport: 'UDP' },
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
  site.pause('p1', 6_000);
  cluster.clock.run(5_800);
  // A silent neighbour prolongs the copy of the tables.
  site.pause('p3', 2_400);
  cluster.clock.run(300);
  cluster.drain('p1');
  cluster.clock.run(1_000);
  const calls = users.map((user) => phone.call(`sip:${user}@example.com`));
  cluster.clock.run(5_000);
  assert.deepEqual(
    calls.map(({ status }) => status),
    users.map(() => 200),
  );
});
