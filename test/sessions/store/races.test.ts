import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { digestOf } from '../../../src/cluster/routing/routing-key.ts';
import { FalseCluster } from '../replication/false-cluster.ts';
import { RunningRequests } from '../../../src/sessions/replication/running-requests.ts';
import { account, add, storedSite } from './stored-site.ts';

/* Each test has two faults, or a fault and a slow handler, in an order that the chaos test reaches only in rare seeds. */

/** Starts a module that counts the calls that it accepts, and those that end. */
async function site(seed = 1, beforeAccepting: (run: number) => unknown = () => undefined) {
  const invites: (string | undefined)[] = [];
  const started = await storedSite(
    () => ({
      async sip(request) {
        if (request.toTag !== undefined) return;
        await beforeAccepting(invites.push(request.header('Contact')));
        add(request.session, 'begun');
        request.accept();
      },
      ended: ({ session }) => void add(session, 'ended'),
      alarm: () => undefined,
      resumed: () => undefined,
    }),
    { seed },
  );
  const { cluster, act, stored } = started;
  await act((session) => add(session, 'n'));
  const holder = cluster.holderOf('acc');
  const replica = started.simulation.running.find(
    (it) => it.name !== holder && it.application.sessions.status.copies > 0,
  )!.name;
  const call = () => cluster.phone('sip:ann@192.0.2.1').call(account);
  const counts = () => [stored('begun'), stored('ended')];
  return { ...started, holder, replica, invites, call, counts };
}

describe('A handler that uses no value and outlasts the database', () => {
  it("does not fail because the peer has claimed one of the session's alarms", async () => {
    const { cluster, act } = await site();
    await cluster.run(60_000);
    await act((session) => {
      session.setAlarm('a', Date.now() + 500);
    });
    cluster.stopDatabase();
    assert.equal(await act(() => sleep(1_000, 'served')), 'served');
  });

  it('fails if it may report the write of another handler', async () => {
    const { cluster, act } = await site();
    await cluster.run(60_000);
    const { promise, resolve } = Promise.withResolvers();
    const poll = act(() => promise);
    await cluster.run(100);
    cluster.stopDatabase();
    await act((session) => {
      resolve(add(session, 'n'));
    });
    assert.equal(await poll, '503');
  });
});

it('code at a former primary cannot report that the session is empty', async () => {
  const { cluster, act, pathOf, holder } = await site();
  const seen: unknown[] = [];
  const target = pathOf(() => 0, 'accother');
  await act((session, _, context) => {
    void sleep(100_000).then(async () =>
      seen.push(session.get('n'), (await context.fetch('accother', target)).status),
    );
  });
  cluster.drain(holder);
  await cluster.run(101_000);
  assert.deepEqual(seen, [undefined, 503]);
});

