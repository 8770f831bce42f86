import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { ownLevel } from '../../src/cluster/features.ts';
import { Counters } from '../../src/base/counters.ts';
import type { Member } from '../../src/protocol/gossip/index.ts';
import { GossipAgent } from '../../src/host/io/gossip/agent.ts';
import {
  announcedMember,
  announcementTags,
  livingPeers,
  readAnnouncement,
} from '../../src/cluster/view/index.ts';
import { SharedTables } from '../../src/cluster/tables/index.ts';
import { peerClock } from '../../src/host/peer/clock.ts';
import { tablePeer } from '../cluster/tables/table-peers.ts';
import { TestPeer } from '../host/io/link/test-peer.ts';
import { startPeerProcess } from '../support/peers.ts';

const anyPort = { address: '127.0.0.1', port: 0 };

/** A member of the default cluster that says it has been ready since then. */
async function startElder(
  t: TestContext,
  epoch: number,
  onChange: (members: readonly Member[]) => void,
): Promise<GossipAgent> {
  const silent = (): void => undefined;
  // Whom nobody can link, no newcomer would join.
  const linked = new TestPeer('elder', { cluster: 'sailring', epoch });
  const { links } = linked;
  // A newcomer waits until its neighbour has confirmed its copy of the shared tables.
  const tables = new SharedTables({
    self: tablePeer('elder'),
    clock: peerClock,
    counters: new Counters(),
    links: () => links,
    isActive: () => true,
    awayPeers: () => [],
  });
  linked.onTables = tables.receive;
  t.after(() => {
    tables.stop();
  });
  t.after(() => links.stop(0));
  await links.start();
  const elder = new GossipAgent({
    name: 'elder',
    epoch,
    label: 'sailring',
    listen: anyPort,
    seeds: [],
    profile: 'fast',
    tags: announcementTags({
      level: ownLevel,
      epoch,
      status: 'ready',
      weight: 1,
      link: `127.0.0.1:${links.port}`,
      sipInternal: '127.0.0.1:9',
      sipTransport: 'UDP',
      applications: [],
    }),
    counters: new Counters(),
    onChange: (members) => {
      const peers = livingPeers(members.map(announcedMember)).filter(
        ({ name }) => name !== 'elder',
      );
      tables.setPeers(peers.map(({ name }) => tablePeer(name)));
      links.setPeers(
        peers.map(({ name, announced }) => ({
          name,
          epoch: announced.epoch,
          address: announced.link,
        })),
      );
      onChange(members);
    },
    log: { debug: silent, info: silent, warn: silent, error: silent },
  });
  t.after(() => elder.stop());
  await elder.start();
  return elder;
}

/** Shares that a peer tells from the time when it is ready until it has all of its weight. */
async function sharesToldBeside(t: TestContext, epoch: number): Promise<number[]> {
  const told: number[] = [];
  const whole = Promise.withResolvers<undefined>();
  const elder = await startElder(t, epoch, (members) => {
    const peer = members.find(({ name }) => name === 'newcomer');
    const announced = peer && readAnnouncement(peer.tags);
    if (announced?.status !== 'ready') return;
    const share = announced.share ?? 1;
    if (told.at(-1) !== share) told.push(share);
    if (share === 1) whole.resolve(undefined);
  });
  await startPeerProcess(t, 'newcomer', {
    gossip: { listen: anyPort, seeds: [`127.0.0.1:${elder.port}`] },
    application: { kind: 'embedded', module: 'demo' },
    rampUp: { loadIncreaseFactor: 0.25, periodMs: 1_000 },
    log: { level: 'error' },
  });
  await whole.promise;
  return told;
}

describe('an instance with a ramp-up', () => {
  it('tells of a growing share when it comes to a running cluster', async (t) => {
    const longAgo = Math.floor(Date.now() / 1_000) - 3_600;
    assert.deepEqual(await sharesToldBeside(t, longAgo), [0.25, 0.5, 0.75, 1]);
  });

  it('has its whole share at once in a cluster that starts with it', async (t) => {
    const now = Math.floor(Date.now() / 1_000);
    assert.deepEqual(await sharesToldBeside(t, now), [1]);
  });
});
