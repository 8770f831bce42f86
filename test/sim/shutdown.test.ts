import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import type { ClientTransport } from './site/peer-sockets.ts';
import { insideOf, internalAddress, Site } from './site/site.ts';
import type { Call } from './site/strict-agent.ts';

type Direction = 'incoming' | 'outgoing';

/** Builds a site whose calls all pass through p1, which has no instance of its own. */
function siteWith(
  direction: Direction,
  outside: ClientTransport,
  ringMs: number,
  sipOf: (peer: string) => object = () => ({}),
): { site: Site; call: () => Call } {
  const site = new Site({
    seed: 1,
    peers: 3,
    remoteServers: 2,
    serverTransport: 'UDP',
    publicSpread: 'floating',
    serverSpread: 'floating',
    config: (peer) => ({ drainQuietMs: 1_000, drainTimeoutMs: 60_000, sip: sipOf(peer) }),
  });
  const servers = [...site.servers.values()];
  const isIncoming = direction === 'incoming';
  const callees = isIncoming ? servers : site.carrier('carrier.example', outside, ['gateway']);
  for (const callee of callees) callee.behaviour = () => ({ ringMs });
  const caller = isIncoming ? site.client('phone', outside) : servers[0]!;
  const domain = isIncoming ? 'example.com' : `carrier.example;transport=${outside.toLowerCase()}`;
  return { site, call: () => caller.call(`sip:callee@${domain}`) };
}

/** Shuts p1 down, calls `eachSecond` meanwhile, and returns the number of seconds that it took. */
async function shutDown({ cluster }: Site, eachSecond?: () => void): Promise<number> {
  const { core } = cluster.peer('p1');
  const state = { isOver: false, seconds: 0 };
  void core.life
    .drained()
    .then(() => core.finishRelaying())
    .then(() => (state.isOver = true));
  for (; !state.isOver && state.seconds < 100; state.seconds++) {
    eachSecond?.();
    cluster.clock.run(1_000);
    await setImmediate();
  }
  cluster.leave('p1');
  return state.seconds;
}

describe('a peer that is killed while calls ring through it', () => {
  for (const outside of ['UDP', 'TCP'] as const) {
    it(`loses no ${outside} call if it has sent them from the floating address`, () => {
      const { site, call } = siteWith('incoming', outside, 6_000, (peer) => ({
        internal: { address: '0.0.0.0', advertise: `${insideOf(peer.slice(1), {})}:5070` },
        floating: { internal: internalAddress, sendFromInternal: true },
      }));
      const { clock } = site.cluster;
      const [answered, cancelled] = [call(), call()];
      clock.run(700);
      site.kill('p1', 'process');
      clock.run(3_000);
      cancelled.cancel();
      clock.run(10_000);
      for (const dialog of answered.dialogs.values()) dialog.hangUp();
      clock.run(5_000);
      assert.deepEqual([answered.status, cancelled.status], [200, 487]);
      const received = [...site.servers.values()].flatMap((server) => server.received);
      assert.deepEqual(received.map(({ endedBy }) => endedBy).toSorted(), ['cancel', 'remote-bye']);
    });
  }
});

describe('a peer that shuts down', () => {
  for (const direction of ['incoming', 'outgoing'] as const) {
    for (const outside of ['UDP', 'TCP'] as const) {
      it(`connects every ${direction} ${outside} call that it let ring, although calls keep coming`, async () => {
        const { site, call } = siteWith(direction, outside, 40_000);
        const calls: Call[] = [];
        const seconds = await shutDown(site, () => calls.push(call()));
        const answered = calls.filter(({ status }) => status === 200);
        assert.equal(calls[0]!.status, 200);
        assert.equal(calls[10]!.status, 503);
        assert.ok(answered.length < 6 && seconds < 50, `${answered.length} calls in ${seconds} s`);
        assert.ok(calls.slice(0, 30).every(({ status }) => status === 200 || status === 503));
      });
    }
  }

  it('waits no longer than drainTimeoutMs for a call that nobody answers', async () => {
    const { site, call } = siteWith('incoming', 'UDP', 150_000);
    call();
    const seconds = await shutDown(site);
    assert.ok(seconds >= 60 && seconds <= 61, `${seconds} s`);
  });

  it('leaves new connections to other peers only while there are any', () => {
    const { cluster } = siteWith('incoming', 'TCP', 50).site;
    const { core } = cluster.peer('p1');
    assert.equal(core.isReplaceable, true);
    cluster.leave('p2');
    cluster.leave('p3');
    cluster.clock.run(5_000);
    assert.equal(core.isReplaceable, false);
  });

  it('relays a BYE on a connection until it exits, because nobody would retransmit it', () => {
    const { site, call } = siteWith('incoming', 'TCP', 50);
    const { dialogs } = call();
    site.cluster.clock.run(1_000);
    site.cluster.peer('p1').core.life.end();
    const [dialog] = dialogs.values();
    dialog!.hangUp();
    site.cluster.clock.run(100);
    assert.equal(dialog!.byeStatus, 200);
  });

  it('does not wait for a call that is established', async () => {
    const { site, call } = siteWith('incoming', 'UDP', 50);
    call();
    assert.ok((await shutDown(site)) <= 4);
  });
});
