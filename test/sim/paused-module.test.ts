import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { hostModule, moduleConfig } from '../../src/testing/module-host.ts';
import { VirtualTime } from '../../src/testing/virtual-time.ts';
import { Site } from './site/site.ts';

describe('a module whose peer was paused', () => {
  it('can still reject the request of a TCP client, which nobody retransmits', async () => {
    const site: Site = new Site({
      ...{ seed: 1, peers: 3, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
      ...{ publicSpread: 'floating', serverSpread: 'fixed', config: moduleConfig() },
      host: (peer) => {
        const later = (act: () => void) => site.cluster.clock.after(500, () => peer.run(act));
        return hostModule(
          () => ({ sip: (request) => void later(() => request.respond({ status: 404 })) }),
          () => undefined,
        )(peer);
      },
    });
    const time = new VirtualTime(site.cluster.clock, 20);
    await time.run(3_000);
    const phone = site.client('anna', 'TCP');
    const statuses: number[] = [];
    for (let user = 0; user < 12; user++)
      phone.send('MESSAGE', `sip:u${user}@example.com`, {}, (status) => statuses.push(status));
    await time.run(100);
    site.pause('p2', 6_000);
    await time.run(40_000);
    assert.deepEqual(statuses, Array(12).fill(404));
  });
});

for (const peers of [2, 3, 4])
  it(`a call that avoids its suspect primary among ${peers} peers is answered there once`, async () => {
    const answers: string[] = [];
    const site = new Site({
      ...{ seed: 1, peers, remoteServers: 0, serverTransport: 'UDP', isEmbedded: true },
      ...{ publicSpread: 'random', serverSpread: 'fixed', config: moduleConfig() },
      rules: { kind: 'rule', sipKey: (subject) => subject.header('To'), httpKey: () => null },
      host: hostModule(
        () => ({
          sip(request) {
            request.session.set('isUsed', true);
            if (request.method === 'INVITE') answers.push(request.accept().id);
            else if (request.method === 'MESSAGE') request.respond({ status: 200 });
          },
        }),
        () => undefined,
      ),
    });
    const time = new VirtualTime(site.cluster.clock, 20);
    const phone = site.client('anna', 'UDP');
    const rooms = Array.from({ length: 60 }, (_, room) => `sip:${room}@example.com`);
    await time.run(40_000);
    for (const room of rooms) phone.send('MESSAGE', room, {}, () => undefined);
    await time.run(5_000);
    site.cluster.suspect('p1', 1_000);
    await time.run(300);
    const calls = rooms.map((room) => phone.call(room));
    await time.run(5_000);
    assert.deepEqual(new Set(calls.map(({ status }) => status)), new Set([200]));
    assert.equal(answers.length, rooms.length);
  });
