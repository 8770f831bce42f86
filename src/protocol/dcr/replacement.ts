import { dcrLimits } from './limits.ts';
import { Pattern } from './pattern.ts';

export type ParsedReplacement =
  | { readonly ok: true; readonly change: (value: string) => string }
  /** `attribute` names the attribute that contains the error. */
  | { readonly ok: false; readonly problem: string; readonly attribute: 'match' | 'with' };

/**
 * Compiles a function that replaces all matches of an expression.
 *
 * @param replacement may contain group references such as `$1`, and `\$` for a dollar sign, as in Java
 */
export function parseReplacement(expression: string, replacement: string): ParsedReplacement {
  const parsed = Pattern.parse(expression, '');
  if (!parsed.ok) return { ...parsed, attribute: 'match' };
  const { pattern } = parsed;
  const limit = dcrLimits.replacementCharactersMax;
  if (replacement.length > limit) {
    const problem = `the replacement is longer than ${limit} characters`;
    return { ok: false, problem, attribute: 'with' };
  }
  const parts: (string | number)[] = [];
  for (const [part, escaped, group] of replacement.matchAll(/\\(.)|\$([0-9])|[^\\$]+|./gs)) {
    const number = Number(group);
    if (part === '$' || part === '\\' || number > pattern.groupCount) {
      const problem = `"${part}" does not refer to a group in "match"; write \\$ for a dollar sign`;
      return { ok: false, problem, attribute: 'with' };
    }
    parts.push(group === undefined ? (escaped ?? part) : number);
  }
  return { ok: true, change: (value) => pattern.replaced(value, parts) };
}
