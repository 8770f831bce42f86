import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Counters } from '../../../../src/base/counters.ts';
import type { Server } from '../../../../src/base/server.ts';
import { serverLimits } from '../../../../src/cluster/state/limits.ts';
import type { InstancesDnsConfig } from '../../../../src/host/config/index.ts';
import { FoundServers, serversAt } from '../../../../src/host/io/discovery/found-servers.ts';
import { ServerNames } from '../../../../src/host/io/discovery/server-names.ts';
import { DnsServer } from '../../../support/dns-server.ts';
import { useIdleClock } from '../../../support/idle-clock.ts';
import { asked } from '../../../support/waiting.ts';

useIdleClock();

const service: InstancesDnsConfig = { name: '_sip._udp.apps.test', type: 'srv', transport: 'udp' };

function places(...given: readonly (readonly [host: string, priority: number, weight: number])[]) {
  return given.map(([host, priority, weight]) => ({ host, port: 5080, priority, weight }));
}

describe('servers of DNS records', () => {
  it('have names that all peers give them, and that are good as names', () => {
    const found = serversAt(places(['10.0.0.21', 0, 0], ['2001:db8::1', 0, 0]), service);
    assert.deepEqual(found[0], {
      name: '10.0.0.21_5080',
      sip: { host: '10.0.0.21', port: 5080, transport: 'udp' },
      weight: 1,
      priority: 1,
    });
    assert.equal(found[1]?.name, '2001-db8--1_5080');
  });

  it('have priorities from 1, and weights relative to the smallest', () => {
    const records = places(['a', 10, 10], ['b', 10, 25], ['c', 10, 0], ['d', 30, 7], ['e', 20, 0]);
    const found = serversAt(records, service);
    const told = found.map(({ priority, weight }) => [priority, weight]);
    assert.deepEqual(told, [
      [1, 1],
      [1, 2.5],
      [1, 0.1],
      [3, 1],
      [2, 1],
    ]);
  });

  const ports: readonly (readonly [string, Partial<InstancesDnsConfig>, Partial<Server>])[] = [
    ['SRV records of HTTP', { name: '_http._tcp.apps.test' }, { http: { host: 'a', port: 5080 } }],
    [
      'a port of HTTP beside SIP',
      { httpPort: 8080 },
      { sip: { host: 'a', port: 5080, transport: 'udp' }, http: { host: 'a', port: 8080 } },
    ],
  ];
  for (const [name, dns, wanted] of ports)
    it(`are reached by ${name}`, () => {
      const [found] = serversAt(places(['a', 0, 0]), { ...service, ...dns });
      assert.deepEqual(found, { name: 'a_5080', weight: 1, priority: 1, ...wanted });
    });

  it('keep their sessions for a while when they are listed no more', () => {
    const found = new FoundServers();
    const [one, two] = serversAt(places(['a', 0, 0], ['b', 0, 0]), service) as [Server, Server];
    found.take([one, two], 0);
    assert.deepEqual(found.take([two], 1), [{ ...one, status: 'draining' }, two]);
    assert.deepEqual(found.take([one, two], 2), [one, two]);
    found.take([two], 3);
    assert.deepEqual(found.take([two], 2 + serverLimits.dnsForgottenMs), [two]);
  });
});

/** Follows a name; `next` gives each list as it comes. */
async function follow(t: TestContext, dns: InstancesDnsConfig) {
  const server = await DnsServer.start(t);
  const counters = new Counters();
  let wake = (): void => undefined;
  let latest: readonly Server[] = [];
  const ignore = (): void => undefined;
  const warnings: unknown[] = [];
  const lists: string[] = [];
  const names = new ServerNames({
    dns,
    nameServers: [server.address],
    family: 4,
    onFound: (servers) => {
      latest = servers;
      lists.push(servers.map(({ name }) => name).join());
      wake();
    },
    counters,
    log: {
      debug: ignore,
      info: ignore,
      warn: (_fields, text) => warnings.push(text),
      error: ignore,
    },
    times: { dnsTimeoutMs: 200, dnsTries: 1, dnsPollMs: 20 },
  });
  t.after(() => names.stop());
  const until = async (wanted: readonly string[]): Promise<void> => {
    const taking = (): string[] =>
      latest.filter(({ status }) => status === undefined).map(({ name }) => name);
    while (taking().join() !== wanted.join())
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
  };
  return { server, names, counters, until, warnings, lists };
}

describe('servers behind a DNS name', () => {
  it('are followed as its SRV records change, and stay while nobody answers', async (t) => {
    const { server, names, counters, until } = await follow(t, service);
    server.addresses('fs-1.test', 'A', ['127.0.0.2']);
    server.addresses('fs-1.test', 'AAAA', ['::1']);
    server.addresses('fs-2.test', 'AAAA', ['::2']);
    server.targets(service.name, [{ target: 'fs-1.test', port: 5080 }]);
    names.start();
    await until(['127.0.0.2_5080']);
    server.targets(service.name, [
      { target: 'fs-1.test', port: 5080 },
      { target: 'fs-2.test', port: 5081 },
    ]);
    await until(['127.0.0.2_5080', '--2_5081']);
    server.targets(service.name, []);
    await asked(() => counters.get('server_lookups', 'none') > 1);
    await until(['127.0.0.2_5080', '--2_5081']);
    server.targets(service.name, [{ target: 'fs-2.test', port: 5081 }]);
    await until(['--2_5081']);
  });

  const nameServers: readonly (readonly [string, Partial<DnsServer>, isWarned: boolean])[] = [
    ['UDP responses are cut even with EDNS', { recordsMax: { udp: 3, edns: 3, tcp: 9 } }, false],
    [
      'only EDNS gets all records',
      { recordsMax: { udp: 3, edns: 9, tcp: 9 }, isUdpOnly: true },
      false,
    ],
    ['neither EDNS nor TCP works', { rejectsEdns: true, isUdpOnly: true }, false],
    [
      'UDP responses are cut and TCP fails',
      { recordsMax: { udp: 3, edns: 3, tcp: 9 }, isUdpOnly: true },
      true,
    ],
    ['all responses are cut', { recordsMax: { udp: 3, edns: 3, tcp: 3 } }, true],
  ];
  for (const [title, behaviour, isWarned] of nameServers)
    it(`are all found, and can leave, if ${title}`, async (t) => {
      const dns = { name: 'apps.test', type: 'address', port: 5080, transport: 'udp' } as const;
      const { server, names, until, warnings, lists } = await follow(t, dns);
      const hosts = [1, 2, 3, 4, 5, 6].map((at) => `127.0.0.${at}`);
      const all = hosts.map((host) => `${host}_5080`);
      Object.assign(server, behaviour).addresses(dns.name, 'A', hosts);
      names.start();
      await until(all);
      assert.equal(lists[0], all.join());
      server.addresses(dns.name, 'A', hosts.slice(1));
      await until(all.slice(1));
      const partial = warnings.filter((text) => String(text).includes('only some of the servers'));
      assert.equal(partial.length, Number(isWarned));
    });

  it('are the addresses of a name without SRV records', async (t) => {
    const name = 'apps.test';
    const dns = { name, type: 'address', port: 5080, transport: 'tcp' } as const;
    const { server, names, until } = await follow(t, dns);
    server.addresses(name, 'A', ['127.0.0.2', '127.0.0.3']);
    names.start();
    await until(['127.0.0.2_5080', '127.0.0.3_5080']);
  });
});
