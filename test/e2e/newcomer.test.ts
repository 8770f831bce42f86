import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { CallServer } from '../support/call-server.ts';
import { endPeerProcess, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { startSipp } from '../support/sipp-process.ts';
import { startDatagramSpray } from '../support/spray.ts';
import { requireTool } from '../support/tools.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const calls = 60;

async function stateOf(member: PeerProcess, by: PeerProcess): Promise<string | undefined> {
  const status = (await (await fetch(`http://${by.admin}/status`)).json()) as {
    members: readonly { readonly name: string; readonly state: string }[];
  };
  return status.members.find(({ name }) => name === member.name)?.state;
}

describe('A peer that starts while another is not there', () => {
  for (const state of ['suspect', 'dead'] as const)
    it(`and is ${state}: brings no BYE to a server that does not know the call`, async (t) => {
      if (!requireTool('sipp', t)) return;
      const spray = await startDatagramSpray(t);
      const servers = [new CallServer(), new CallServer(), new CallServer()] as const;
      const [port1, port2, port3] = await Promise.all(servers.map((server) => server.start(t)));
      const start = async (name: string, port = 0, seeds: string[] = []): Promise<PeerProcess> => {
        const listeners = [{ transport: 'udp', ...anyPort }];
        const peer = await startPeerProcess(t, name, {
          gossip: { listen: anyPort, seeds },
          sip: { publicAddress: spray.address, listeners, internal: anyPort },
          http: { listeners: [] },
          application: { kind: 'upstream', sip: { host: '127.0.0.1', port } },
        });
        spray.add(peer.sip.udp);
        return peer;
      };
      const first = await start('peer-1', port1);
      const lost = await start('peer-2', port2, [first.gossip]);
      await asked(async () => (await stateOf(lost, first)) === 'alive');

      const caller = await startSipp(t, {
        ...{ scenario: 'call', target: spray.address },
        args: ['-r', '100', '-m', String(calls), '-d', '8000'],
      });
      // If a peer is slow, an INVITE and its retransmission can reach both servers.
      await asked(() => new Set(servers.flatMap(({ callIds }) => callIds)).size === calls);
      assert.ok(servers[1].calls > 0, 'the server of the lost peer has calls');
      spray.remove(lost.sip.udp);
      if (state === 'suspect') process.kill(lost.pid, 'SIGSTOP');
      else await endPeerProcess(lost, 'SIGKILL');
      await asked(async () => (await stateOf(lost, first)) === state);
      await start('peer-3', port3, [first.gossip]);
      spray.remove(first.sip.udp);
      const { successful, complaints } = await caller.done;
      if (state === 'suspect') process.kill(lost.pid, 'SIGCONT');
      assert.equal(successful, calls, complaints);
      assert.deepEqual(
        servers.map(({ strays }) => strays),
        [[], [], []],
      );
    });
});
