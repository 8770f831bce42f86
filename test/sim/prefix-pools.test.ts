import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { withPrefixes } from '../protocol/dcr/prefixes.ts';
import { Tenants } from './tenants.ts';

const [before, after] = [withPrefixes('+44,a'), withPrefixes('+44,b')];

function reload({ simulation }: Tenants, name: string): void {
  const peer = simulation.peer(name);
  peer.run(() => {
    peer.replaceRules(after, 'after');
    peer.core.membership.announce();
  });
}

describe('a reload that moves a prefix to another pool', () => {
  for (const [name, reloaded, waitMs] of [
    ['has reached all peers', ['p1', 'p2', 'p3', 'p4', 'p5'], 0],
    ['has reached only some peers for a minute', ['p1', 'p2'], 60_000],
  ] as const)
    it(`leaves retransmissions and CANCEL with their INVITE when it ${name}`, () => {
      const site = new Tenants('sidecar', { rules: before });
      const { simulation } = site;
      for (const instance of site.poolOf.keys())
        Object.assign(site.server(instance).options, { behaviour: () => 'wait' });
      const ring = (at: number) =>
        site.call(undefined, { uri: `sip:+44207946000${at}@example.com` });
      const calls = [0, 1, 2, 3].map(ring);
      for (const peer of reloaded) reload(site, peer);
      simulation.clock.run(waitMs);
      calls.push(...[4, 5, 6, 7, 8, 9].map(ring));
      for (const call of waitMs === 0 ? calls : calls.slice(4))
        for (let copy = 0; copy < 5; copy++) call.sendInviteAgain();
      simulation.clock.run(1_000);
      for (const call of calls) call.cancel();
      simulation.clock.run(2_000);
      for (const call of calls)
        assert.deepEqual([site.reached(call.callId).length, call.statuses('INVITE')], [1, [487]]);
      const pools = calls.flatMap(({ callId }) => site.poolsReached(callId));
      assert.deepEqual(pools.slice(0, 4), ['a', 'a', 'a', 'a']);
      assert.ok(pools.includes('b'));
    });
});
