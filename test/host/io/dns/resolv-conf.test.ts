import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import { resolvConfLimits } from '../../../../src/host/io/dns/limits.ts';
import { createNaptrQuery, SipResolver } from '../../../../src/host/io/dns/index.ts';
import {
  namesToTry,
  parseResolvConf,
  ResolvConfFile,
} from '../../../../src/host/io/dns/resolv-conf.ts';
import type { SipDestination, SipTarget } from '../../../../src/proxy/sip-proxy/sip-target.ts';
import { DnsServer } from '../../../support/dns-server.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';

useIdleClock();

describe('/etc/resolv.conf', () => {
  it('names servers, domains and dots, whatever else stands there', () => {
    const text = [
      '# written by a DHCP client',
      'domain first.example',
      '  nameserver 192.0.2.53   # the main one',
      'nameserver 2001:db8::53',
      'nameserver [::1]:5353',
      'nameserver resolver.example',
      'search Corp.example. b*d corp.test',
      'options timeout:1 ndots:2 rotate',
      'sortlist 130.155.160.0/255.255.240.0',
      '',
    ].join('\r\n');
    assert.deepEqual(parseResolvConf(text, 'box'), {
      servers: ['192.0.2.53', '2001:db8::53', '[::1]:5353'],
      search: ['corp.example', 'corp.test'],
      ndots: 2,
    });
  });

  it('leaves the domain to the name of the machine', () => {
    assert.deepEqual(parseResolvConf('', 'box.corp.example').search, ['corp.example']);
    assert.deepEqual(parseResolvConf('', 'box').search, []);
    assert.deepEqual(parseResolvConf('search .\n', 'box.corp.example').search, []);
  });

  it('is bounded', () => {
    const { serversMax, searchDomainsMax, ndotsMax } = resolvConfLimits;
    const many = Array.from({ length: 99 }, (_, at) => at);
    const servers = many.map((at) => `nameserver 192.0.2.${at}`).join('\n');
    const domains = many.map((at) => `d${at}.example`).join(' ');
    const read = parseResolvConf(`${servers}\nsearch ${domains}\noptions ndots:99`, 'box');
    assert.equal(read.servers.length, serversMax);
    assert.equal(read.search.length, searchDomainsMax);
    assert.equal(read.ndots, ndotsMax);
  });

  for (const [host, ndots, names] of [
    ['pbx', 1, ['pbx.a.example', 'pbx.b.example', 'pbx']],
    ['pbx.site', 1, ['pbx.site', 'pbx.site.a.example', 'pbx.site.b.example']],
    ['pbx.site', 2, ['pbx.site.a.example', 'pbx.site.b.example', 'pbx.site']],
    ['pbx.', 1, ['pbx.']],
  ] as const) {
    it(`makes ${names.join(', ')} of ${host} with ndots:${ndots}`, () => {
      const conf = { servers: [], search: ['a.example', 'b.example'], ndots };
      assert.deepEqual(namesToTry(host, conf), names);
    });
  }
});

/** A file of the test's own on a clock that stands still. */
class Machine {
  nowMs = 0;
  readonly path: string;
  readonly file: ResolvConfFile;

  constructor(t: TestContext, text: string) {
    const folder = mkdtempSync(join(tmpdir(), 'sailring-resolv-'));
    t.after(() => {
      rmSync(folder, { recursive: true });
    });
    this.path = join(folder, 'resolv.conf');
    this.write(text);
    this.file = new ResolvConfFile(() => this.nowMs, this.path);
  }

  write(text: string): void {
    writeFileSync(this.path, text);
  }

  /** Until the file is looked at again. */
  wait(): void {
    this.nowMs += resolvConfLimits.refreshMs;
  }

  resolver(t: TestContext, servers: readonly string[] = []): SipResolver {
    const resolver = new SipResolver({
      servers,
      timeoutMs: 2_000,
      counters: new Counters(),
      now: () => this.nowMs,
      transports: new Set(['UDP', 'TLS']),
      families: [4],
      hosts: new Map([['known', ['192.0.2.99']]]),
      system: this.file,
    });
    t.after(() => {
      resolver.close();
    });
    return resolver;
  }
}

function targetsOf(
  resolver: SipResolver,
  host: string,
  rest: Partial<SipDestination> = { port: 5_060 },
): Promise<readonly SipTarget[]> {
  const destination = { scheme: 'sip', host, port: undefined, transport: undefined, ...rest };
  return new Promise((found) => {
    resolver.resolve(destination, 'seed', found);
  });
}

