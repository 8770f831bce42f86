import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { digestOf } from '../../src/cluster/routing/routing-key.ts';
import { CallSite } from './call-site.ts';

describe("the later of a user's two registrations", () => {
  for (const paused of ['s1', 's2']) {
    it(`wins although the owner of the shard of ${paused} reads them after a pause`, () => {
      const site = new CallSite({ peers: 5, remoteServers: 3 });
      const { running } = site.site.cluster;
      const owner = running.find(({ core }) => core.tables.owns(paused))!;
      const { affinity, world, view } = running.find((peer) => peer !== owner)!.core;
      const digest = ['anna', 'bruno', 'carla', 'dora', 'emil', 'fritz']
        .map(digestOf)
        .find((it) => affinity.keyOverrides.ownerOf(it, view()) === 's3')!;
      site.site.pause(owner.name, 2_000);
      for (const instance of ['s1', 's2']) {
        site.run(500);
        const atMs = Math.round(world.clock.unixMs());
        const registration = { instance, digest, atMs, expiresSeconds: 3_600, soleClient: '' };
        affinity.shared.instanceKeys.setRegistration(registration);
      }
      site.run(60_000);
      assert.equal(affinity.keyOverrides.homeOf(digest, view()), 's2');
    });
  }
});
