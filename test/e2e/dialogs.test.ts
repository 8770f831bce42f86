import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import {
  sendsOnce,
  startSipp,
  type SippOutcome,
  type SippProcess,
} from '../support/sipp-process.ts';
import type { LoggedCall } from '../support/sipp.ts';
import { startDatagramSpray, type Spray } from '../support/spray.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { suite } from '../support/suite.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

/** Four peers and another test file share two cores in CI, and these calls never retransmit. */
const callsPerSecond = 20;
/** Requests before the cluster changes, and after it has. */
const [requestsBefore, requestsAfter] = [60, 250];

/** Only what begins a dialog bears the header: a CANCEL, an ACK or a PRACK cannot be hashed by it. */
const rules = `<?xml version="1.0" encoding="UTF-8"?>
<user-centric-rules>
  <sip-rules>
    <header name="X-Key" return="request.X-Key"><exist/></header>
  </sip-rules>
</user-centric-rules>
`;

const anyPort = { address: '127.0.0.1', port: 0 };

/** Peers with an application beside each, behind a per-packet sprayer; a last one has not joined yet. */
interface Rig {
  readonly spray: Spray;
  readonly peers: PeerProcess[];
  /** Ports of the applications: of all peers, then of the one that joins. */
  readonly applications: readonly number[];
  /** Where each application sends its requests: its peer. */
  readonly outlets: readonly string[];
  /** Brings the last peer in and begins to drain the first one. */
  readonly change: () => Promise<void>;
}

async function startRig(t: TestContext, applications: readonly number[]): Promise<Rig> {
  const folder = await mkdtemp(join(tmpdir(), 'sailring-rules-'));
  t.after(() => rm(folder, { recursive: true, force: true }));
  const file = join(folder, 'rules.xml');
  await writeFile(file, rules);
  const spray = await startDatagramSpray(t);
  const internal = await freeSipPorts(applications.length);
  const peers: PeerProcess[] = [];
  const start = async (at: number): Promise<void> => {
    peers[at] = await startPeerProcess(t, `peer-${at + 1}`, {
      // A machine each: the application of one is not there for the others, who would ask it how it is.
      gossip: {
        listen: { address: `127.0.0.${at + 11}`, port: 0 },
        seeds: peers.slice(0, 1).map(({ gossip }) => gossip),
      },
      sip: {
        publicAddress: spray.address,
        listeners: [
          { transport: 'udp', ...anyPort },
          { transport: 'tcp', ...anyPort },
        ],
        internal: { address: '127.0.0.1', port: internal[at] },
      },
      http: { listeners: [] },
      rules: { file },
      application: {
        kind: 'upstream',
        sip: { host: '127.0.0.1', port: applications[at], transport: 'udp' },
      },
    });
  };
  const admins = (): string[] => peers.map(({ admin }) => admin);
  await start(0);
  const last = applications.length - 1;
  await Promise.all(Array.from({ length: last - 1 }, (_, at) => start(at + 1)));
  await ringOf(admins(), peers.length);
  for (const { sip } of peers) spray.add(sip.udp);
  return {
    spray,
    peers,
    applications,
    outlets: internal.map((port) => `127.0.0.1:${port}`),
    change: async () => {
      await start(last);
      await ringOf(admins(), peers.length);
      spray.add(peers[last]!.sip.udp);
      await fetchAdmin(`http://${admins()[0]!}/drain`, { method: 'POST' });
      await ringOf(admins(), peers.length - 1);
    },
  };
}

/** Requests that peers took in so far. */
async function requests(peers: readonly PeerProcess[]): Promise<number> {
  let total = 0;
  for (const { admin } of peers) {
    const page = await (await fetch(`http://${admin}/metrics`)).text();
    for (const [, count] of page.matchAll(/^sailring_sip_requests_total\{.*\} (\d+)$/gm))
      total += Number(count);
  }
  return total;
}

/** Changes the cluster while the callers call, and ends them when more calls have met it as it is then. */
async function changeUnder(
  rig: Rig,
  callers: readonly SippProcess[],
): Promise<readonly SippOutcome[]> {
  const some = async (count: number): Promise<void> => {
    const before = await requests(rig.peers);
    await asked(async () => (await requests(rig.peers)) - before >= count);
  };
  await some(requestsBefore);
  await rig.change();
  await some(requestsAfter);
  return Promise.all(callers.map((caller) => caller.finish()));
}