async function addressesOf(resolver: SipResolver, host: string): Promise<string[]> {
  return (await targetsOf(resolver, host)).map(({ address }) => address);
}

describe('the name servers of the system', () => {
  it('are those of the file as it is now, looked at now and then', async (t) => {
    const [old, fresh] = [await DnsServer.start(t), await DnsServer.start(t)];
    for (const name of ['a.example', 'b.example', 'c.example', 'd.example']) {
      old.addresses(name, 'A', ['192.0.2.1']);
      fresh.addresses(name, 'A', ['192.0.2.2']);
    }
    const machine = new Machine(t, `nameserver ${old.address}\n`);
    const resolver = machine.resolver(t);
    assert.deepEqual(await addressesOf(resolver, 'a.example'), ['192.0.2.1']);
    machine.write(`nameserver ${fresh.address}\n`);
    assert.deepEqual(await addressesOf(resolver, 'b.example'), ['192.0.2.1']);
    machine.wait();
    assert.deepEqual(await addressesOf(resolver, 'c.example'), ['192.0.2.2']);
    // As it is while somebody writes it, and without it.
    machine.write('');
    machine.wait();
    assert.deepEqual(await addressesOf(resolver, 'd.example'), ['192.0.2.2']);
    rmSync(machine.path);
    machine.wait();
    assert.deepEqual(machine.file.current.servers, [fresh.address]);
  });

  it('are asked by ENUM as well', async (t) => {
    const [old, fresh] = [await DnsServer.start(t), await DnsServer.start(t)];
    old.isRefusing = true;
    const machine = new Machine(t, `nameserver ${old.address}\n`);
    const query = createNaptrQuery([], 1_000, machine.file);
    const { signal } = new AbortController();
    await assert.rejects(query('4.3.2.1.e164.arpa', signal));
    machine.write(`nameserver ${fresh.address}\n`);
    machine.wait();
    assert.deepEqual((await query('4.3.2.1.e164.arpa', signal)).records, []);
  });

  it('are not asked where the configuration names others', async (t) => {
    const [system, own] = [await DnsServer.start(t), await DnsServer.start(t)];
    system.addresses('a.example', 'A', ['192.0.2.1']);
    own.addresses('a.example', 'A', ['192.0.2.2']);
    const machine = new Machine(t, `nameserver ${system.address}\n`);
    assert.deepEqual(await addressesOf(machine.resolver(t, [own.address]), 'a.example'), [
      '192.0.2.2',
    ]);
  });
});

describe('the search domains of the system', () => {
  it('complete names in URIs, in their order, by SRV records too', async (t) => {
    const server = await DnsServer.start(t);
    server.addresses('pbx.b.example', 'A', ['192.0.2.1']);
    server.targets('_sip._udp.trunk.a.example', [{ target: 'pbx.b.example', port: 5_070 }]);
    const conf = `nameserver ${server.address}\nsearch a.example b.example\n`;
    const resolver = new Machine(t, conf).resolver(t);
    assert.deepEqual(await targetsOf(resolver, 'PBX'), [
      { transport: 'UDP', address: '192.0.2.1', port: 5_060, serverName: 'pbx' },
    ]);
    const [target] = await targetsOf(resolver, 'trunk', {});
    assert.deepEqual([target?.address, target?.port], ['192.0.2.1', 5_070]);
    assert.deepEqual(await addressesOf(resolver, 'pbx.'), []);
  });

  it('leave alone what needs no DNS', async (t) => {
    const server = await DnsServer.start(t);
    for (const name of ['known', 'localhost', 'phone.invalid', '192.0.2.5']) {
      server.addresses(`${name}.a.example`, 'A', ['192.0.2.66']);
    }
    const conf = `nameserver ${server.address}\nsearch a.example\noptions ndots:9\n`;
    const resolver = new Machine(t, conf).resolver(t);
    for (const [host, addresses] of [
      ['known', ['192.0.2.99']],
      ['localhost', ['127.0.0.1']],
      ['phone.invalid', []],
      ['192.0.2.5', ['192.0.2.5']],
    ] as const) {
      assert.deepEqual(await addressesOf(resolver, host), addresses, host);
    }
  });
});
