import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { registrationLimits } from '../../src/cluster/affinity/limits.ts';
import { Registrations } from '../../src/cluster/affinity/registrations.ts';
import { RegistrarSite, type Mode } from './registrar-site.ts';

const users = Array.from({ length: 9 }, (_, at) => `user${at}`);
const peers = ['p1', 'p2', 'p3'];

function siteWith(mode: Mode, seed = 1, shutdown?: 'handover'): RegistrarSite {
  const site = new RegistrarSite(mode, seed, { shutdown });
  site.register(users);
  assert.deepEqual(site.unreachable(users), []);
  return site;
}

/** Shuts a peer down as SIGTERM does, and calls `meanwhile` until it has left. */
async function stop(site: RegistrarSite, name: string, meanwhile: () => void): Promise<void> {
  const { life } = site.cluster.peer(name).core;
  const state = { isOver: false };
  void life.drained().then(() => (state.isOver = true));
  while (!state.isOver) {
    meanwhile();
    await setImmediate();
  }
  assert.ok(life.leftMs > 0, 'the peer stops before its drain times out');
  site.cluster.leave(name);
}

describe('a rolling restart of all peers', () => {
  for (const mode of ['sidecar', 'remote'] as const) {
    for (const [seed, how] of ['shutdown', 'crash'].entries()) {
      it(`moves no routing key of ${mode} servers after a ${how}`, async () => {
        const site = siteWith(mode, seed);
        const { cluster } = site;
        // These routing keys have no registration, so only the ring keeps them in place.
        const idle = users.map((user) => `idle-${user}`);
        const before = site.serversOf(idle);
        const check = (): void => {
          assert.deepEqual(site.serversOf(idle), before);
          assert.deepEqual(site.unreachable(users), []);
          site.register([users[Math.floor(cluster.random() * users.length)]!]);
        };
        for (const name of peers) {
          if (how === 'shutdown') cluster.peer(name).core.life.handOver();
          if (how === 'shutdown') await stop(site, name, check);
          else cluster.kill(name, 'process', 500);
          // A link reports its reset at once, whereas the simulation would wait for gossip.
          for (const peer of cluster.running) peer.core.membership.refresh();
          for (let at = 0; at < 3; at++) check();
          cluster.join(name);
          for (let at = 0; at < 4; at++) check();
        }
        for (const { defects } of cluster.peers.values()) assert.deepEqual(defects, []);
      });
    }
  }

  it('keeps the phones of loopback servers reachable, wherever they registered meanwhile', async () => {
    const site = siteWith('loopback');
    for (const name of peers) {
      await stop(site, name, () => {
        assert.deepEqual(site.unreachable(users), []);
        site.cluster.clock.run(500);
        site.register(users);
        site.cluster.clock.run(4_000);
      });
      site.cluster.join(name);
      site.cluster.settle();
      assert.deepEqual(site.unreachable(users), []);
    }
  });
});

describe('a peer that stops', () => {
  type Step = 'handOver' | 'drain' | 'undrain';
  const rows: readonly [what: string, keepsKeys: boolean, steps: Step[], shutdown?: 'handover'][] =
    [
      ['by default', false, []],
      ['after a handover', true, ['handOver']],
      ['with "shutdown: handover"', true, [], 'handover'],
      ['with "shutdown: handover" after a drain', false, ['drain'], 'handover'],
      ['after a handover that a drain has ended', false, ['handOver', 'drain']],
      ['after a handover that was reversed', false, ['handOver', 'undrain']],
    ];
  for (const [what, keepsKeys, steps, shutdown] of rows) {
    it(`${keepsKeys ? 'keeps the routing keys of' : 'empties'} its server ${what}`, async () => {
      const site = siteWith('sidecar', 1, shutdown);
      for (const step of steps) assert.equal(site.cluster.peer('p1').core.life[step](), undefined);
      await stop(site, 'p1', () => site.cluster.clock.run(1_000));
      site.cluster.settle();
      assert.equal(site.serversOf(users.map((user) => `idle-${user}`)).includes('p1'), keepsKeys);
      assert.deepEqual(site.unreachable(users), []);
    });
  }

  it('names the reason why it cannot hand its server over, and stays ready', () => {
    const { life } = siteWith('loopback').cluster.peer('p1').core;
    assert.match(life.handOver() ?? '', /cannot reach the SIP server at 127\./);
    assert.equal(life.status, 'ready');
  });
});

describe('a registration', () => {
  it('keeps its routing key at a draining server until the phone registers again', () => {
    const site = siteWith('sidecar');
    site.cluster.drain('p1');
    site.cluster.settle();
    assert.ok(site.serversOf(users).includes('p1'));
    site.register(users);
    assert.ok(!site.serversOf(users).includes('p1'));
    assert.deepEqual(site.unreachable(users), []);
  });

  /** Returns a site whose phones registered while p1 was draining, and the servers that the ring assigns to them. */
  function displaced(register: (site: RegistrarSite) => void): [RegistrarSite, string[]] {
    const site = new RegistrarSite('sidecar', 1);
    const owners = site.serversOf(users);
    site.cluster.drain('p1');
    site.cluster.settle();
    register(site);
    site.cluster.peer('p1').core.life.undrain();
    site.cluster.clock.run(10_000);
    assert.ok(owners.includes('p1'));
    return [site, owners];
  }

  it("returns to the ring's choice with the next REGISTER of its only device", () => {
    const [site, owners] = displaced((it) => it.register(users));
    site.register(users);
    assert.deepEqual(site.serversOf(users), owners);
    assert.deepEqual(site.unreachable(users), []);
  });

  it('keeps all devices of a user at one server', () => {
    const [site] = displaced((it) => it.register(users));
    for (const device of ['mobile', 'desk', 'mobile']) site.register(users, 3_600, device);
    assert.ok(!site.serversOf(users).includes('p1'));
    assert.deepEqual(site.unreachable(users), []);
  });

  it('takes precedence over the lease of an earlier call', () => {
    const [site] = displaced((it) => it.register(users));
    const leased = site.serversOf(users)[0]!;
    site.cluster.drain(leased);
    site.cluster.settle();
    site.register(users);
    site.cluster.peer(leased).core.life.undrain();
    site.cluster.clock.run(10_000);
    assert.deepEqual(site.unreachable(users), []);
  });

  it('ends when it expires or is removed', () => {
    const [expiring, owners] = displaced((it) => it.register(users, 30));
    expiring.cluster.clock.run(30_000);
    assert.deepEqual(expiring.serversOf(users), owners);
    const [removed] = displaced((it) => it.register(users));
    removed.register(users, 0);
    assert.deepEqual(removed.serversOf(users), owners);
  });

  it('is not stored when the table is full', () => {
    const table = new Registrations(() => 0);
    const report = { instance: 'p1', atMs: 1, expiresSeconds: 60, soleClient: '' };
    for (let at = 0; at < registrationLimits.keysMax; at++)
      table.put({ ...report, digest: `${at}` });
    assert.equal(table.put({ ...report, digest: 'further' }), false);
    assert.equal(table.put({ ...report, digest: '1' }), true);
  });
});
