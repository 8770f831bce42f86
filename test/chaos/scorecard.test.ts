import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { before, describe, it } from 'node:test';
import { recordedReleases } from '../releases/recorded.ts';
import { bySuite } from '../support/suite.ts';
import { parseCard, traffics, type Card } from './scorecard/card.ts';
import { regressions } from './scorecard/compare.ts';
import { manualCases, manualPage, withTable } from './scorecard/manual.ts';
import { cases, playCard } from './scorecard/play.ts';
import { recordedCard } from './scorecard/recorded.ts';
import { setbacks, type Setback } from './scorecard/setbacks.ts';

/** To save time, the full suite plays only the manual's cases. */
const played = bySuite({ full: manualCases, release: cases });

describe('the scorecard', () => {
  let card: Card;
  before(async () => {
    card = await playCard(played);
  });

  it('has no cell that is worse than in the last release without a reason in setbacks.ts', () => {
    const released = recordedCard();
    assert.equal(released.commit, recordedReleases.at(-1)!.commit);
    assert.deepEqual(regressions(card, released.card, setbacks), []);
  });

  it('matches the table that "npm run docs:failures" has written into the manual', () => {
    const page = readFileSync(manualPage, 'utf8');
    assert.equal(page, withTable(page, card));
  });
});

describe('a comparison with the cell 1/1/4', () => {
  const cardOf = (cell: string): Card => parseCard(`a case${`  ${cell}`.repeat(traffics.length)}`);
  const setback: Setback = { cases: /case/u, traffics: ['web'], worst: '1/1/8', reason: '' };
  for (const [cell, count] of [
    ['0/2/5', 0],
    ['2/0/4', traffics.length],
    ['1/2/4', traffics.length],
    ['1/1/8', traffics.length - 1],
    ['1/1/never', traffics.length],
  ] as const)
    it(`finds ${count} regressions in a line of ${cell}`, () => {
      assert.equal(regressions(cardOf(cell), cardOf('1/1/4'), [setback]).length, count);
    });
});
