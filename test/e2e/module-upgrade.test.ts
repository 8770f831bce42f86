import assert from 'node:assert/strict';
import { join } from 'node:path';
import { it } from 'node:test';
import { ownLevel } from '../../src/cluster/features.ts';
import { endPeerProcess, ringOf, startPeerProcess, type PeerProcess } from '../support/peers.ts';
import { openUdpCaller, type SipCaller } from '../support/sip-caller.ts';
import { releaseLevels, releases, sourceOfRelease } from '../support/versions.ts';
import { asked } from '../support/waiting.ts';

const anyPort = { address: '127.0.0.1', port: 0 };
const names = ['peer-1', 'peer-2', 'peer-3'];

/** Sends one request of a session through a peer, and returns the number of requests that the module has counted. */
type Client = (ingress: PeerProcess) => Promise<number>;

function browser(path: string): Client {
  const jar = new Map<string, string>();
  return async ({ http }) => {
    const cookie = [...jar.values()].join('; ');
    const response = await fetch(`http://${http}${path}`, { headers: { cookie } });
    for (const [pair = ''] of response.headers.getSetCookie().map((line) => line.split(';')))
      jar.set(pair.split('=')[0]!, pair);
    await response.arrayBuffer();
    return Number(response.headers.get('x-requests'));
  };
}

async function phone(caller: SipCaller, first: PeerProcess): Promise<Client> {
  const call = await caller.call('service', first.sip.udp);
  // The INVITE was the session's first request.
  return async ({ sip }) =>
    Number((await caller.within(call, 'INFO', sip.udp)).headers('X-Requests')[0]) - 1;
}

it("A module's calls, cookie sessions and rooms keep their values through an upgrade and a rollback", async (t) => {
  const release = releases.at(-1)!;
  const folder = await sourceOfRelease(t, release);
  if (folder === undefined) return;
  const released = join(folder, 'src/main.ts');
  const caller = await openUdpCaller(t);
  const peers = new Map<string, PeerProcess>();
  const clients = new Map<Client, number>();

  const start = async (name: string, program: string | undefined): Promise<void> => {
    const seeds = [...peers.values()].map(({ gossip }) => gossip);
    const module = join(import.meta.dirname, '../support/counting-module.ts');
    const config = {
      application: { kind: 'embedded', module, store: 'memory' },
      gossip: { listen: anyPort, seeds, profile: 'fast' },
      sip: {
        listeners: [{ transport: 'udp', ...anyPort, advertise: 'sip.example.test:5060' }],
        internal: anyPort,
      },
      http: { listeners: [anyPort], affinityKeys: ['room'] },
      drainTimeoutMs: 60_000,
      drainQuietMs: 500,
    };
    peers.set(name, await startPeerProcess(t, name, config, program));
    await ringOf(
      [...peers.values()].map(({ admin }) => admin),
      peers.size,
    );
  };
  const addClients = async (): Promise<void> => {
    for (const peer of [...peers.values(), ...peers.values()]) {
      const room = browser(`/?room=${clients.size}`);
      for (const client of [browser('/'), room, await phone(caller, peer)]) clients.set(client, 0);
    }
  };
  const useAll = async (step: string): Promise<void> => {
    for (const [at, [client, before]] of [...clients].entries()) {
      const ingress = peers.get(names[(at + before) % names.length]!)!;
      assert.equal(await client(ingress), before + 1, `client ${at} after ${step}`);
      clients.set(client, before + 1);
    }
  };
  const replaceAll = async (program: string | undefined, level: number): Promise<void> => {
    for (const name of names) {
      await endPeerProcess(peers.get(name)!);
      peers.delete(name);
      await start(name, program);
      await addClients();
      await useAll(`replacing ${name} on the way to level ${level}`);
    }
    for (const { admin } of peers.values())
      await asked(
        async () => (await (await fetch(`http://${admin}/status`)).json()).level === level,
      );
  };

  for (const name of names) await start(name, released);
  await addClients();
  await useAll('the start');
  await replaceAll(undefined, ownLevel);
  await replaceAll(undefined, ownLevel);
  await replaceAll(released, releaseLevels[release]!);
  // The last peers would wait for the open calls.
  for (const peer of peers.values()) await endPeerProcess(peer, 'SIGKILL');
});
