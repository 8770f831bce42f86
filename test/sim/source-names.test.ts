import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { sourceNameLimits as limits } from '../../src/proxy/sip-proxy/limits.ts';
import { bans as banFeature } from '../../src/host/features/bans/index.ts';
import {
  SourceNames,
  type FoundAddresses,
  type LookUpSource,
} from '../../src/proxy/sip-proxy/trunks/source-names.ts';
import { Trunks, type Trunk } from '../../src/proxy/sip-proxy/trunks/trunks.ts';
import { loneTracker } from '../support/lone-tracker.ts';
import { trunkWith } from '../support/trunks.ts';
import { Site } from './site/site.ts';

const [one, two] = ['203.0.113.1', '203.0.113.2'];
const acme = trunkWith({ sources: ['SIP.acme.example'] });
const down: FoundAddresses = { addresses: [], failure: 'timeout' };
const ignore = (): undefined => undefined;

/** Starts the lookups of a lone peer. While `dns.result` is undefined, they wait in `dns.waiting`. */
function lonePeer(result: FoundAddresses | undefined, all: readonly Trunk[] = [acme]) {
  const { clock, tables, counters } = loneTracker();
  const trunks = new Trunks(all);
  const warnings: string[] = [];
  const log = { info: ignore, warn: (_: object, text: string) => void warnings.push(text) };
  const sources = new SourceNames({ trunks, tables, clock, counters, log });
  const dns = { result, waiting: [] as Parameters<LookUpSource>[1][], hasStarted: false };
  sources.start(
    (_, found) => (dns.result === undefined ? void dns.waiting.push(found) : found(dns.result)),
    () => (dns.hasStarted = true),
  );
  const owners = (...addresses: string[]): string[] =>
    addresses.map((address) =>
      trunks
        .at(address)
        .map(({ name }) => name)
        .join(),
    );
  return { clock, trunks, sources, dns, warnings, owners };
}

describe('A DNS name in the sources of a trunk', () => {
  it('keeps an address for an hour after DNS last returned it', () => {
    const { clock, dns, owners } = lonePeer({ addresses: [one] });
    assert.deepEqual(owners(one, `::ffff:${one}`, two), ['acme', 'acme', '']);
    dns.result = { addresses: [two] };
    clock.run(limits.lingerMs - limits.refreshMs);
    assert.deepEqual(owners(one, two), ['acme', 'acme']);
    clock.run(2 * limits.refreshMs);
    assert.deepEqual(owners(one, two), ['', 'acme']);
  });

  for (const result of [down, { addresses: [] }, { ...down, addresses: [two] }]) {
    it(`keeps its addresses and warns once after ${JSON.stringify(result)}`, () => {
      const { clock, dns, owners, sources, warnings } = lonePeer({ addresses: [one] });
      dns.result = result;
      clock.run(2 * limits.lingerMs);
      assert.deepEqual([owners(one), warnings.length], [['acme'], 1]);
      assert.ok(sources.statusOf(acme)[0]!.failure);
      dns.result = { addresses: [one] };
      clock.run(limits.refreshMs);
      assert.equal(sources.statusOf(acme)[0]!.failure, undefined);
    });
  }

  it('delays the start until its first result, but only for a while', () => {
    const [answered, silent] = [lonePeer(undefined), lonePeer(undefined)];
    assert.ok(!answered.dns.hasStarted);
    answered.dns.waiting[0]!({ addresses: [one] });
    assert.deepEqual([answered.dns.hasStarted, answered.owners(one)], [true, ['acme']]);
    silent.clock.run(limits.startWaitMs);
    assert.ok(silent.dns.hasStarted);
  });

  it('replaces the former sources of a reload only after its lookup, and ends with its removal', () => {
    const { trunks, sources, dns, owners } = lonePeer(undefined, [trunkWith({ sources: [one] })]);
    const reload = (trunk: Trunk): void => {
      const before = trunks.all;
      trunks.replace([trunk]);
      sources.reload(before);
    };
    reload(acme);
    assert.deepEqual(owners(one, two), ['acme', '']);
    dns.waiting[0]!({ addresses: [two] });
    reload({ ...acme, probeIntervalMs: 0 });
    assert.deepEqual(owners(one, two), ['', 'acme']);
    reload(trunkWith({ sources: [one] }));
    assert.deepEqual(owners(one, two), ['acme', '']);
  });

  it("does not take an address from another trunk's network, unless their listeners differ", () => {
    const other = trunkWith({ name: 'other', sources: [one], listener: 'a' });
    const { owners, warnings } = lonePeer({ addresses: [one, two] }, [acme, other]);
    assert.deepEqual([owners(one, two), warnings.length], [['other', 'acme'], 1]);
    const apart = lonePeer({ addresses: [one] }, [{ ...acme, listener: 'b' }, other]);
    assert.deepEqual(apart.owners(one), ['other,acme']);
  });

  it('has a bounded number of addresses, and so have all names together', () => {
    const addresses = Array.from({ length: 300 }, (_, at) => `2001:db8::${at + 1}`);
    const { clock, dns, owners, sources } = lonePeer({ addresses });
    dns.result = { addresses: [one] };
    clock.run(limits.refreshMs + 1);
    assert.deepEqual(
      [owners(one), sources.statusOf(acme)[0]!.addresses.length],
      [['acme'], limits.addressesMax],
    );
    const many = trunkWith({ sources: Array.from({ length: 33 }, (_, at) => `n${at}.example`) });
    const status = lonePeer({ addresses }, [many]).sources.statusOf(many);
    assert.equal(status.flatMap((name) => name.addresses).length, limits.entriesMax);
  });

  it('is known to all worker processes if one resolves it, and exempt from the rate limit and bans', () => {
    const site = new Site({
      ...{ seed: 1, peers: 2, workers: 2, remoteServers: 2, serverTransport: 'UDP' },
      ...{ publicSpread: 'random', serverSpread: 'random' },
      config: {
        sip: { protection: { requestsPerSecond: 1, burst: 1 } },
        trunks: [{ name: 'acme', sources: ['acme.example'] }],
      },
    });
    const { running, clock } = site.cluster;
    for (const [at, { core }] of running.entries())
      core.features.trunks.sources.start(
        (_, found) => found(at === 0 ? { addresses: [one] } : down),
        ignore,
      );
    clock.run(1_000);
    const seen = new Map<string, string>();
    for (const server of site.servers.values()) {
      server.behaviour = (callId, request) => {
        seen.set(callId, request.first('x-sailring-trunk'));
        return {};
      };
    }
    const [gateway] = site.carrier('acme.example', 'UDP', ['gateway'], [one]);
    for (let call = 0; call < 20; call++) gateway!.call('sip:100@example.com');
    clock.run(400);
    assert.deepEqual([...seen.values()], Array(20).fill('acme'));
    for (const { core } of running) {
      assert.deepEqual(
        [one, two].map((address) => core.features.of(banFeature).isExempt(address)),
        [true, false],
      );
      assert.deepEqual(core.features.trunks.monitor.status[0]!.sourceNames![0]!.addresses, [one]);
    }
  });
});
