import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Core } from '../../../src/host/core/core.ts';
import type { World } from '../../../src/host/core/world.ts';
import type { Envelope } from '../../../src/cluster/routing/envelope.ts';
import { hash64 } from '../../../src/protocol/sip/index.ts';
import { Simulation } from '../../sim/simulation.ts';
import { request } from '../../support/sip-text.ts';

it('sends a request on a detour although the links were built after the core, as in a real peer', () => {
  const simulation = new Simulation({ seed: 1, sprayer: 'per-packet', peers: 3 });
  const { config, world: simulated } = simulation.peer('p1').core;
  const world = { ...simulated, links: undefined } as unknown as World;
  const core = new Core(config, world);
  const sent: [peer: string, hop: number][] = [];
  const links = Object.create(simulated.links, {
    isUp: { value: (peer: string) => peer === 'p3' },
    sendSipRequest: {
      value: (peer: string, _: Buffer, { hop }: Envelope) => sent.push([peer, hop]) > 0,
    },
  }) as World['links'];
  Object.assign(world, { links });
  core.membership.refresh();

  const { detours } = core;
  detours.learn({ kind: 'detour', peer: 'p2', via: hash64('p3') });
  const envelope: Envelope = {
    ...{ keyDigest: 'k', instance: 'p2', reason: 'stamp', ringVersion: '', ingressPeer: 'p1' },
    ...{ hop: 1, transaction: '' },
  };
  assert.ok(detours.sendRequest('p2', request({ method: 'BYE' }), envelope));
  assert.deepEqual(sent, [['p3', 2]]);
});
