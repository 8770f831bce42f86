import assert from 'node:assert/strict';
import { it } from 'node:test';
import { publicAddressOf } from './site/peer-sockets.ts';
import { Site } from './site/site.ts';
import { StatelessProxy } from './site/stateless-proxy.ts';

function start(remoteServers: number, workers = 1) {
  const spread = { publicSpread: 'random', serverSpread: 'fixed' } as const;
  const site = new Site({
    seed: 1,
    peers: 3,
    remoteServers,
    workers,
    serverTransport: 'UDP',
    ...spread,
  });
  const callee = site.client('bob', 'UDP');
  callee.behaviour = () => ({ ringMs: 10 });
  return { site, clock: site.cluster.clock, callee, uri: `sip:bob@${callee.address}` };
}

it('a callee that ignores Record-Route reaches the remote server that has called it', () => {
  const { site, clock, callee, uri } = start(3);
  for (const server of site.servers.values())
    for (let count = 0; count < 4; count++) server.call(uri);
  clock.run(1_000);
  const { transactions, received } = callee;
  const send = transactions.request.bind(transactions);
  transactions.request = (request, ...rest) => {
    const headers = request.headers.filter((line) => !line.startsWith('Route:'));
    return send({ ...request, headers, uri: `sip:pbx@${publicAddressOf('UDP')}` }, ...rest);
  };
  for (const dialog of received) dialog.hangUp();
  clock.run(1_000);
  assert.deepEqual(
    received.map(({ byeStatus }) => byeStatus),
    Array(12).fill(200),
  );
});

for (const workers of [1, 2]) {
  it(`a remote proxy may send all requests to one peer with ${workers} processes`, () => {
    const { site, clock, callee, uri } = start(1, workers);
    new StatelessProxy(site, 's1', uri);
    const calls = Array.from({ length: 12 }, (_, at) =>
      site.client(`ann${at}`, 'UDP').call('sip:200@example.com'),
    );
    clock.run(400);
    assert.deepEqual(
      callee.received.map(({ state }) => state),
      Array(12).fill('established'),
    );
    const dialogs = calls.flatMap((call) => [...call.dialogs.values()]);
    for (const dialog of dialogs) dialog.hangUp();
    clock.run(400);
    assert.ok(dialogs.every(({ byeStatus }) => byeStatus === 200));
    // A fifth Via would show a hop between two internal addresses, which a real peer rejects as a loop.
    for (const { bye } of callee.received) assert.equal(bye!.all('via').length, 4);
  });
}
