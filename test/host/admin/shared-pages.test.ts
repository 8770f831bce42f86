import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import type { ChangeFault } from '../../../src/cluster/state/index.ts';
import { clusterLimits } from '../../../src/cluster/state/limits.ts';
import { SharedPages as Given } from '../../support/shared-pages.ts';

describe('the rules of the cluster, for operators', () => {
  it('are set, shown and taken away', async () => {
    const given = new Given();
    assert.deepEqual((await given.ask('GET', '/rules')).json, {
      ...given.running,
      text: null,
      running: 'of a file',
      peers: [],
    });
    const set = await given.ask('PUT', '/rules', 'good');
    assert.equal(set.status, 200);
    assert.deepEqual([set.json['clock'], set.json['stored']], [1, 'memory']);
    assert.deepEqual(given.state.rules, { format: 'xml', text: 'good' });
    assert.equal((await given.ask('GET', '/rules')).json['text'], 'good');
    assert.equal((await given.ask('DELETE', '/rules')).status, 200);
    assert.equal(given.state.rules, undefined);
    assert.deepEqual(given.audit, [
      'admin: cluster rules set by 127.0.0.1',
      'admin: cluster rules cleared by 127.0.0.1',
    ]);
  });

  it('go back to what the latest change has replaced, which may be the files', async () => {
    const given = new Given();
    const rolledBack = async (): Promise<string | undefined> => {
      assert.equal((await given.ask('POST', '/rules/rollback')).status, 200);
      return given.state.rules?.text;
    };
    assert.equal((await given.ask('POST', '/rules/rollback')).status, 409);
    await given.ask('PUT', '/rules', 'good A');
    assert.deepEqual((await given.ask('GET', '/rules')).json['previous'], { text: null });
    assert.equal(await rolledBack(), undefined);
    assert.partialDeepStrictEqual((await given.ask('GET', '/state')).json['entries'], [
      { key: 'rules', isRemoved: true },
    ]);
    assert.equal(await rolledBack(), 'good A');
    for (const text of ['good B', 'good B', 'bad']) await given.ask('PUT', '/rules', text);
    assert.deepEqual((await given.ask('GET', '/rules')).json['previous'], { text: 'good A' });
    assert.deepEqual([await rolledBack(), await rolledBack()], ['good A', 'good B']);
  });

  it('do not go back to cleared rules once the rule file has changed', async () => {
    const given = new Given();
    await given.ask('PUT', '/rules', 'good A');
    await given.ask('DELETE', '/rules');
    given.fileText = 'edited and reloaded';
    const refused = await given.ask('POST', '/rules/rollback');
    assert.deepEqual([refused.status, given.state.rules], [409, undefined]);
    assert.match(String(refused.json['error']), /restore that file and run "sailring reload"/u);
    assert.equal((await given.ask('GET', '/rules')).json['previous'], undefined);
  });

  it('do not go back to a rule file that was edited while they overrode it', async () => {
    const given = new Given();
    const replaced = given.fileText;
    await given.ask('PUT', '/rules', 'good A');
    given.fileText = 'edited and reloaded';
    const refused = await given.ask('POST', '/rules/rollback');
    assert.deepEqual([refused.status, given.state.rules?.text], [409, 'good A']);
    assert.match(String(refused.json['error']), /"sailring rules clear"/u);
    given.fileText = replaced;
    assert.equal((await given.ask('POST', '/rules/rollback')).status, 200);

    await given.ask('PUT', '/rules', 'good A');
    await given.ask('PUT', '/rules', 'good B');
    given.fileText = 'edited again';
    assert.equal((await given.ask('POST', '/rules/rollback')).status, 200);
  });

  it('are refused with the places of their faults, and nobody gets them', async () => {
    const given = new Given();
    const refused = await given.ask('PUT', '/rules?file=my.xml', 'bad');
    assert.equal(refused.status, 422);
    assert.deepEqual(refused.json['faults'], ['my.xml:3:5: error: bad']);
    assert.match(String(refused.json['error']), /not applied to any peer/);
    assert.equal(given.state.clock, 0);
    const odd = await given.ask('PUT', '/rules?file=%0a', 'bad');
    assert.deepEqual(odd.json['faults'], ['rules:3:5: error: bad']);
  });

  const faults: readonly (readonly [fault: ChangeFault, says: RegExp])[] = [
    ['entries-full', /4096 entries/],
    ['bytes-full', /exceed 2359296 bytes/],
    ['clock-full', /version counter .* exhausted/],
  ];
  for (const [fault, says] of faults) {
    it(`are answered 507 with a remedy at the limit ${fault}`, async () => {
      const given = new Given();
      given.fault = fault;
      const refused = await given.ask('PUT', '/rules', 'good');
      assert.equal(refused.status, 507);
      assert.match(String(refused.json['error']), says);
    });
  }
});

