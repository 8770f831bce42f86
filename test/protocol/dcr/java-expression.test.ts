import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { Pattern } from '../../../src/protocol/dcr/pattern.ts';

/** What the whole expression finds in each text: as `java.util.regex` does. */
const rows: readonly [expression: string, ...found: [text: string, value: string | null][]][] = [
  ['^[a-z&&[^aeiou]]+$', ['xyz', 'xyz'], ['abc', null], ['x]', null], ['x&', null]],
  ['^[a-z[0-9]]+$', ['room7', 'room7'], ['room7]', null], ['[', null]],
  ['[a-d[m-p]&&[^bn]]+', ['abdmnop', 'a'], ['dmo', 'dmo']],
  ['^[^a-c&&[^x]]+$', ['dx', 'dx'], ['abcx', null]],
  ['^[\\w&&[^\\d_]]+', ['ab1', 'ab'], ['1', null]],
  ['^[\\p{L}&&[^\\p{Lu}]]+', ['zoëA', 'zoë'], ['A', null]],
  ['^[\\p{IsLatin}&&[^a-c]]+', ['dëα', 'dë']],
  ['^\\p{Alpha}+', ['aBc1', 'aBc'], ['é', null]],
  ['^[\\p{Lower}\\p{Digit}]+', ['a1B', 'a1']],
  ['^\\P{Punct}+', ['ab-c', 'ab']],
  ['^\\p{IsL}+', ['éa1', 'éa']],
  ['^\\p{IsAlphabetic}+\\p{javaUpperCase}', ['aB', 'aB']],
  ['a\\hb', ['a b', 'a b'], ['a\u00a0b', 'a\u00a0b'], ['ahb', null]],
  ['a[\\H]b', ['a b', null], ['axb', 'axb']],
  ['\\u0041\\x42\\x{43}\\0104\\e?', ['ABCD', 'ABCD']],
  ['a\\R', ['a\r\n', 'a\r\n'], ['a', null]],
  ['a\\Z', ['a', 'a'], ['ab', null]],
  ['(?U)^[a-z]+', ['abc', 'abc']],
  ['(?U)^\\w+', ['Zoë-1', 'Zoë']],
  ['(?u)(?i:ABC)(?-d)', ['abc', 'abc']],
  ['(?i)^[a-z&&[^aeiou]]+$', ['XYz', 'XYz']],
  ['\\Q[a&&b]\\E', ['x[a&&b]', '[a&&b]']],
  ['\\[a&&b', ['[a&&b', '[a&&b']],
  // Not of Java, but what rule files could hold so far: an open bracket in a class, and names.
  ['^[^/[]+', ['ab[c', 'ab']],
  ['^[[:alpha:]]+', ['ab1', 'ab'], [':', null]],
  ['^[[:alpha:]&&[^b]]+', ['acb', 'ac']],
  ['^[]a]+', [']a', ']a']],
  ['[a-]+$', ['a-', 'a-']],
]; // prettier-ignore

describe('a regular expression of Java', () => {
  for (const [expression, ...found] of rows) {
    it(`means the same here: ${expression}`, () => {
      const parsed = Pattern.parse(expression, '');
      assert.ok(parsed.ok, parsed.ok ? '' : parsed.problem);
      for (const [text, value] of found)
        assert.equal(parsed.pattern.value(text, text), value, text);
    });
  }

  for (const expression of [
    'a++',
    '\\p{NoScript}',
    '[\\p{NoScript}&&a]',
    '\\G',
    '(?x) a',
    '[a',
    '\\X',
  ]) {
    it(`is refused where the engine lacks it: ${expression}`, () => {
      assert.equal(Pattern.parse(expression, '').ok, false);
    });
  }
});
