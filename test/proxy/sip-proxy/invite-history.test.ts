import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { forwardingLimits } from '../../../src/proxy/sip-proxy/limits.ts';
import { facts, InviteHistory } from '../../../src/proxy/sip-proxy/transactions/history.ts';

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

  it('forgets the oldest responses at its limit, and keeps the rarer facts', () => {
    const history = new InviteHistory();
    history.add('a', facts.bypassed);
    history.add('b', facts.settled);
    for (let call = 0; call <= 2 * forwardingLimits.callsRemembered; call++)
      history.add(`${call}`, facts.responded);
    assert.equal(history.barsOwnResponse('0'), false);
    assert.deepEqual([history.barsFailover('a'), history.barsFailover('b')], [true, true]);
  });
});
