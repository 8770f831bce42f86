import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Desk } from '../support/desk.ts';
import { startPeers, type PeerProcess } from '../support/peers.ts';
import { startSipp } from '../support/sipp-process.ts';
import type { LoggedCall } from '../support/sipp.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';

interface Status {
  readonly members: readonly { readonly name: string; readonly health?: string }[];
}

/** Waits until all peers say the same of an instance. */
async function known(
  peers: readonly PeerProcess[],
  instance: string,
  isUp: boolean,
): Promise<void> {
  await asked(async () => {
    const views = await Promise.all(
      peers.map(async ({ admin }) => {
        const { members } = (await (await fetch(`http://${admin}/status`)).json()) as Status;
        return members.find(({ name }) => name === instance)?.health;
      }),
    );
    return views.every((health) => (health === undefined) === isUp);
  });
}

const isLost = ({ received }: LoggedCall): boolean => !received.includes('INVITE 200');

describe('SIP servers beside three peers, under load', () => {
  it('fail in all ways, and calls go elsewhere as soon as it is known', async (t: TestContext) => {
    if (!requireTool('kamailio', t) || !requireTool('sipp', t)) return;
    const desks = [];
    for (const name of ['one', 'two', 'three']) desks.push(await Desk.open(t, name));
    const { peers, public: sprayer } = await startPeers(
      t,
      desks.map(({ port }) => ({
        // The sprayer wants an HTTP listener, which nobody asks.
        application: { kind: 'upstream', sip: { host, port }, http: { host, port } },
        health: { probeMs: 250 },
      })),
    );
    const starvation = new StarvationWatch(t);
    const calls = await startSipp(t, {
      ...{ scenario: 'call', target: sprayer.sip.udp, logMessages: true },
      args: '-r 30 -d 200 -default_behaviors all,-abortunexp'.split(' '),
    });
    const faults: { what: string; fromMs: number; knownMs: number; backMs: number }[] = [];
    const [one, two, three] = desks as [Desk, Desk, Desk];
    const ways = [
      { what: 'killed', desk: one, fail: () => one.kill(), mend: () => one.start() },
      { what: 'frozen', desk: two, fail: () => two.freeze(), mend: () => two.thaw() },
      {
        what: 'answering 503',
        desk: three,
        fail: async () => {
          await three.kill();
          await three.start(false);
        },
        mend: async () => {
          await three.kill();
          await three.start();
        },
      },
    ];
    for (const { what, desk, fail, mend } of ways) {
      const instance = `peer-${desks.indexOf(desk) + 1}`;
      const fromMs = Date.now();
      await fail();
      await known(peers, instance, false);
      const knownMs = Date.now();
      // As many calls as a second brings.
      await asked(() => Promise.resolve(Date.now() - knownMs > 1_000));
      await mend();
      await known(peers, instance, true);
      faults.push({ what, fromMs, knownMs, backMs: Date.now() });
    }
    const backMs = Date.now();
    await asked(async () => {
      const later = (await calls.logged()).filter(({ startedMs }) => startedMs > backMs);
      return new Set(later.flatMap(({ servedBy }) => [...servedBy])).size === desks.length;
    });
    await calls.finish();
    const logged = await calls.logged();
    starvation.judge(t, () => {
      for (const { what, fromMs, knownMs, backMs: endMs } of faults) {
        const lost = logged.filter((call) => isLost(call) && call.startedMs >= fromMs);
        const early = lost.filter(({ startedMs }) => startedMs < knownMs);
        const late = lost.filter(({ startedMs }) => startedMs >= knownMs && startedMs < endMs);
        t.diagnostic(
          `${what}: known after ${knownMs - fromMs} ms, ${early.length} calls lost until then, ${late.length} later`,
        );
        assert.equal(late.length, 0, what);
      }
    });
  });
});
