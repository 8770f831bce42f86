import assert from 'node:assert/strict';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, beforeEach, describe, it } from 'node:test';
import { selectFigures, type Count } from '../../bench/instructions/figures.ts';
import { compareCounts, recordCounts } from '../../bench/instructions/recorded.ts';

const count = (name: string, ...perMessage: number[]): Count => ({
  figure: selectFigures([name])[0]!,
  messages: 10,
  instructions: perMessage.map((instructions) => 10 * instructions),
});

describe('the recorded instruction counts', () => {
  const folder = mkdtempSync(join(tmpdir(), 'sailring-recorded-'));
  const path = join(folder, 'recorded.json');
  after(() => {
    rmSync(folder, { recursive: true });
  });
  beforeEach(() => {
    writeFileSync(path, '{}');
    recordCounts(path, [count('sip-local', 50_000), count('sip-relayed', 60_000, 40_000)]);
  });

  it('allow a fall, and a rise of 3 %', () => {
    const { exitCode, text } = compareCounts(path, [
      count('sip-local', 25_000),
      count('sip-relayed', 60_000, 43_000),
    ]);
    assert.equal(exitCode, 0);
    assert.match(text, /50,000 +\| -50\.0 %.*\n.*100,000 +\| \+3\.0 %/);
  });

  it('fail a run in which one figure rises further', () => {
    const { exitCode, text } = compareCounts(path, [
      count('sip-relayed', 60_000, 43_001),
      count('sip-local', 25_000),
    ]);
    assert.equal(exitCode, 1);
    assert.deepEqual(text.match(/\S+ rose/g), ['sip-relayed rose']);
  });

  it('fail a figure that is not recorded', () => {
    const { exitCode, text } = compareCounts(path, [count('http-local', 1)]);
    assert.equal(exitCode, 1);
    assert.match(text, /http-local has no recorded count/);
  });

  it('are replaced only for the measured figures, each with its platform', () => {
    recordCounts(path, [count('sip-local', 70_000)], 'Node 99 on arm64');
    const { exitCode, text } = compareCounts(path, [
      count('sip-local', 70_000),
      count('sip-relayed', 100_000),
    ]);
    assert.equal(exitCode, 0);
    assert.match(text, /sip-local .*Node 99 on arm64, but this is Node /);
    assert.doesNotMatch(text, /sip-relayed .*but this is/);
  });

  it('cover every figure in the repository', () => {
    const committed = join(import.meta.dirname, '../../bench/instructions/recorded.json');
    const counts = selectFigures([]).map(({ name }) => count(name, 1));
    assert.equal(compareCounts(committed, counts).exitCode, 0);
  });
});
