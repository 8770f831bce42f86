import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { networksOverlap } from '../../../src/base/network.ts';
import { serverLimits } from '../../../src/cluster/state/limits.ts';
import { parseConfig, type Config, type ConfigResult } from '../../../src/host/config/index.ts';
import { configLimits, trunkConfigLimits } from '../../../src/host/config/limits.ts';
import { instancesErrors } from '../../../src/host/config/sections/instances.ts';
import { poolErrors } from '../../../src/host/config/sections/pools.ts';
import { Trunks } from '../../../src/proxy/sip-proxy/trunks/trunks.ts';

const { trunksMax, sourcesMax } = trunkConfigLimits;
const world = { hostname: 'host', env: {}, readFile: () => undefined };
const application = { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } };
const listeners = [
  { name: 'one', transport: 'udp', port: 5060 },
  { name: 'two', transport: 'udp', port: 5062 },
];

function times<Item>(length: number, item: (at: number) => Item): Item[] {
  return Array.from({ length }, (_, at) => item(at));
}

function load(settings: object): ConfigResult {
  const text = JSON.stringify({ sip: { listeners }, application, ...settings });
  return parseConfig(text, '/etc/peer.yaml', world);
}

function configOf(settings: object): Config {
  const result = load(settings);
  assert.ok(result.ok);
  return result.config;
}

function messagesOf(settings: object): string[] {
  const result = load(settings);
  return result.ok ? [] : result.problems.map(({ message }) => message);
}

// The size of the file does not allow both limits at once.
for (const [trunkCount, sourceCount] of [
  [trunksMax, 4],
  [8, sourcesMax],
] as const)
  describe(`${trunkCount} trunks with ${sourceCount} networks each`, () => {
    const trunksOf = (source: (serial: number) => string): object[] =>
      times(trunkCount, (trunk) => ({
        name: `t${trunk}`,
        sources: times(sourceCount, (at) => source(trunk * sourceCount + at)),
      }));
    const addressOf = (serial: number, last: number): string =>
      `10.${serial >> 8}.${serial & 255}.${last}`;

    it('load, and each network belongs to its trunk', () => {
      const { trunks } = configOf({ trunks: trunksOf((serial) => `${addressOf(serial, 0)}/30`) });
      const table = new Trunks(trunks);
      for (const [number, trunk] of trunks.entries()) {
        for (let at = 0; at < sourceCount; at++)
          assert.deepEqual(table.at(addressOf(number * sourceCount + at, 3)), [trunk]);
      }
      assert.deepEqual(table.at('10.0.0.4'), []);
    });

    it('report the first overlaps if all networks are equal', () => {
      const messages = messagesOf({ trunks: trunksOf(() => '10.1.0.0/24') });
      assert.equal(messages.length, configLimits.problemsMax);
      assert.match(messages.at(-1)!, /overlaps 10.1.0.0\/24 of the trunk t\d+,/u);
    });
  });

it('rejects one trunk or source more than the limits allow', () => {
  const sources = times(sourcesMax + 1, (at) => `10.0.${at >> 8}.${at & 255}`);
  const many = times(trunksMax + 1, (at) => ({ name: `t${at}` }));
  for (const trunks of [many, [{ name: 'a', sources }]])
    assert.match(messagesOf({ trunks }).join(), /has too many entries/u);
});

it('reports the same overlaps as a comparison of all pairs of networks', async () => {
  const source = fc
    .tuple(fc.boolean(), fc.nat(15), fc.nat(4))
    .map(([isV6, last, free]) =>
      isV6 ? `fd00::${last}/${128 - free}` : `10.0.0.${last}/${32 - free}`,
    );
  const trunk = fc.record({
    sources: fc.array(source, { minLength: 1, maxLength: 4 }),
    listener: fc.constantFrom(undefined, 'one', 'two'),
  });
  await fc.assert(
    fc.property(fc.array(trunk, { maxLength: 5 }), (all) => {
      const trunks = all.map((one, at) => ({ ...one, name: `t${at}` }));
      const expected = trunks.flatMap(({ sources, listener }, at) =>
        sources.flatMap((own) =>
          trunks.slice(0, at).flatMap((other) => {
            const shared = other.sources.find((one) => networksOverlap(one, own));
            if (!shared || (listener && other.listener && listener !== other.listener)) return [];
            return `${own} overlaps ${shared} of the trunk ${other.name}, so a request could belong to both trunks`;
          }),
        ),
      );
      assert.deepEqual(messagesOf({ trunks }), expected);
    }),
    { numRuns: 200 },
  );
});

it('reads the aliases once for the largest list of servers', () => {
  const list = times(serverLimits.serversMax, (at) => ({
    name: `s${at}`,
    sip: `127.1.0.1:${10_000 + at}`,
  }));
  const config = configOf({ instances: { list } });
  let reads = 0;
  const sip = {
    ...config.sip,
    get aliases() {
      reads++;
      return ['127.1.0.1:10007'];
    },
  };
  const paths = instancesErrors({ ...config, sip }).map(({ path }) => path.join('.'));
  assert.deepEqual(paths, ['instances.list.7.sip']);
  assert.equal(reads, 1);
});

it('builds suggestions only for the unknown fallback pools that it can show', () => {
  const pools = Object.fromEntries(times(300, (at) => [`p${at}`, { fallback: `q${at}` }]));
  assert.equal(poolErrors({ application, pools }).length, configLimits.problemsMax);
});

it('recognises the addresses to which gateways resolve, until they change or their trunk goes', () => {
  const { trunks } = configOf({ trunks: [{ name: 'acme', gateways: ['gw.example'] }] });
  const table = new Trunks(trunks);
  const addresses = ['192.0.2.1:5060', '192.0.2.2:5060'];
  const known = (): string[] => addresses.filter((address) => table.isGateway(address));
  for (const address of addresses) {
    table.setHealth(trunks[0], [{ gateway: 'gw.example', address, state: 'up' }]);
    assert.deepEqual(known(), [address]);
  }
  table.replace([]);
  assert.deepEqual(known(), []);
});
