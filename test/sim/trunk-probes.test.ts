import assert from 'node:assert/strict';
import { it } from 'node:test';
import { TrunkSite } from './site/trunk-site.ts';

it('spreads the probes of many trunks, and sends each once in its interval', () => {
  const others = Array.from({ length: 100 }, (_, at) => ({
    name: `t${at}`,
    gateways: ['203.0.113.1'],
    domain: `t${at}.example`,
  }));
  const rig = new TrunkSite({ trunk: {}, others });
  const probes: { uri: string; atMs: number }[] = [];
  rig.gateways[0]!.admits = ({ method, uri }) => {
    if (method === 'OPTIONS' && uri.startsWith('sip:t'))
      probes.push({ uri, atMs: rig.site.cluster.clock.now() });
    return true;
  };
  const { core } = rig.site.cluster.peer('p1');
  core.features.trunks.startProbes(core.sip.options!);
  rig.run(19_000);
  const counts = [...Map.groupBy(probes, ({ uri }) => uri).values()].map(({ length }) => length);
  assert.deepEqual(
    counts,
    others.map(() => 2),
  );
  const bursts = Map.groupBy(probes, ({ atMs }) => Math.floor(atMs / 50));
  assert.ok(bursts.values().every(({ length }) => length <= 20));
});
