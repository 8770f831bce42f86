import assert from 'node:assert/strict';
import { it } from 'node:test';
import { labelledLines } from '../../../src/cli/start/labelled-lines.ts';

it('labelledLines labels each line once, except the frames of a stack trace', () => {
  const label = labelledLines('p1');
  const chunks = ['one\ntw', 'o\n', 'Error: é\n    at f (a.js:1:1)\n'];
  const text = chunks.map((chunk) => label(Buffer.from(chunk)).toString()).join('');
  assert.equal(text, 'p1: one\np1: two\np1: Error: é\n    at f (a.js:1:1)\n');
});
