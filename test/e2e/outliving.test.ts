import assert from 'node:assert/strict';
import { fileURLToPath } from 'node:url';
import { describe, it } from 'node:test';
import { startCluster, type ClusterAddresses } from '../support/cluster.ts';
import { startSipp } from '../support/sipp-process.ts';
import { runSipp, type LoggedCall } from '../support/sipp.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

type Peer = ClusterAddresses['peers'][number];

const voicemail = fileURLToPath(new URL('../../docs/examples/voicemail.mjs', import.meta.url));
/** Of the project's documentation, so that what it says is tried. */
const phone = '../../../docs/examples/phone';

/**
 * On a busy machine a response leaves after 100 ms without its replica, and such a call ends with its peer. A peer is
 * therefore killed only after this many polls in a row have found no such response.
 */
const quickLooks = 25;

/** What a peer measures. */
async function gauge({ admin }: Peer, name: string): Promise<number> {
  const page = await (await fetch(`${admin}/metrics`)).text();
  const line = page.split('\n').find((each) => each.startsWith(`${name} `));
  return Number(line?.slice(name.length));
}

/** Until all these peers know that there is no other, and each session has its copy. */
async function isSafeAgain(peers: readonly Peer[]): Promise<void> {
  await asked(async () => {
    const seen = await Promise.all(
      peers.map(async (peer) => {
        const status = (await (await fetch(`${peer.admin}/status`)).json()) as {
          ring: { members: readonly unknown[] };
        };
        const uncopied = await gauge(peer, 'sailring_sessions_uncopied');
        return status.ring.members.length === peers.length && uncopied === 0;
      }),
    );
    return seen.every(Boolean);
  });
}

/** Whether the other side took the call up. */
function isTaken({ received, sent }: LoggedCall): boolean {
  return received.includes('INVITE 200') || sent.includes('INVITE 200');
}

describe('Calls through five peers, of which two die', () => {
  it('go on when they were answered, and end on both sides', async (t) => {
    if (!requireTool('sipp', t)) return;
    // A call whose caller is gone, too, is hung up when no ACK has come for 32 s (RFC 3261 section 13.3.1.4).
    const args = ['-recv_timeout', '45000'];
    const callee = await startSipp(t, { scenario: phone, logMessages: true, args });
    process.env['PHONES'] = `127.0.0.1:${callee.port}`;
    const cluster = await startCluster(t, ['--peers', '5', '--application', voicemail]);
    const [first, second, ...others] = cluster.peers;
    assert.ok(first !== undefined && second !== undefined);
    const kill = async (victim: Peer, living: readonly Peer[]): Promise<void> => {
      let [late, looks] = [-1, 0];
      await asked(async () => {
        const before = late;
        late = await gauge(victim, 'sailring_sessions_total{reason="late"}');
        looks = late === before ? looks + 1 : 0;
        return (
          looks >= quickLooks &&
          (await gauge(victim, 'sailring_sessions_uncopied')) === 0 &&
          (await gauge(victim, 'sailring_calls')) >= 10
        );
      });
      process.kill(victim.pid, 'SIGKILL');
      await isSafeAgain(living);
    };
    // Peers that have just started, on a busy machine, are slow enough to take each other for dead.
    await runSipp(t, cluster.sip.udp, ['-sn', 'uac', '-r', '20', '-m', '100', '-d', '100']);
    const starvation = new StarvationWatch(t);
    const caller = await startSipp(t, {
      ...{ scenario: 'call', target: cluster.sip.udp, logMessages: true },
      // A 180 that comes behind the 200, on the way of another peer, is no fault of a call. Calls that wait for a busy
      // machine keep new ones from it: it would never have copied all sessions.
      args: '-r 15 -l 100 -d 5000 -default_behaviors all,-abortunexp'.split(' '),
    });
    await kill(first, [second, ...others]);
    await kill(second, others);
    const { retransmissions } = await caller.finish();
    const calls = await caller.logged();
    await callee.finish();

    const callers = calls.filter(isTaken);
    const unended = callers.filter(({ received }) => !received.includes('BYE 200'));
    const unknown = calls.filter(({ received }) => received.includes('BYE 481'));
    const ringing = calls.length - callers.length;
    const called = (await callee.logged()).filter(({ received }) => received.includes('ACK ?'));
    const leftOver = called.filter(
      ({ received }) => !received.some((what) => what.startsWith('BYE')),
    );
    t.diagnostic(
      `${calls.length} calls, ${ringing} of them not answered; ${unended.length} callers and ` +
        `${leftOver.length} phones left over; ${retransmissions} retransmissions`,
    );
    starvation.judge(t, () => {
      for (const [what, wrong] of Object.entries({ unknown, unended, leftOver })) {
        // All of them at once would take the test's report hours to compare with nothing.
        assert.equal(wrong.length, 0, `${what}, the first: ${JSON.stringify(wrong[0]?.messages)}`);
      }
      assert.ok(ringing < calls.length / 20, `${ringing} calls were never answered`);
    });
  });
});
