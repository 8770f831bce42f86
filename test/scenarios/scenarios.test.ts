import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fnv1aText } from '../../src/base/fnv1a.ts';
import { bySuite } from '../support/suite.ts';
import { includes } from './covering.ts';
import { rareRows, unexplained, unseenFaults } from './known-faults.ts';
import { nameOf, rowNamed, rowsWithout, withLoad, withScript, type Row } from './options.ts';
import { simulate } from './play.ts';
import { scenarioNamed, scenarios } from './scenarios.ts';

/* Plays every scenario in the simulator, in rows that contain every possible pair of the options' values. */

const {
  SAILRING_SCENARIO: names,
  SAILRING_ROW: rowName,
  SAILRING_STRENGTH: strength,
} = process.env;
const seed = Number(process.env['SAILRING_SEED'] ?? 1);
const violationsShownMax = 20;
const isSelected = names !== undefined || strength !== undefined;
const rowsMax = isSelected ? Infinity : bySuite({ full: 3, release: Infinity });

// Each scenario has its own rows, so that together they also cover most combinations of three options.
const plans = (names?.split(',').map(scenarioNamed) ?? scenarios).map((scenario) => ({
  scenario,
  covering: rowsWithout(scenario.without, Number(strength ?? 2), fnv1aText(scenario.name) + seed)
    .map((row, at) => (at % 4 === 2 || scenario.needs?.hasScript ? withScript(row) : row))
    .map((row, at) => (at % 2 === 1 ? withLoad(row) : row)),
}));
const playedPairs = new Set(
  plans.flatMap(({ covering }) => covering.slice(0, rowsMax)).flatMap(pairsOf),
);

function pairsOf(row: Row): string[] {
  const values = Object.entries(row).map((entry) => entry.join('='));
  return values.flatMap((one) => values.map((other) => `${one},${other}`));
}

/** Returns the first rows of a scenario, and each later one with a pair of values that no scenario would play otherwise. */
function sample(covering: readonly Row[]): Row[] {
  return covering.filter((row, at) => {
    const sizeBefore = playedPairs.size;
    for (const pair of pairsOf(row)) playedPairs.add(pair);
    return at < rowsMax || playedPairs.size > sizeBefore;
  });
}

for (const { scenario, covering } of plans) {
  const { name, without } = scenario;
  const rows =
    rowName === undefined
      ? [...sample(covering), ...(rareRows[name] ?? []).map(rowNamed)]
      : [rowNamed(rowName)].filter((row) => !without.some((it) => includes(row, it)));
  describe(name, () => {
    for (const row of rows) {
      it(nameOf(row), async () => {
        const { violations, site } = await simulate(row, scenario, seed);
        const unknown = unexplained(violations, row, name);
        if (unknown.length === 0) return;
        const variables = `SAILRING_SCENARIO=${name} SAILRING_ROW=${nameOf(row)} SAILRING_SEED=${seed}`;
        const [callId = ''] = /\b(call|message|register)-[^\s,]+/u.exec(unknown.join(' ')) ?? [];
        const lines = [
          `Repeat this with: ${variables} npm test -- test/scenarios/scenarios.test.ts`,
          ...unknown.slice(0, violationsShownMax),
          site.cluster.trace.ofCall(callId),
        ];
        assert.fail(lines.join('\n'));
      });
    }
  });
}

const isPartial = names !== undefined || rowName !== undefined || seed !== 1;
it('every entry of known-faults.ts is still needed', { skip: isPartial }, () => {
  assert.deepEqual(unseenFaults(), []);
});