describe('what operators decide about instances', () => {
  it('goes over what they decided before', async () => {
    const given = new Given();
    const put = (body: unknown): Promise<{ status: number }> =>
      given.ask('PUT', '/instances/peer-1', body);
    assert.equal((await put({ weight: 2 })).status, 200);
    assert.deepEqual(given.state.instance('peer-1'), { status: 'enabled', weight: 2 });
    assert.equal((await put({ status: 'disabled', quiesceMs: 5 })).status, 200);
    assert.deepEqual(given.state.instance('peer-1'), {
      status: 'disabled',
      weight: 2,
      quiesceMs: 5,
    });
    await put({ weight: null });
    assert.deepEqual(given.state.instance('peer-1'), { status: 'disabled', quiesceMs: 5 });
    await put({ status: 'enabled' });
    assert.deepEqual(given.state.instance('peer-1'), { status: 'enabled' });
    assert.deepEqual((await given.ask('GET', '/instances')).json, {
      instances: [
        {
          name: 'peer-1',
          state: 'alive',
          status: 'ready',
          weight: 1,
          decided: { status: 'enabled' },
        },
      ],
    });
    assert.equal((await given.ask('DELETE', '/instances/peer-1')).status, 200);
    assert.equal(given.state.instance('peer-1'), undefined);
    const again = await given.ask('DELETE', '/instances/peer-1');
    assert.equal(again.status, 404);
    assert.equal(
      again.json['error'],
      'instance "peer-1" has no runtime override or registration to remove',
    );
  });

  it('needs a word more for an instance that nobody knows yet', async () => {
    const given = new Given();
    const refused = await given.ask('PUT', '/instances/peer-9', { status: 'disabled' });
    assert.equal(refused.status, 404);
    assert.match(
      String(refused.json['error']),
      /"peer-9"; did you mean "peer-1"\? .*--create \(API: \?create=1\)/,
    );
    await given.ask('PUT', '/instances/peer-9?create=1', { status: 'disabled' });
    await given.ask('PUT', '/instances/peer-9', { weight: 3 });
    assert.deepEqual(given.state.instance('peer-9'), { status: 'disabled', weight: 3 });
    const { instances } = (await given.ask('GET', '/instances')).json;
    assert.deepEqual((instances as unknown[])[1], {
      name: 'peer-9',
      state: null,
      status: null,
      weight: null,
      decided: { status: 'disabled', weight: 3 },
    });
  });

  const bad: readonly (readonly [target: string, body: unknown, status: number])[] = [
    ['/instances/peer-1', 'no JSON', 400],
    ['/instances/peer-1', [], 400],
    ['/instances/peer-1', {}, 400],
    ['/instances/peer-1', { status: 'off' }, 400],
    ['/instances/peer-1', { status: null }, 400],
    ['/instances/peer-1', { weight: 0 }, 400],
    ['/instances/peer-1', { weight: 1, more: 1 }, 400],
    ['/instances/', { weight: 1 }, 404],
    ['/instances/a/b?create=1', { weight: 1 }, 404],
  ];
  for (const [target, body, status] of bad) {
    it(`is refused at ${target} as ${JSON.stringify(body)}`, async () => {
      const given = new Given();
      assert.equal((await given.ask('PUT', target, body)).status, status);
      assert.equal(given.state.clock, 0);
    });
  }
});

