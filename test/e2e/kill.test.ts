import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { metric, startCluster } from '../support/cluster.ts';
import { startPeers } from '../support/peers.ts';
import { openUdpCaller, type Call, type SipCaller } from '../support/sip-caller.ts';
import { startSipp } from '../support/sipp-process.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

/** The demo hangs up nothing by itself: a call is over when its BYE got its 200. */
const complete = 'BYE 200';

/** A 180 that comes behind the 200, on the way of another peer, is no fault of a call. */
const patient = ['-default_behaviors', 'all,-abortunexp'];

/** Waits until the ring of every peer has `count` members; gives the time of that. */
async function settled(admins: readonly string[], count: number): Promise<number> {
  await asked(async () => {
    const sizes = await Promise.all(
      admins.map(async (admin) => {
        const status = (await (await fetch(`${admin}/status`)).json()) as {
          ring: { members: readonly unknown[] };
        };
        return status.ring.members.length;
      }),
    );
    return sizes.every((size) => size === count);
  });
  return Date.now();
}

describe('kill -9 of one peer under load', () => {
  it('calls of other instances never notice; none that begins after gossip settled fails', async (t) => {
    if (!requireTool('sipp', t)) return;
    const cluster = await startCluster(t);
    const [victim, ...others] = cluster.peers;
    assert.ok(victim !== undefined);
    /** Three datagrams of each call, spread over all living peers. */
    const received = ({ admin }: { readonly admin: string }, count: number): Promise<void> =>
      asked(async () => (await metric(admin, 'sailring_sip_received_total', 'udp')) >= count);
    const starvation = new StarvationWatch(t);
    // The load lasts as long as it takes: how soon gossip settles depends on the machine.
    const caller = await startSipp(t, {
      ...{ scenario: 'call', target: cluster.sip.udp, logMessages: true },
      args: ['-r', '20', '-d', '1000', '-recv_timeout', '12000', ...patient],
    });
    await received(victim, 150);
    const killedMs = Date.now();
    process.kill(victim.pid, 'SIGKILL');
    const settledMs = await settled(
      others.map(({ admin }) => admin),
      2,
    );
    const [other] = others;
    const before = await metric(other!.admin, 'sailring_sip_received_total', 'udp');
    await received(other!, before + 150);
    const { retransmissions } = await caller.finish();
    const calls = await caller.logged();
    const failed = calls.filter((call) => !call.received.includes(complete));
    t.diagnostic(
      `gossip settled ${settledMs - killedMs} ms after the kill; ` +
        `${failed.length} of ${calls.length} calls failed, ${retransmissions} retransmissions`,
    );
    starvation.judge(t, () => {
      for (const call of failed) {
        assert.ok(
          call.servedBy.has(victim.name) || call.servedBy.size === 0,
          `${call.callId} lived elsewhere`,
        );
        assert.ok(call.startedMs < settledMs, `${call.callId} began after gossip had settled`);
      }
      const after = calls.filter((call) => call.startedMs >= settledMs);
      assert.ok(after.length > 50, `only ${after.length} calls began after gossip had settled`);
    });
  });
});

describe('kill -9 of one peer in mid-call', () => {
  it('its calls meet one successor from every peer, other calls see nothing', async (t) => {
    const demo = { application: { kind: 'embedded', module: 'demo' } };
    const { peers, public: sprayer } = await startPeers(t, [demo, demo, demo, demo]);
    const caller = await openUdpCaller(t);
    await new StarvationWatch(t).judgeSteps(t, async () => {
      const calls: Call[] = [];
      for (let at = 0; at < 80; at++) calls.push(await caller.call(`user${at}`, sprayer.sip.udp));
      const [victim, ...others] = peers;
      assert.ok(victim !== undefined);
      const ingresses = others.map(({ sip }) => sip.udp);
      const lost = calls.filter(({ instance }) => instance === victim.name);
      const kept = calls.filter(({ instance }) => instance !== victim.name);
      assert.ok(lost.length > 0 && kept.length > lost.length);

      const successors = new Map<Call, Set<string | undefined>>();
      const follow = async (): Promise<void> => {
        for (const call of lost) {
          const servedBy = successors.get(call) ?? new Set();
          successors.set(call, servedBy);
          for (const ingress of ingresses)
            for (const method of ['INVITE', 'BYE'])
              servedBy.add((await caller.within(call, method, ingress)).headers('X-Served-By')[0]);
        }
      };
      process.kill(victim.pid, 'SIGKILL');
      // Links break at once; gossip finds the death seconds later.
      await talk(caller, kept, ingresses);
      await follow();
      const settling = { isOver: false };
      const admins = others.map(({ admin }) => `http://${admin}`);
      await Promise.all([
        talk(caller, kept, ingresses, settling),
        settled(admins, others.length).then(() => (settling.isOver = true)),
      ]);
      await follow();
      for (const [{ callId }, servedBy] of successors)
        assert.equal(servedBy.size, 1, `${callId} met ${[...servedBy].join()}`);
      const names = new Set([...successors.values()].flatMap((servedBy) => [...servedBy]));
      t.diagnostic(
        `${lost.length} calls of the dead instance went to ${names.size} others, each to one`,
      );
      assert.ok(!names.has(victim.name) && !names.has(undefined));
      for (const call of kept) await isAlive(caller, call, ingresses[0]!, 'BYE');
    });
  });
});

/** Sends re-INVITEs of these calls, each through the next peer. It repeats them until `settling` is over. */
async function talk(
  caller: SipCaller,
  calls: readonly Call[],
  ingresses: readonly string[],
  settling: { readonly isOver: boolean } = { isOver: true },
): Promise<void> {
  let turn = 0;
  do
    for (const call of calls)
      await isAlive(caller, call, ingresses[turn++ % ingresses.length]!, 'INVITE');
  while (!settling.isOver);
}

async function isAlive(
  caller: SipCaller,
  call: Call,
  ingress: string,
  method: string,
): Promise<void> {
  const { status, headers } = await caller.within(call, method, ingress);
  assert.deepEqual([status, headers('X-Served-By')], [200, [call.instance]]);
}
