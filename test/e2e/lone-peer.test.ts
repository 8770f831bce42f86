import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type { PeerStatus } from '../../src/host/admin/index.ts';
import { parseHostPort } from '../../src/host/config/address.ts';
import { run } from '../cli/recorded-output.ts';
import { TestPeer } from '../host/io/link/test-peer.ts';
import { metric, startCluster } from '../support/cluster.ts';
import { freeSipPorts } from '../support/free-port.ts';
import { startPeerHere } from '../support/peer-here.ts';
import { reloadPeerProcess, ringOf, startPeerProcess } from '../support/peers.ts';
import { asked } from '../support/waiting.ts';

const application = { kind: 'embedded', module: 'demo' };
const stamps = { keys: [{ id: 'test', secret: 'a secret of the tests alone' }] };
const alone = { listen: { port: 0 }, insecure: false };

async function statusOf(admin: string): Promise<PeerStatus> {
  return (await (await fetch(`${admin}/status`)).json()) as PeerStatus;
}

async function assertRejectsGossip(t: TestContext, admin: string, seed: string): Promise<void> {
  const guest = await startPeerHere(t, 'guest', { gossip: { seeds: [seed] } });
  await asked(() => guest.log.some((line) => /rejects gossip.*give that peer gossip/u.test(line)));
  const { members, state } = await statusOf(admin);
  assert.deepEqual([members.some(({ name }) => name === 'guest'), state], [false, 'ready']);
}

/** Opens a link in the name of a real member, without the members' secret. */
async function assertRejectsLink(
  t: TestContext,
  { name, admin, link }: { name: string; admin: string; link: string },
  member: string,
): Promise<void> {
  const stranger = new TestPeer(member, { cluster: 'sailring', epoch: 2 ** 32 });
  t.after(() => stranger.links.stop(0));
  await stranger.links.start();
  stranger.links.setPeers([{ name, epoch: 1, address: link }]);
  await stranger.until(() => stranger.downReasons.length + stranger.ups > 0);
  assert.equal(stranger.ups, 0);
  assert.ok((await metric(admin, 'sailring_link_refusals_total', 'bad_proof')) > 0);
}

describe('A peer without seeds', () => {
  it('accepts no members, and needs a restart for seeds', async (t) => {
    let log = '';
    const config = { application, gossip: alone };
    const peer = await startPeerProcess(t, 'lone', config, undefined, (text) => (log += text));
    await assertRejectsGossip(t, `http://${peer.admin}`, peer.gossip);
    await asked(() => log.includes('accepts no members, so give it seeds'));
    assert.match((await run(['keys', 'list', '--admin', peer.admin])).err, /keys is empty/u);
    assert.doesNotMatch((await run(['config', '--admin', peer.admin])).out, /memberSecret/u);
    assert.deepEqual((await reloadPeerProcess(peer, {})).needsRestart, []);
    const report = await reloadPeerProcess(peer, { gossip: { ...alone, seeds: [peer.gossip] } });
    assert.deepEqual([report.changed, report.needsRestart], [[], ['gossip.seeds']]);
  });

  it('accepts members if it has gossip keys', async (t) => {
    const keys = [Buffer.alloc(32, 1).toString('base64')];
    const peer = await startPeerProcess(t, 'first', { application, gossip: { ...alone, keys } });
    await startPeerHere(t, 'second', { stamps, gossip: { keys, seeds: [peer.gossip] } });
    await ringOf([peer.admin], 2);
  });

  it('accepts only its own worker processes, which all obey a command', async (t) => {
    const [gossip, admin] = await freeSipPorts(2, 2);
    const peer = await startPeerProcess(t, 'lone', {
      ...{ application, processes: 2, admin: { listen: { port: admin } } },
      gossip: { ...alone, listen: { port: gossip } },
    });
    const url = `http://${peer.admin}`;
    await asked(async () => (await statusOf(url)).members.some(({ link }) => link === 'up'));
    await assertRejectsGossip(t, url, peer.gossip);
    await assertRejectsLink(t, { ...peer, admin: url }, 'lone.2');
    assert.equal((await run(['log', 'error', '--admin', url])).err, '');
    const second = `http://127.0.0.1:${parseHostPort(peer.admin)!.port + 100}`;
    assert.deepEqual(await (await fetch(`${second}/log`)).json(), { level: 'error' });
  });
});

it('sailring cluster accepts no other members, and its links and commands need no typing', async (t) => {
  const peer = (await startCluster(t, ['--peers', '2'])).peers[0]!;
  await assertRejectsGossip(t, peer.admin, peer.gossip);
  await assertRejectsLink(t, peer, 'peer-2');
  const change = { method: 'POST', body: 'instance=peer-2&weight=2', redirect: 'manual' } as const;
  assert.equal((await fetch(peer.admin, change)).status, 401);
  assert.equal((await fetch(peer.dashboard, change)).status, 303);
  for (const url of [peer.admin, peer.dashboard])
    assert.equal((await run(['sessions', 'list', '--admin', url])).exitCode, 0);
});

describe('Peers with SAILRING_MEMBER_SECRET', () => {
  it('accept only each other', async (t) => {
    process.env['SAILRING_MEMBER_SECRET'] = 'the secret of one Compose project';
    t.after(() => delete process.env['SAILRING_MEMBER_SECRET']);
    const first = await startPeerProcess(t, 'first', { application, stamps });
    await startPeerProcess(t, 'second', { application, stamps, gossip: { seeds: [first.gossip] } });
    delete process.env['SAILRING_MEMBER_SECRET'];
    await ringOf([first.admin], 2);
    const admin = `http://${first.admin}`;
    await assertRejectsGossip(t, admin, first.gossip);
    await assertRejectsLink(t, { name: 'first', admin, link: first.link }, 'second');
  });

  it('use gossip.keys instead if they have them', async (t) => {
    const keys = [Buffer.alloc(32, 1).toString('base64')];
    t.after(() => delete process.env['SAILRING_MEMBER_SECRET']);
    const seeds: string[] = [];
    for (const name of ['first', 'second']) {
      process.env['SAILRING_MEMBER_SECRET'] = `the secret on the ${name} host`;
      const peer = await startPeerProcess(t, name, {
        application,
        stamps,
        gossip: { keys, seeds },
      });
      await ringOf([peer.admin], seeds.push(peer.gossip));
    }
  });
});
