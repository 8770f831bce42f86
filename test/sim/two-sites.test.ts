import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { trunkLimits } from '../../src/proxy/sip-proxy/limits.ts';
import { publicAddress } from '../../src/testing/configs.ts';
import { Simulation } from './simulation.ts';

/** The address under which each site sees the other. It is not an alias, so the probes go on to a server. */
const other = '203.0.113.1:5060';

function siteWithTrunk(seed: number): Simulation {
  const trunks = [{ name: 'other', sources: ['203.0.113.1'], gateways: [other] }];
  return new Simulation({ seed, sprayer: 'per-packet', peers: 2, config: () => ({ trunks }) });
}

describe('two sites that name each other as trunk gateways', () => {
  it('report each other as up', () => {
    const sites = [siteWithTrunk(1), siteWithTrunk(2)];
    for (const [at, { network, running }] of sites.entries()) {
      network.attach(other, {
        name: 'other',
        isListening: () => true,
        receive: (bytes) => sites[1 - at]!.network.send(other, publicAddress, bytes, 'other'),
      });
      for (const { core } of running) core.features.trunks.startProbes(core.sip.options!);
    }
    for (let ms = 0; ms <= trunkLimits.probeTimeoutMs; ms += 10) {
      for (const { clock } of sites) clock.run(10);
    }
    const states = sites
      .flatMap(({ running }) => running)
      .map(({ core }) => core.features.trunks.monitor.status[0]!.gateways[0]!.state);
    assert.deepEqual(states, ['up', 'up', 'up', 'up']);
  });
});
