import { RE2JS } from 're2js';
import { percentDecoded } from '../../base/unicode.ts';
import { dcrLimits } from './limits.ts';
import { fromJava } from './java-expression.ts';

export type ParsedPattern =
  | {
      readonly ok: true;
      readonly pattern: Pattern;
    }
  | { readonly ok: false; readonly problem: string };

/** The offsets of a match, and within it those of the group that is its value. */
export interface MatchPlace {
  readonly matchStart: number;
  readonly start: number;
  readonly end: number;
  readonly matchEnd: number;
}

/**
 * A regular expression from a rule file, together with the prefix that the rule puts before the matched text. The
 * expression runs on the linear-time RE2 engine, so no request can make it slow. RE2 has no look-around and no
 * back-references.
 */
export class Pattern {
  readonly expression: RE2JS;
  /** The expression without translation from Java syntax. A rule's normalization is inferred from it. */
  readonly #writtenExpression: RE2JS;
  readonly prefix: string;
  /** The group that is the value. Group 0 is the whole match. */
  readonly groupNumber: 0 | 1;
  #hasJustMatched = false;

  private constructor(expression: RE2JS, writtenExpression: RE2JS, prefix: string) {
    this.expression = expression;
    this.#writtenExpression = writtenExpression;
    this.prefix = prefix;
    this.groupNumber = expression.groupCount() > 0 ? 1 : 0;
  }

  /**
   * Compiles a rule's regular expression, or describes why it is invalid.
   * @param text the expression in Java syntax, without look-around or back-references
   */
  static parse(text: string, prefix: string): ParsedPattern {
    if (text === '') return { ok: false, problem: 'expected a regular expression' };
    if (text.length > dcrLimits.patternCharactersMax) {
      const limit = dcrLimits.patternCharactersMax;
      return { ok: false, problem: `the expression is longer than ${limit} characters` };
    }
    const written = compiled(text);
    const translated = fromJava(text);
    const expression = translated === text ? written : (compiled(translated) ?? written);
    if (expression === undefined) return { ok: false, problem: problemOf(text) };
    if (expression.programSize() > dcrLimits.patternProgramMax) {
      return {
        ok: false,
        problem:
          'the expression is too large when its repetitions are expanded; use smaller {n,m} counts',
      };
    }
    const pattern = new Pattern(expression, written ?? expression, prefix);
    return { ok: true, pattern };
  }

  /**
   * Returns the prefix plus the first capturing group of the first match, percent-decoded. Without a group, the whole
   * match is used. Returns null if there is no match or the group is empty.
   *
   * @param uniform the text with all escapes decoded except those of delimiters
   * @param written the text as received, tried second for expressions that match literal escapes
   */
  value(uniform: string, written: string = uniform): string | null {
    let group = this.#groupIn(uniform, this.expression);
    if (group === null && uniform !== written) group = this.#groupIn(written, this.expression);
    return group === null ? null : this.prefix + percentDecoded(group);
  }

  /** Like {@link value}, but matches only the text as received and does not decode the result. */
  writtenValue(written: string): string | null {
    const group = this.#groupIn(written, this.#writtenExpression);
    return group === null ? null : this.prefix + group;
  }

  /** Returns where the first match and its group are, or undefined if the text has no value. */
  placeIn(text: string): MatchPlace | undefined {
    const matcher = this.expression.matcher(text);
    if (!matcher.find()) return undefined;
    const [start, end] = [matcher.start(this.groupNumber), matcher.end(this.groupNumber)];
    return start < end
      ? { matchStart: matcher.start(), start, end, matchEnd: matcher.end() }
      : undefined;
  }

  /** Whether the expression occurs in either text. The parameters are those of {@link value}. */
  occursIn(uniform: string, written: string = uniform): boolean {
    return this.expression.test(uniform) || (uniform !== written && this.expression.test(written));
  }

  /** The source text of the expression. */
  get text(): string {
    return this.#writtenExpression.pattern();
  }

  get groupCount(): number {
    return this.expression.groupCount();
  }

  /** Replaces all matches in the text. `parts` is the replacement as literal strings and group numbers. */
  replaced(text: string, parts: readonly (string | number)[]): string {
    if (!this.expression.test(text)) return text;
    const matcher = this.expression.matcher(text);
    let result = '';
    let at = 0;
    while (matcher.find()) {
      result += text.slice(at, matcher.start());
      for (const part of parts) {
        result += typeof part === 'string' ? part : (matcher.group(part) ?? '');
      }
      at = matcher.end();
    }
    return result + text.slice(at);
  }

  #groupIn(text: string, expression: RE2JS): string | null {
    // A test is many times cheaper than extracting the groups, and most rules do not match. A rule that has just matched
    // will probably match again, and the test would then only repeat the work.
    if (!this.#hasJustMatched && !expression.test(text)) return null;
    // A `Matcher` would scan the text twice, first for the match and then for its groups.
    const groups = expression.re2().findSubmatch(text) as (string | null)[] | null;
    this.#hasJustMatched = groups !== null;
    const group = groups?.[this.groupNumber] ?? '';
    return group === '' ? null : group;
  }
}

/** Returns undefined if RE2 rejects the expression. */
function compiled(text: string): RE2JS | undefined {
  try {
    return RE2JS.compile(text);
  } catch {
    return undefined;
  }
}

function problemOf(text: string): string {
  let reason = 'syntax error';
  try {
    RE2JS.compile(text);
  } catch (error) {
    if (error instanceof Error) reason = error.message;
  }
  const hint =
    /\(\?<?[=!]/.test(text) || /\\[1-9]|\\k</.test(text)
      ? '; look-around and back-references are not supported (linear-time engine)'
      : '';
  return `invalid regular expression: ${reason}${hint}`;
}
