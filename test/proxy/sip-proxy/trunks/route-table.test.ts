import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { RouteTable } from '../../../../src/proxy/sip-proxy/trunks/route-table.ts';

describe('the table of outbound routes', () => {
  for (const [dialled, country, prefixes, expected] of [
    ['02079460123', 'GB', '+44 0207 +4420', '0207'],
    ['+442079460123', 'GB', '020 0044207 +44', '0044207'],
    // These prefixes leave the same digits, so the first one wins.
    ['02079460123', 'GB', '020 +4420 004420', '020'],
    ['02079460123', 'GB', '004420 020 +4420', '004420'],
    ['02079460123', 'GB', '00 +33', ''],
    ['+33123456789', 'GB', '00 +44', '00'],
    ['442079460123', undefined, '44 +4420 +44207946012345', '+4420'],
    ['1125550123', undefined, '11 112', '11'],
    ['112', 'GB', '11 112', '112'],
  ] as const)
    it(`finds "${expected}" for ${dialled} among ${prefixes}`, () => {
      const routes = prefixes
        .split(' ')
        .map((prefix) => ({ prefixes: [prefix], trunks: [prefix] }));
      const table = RouteTable.of([...routes, { trunks: [''] }]);
      const { prefix, route } = table.longestMatch(dialled, country, new Set(['112']));
      assert.deepEqual([prefix, route?.trunks], [expected, [expected]]);
    });

  it('gives a short number no route unless one lists it', () => {
    const table = RouteTable.of([{ prefixes: ['10'], trunks: ['a'] }, { trunks: ['b'] }]);
    assert.equal(table.longestMatch('1001', 'GB').route, undefined);
    assert.deepEqual(table.allTrunks, ['b', 'a']);
  });

  it('reads the routes once for each configuration', () => {
    const routes = [{ trunks: ['a'] }];
    assert.equal(RouteTable.of(routes), RouteTable.of(routes));
    assert.deepEqual(RouteTable.of([{ trunks: ['b'] }]).allTrunks, ['b']);
  });
});
