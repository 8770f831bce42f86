import assert from 'node:assert/strict';
import { it } from 'node:test';
import { linkLimits } from '../../../src/cluster/limits.ts';
import {
  answerOf,
  trunkVerdictAnswer,
  trunkVerdictOf,
} from '../../../src/cluster/messages/index.ts';
import { BatchEncoder } from '../../../src/host/io/link/batch-encoder.ts';
import { trunkVerdicts } from '../recorded/messages.ts';

for (const [verdict, hex] of trunkVerdicts) {
  it(`the trunk verdict ${JSON.stringify(verdict)} has its released bytes, and is read back`, () => {
    const answer = trunkVerdictAnswer(verdict);
    let written = '';
    const encoder = new BatchEncoder(linkLimits, (batch) => (written += batch.toString('hex')));
    encoder.answer(1, answer);
    encoder.flush();
    assert.equal(written, hex);
    assert.deepEqual(trunkVerdictOf(answer), verdict);
  });
}

it('the delay of a trunk call is rounded up, so that the call does not exceed the rate', () => {
  assert.deepEqual(trunkVerdictOf(trunkVerdictAnswer({ delayMs: 0.2 })), { delayMs: 1 });
});

it('a missing or unknown trunk verdict neither admits nor rejects a call', () => {
  assert.equal(trunkVerdictOf(undefined), undefined);
  assert.equal(trunkVerdictOf(answerOf('postponed')), undefined);
});
