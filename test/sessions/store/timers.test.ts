import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Session } from '../../../src/sessions/module/interface.ts';
import { sessionLimits } from '../../../src/sessions/replication/limits.ts';
import type { ClusterOptions } from '../../../src/testing/interface.ts';
import { account, add, storedSite } from './stored-site.ts';

type Start = (session: Session) => unknown;

/** Starts a module that accepts calls. A request starts a timer, and the session's instance then begins to drain. */
async function drainAfter(
  start: Start,
  { hasCall = false, resumed = (): unknown => undefined }: { hasCall?: boolean; resumed?: Start },
  options?: ClusterOptions,
) {
  const site = await storedSite(
    () => ({ sip: (request) => void request.accept(), resumed: (it) => void resumed(it) }),
    options,
  );
  const { cluster, simulation, act } = site;
  if (hasCall) cluster.phone('sip:ann@192.0.2.1').call(account);
  await cluster.run(200);
  await act((it) => {
    it.set('n', 0);
    start(it);
  });
  const holder = cluster.holderOf('acc');
  const warnings: string[] = [];
  const peer = simulation.peer(holder);
  Object.assign(peer.core.world.log, { warn: (_: object, text: string) => warnings.push(text) });
  cluster.drain(holder);
  return { ...site, holder, peer, warnings };
}

const timers: Record<string, Start> = {
  'a timeout': (it) => setTimeout(() => add(it, 'n'), 20_000),
  'an unreferenced timeout': (it) => setTimeout(() => add(it, 'n'), 20_000).unref(),
  'a promise': (it) => sleep(20_000).then(() => add(it, 'n')),
};

describe('A drain', () => {
  for (const [kind, start] of Object.entries(timers))
    for (const hasCall of [false, true])
      it(`stores the write of ${kind}, and then moves its session ${hasCall ? 'with' : 'without'} a call`, async () => {
        const { cluster, act, stored, holder } = await drainAfter(start, { hasCall });
        await cluster.run(5_000);
        assert.equal(await act((it) => add(it, 'n', 10)), 10);
        await cluster.run(20_000);
        assert.deepEqual([stored('n'), cluster.holderOf('acc') === holder], [11, false]);
      });

  it('counts a step once although resumed restarts its timer', async () => {
    const start: Start = (it) => it.get('n') === 0 && timers['a timeout']!(it);
    const { cluster, stored } = await drainAfter(start, { resumed: start });
    await cluster.run(100_000);
    assert.equal(stored('n'), 1);
  });

  it('waits for the call that a timer places, and for the write that follows', async () => {
    const uri = 'sip:bob@192.0.2.2';
    const { cluster, stored } = await storedSite((context) => {
      const start = async (session: Session): Promise<void> => {
        if (session.get('n') !== undefined) return;
        await sleep(20_000);
        await context.call({ uri, session });
        add(session, 'n');
      };
      return {
        sip: (request) => void start(request.accept().session),
        resumed: (session) => void start(session),
      };
    });
    const bob = cluster.phone(uri);
    bob.whenCalled = 'ring';
    cluster.phone('sip:ann@192.0.2.1').call(account);
    await cluster.run(200);
    const holder = cluster.holderOf('acc');
    cluster.drain(holder);
    await cluster.run(30_000);
    bob.calls[0]!.answer();
    await cluster.run(60_000);
    assert.deepEqual(
      [stored('n'), bob.calls.length, cluster.holderOf('acc') === holder],
      [1, 1, false],
    );
  });

  it('does not wait for an interval, whose former run ends', async () => {
    let running = 0;
    const start: Start = (it) => {
      running++;
      const timer = setInterval(() => {
        if (it.get('n') !== undefined) return void add(it, 'n');
        running--;
        clearInterval(timer);
      }, 1_000);
    };
    const { cluster, holder } = await drainAfter(start, { resumed: start });
    await cluster.run(5_000);
    assert.deepEqual([running, cluster.holderOf('acc') === holder], [1, false]);
  });

  for (const hasCall of [false, true])
    it(`follows a chain of timers ${hasCall ? 'only briefly during a call' : 'up to its limit'}`, async () => {
      const start: Start = (it) => setTimeout(() => it.get('n') === 0 && start(it), 2_000);
      const { cluster, holder } = await drainAfter(start, { hasCall });
      await cluster.run(8_000);
      assert.equal(cluster.holderOf('acc') === holder, !hasCall);
      await cluster.run(sessionLimits.handoverTimersMs);
      assert.notEqual(cluster.holderOf('acc'), holder);
    });

  for (const store of ['database', 'memory'] as const)
    it(`logs the discarded write of a later timer, with the store ${store}`, async () => {
      const delayMs = 2 * sessionLimits.handoverTimersMs;
      const start: Start = (it) => setTimeout(() => it.set('n', 1), delayMs);
      const { cluster, act, count, warnings } = await drainAfter(start, {}, { store });
      await cluster.run(delayMs + 1_000);
      assert.deepEqual([await act((it) => it.get('n')), count('set-late', 'sessions')], [0, 1]);
      assert.match(warnings.join(), /discarded a write/);
    });
});

for (const isPending of [true, false])
  it(`a stopping peer ${isPending ? 'logs a pending' : 'ignores a cleared'} timer`, async () => {
    const { cluster, act } = await storedSite();
    await act((it) => {
      const timer = setTimeout(() => add(it, 'n'), 3_600_000);
      if (!isPending) clearTimeout(timer);
      add(it, 'n');
    });
    cluster.leave(cluster.holderOf('acc'));
    await cluster.run(100_000);
    const lines = cluster.logs.filter(({ message }) => message.includes('pending timers'));
    assert.equal(lines.length, Number(isPending));
  });