/** Starts one application of `scenario` beside each of four peers, changes the cluster under load. */
async function play(
  t: TestContext,
  callee: string,
  caller: string,
  check: (logged: readonly LoggedCall[], calls: number) => void = () => undefined,
): Promise<void> {
  const callees: SippProcess[] = [];
  for (let at = 0; at < 4; at++)
    callees.push(await startSipp(t, { scenario: callee, args: sendsOnce }));
  const rig = await startRig(
    t,
    callees.map(({ port }) => port),
  );
  const starvation = new StarvationWatch(t);
  const process = await startSipp(t, {
    scenario: caller,
    target: rig.spray.address,
    args: ['-r', String(callsPerSecond), ...sendsOnce],
    logMessages: true,
  });
  const made = sum(await changeUnder(rig, [process]));
  const { calls } = made;
  const taken = await Promise.all(callees.map((each) => each.finish()));
  const words = [made, ...taken].map(({ complaints }) => complaints).join('\n');
  const logged = await process.logged();
  starvation.judge(t, () => {
    assert.deepEqual(clean(made), { successful: calls, ...none }, words);
    assert.deepEqual(clean(sum(taken)), { successful: calls, ...none }, words);
    for (const [at, { calls: share }] of taken.entries())
      assert.ok(share > 0, `instance ${at + 1} got no call`);
    check(logged, calls);
  });
}

const none = { failed: 0, strays: 0, late: 0 };

function clean({ successful, failed, strays, late }: SippOutcome): object {
  return { successful, failed, strays, late };
}

function sum(all: readonly SippOutcome[]): SippOutcome {
  return all.reduce((total, each) => ({
    ...total,
    calls: total.calls + each.calls,
    successful: total.successful + each.successful,
    failed: total.failed + each.failed,
    strays: total.strays + each.strays,
    late: total.late + each.late,
  }));
}

describe('Calls, keyed by a private header, while one peer joins and one drains', () => {
  it('cancelled after 180: each CANCEL and ACK meets its INVITE', async (t) => {
    if (!requireTool('sipp', t)) return;
    await play(t, 'cancelled-callee', 'cancelled', (logged, calls) => {
      const finals = new Map<string, number>();
      for (const { received } of logged)
        for (const answer of received.filter((each) => !/ 1\d\d$/.test(each)))
          finals.set(answer, (finals.get(answer) ?? 0) + 1);
      assert.deepEqual(
        finals,
        new Map([
          ['CANCEL 200', calls],
          ['INVITE 487', calls],
        ]),
      );
    });
  });

  it('PRACK, INFO, UPDATE, re-INVITE and BYE', async (t) => {
    if (!requireTool('sipp', t)) return;
    await play(t, 'dialog-callee', 'dialog');
  });

  if (suite === 'release') {
    it('refused: each ACK meets its 486', async (t) => {
      if (!requireTool('sipp', t)) return;
      await play(t, 'refused-callee', 'refused');
    });

    it('subscriptions: the application tells the subscriber', async (t) => {
      if (!requireTool('sipp', t)) return;
      await play(t, 'notifier', 'subscriber');
    });
  }

  it('calls of the application, hung up by the other side', async (t) => {
    if (!requireTool('sipp', t)) return;
    const applications = await freeSipPorts(4);
    const rig = await startRig(t, applications);
    // Whatever the friend sends goes to the sprayer, not to the peer that called.
    const friend = await startSipp(t, {
      scenario: 'friend',
      args: ['-rsa', rig.spray.address, ...sendsOnce],
    });
    const starvation = new StarvationWatch(t);
    const callers = [];
    for (const at of [0, 1, 2]) {
      callers.push(
        await startSipp(t, {
          scenario: 'application-caller',
          target: rig.outlets[at]!,
          port: applications[at]!,
          args: [
            ...['-r', String(Math.ceil(callsPerSecond / 3))],
            ...['-key', 'callee', `127.0.0.1:${friend.port}`],
            ...sendsOnce,
          ],
        }),
      );
    }
    const made = await changeUnder(rig, callers);
    const { calls } = sum(made);
    const taken = await friend.finish();
    const words = [...made, taken].map(({ complaints }) => complaints).join('\n');
    starvation.judge(t, () => {
      assert.deepEqual(clean(sum(made)), { successful: calls, ...none }, words);
      assert.deepEqual(clean(taken), { successful: calls, ...none }, words);
    });
  });
});
