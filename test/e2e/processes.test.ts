import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { fetchAdmin } from '../../src/host/admin/generated-token.ts';
import { keyId } from '../../src/protocol/gossip/keyring.ts';
import { CallServer } from '../support/call-server.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { linesOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { RingingServer } from '../support/ringing-server.ts';
import { startSipp } from '../support/sipp-process.ts';
import { StarvationWatch } from '../support/starvation.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';

/** A peer of two processes says who they are. */
interface Doubled extends PeerProcess {
  readonly processes: readonly number[];
}

interface Status {
  readonly members: readonly {
    readonly name: string;
    readonly state: string;
    readonly status: string;
    readonly link?: string;
  }[];
  readonly ring: {
    readonly version: string;
    readonly members: readonly { readonly name: string }[];
  };
  readonly calls: number;
}

async function statusOf(admin: string): Promise<Status> {
  return (await (await fetch(`http://${admin}/status`)).json()) as Status;
}

/** Returns the Call-IDs that a peer counts for its own server. */
async function callsOf({ admin, name }: PeerProcess): Promise<string[]> {
  const response = await fetchAdmin(`http://${admin}/calls?instance=${name}`);
  const { calls } = (await response.json()) as { calls: { callId: string }[] };
  return calls.map(({ callId }) => callId);
}

/** A peer beside the SIP server at this port. Ports of the further process are 100 higher. */
async function startBeside(
  t: TestContext,
  name: string,
  serverPort: number,
  config: object,
): Promise<PeerProcess> {
  const [gossip, link, admin, internal, udp] = (await freeSipPorts(5, 2)).map((port) => ({
    address: host,
    port,
  }));
  return startPeerProcess(t, name, {
    gossip: { listen: gossip },
    link: { listen: link },
    admin: { listen: admin },
    sip: { listeners: [{ transport: 'udp', ...udp }], internal },
    http: { listeners: [] },
    application: { kind: 'upstream', sip: { host, port: serverPort } },
    drainTimeoutMs: 10_000,
    drainQuietMs: 0,
    ...config,
  });
}

/** Has the processes restart in turn. @returns their names in that order */
async function restart(peer: PeerProcess): Promise<string[]> {
  const lines = linesOf(peer);
  process.kill(peer.pid, 'SIGUSR2');
  const restarted: string[] = [];
  while (restarted.length < (peer as Doubled).processes.length) {
    const { value } = (await lines.next()) as { value: string };
    restarted.push((JSON.parse(value) as { restarted: string }).restarted);
  }
  return restarted;
}

/** Each call has a port of its own: the system chooses the process by it. */
const portEach = ['-t', 'un', '-max_socket', '1000'];
/** Two callers each place ten calls per second, which last for one second. */
const concurrentCalls = 20;

