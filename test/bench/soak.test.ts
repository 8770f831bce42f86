import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Outcomes } from '../../bench/soak/outcomes.ts';

describe('the soak test', () => {
  it('fails a kind of traffic that mostly fails, however well the others are served', () => {
    const outcomes = new Outcomes();
    for (let count = 0; count < 99; count++) outcomes.add('call', 'cancelled', 'cancelled');
    outcomes.add('call', 'cancelled', 'timeout');
    for (const outcome of ['completed', 'BYE 481', 'BYE 481'])
      outcomes.add('call', 'completed', outcome);
    assert.deepEqual(outcomes.judge(), [
      { isServed: true, text: 'call, cancelled: 99 of 100; timeout: 1' },
      { isServed: false, text: 'call, completed: 1 of 3 (too few); BYE 481: 2' },
    ]);
  });
});