describe('The start of a call', () => {
  it('cannot be committed late, after a successor has ignored the writes of its end', async () => {
    const { cluster, database, holder, call, counts } = await site();
    await cluster.run(40_000);
    database.unreachableFrom.add(holder);
    const refused = call();
    await cluster.run(3_000);
    cluster.standStill(holder, 20_000);
    await cluster.run(10_000);
    database.unreachableFrom.clear();
    await cluster.run(20_000);
    assert.deepEqual([refused.status, counts()], [500, [undefined, undefined]]);
  });

  it('counts once if a paused primary and its successor both run the INVITE', async (t) => {
    // The witness has not got the report of the first run.
    t.mock.method(RunningRequests.prototype, 'interruptedAt', () => undefined);
    const runs = new Set<number>();
    for (let seed = 1; seed <= 4; seed++) {
      // The paused handler goes on either before or after its instance has learned of the successor.
      const it = await site(seed, (run) => {
        if (run > 1) return;
        it.cluster.standStill(it.holder, 10_000);
        return sleep(seed % 2 === 0 ? 50 : 12_000);
      });
      const call = it.call();
      await it.cluster.run(20_000);
      if (call.state === 'established') await call.hangUp();
      await it.cluster.run(200_000);
      assert.deepEqual([it.counts(), it.loaded()], [[1, 1], 0], `seed ${seed}`);
      runs.add(it.invites.length);
    }
    assert.ok(runs.has(2), 'no seed has run the INVITE twice');
  });

  it('can be repeated later by a test tool that uses the same branch', async () => {
    const { cluster, simulation, holder, counts, invites } = await site();
    const lines = [
      `INVITE ${account} SIP/2.0`,
      'Via: SIP/2.0/UDP 192.0.2.9:5060;branch=z9hG4bK-1-1-0',
      'From: <sip:sipp@192.0.2.9>;tag=1',
      `To: <${account}>`,
      'Call-ID: 1-1@192.0.2.9',
      'CSeq: 1 INVITE',
      'Contact: <sip:sipp@192.0.2.9>',
      'Max-Forwards: 70',
      'Content-Length: 0',
    ];
    for (let run = 1; run <= 2; run++) {
      simulation
        .peer(holder)
        .receive(Buffer.from(`${lines.join('\r\n')}\r\n\r\n`), '192.0.2.9:5060');
      await cluster.run(130_000);
      assert.deepEqual([invites.length, counts()[0]], [run, run]);
    }
  });

  it('is not proved by the ACK of its failure response', async () => {
    for (let seed = 1; seed <= 4; seed++) {
      const { cluster, simulation, database, holder, call, counts, loaded } = await site(seed);
      await cluster.run(40_000);
      cluster.stopDatabase();
      call();
      await cluster.run(50);
      simulation.divide([holder], 20_000, 500);
      await cluster.run(10_000);
      cluster.kill(holder);
      database.isDown = false;
      await cluster.run(150_000);
      assert.deepEqual([counts(), loaded()], [[undefined, undefined], 0], `seed ${seed}`);
    }
  });

  it('leaves no dialog behind if its INVITE has also run across a partition', async () => {
    for (let seed = 1; seed <= 4; seed++) {
      const it = await site(seed);
      const { cluster, database, holder, replica } = it;
      await cluster.run(40_000);
      for (const name of [holder, replica]) database.unreachableFrom.add(name);
      const call = it.call();
      await cluster.run(50);
      it.simulation.divide([holder, replica], 10_000, 100);
      cluster.kill(holder);
      await cluster.run(12_000);
      database.unreachableFrom.clear();
      if (call.state === 'established') await call.hangUp();
      await cluster.run(200_000);
      const [begun, ended] = it.counts();
      assert.deepEqual([begun, it.loaded()], [ended, 0], `seed ${seed}`);
      assert.ok(!it.invites.includes(undefined), `seed ${seed}`);
    }
  });

  it('does not reach the module again from a successor that has lost the session', async () => {
    for (let delayMs = 500; delayMs <= 6_500; delayMs += 1_000) {
      const { cluster, simulation, database, holder, replica, call, invites } = await site();
      await cluster.run(40_000);
      call();
      database.delayMs = 800;
      await cluster.run(50);
      cluster.kill(holder);
      await cluster.run(delayMs);
      simulation.disable(replica);
      await cluster.run(20_000);
      assert.ok(!invites.includes(undefined), `after ${delayMs} ms`);
    }
  });
});

it('a call is charged once if a merge brings its debt before it ends here too', async () => {
  for (let seed = 1; seed <= 4; seed++) {
    const { cluster, simulation, holder, counts, act } = await site(seed);
    const ann = cluster.phone('sip:ann@192.0.2.1');
    const call = ann.call(account);
    await cluster.run(40_000);
    ann.whenRequested = () => 'silent';
    await act((session) => void setTimeout(() => void session.dialogs[0]?.end(), 8_000));
    cluster.stopDatabase();
    simulation.divide([holder], 20_000, 500);
    await cluster.run(4_000);
    await call.hangUp();
    await cluster.run(80_000);
    // After a pause, all that waits for the database tries again at the same moment.
    cluster.standStill(cluster.holderOf('acc'), 1_500);
    await cluster.run(2_000);
    cluster.startDatabase();
    await cluster.run(20_000);
    assert.deepEqual(counts(), [1, 1], `seed ${seed}`);
  }
});

it('a call survives that its session leaves memory on the other side of a partition', () => {
  const cluster = new FalseCluster(1, ['a', 'b']);
  const [primary, replica] = cluster.living;
  const key = digestOf('acc');
  primary!.keeper.open(key)!.set('d:call', '{}');
  cluster.clock.run(50);
  const clock = Number.MAX_SAFE_INTEGER;
  const lists = { homes: [], copies: [], entries: [] };
  const end = { key, term: 5, order: 'over', since: 0, clock, forgottenTo: 0, ...lists } as const;
  replica!.keeper.receive({ from: 'c', epoch: 9, keeps: [end] });
  assert.deepEqual(replica!.keeper.peek(key), ['d:call']);
});

it('a restarted instance drops a replica that it has got before gossip reported its start', () => {
  const cluster = new FalseCluster(1, ['a', 'b']);
  const [primary, replica] = cluster.living;
  const session = primary!.keeper.open(digestOf('acc'))!;
  cluster.kill(replica!);
  const restarted = cluster.start('b', false);
  session.set('v:n', '1');
  cluster.clock.run(50);
  assert.equal(restarted.keeper.status.copies, 1);
  primary!.believed = new Map(cluster.living.map(({ name, epoch }) => [name, epoch]));
  primary!.keeper.release(session);
  cluster.clock.run(50);
  assert.equal(restarted.keeper.status.copies, 0);
});
