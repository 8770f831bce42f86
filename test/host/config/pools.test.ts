import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import {
  copyKey,
  differentKeys,
  dnsNamesOf,
  formatProblem,
  isReloadable,
  parseConfig,
  poolFallbacksOf,
  poolHealth,
  processConfig,
  readRegistration,
  type Config,
} from '../../../src/host/config/index.ts';

const application = { kind: 'upstream', sip: { host: '127.0.0.1', port: 5080 } };
const sip = { listeners: [{ transport: 'udp' }] };
const dns = { name: 'a.example.com', type: 'address', port: 5060 };

function read(keys: object): Config {
  const result = parseConfig(JSON.stringify({ application, sip, ...keys }), 'peer.yaml');
  assert.ok(result.ok, result.ok ? '' : result.problems.map(formatProblem).join('\n'));
  return result.config;
}

describe('pools in the configuration', () => {
  const list = (pool: string): object => ({
    list: [
      { name: 'a', sip: '127.0.0.1:5081', pool, heir: 'b' },
      { name: 'b', sip: '127.0.0.1:5082', pool: 'paris' },
    ],
  });
  const mistakes: readonly (readonly [object, RegExp])[] = [
    [{ pool: 'Berlin' }, /"Berlin" is not a valid pool name[^]*lower case/],
    [{ pools: { Berlin: {} } }, /"Berlin" is not a valid pool name/],
    [{ pools: { a: { fallbak: 'b' } } }, /did you mean "fallback"/],
    [{ pools: { a: { fallback: 'a' } } }, /its own fallback/],
    [{ pools: { a: { fallback: 'berln' }, berlin: {} } }, /did you mean "berlin"/],
    [{ instances: list('berlin') }, /b is in pool paris, but this instance is in pool berlin/],
    [{ application: undefined, pool: 'a', instances: {} }, /the peer has none/],
    [{ instances: { dns: { ...dns, type: undefined } } }, /instances\.dns\.type is missing/],
    [{ instances: { dns: { ...dns, nameBy: 'target' } } }, /only SRV records have a target/],
    [{ instances: { dns: [dns, { ...dns, pol: 'a' }] } }, /dns\[1\][^]*did you mean "pool"/],
    [{ instances: { dns: [dns, { ...dns, pool: 'a' }] } }, /already finds the servers/],
  ];
  for (const [keys, message] of mistakes) {
    it(`rejects ${JSON.stringify(keys)}`, () => {
      const result = parseConfig(JSON.stringify({ application, sip, ...keys }), 'peer.yaml');
      assert.match(result.ok ? '' : result.problems.map(formatProblem).join('\n'), message);
    });
  }

  it('accepts a failover target in the fallback pool', () => {
    const config = read({ instances: list('berlin'), pools: { berlin: { fallback: 'paris' } } });
    assert.equal(poolFallbacksOf(config).get('berlin'), 'paris');
  });

  it('takes one DNS name or several, whose pools exist before any lookup', () => {
    assert.equal(dnsNamesOf(read({ instances: { dns } }).instances).length, 1);
    const config = read({ instances: { dns: [dns, { ...dns, port: 5062, pool: 'a' }] } });
    assert.deepEqual([...poolFallbacksOf(config).keys()], ['a', 'default']);
  });

  it('lays the health settings of a pool over the general ones', () => {
    const config = read({ health: { probeUp: true }, pools: { a: { health: { probeMs: '5s' } } } });
    assert.deepEqual(poolHealth(config, 'a'), { ...config.health, probeMs: 5_000 });
    assert.equal(poolHealth(config, 'constructor'), config.health);
  });

  it('reloads a pool whose name contains dots', () => {
    const running = { ...read({}) };
    const next = read({ pools: { 'a.example.com': { fallback: 'default' } } });
    for (const key of differentKeys(running, next).filter(isReloadable))
      copyKey(key, next, running);
    assert.deepEqual(running.pools, next.pools);
  });

  it('keeps all worker processes in the pool', () => {
    assert.equal(processConfig(read({ pool: 'a' }), 2, 2).pool, 'a');
  });

  it('reads the pool of a registration, and omits the default one', () => {
    const pools = ['a', 'default'].map((pool) => {
      const result = readRegistration('s', { http: '127.0.0.1:80', pool });
      return result.ok && result.server.pool;
    });
    assert.deepEqual(pools, ['a', undefined]);
  });
});
