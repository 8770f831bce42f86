import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { Pattern } from '../../../src/protocol/dcr/pattern.ts';

describe('the value of a pattern', () => {
  const expressions = [
    '^/a/([0-9]+)(?:[/?].*)?$',
    'a/1',
    '[0-9]+',
    '(a|a1)(1|/)?',
    '(1)?a',
    '(a*?)1',
    String.raw`\b(1*)/`,
    '(?:(.)/)+$',
    '(a){0}1',
  ];
  for (const expression of expressions)
    it(`is the group that the library's matcher finds for ${expression}, whatever has matched before`, async () => {
      const parsed = Pattern.parse(expression, 'p-');
      assert.ok(parsed.ok);
      const { pattern } = parsed;
      const texts = fc.string({ unit: fc.constantFrom('a', '1', '/', '?', '/a/1', '😀') });
      await fc.assert(
        fc.property(texts, (text) => {
          const matcher = pattern.expression.matcher(text);
          const group = matcher.find() ? matcher.group(pattern.groupNumber) : null;
          assert.equal(pattern.value(text), group ? `p-${group}` : null);
        }),
        { numRuns: 300 },
      );
    });
});