describe('Two processes of one peer', () => {
  it('do not leave the cluster if their supervisor is killed, so that their server keeps its sessions', async (t) => {
    const serverPort = await new CallServer().start(t);
    const peer = await startBeside(t, 'peer-1', serverPort, { processes: 2 });
    const [gossip = 0] = await freeSipPorts(1);
    const other = await startBeside(t, 'peer-2', await new CallServer().start(t), {
      gossip: { listen: { address: host, port: gossip }, seeds: [peer.gossip] },
    });
    const states = async (): Promise<string[]> => {
      const { members } = await statusOf(other.admin);
      return members.filter(({ name }) => name !== other.name).map(({ state }) => state);
    };
    await asked(async () => (await states()).join() === 'alive,alive');
    process.kill(peer.pid, 'SIGKILL');
    await asked(async () => (await states()).every((it) => it !== 'alive' && it !== 'suspect'));
    assert.deepEqual(await states(), ['dead', 'dead']);
  });

  it('both keep the gossip keys that were changed at run time', async (t) => {
    const [former, next] = [Buffer.alloc(32, 1), Buffer.alloc(32, 2)];
    const [port = 0] = await freeSipPorts(1, 2);
    const peer = await startBeside(t, 'peer-1', await new CallServer().start(t), {
      processes: 2,
      gossip: { listen: { address: host, port }, keys: [former.toString('base64')] },
    });
    const url = `http://${peer.admin}/gossip/keys`;
    const keysOfAll = async (): Promise<string[]> => {
      const list = (await (await fetchAdmin(url)).json()) as { members: { keys: string[] }[] };
      return list.members.map(({ keys }) => keys.join());
    };
    await asked(async () => (await keysOfAll()).length === 2);
    for (const change of ['install', 'use']) {
      const body = JSON.stringify({ change, key: next.toString('base64') });
      const { isDone } = await (await fetchAdmin(url, { method: 'POST', body })).json();
      assert.equal(isDone, true);
    }
    await restart(peer);
    await asked(async () => (await keysOfAll()).length === 2);
    const ids = [next, former].map(keyId).join();
    assert.deepEqual(await keysOfAll(), [ids, ids]);
  });

  it('lose no call of their server when one is killed, when they restart in turn, and when they drain', async (t) => {
    if (!requireTool('sipp', t)) return;
    const [server, otherServer] = [new CallServer(), new CallServer()];
    const peer = await startBeside(t, 'peer-1', await server.start(t), { processes: 2 });
    const { processes } = peer as Doubled;
    assert.equal(processes.length, 2);
    const seeds = [peer.gossip];
    const [gossip = 0] = await freeSipPorts(1);
    const other = await startBeside(t, 'peer-2', await otherServer.start(t), {
      gossip: { listen: { address: host, port: gossip }, seeds },
    });
    const areAll = async (): Promise<boolean> => {
      const seen = await Promise.all([peer, other].map(({ admin }) => statusOf(admin)));
      return seen.every(({ members, ring }) => {
        const carrying = members.filter(
          ({ state, status, link }) => state === 'alive' && status === 'ready' && link !== 'down',
        );
        return carrying.length === 3 && ring.members.length === 2;
      });
    };
    await asked(areAll);
    const { ring } = await statusOf(other.admin);

    const starvation = new StarvationWatch(t);
    const callers = await Promise.all(
      [peer, other].map(({ sip }) =>
        startSipp(t, {
          ...{ scenario: 'call', target: sip.udp },
          args: [...portEach, '-r', '10', '-d', '1000'],
        }),
      ),
    );
    const versions = new Set([ring.version]);
    const backAgain = (): Promise<void> =>
      asked(async () => {
        versions.add((await statusOf(other.admin)).ring.version);
        return areAll().catch(() => false);
      });
    // A killed process loses its last records, so the calls that have just ended may keep counting.
    const justEnded: string[] = [];
    for (const pid of processes.toReversed()) {
      process.kill(pid, 'SIGKILL');
      justEnded.push(...server.ended.slice(-concurrentCalls));
      await asked(async () => {
        const { members } = await statusOf(other.admin);
        return (
          members.filter(({ state }) => state === 'alive').length < 3 ||
          !(await areAll().catch(() => false))
        );
      });
      await backAgain();
    }
    assert.deepEqual(await restart(peer), ['peer-1', 'peer-1.2']);
    await backAgain();
    // A drain takes the instance off the ring: from here on keys may move, but no call.
    await asked(async () => (await statusOf(peer.admin)).calls > 0);
    await fetchAdmin(`http://${peer.admin}/drain`, { method: 'POST' });
    await asked(async () => (await statusOf(other.admin)).ring.members.length === 1);
    await asked(async () => (await callsOf(peer)).every((id) => justEnded.includes(id)));
    await fetchAdmin(`http://${peer.admin}/undrain`, { method: 'POST' });
    await asked(areAll);
    const outcomes = await Promise.all(callers.map((caller) => caller.finish()));
    const sum = (of: 'calls' | 'retransmissions'): number =>
      outcomes.reduce((total, outcome) => total + outcome[of], 0);
    t.diagnostic(
      `${sum('calls')} calls; ${sum('retransmissions')} requests were lost in the air, or answered late, and came again`,
    );
    starvation.judge(t, () => {
      for (const { failed, successful, complaints } of outcomes) {
        assert.equal(failed, 0, complaints);
        assert.ok(successful > 0);
      }
      assert.deepEqual([server.strays, otherServer.strays], [[], []], 'calls stay at their server');
      assert.deepEqual([...versions], [ring.version], 'no key has moved');
    });
  });

  for (const end of ['killed', 'restarted'] as const)
    it(`lose no call that rings while they are ${end}`, async (t) => {
      if (!requireTool('sipp', t)) return;
      const server = await RingingServer.open(t);
      const peer = await startBeside(t, 'peer-1', server.port, { processes: 2 });
      const calls = 30;
      const caller = await startSipp(t, {
        ...{ scenario: 'hung-up-on', target: peer.sip.udp },
        args: [...portEach, '-r', '50', '-m', String(calls)],
      });
      await asked(() => server.givers.length === calls);
      assert.equal(new Set(server.givers).size, 2, 'both processes have calls');
      if (end === 'restarted') await restart(peer);
      else for (const pid of (peer as Doubled).processes) process.kill(pid, 'SIGKILL');
      // It answers the process that gave it the call, and repeats that until the process is back.
      server.answer();
      await asked(() => server.talking === calls);
      server.hangUp();
      const { successful, complaints } = await caller.done;
      assert.equal(successful, calls, complaints);
    });
});
