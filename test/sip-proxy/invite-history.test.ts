import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forwardingLimits } from '../../src/sip-proxy/limits.ts';
import { facts, InviteHistory } from '../../src/sip-proxy/transactions/history.ts';

describe('The history of INVITEs', () => {
  for (const [name, ...expected] of [
    ['trying', true, false, false],
    ['responded', false, true, false],
    ['settled', true, false, true],
    ['bypassed', true, true, true],
    ['cancelledWithoutState', true, true, true],
  ] as const)
    it(`gives the same answers for "${name}" before and after 100 Trying`, () => {
      for (const order of [
        [name, 'trying'],
        ['trying', name],
      ] as const) {
        const history = new InviteHistory();
        for (const fact of order) history.add('a', facts[fact]);
        assert.deepEqual(
          [history.hasOnlyTrying('a'), history.barsOwnResponse('a'), history.barsFailover('a')],
          expected,
        );
      }
    });

  it('forgets ordinary calls at its limit, and keeps the facts of a fault', () => {
    const history = new InviteHistory();
    history.add('rare', facts.bypassed);
    for (let call = 0; call <= 2 * forwardingLimits.callsRemembered; call++)
      history.add(`${call}`, facts.settled);
    assert.deepEqual([history.barsFailover('0'), history.barsFailover('rare')], [false, true]);
  });
});
