import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CallServer } from '../support/call-server.ts';
import { endPeerProcess, startPeerProcess, startPeers, startSprayer } from '../support/peers.ts';
import { RingingServer } from '../support/ringing-server.ts';
import { startSipp } from '../support/sipp-process.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const host = '127.0.0.1';

interface SeenMember {
  readonly name: string;
  readonly state: string;
  readonly link?: string;
}

function configOf(port: number): Record<string, unknown> {
  return { application: { kind: 'upstream', sip: { host, port }, http: { host, port } } };
}

describe('Calls whose peer is gone, but not their server', () => {
  for (const transport of ['udp', 'tcp'] as const)
    it(`end there at once, over ${transport}`, async (t) => {
      if (!requireTool('sipp', t)) return;
      const servers = [new CallServer(), new CallServer(), new CallServer()] as const;
      const ports = await Promise.all(servers.map((server) => server.start(t)));
      // Gossip of this profile knows of a death after 5 s: the calls end before.
      const { peers } = await startPeers(t, ports.map(configOf), { profile: 'lan' });
      const [first, second, third] = peers;
      assert.ok(first !== undefined && second !== undefined && third !== undefined);
      const calls = 40;
      const caller = await startSipp(t, {
        scenario: 'call',
        target:
          transport === 'tcp' ? first.sip.tcp : (await startSprayer(t, [first, second])).sip.udp,
        args: [
          '-t',
          transport === 'tcp' ? 't1' : 'u1',
          '-r',
          '80',
          '-d',
          '4000',
          '-m',
          String(calls),
        ],
      });
      // What is inside a peer dies with it, and over TCP nobody repeats it.
      await asked(() => servers.reduce((sum, server) => sum + server.acknowledged, 0) === calls);
      assert.ok(servers[2].calls > 0, 'the server of the lost peer has calls');
      await endPeerProcess(third, 'SIGKILL');
      const { successful, complaints } = await caller.done;
      assert.equal(successful, calls, complaints);
      assert.deepEqual(
        servers.map(({ strays }) => strays),
        [[], [], []],
      );
    });
});

describe('Calls that ring while a peer is away', () => {
  it('are answered and hung up though it is back, by the peers that brought them', async (t) => {
    if (!requireTool('sipp', t)) return;
    const desks = [
      await RingingServer.open(t),
      await RingingServer.open(t),
      await RingingServer.open(t),
    ] as const;
    const configs = desks.map(({ port }) => configOf(port));
    const { peers } = await startPeers(t, configs);
    const [first, second, third] = peers;
    assert.ok(first !== undefined && second !== undefined && third !== undefined);
    const others = [first, second];
    const sees = (state: string, link?: string): Promise<void> =>
      asked(async () => {
        const seen = await Promise.all(
          others.map(async ({ admin }) => {
            const status = await (await fetch(`http://${admin}/status`)).json();
            return (status as { members: SeenMember[] }).members.find(
              ({ name }) => name === third.name,
            );
          }),
        );
        return seen.every((member) => member?.state === state && member.link === link);
      });

    await endPeerProcess(third, 'SIGKILL');
    await sees('dead');
    const calls = 40;
    const caller = await startSipp(t, {
      scenario: 'hung-up-on',
      target: (await startSprayer(t, others)).sip.udp,
      args: ['-r', '50', '-m', String(calls)],
    });
    const count = (of: (desk: RingingServer) => number): number =>
      desks.reduce((sum, desk) => sum + of(desk), 0);
    await asked(() => count(({ givers }) => givers.length) === calls);
    assert.ok(desks[2].givers.length > 0, 'the server of the lost peer has calls');

    const gossip = { listen: { address: host, port: 0 }, seeds: [first.gossip] };
    await startPeerProcess(t, third.name, { ...configs[2], gossip });
    await sees('alive', 'up');
    for (const desk of desks) desk.answer();
    await asked(() => count(({ talking }) => talking) === calls);
    for (const desk of desks) desk.hangUp();
    const { successful, complaints } = await caller.done;
    assert.equal(successful, calls, complaints);
  });
});
