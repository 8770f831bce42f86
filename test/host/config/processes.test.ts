import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { stringify } from 'yaml';
import {
  leadsToCluster,
  parseConfig,
  processConfig,
  processErrors,
  shownConfig,
  type Config,
} from '../../../src/host/config/index.ts';

function configOf(more = ''): Config {
  const text = `
name: peer-1
gossip: { listen: { address: 192.0.2.11 }, seeds: ['192.0.2.12:7946'], advertise: '203.0.113.1:7946', insecure: true }
link: { listen: { address: 192.0.2.11 }, insecure: true }
sip: { listeners: [{ transport: udp, address: 192.0.2.11 }] }
http: { listeners: [{ address: 192.0.2.11, port: 8080 }] }
dataDir: state
stamps: { keys: [{ id: k1, secret: a secret of the tests alone }] }
${more}`;
  const result = parseConfig(text, 'peer.yaml');
  assert.ok(result.ok, JSON.stringify(result));
  return result.config;
}

const upstream =
  'application: { kind: upstream, sip: { host: 127.0.0.1, port: 5062 }, http: { host: 127.0.0.1, port: 8081 } }';

describe('a further process of a peer', () => {
  it('gives requests to the same instance, by ports of its own for all but clients', () => {
    const config = configOf(upstream);
    const second = processConfig(config, 2, 2);
    assert.deepEqual([second.name, second.instance], ['peer-1.2', 'peer-1']);
    assert.equal(second.gossip.listen.port, 8046);
    assert.equal(second.gossip.advertise, '203.0.113.1:8046');
    assert.equal(second.link.listen.port, 8047);
    assert.equal(second.admin.listen.port, 8048);
    assert.equal(second.sip.internal.port, config.sip.internal.port + 100);
    for (const process of [processConfig(config, 1, 2), second]) {
      const [sip, http] = [process.sip.listeners[0], process.http.listeners[0]];
      assert.deepEqual(
        [sip?.port, sip?.isShared, http?.port, http?.isShared],
        [5060, true, 8080, true],
      );
    }
    assert.equal(second.dataDir, undefined);
  });

  it('finds the cluster by the others, and they by it', () => {
    const config = configOf(upstream);
    const seedsOf = (number: number): readonly string[] =>
      processConfig(config, number, 5).gossip.seeds;
    const [first, second, third, fourth] = [7946, 8046, 8146, 8246].map(
      (port) => `203.0.113.1:${port}`,
    );
    assert.deepEqual(seedsOf(1), ['192.0.2.12:7946', second, third, fourth]);
    assert.deepEqual(seedsOf(2), ['192.0.2.12:7946', first, third, fourth]);
    assert.deepEqual(seedsOf(5), ['192.0.2.12:7946', first, second, third]);
  });

  it('has an instance of its own where the application is a module', () => {
    const config = configOf('application: { kind: embedded, module: demo }');
    assert.equal(processConfig(config, 2, 2).instance, undefined);
  });

  it('knows the others by name and admin server', () => {
    const second = processConfig(configOf(upstream), 2, 3);
    assert.deepEqual(second.others, [
      { name: 'peer-1', admin: '127.0.0.1:7948', gossip: '203.0.113.1:7946' },
      { name: 'peer-1.3', admin: '127.0.0.1:8148', gossip: '203.0.113.1:8146' },
    ]);
  });

  it('hears the others where only other peers are allowed', () => {
    const config = configOf(upstream);
    const allowOf = (allow: readonly string[]): readonly string[] =>
      processConfig({ ...config, gossip: { ...config.gossip, allow } }, 2, 2).gossip.allow;
    assert.deepEqual(allowOf(['192.0.2.12']), ['192.0.2.12', '192.0.2.11']);
    assert.deepEqual(allowOf([]), []);
  });

  it('shows a configuration that is one', () => {
    const shown = stringify(shownConfig(processConfig(configOf(upstream), 2, 2)));
    const result = parseConfig(
      shown.replace('(secret)', 'a secret of 16 bytes and more'),
      'peer.yaml',
    );
    assert.ok(result.ok, JSON.stringify(result));
  });

  it('may have ports of its own for clients, too', () => {
    const config = configOf(`${upstream}\nprocessPorts: own`);
    const [listener] = processConfig(config, 3, 3).sip.listeners;
    assert.deepEqual([listener?.port, listener?.isShared], [5260, undefined]);
  });
});

describe('a process that starts', () => {
  const cases: readonly (readonly [
    peer: string,
    hasJoined: boolean,
    seeds: string[],
    isFound: boolean,
  ])[] = [
    ['peer-1', true, ['192.0.2.12:7946'], false],
    ['peer-2', false, ['192.0.2.12:7946'], true],
    ['peer-1.2', false, ['192.0.2.12:7946'], false],
    ['peer-1.2', true, ['192.0.2.12:7946'], true],
    ['peer-1.2', false, [], true],
  ];
  for (const [peer, hasJoined, seeds, isFound] of cases)
    it(`${isFound ? 'knows' : 'does not know'} its cluster by ${peer}, ${hasJoined ? '' : 'not '}joined, with ${seeds.length} seeds`, () => {
      const config = configOf(upstream);
      const seeded = { ...config, gossip: { ...config.gossip, seeds } };
      assert.equal(leadsToCluster(processConfig(seeded, 1, 2), peer, hasJoined), isFound);
    });
});

describe('several processes', () => {
  const cases: readonly (readonly [what: string, more: string, count: number, found: RegExp[]])[] =
    [
      ['find their ports', upstream, 64, []],
      [
        'find a port taken',
        `${upstream}\nadmin: { listen: { port: 5270 } }`,
        3,
        [/^sip\.internal of peer-1\.3 and admin\.listen both use port 5270: /u],
      ],
      [
        'run out of ports',
        `${upstream}\nadmin: { listen: { port: 65500 } }`,
        2,
        [/^admin\.listen of peer-1\.2 would need port 65600/u],
      ],
    ];
  for (const [what, more, count, expected] of cases)
    it(what, () => {
      const found = processErrors(configOf(more), count);
      assert.equal(found.length, expected.length, found.join('\n'));
      for (const [at, pattern] of expected.entries()) assert.match(found[at]!, pattern);
      assert.deepEqual(processErrors(configOf(more), 1), []);
    });
});