describe('the policy of the cluster', () => {
  it('is set, shown and taken away', async () => {
    const given = new Given();
    const policy = { algorithm: 'round-robin' };
    assert.equal((await given.ask('PUT', '/policy', policy)).status, 200);
    assert.deepEqual((await given.ask('GET', '/policy')).json, { policy });
    const http = { httpAlgorithm: 'least-connections' };
    await given.ask('PUT', '/policy', http);
    assert.deepEqual((await given.ask('GET', '/policy')).json, { policy: { ...policy, ...http } });
    await given.ask('DELETE', '/policy');
    assert.deepEqual((await given.ask('GET', '/policy')).json, { policy: {} });
  });

  for (const body of ['x', { algorithm: 'any' }, { other: 1 }]) {
    it(`is refused as ${JSON.stringify(body)}`, async () => {
      const given = new Given();
      assert.equal((await given.ask('PUT', '/policy', body)).status, 400);
      assert.equal(given.state.clock, 0);
    });
  }
});

describe('keys that operators pin', () => {
  it('are set, shown and taken away, whatever text they are', async () => {
    const given = new Given();
    for (const key of ['room-7', '..', 'sip:a+b@example.com/ü?x=1']) {
      const pin = { key, instance: 'peer-1' };
      const set = await given.ask('PUT', '/pins', pin);
      assert.deepEqual([set.status, set.json['key'], set.json['stored']], [200, key, 'memory']);
      assert.deepEqual((await given.ask('GET', '/pins')).json, { pins: [pin] });
      const path = `/pins?key=${encodeURIComponent(key)}`;
      assert.equal((await given.ask('DELETE', path)).status, 200);
      assert.deepEqual((await given.ask('GET', '/pins')).json, { pins: [] });
      assert.equal((await given.ask('DELETE', path)).status, 404);
    }
    assert.equal(given.audit[0], 'admin: key "room-7" pinned to peer-1 by 127.0.0.1');
  });

  it('go to an instance that nobody knows only when asked to', async () => {
    const given = new Given();
    const pin = { key: 'room-7', instance: 'peer-9' };
    const refused = await given.ask('PUT', '/pins', pin);
    assert.equal(refused.status, 404);
    assert.match(String(refused.json['error']), /unknown instance "peer-9"; .*--create/);
    assert.equal((await given.ask('PUT', '/pins?create=1', pin)).status, 200);
  });

  const longest = 'x'.repeat(clusterLimits.pinnedKeyCharactersMax);
  for (const [what, body] of [
    ['no JSON', 'x'],
    ['no key', { instance: 'peer-1' }],
    ['an empty key', { key: '', instance: 'peer-1' }],
    ['a key above the limit', { key: `${longest}x`, instance: 'peer-1' }],
    ['no name', { key: 'room-7', instance: 'peer 1' }],
  ] as const) {
    it(`are refused with ${what}`, async () => {
      const given = new Given();
      assert.equal((await given.ask('PUT', '/pins', body)).status, 400);
      assert.equal(given.state.clock, 0);
    });
  }

  it('may be as long as the limit', async () => {
    const pin = { key: longest, instance: 'peer-1' };
    assert.equal((await new Given().ask('PUT', '/pins', pin)).status, 200);
  });
});

describe('the state of the cluster, for operators', () => {
  it('shows who decided what, and its digest', async () => {
    const given = new Given();
    given.state.setPolicy({ algorithm: 'round-robin' });
    given.state.setPolicy(undefined);
    assert.deepEqual((await given.ask('GET', '/state')).json, {
      clock: 2,
      digest: given.state.digest.slice(0, 8),
      entries: [{ key: 'policy', clock: 2, author: 'peer-1', isRemoved: true }],
    });
  });
});
