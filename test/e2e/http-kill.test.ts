import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setTimeout as pause } from 'node:timers/promises';
import { startHttpApplication, startHttpPeers } from '../support/http-cluster.ts';
import {
  loadUntil,
  openVisitors,
  type LoadOptions,
  type Outcome,
  type Visitor,
} from '../support/http-load.ts';
import { startHttpSpray } from '../support/http-spray.ts';
import { metric } from '../support/cluster.ts';
import { ringOf, type PeerProcess } from '../support/peers.ts';
import { StarvationWatch } from '../support/starvation.ts';

/** A peer and the instance of the application beside it have one name. */
const names = ['peer-1', 'peer-2', 'peer-3'];
const visitorsCount = 100;
/** Each answer takes a tenth of a second, so that some twenty requests are always under way. */
const target = '/session?delayMs=100';
const perSecond = 200;
const drainTimeoutMs = 2_000;

interface Rig {
  readonly peers: readonly PeerProcess[];
  readonly options: LoadOptions;
  readonly visitors: readonly Visitor[];
}

/** Three peers, each with an instance that keeps sessions in memory, behind a sprayer of connections. */
async function startRig(t: TestContext): Promise<Rig> {
  const applications = await Promise.all(names.map((name) => startHttpApplication(t, name)));
  const peers = await startHttpPeers(
    t,
    applications.map(({ host, port }) => ({ host, port })),
    { drainTimeoutMs },
  );
  const options = { spray: await startHttpSpray(t, peers), target, perSecond };
  const visitors = await openVisitors(options.spray, visitorsCount);
  for (const name of names)
    assert.ok(visitors.filter(({ instance }) => instance === name).length > visitorsCount / 5);
  return { peers, options, visitors };
}

/** Resolves when a peer has taken so many further requests. */
async function received(peer: PeerProcess, count: number): Promise<void> {
  const requests = (): Promise<number> =>
    metric(`http://${peer.admin}`, 'sailring_http_requests_total', 'received');
  const before = await requests();
  // Asked now and then: asking costs the peer more than a request of the load.
  while ((await requests()) < before + count) await pause(50);
}

async function declaredDead(admin: string, peer: string): Promise<void> {
  for (;;) {
    const { members } = (await (await fetch(`http://${admin}/status`)).json()) as {
      members: { name: string; state: string }[];
    };
    if (members.some(({ name, state }) => name === peer && state === 'dead')) return;
    await pause(50);
  }
}

/** Resolves when the system knows nothing of the process any more. */
async function gone(pid: number): Promise<number> {
  for (;;) {
    try {
      process.kill(pid, 0);
    } catch {
      return performance.now();
    }
    await pause(1);
  }
}

/**
 * Asserts that each session stayed at its instance and never began anew, so that its count of visits grew one by one.
 * @param mayRepeat whether a request may have reached its server twice
 */
function assertKept(
  outcomes: readonly Outcome[],
  mayRepeat: (outcome: Outcome) => boolean = () => false,
): void {
  assert.ok(outcomes.some(({ fault }) => fault === undefined));
  for (const requests of Map.groupBy(outcomes, ({ visitor }) => visitor).values()) {
    // The visit that opened the session was the first.
    let [least, most] = [2, 2];
    for (const outcome of requests) {
      const { owner, instance, visits = 0, fault } = outcome;
      // The server may have counted a request that failed.
      if (fault !== undefined || mayRepeat(outcome)) most++;
      if (fault !== undefined) continue;
      assert.equal(instance, owner);
      assert.ok(
        visits >= least && visits <= most,
        `${owner} counted ${visits}, not ${least} to ${most}`,
      );
      least = most = visits + 1;
    }
  }
}

function words(outcomes: readonly Outcome[]): string {
  const faults = new Map<string, number>();
  for (const { ingress, owner, fault } of outcomes) {
    const word = `${fault ?? 'no fault'} (came in at ${ingress ?? 'no peer'}, session of ${owner})`;
    faults.set(word, (faults.get(word) ?? 0) + 1);
  }
  return [...faults].map(([word, count]) => `${count} x ${word}`).join('; ');
}

describe('200 requests a second with cookies, and their owner', () => {
  it('is killed: only requests that clients had sent to it itself fail', async (t) => {
    const { peers, options, visitors } = await startRig(t);
    const [victim, ...others] = peers as [PeerProcess, ...PeerProcess[]];
    const times = { killedMs: 0, goneMs: 0, settledMs: 0 };
    const kill = async (): Promise<void> => {
      await received(victim, 100);
      times.killedMs = performance.now();
      process.kill(victim.pid, 'SIGKILL');
      times.goneMs = await gone(victim.pid);
      for (const { admin } of others) await declaredDead(admin, victim.name);
      times.settledMs = performance.now();
      await received(others[0]!, 100);
    };
    const starvation = new StarvationWatch(t);
    const outcomes = await loadUntil(options, visitors, kill());
    const failed = outcomes.filter(({ fault }) => fault !== undefined);
    t.diagnostic(
      `${failed.length} of ${outcomes.length} requests failed: ${words(failed)}; ` +
        `gossip settled ${(times.settledMs - times.killedMs).toFixed(0)} ms after the kill`,
    );
    starvation.judge(t, () => {
      for (const outcome of failed) {
        assert.ok(outcome.startedMs <= times.goneMs, `failed after the kill: ${words([outcome])}`);
        // Another peer that had handed it there sends it to the server itself: GET may be repeated.
        assert.equal(outcome.ingress, victim.name, `was not with it: ${words([outcome])}`);
      }
      const wasAtVictim = ({ owner, startedMs, tookMs }: Outcome): boolean =>
        owner === victim.name && startedMs <= times.goneMs && startedMs + tookMs >= times.killedMs;
      assertKept(outcomes, wasAtVictim);
    });
    assert.ok(visitors.some(({ instance }) => instance === victim.name));
  });

  it('drains and leaves: none fails', async (t) => {
    const { peers, options, visitors } = await startRig(t);
    const [leaver, ...others] = peers as [PeerProcess, ...PeerProcess[]];
    const staying = new Set(visitors.filter(({ instance }) => instance !== leaver.name));
    const drain = async (): Promise<void> => {
      await received(leaver, 50);
      process.kill(leaver.pid, 'SIGTERM');
      await gone(leaver.pid);
      const admins = others.map(({ admin }) => admin);
      await ringOf(admins, others.length);
      await received(others[0]!, 100);
    };
    const starvation = new StarvationWatch(t);
    const outcomes = await loadUntil(options, visitors, drain());
    const failed = outcomes.filter(({ fault }) => fault !== undefined);
    t.diagnostic(`${failed.length} of ${outcomes.length} requests failed`);
    starvation.judge(t, () => {
      assert.equal(failed.length, 0, words(failed));
      assertKept(outcomes.filter(({ visitor }) => staying.has(visitor)));
    });
    for (const { instance } of visitors) assert.notEqual(instance, leaver.name);
  });
});
