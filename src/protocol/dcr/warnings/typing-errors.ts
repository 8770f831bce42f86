import { warningLimits } from '../../../base/limits.ts';
import { editDistance } from '../../../base/suggest.ts';
import { meant } from '../rule-error.ts';
import type { Protocol } from '../variable.ts';
import { nameOf, type LeafRule, type MatchRule } from './items.ts';

/* Finds slips that leave a rule with a possible meaning, so that only its text gives them away. */

/** Compares the item that a rule tests with the one that it returns. */
export function mistypedReturn(item: Exclude<LeafRule, MatchRule>): string | undefined {
  const { source, text } = item.value;
  if (!('name' in source)) return undefined;
  const [tested, returned] = [item.name.toLowerCase(), source.name.toLowerCase()];
  const isSameName = item.kind === 'header' ? tested === returned : item.name === source.name;
  const isSame = isSameName && source.kind === item.kind;
  if (item.presence === 'notexist')
    return isSame
      ? `"${text}" never has a value, because <notexist> requires its absence`
      : undefined;
  if (isSame || !isMistyped(tested, returned)) return undefined;
  const prefix = item.kind === 'header' ? 'request' : item.kind;
  const suffix = text.slice(text.indexOf('.') + 1 + source.name.length);
  const hint = meant(`${prefix}.${item.name}${suffix}`);
  return `it tests the ${item.kind} "${item.name}", but returns the ${source.kind} "${source.name}"${hint}`;
}

/** Names that differ in a digit or in a short word, as `X-CID` and `X-DID` do, are often different on purpose. */
function isMistyped(one: string, other: string): boolean {
  if (one.replaceAll('_', '-') === other.replaceAll('_', '-')) return true;
  if (Math.max(one.length, other.length) > warningLimits.suggestionLengthMax) return false;
  const longWords = (name: string): string => name.match(/[a-z]{4,}/gu)?.join() ?? '';
  return longWords(one) !== longWords(other) && editDistance(one, other) === 1;
}

/** A path parameter as Express, OpenAPI, Flask or Next.js write it: `:id`, `{id}`, `<int:id>` or `[id]`. */
const placeholder =
  /(?<=\/\(?)(?::[a-z_]\w*(?![^[]*\])|\{[a-z_*][^/]*?\}|<[\w:]+>|\[(?:\.{3}\w+|\w*(?:id|slug|name))\](?=\/|\$|$))/iu;

/** Finds the punctuation of a URI or of a route pattern that a regular expression reads in another way. */
export function mistypedExpression(rule: MatchRule, protocol: Protocol): string | undefined {
  const { text } = rule.pattern;
  if (/^(?:~\*? ?|\/)\^/u.test(text))
    return 'nothing can come before "^"; write the expression without "~" or enclosing slashes';
  if (protocol === 'http')
    return ['uri', 'header :path'].includes(nameOf(rule))
      ? mistypedPath(text, rule.value === undefined)
      : undefined;
  const sign = /(?:sip|s\?|sips|tel):([+*])[\d[(\\]/u.exec(text)?.[1];
  return (
    sign && `"${sign}" repeats the colon before it; write \\${sign} for that character of a number`
  );
}

function mistypedPath(expression: string, isCaptured: boolean): string | undefined {
  const advice = 'write ([^/?]+) for one segment of the path, as in ^/rooms/([^/?]+)';
  const name = placeholder.exec(expression)?.[0];
  if (name !== undefined) return `"${name}" is no placeholder in a regular expression; ${advice}`;
  if (expression.includes('/*/') || (isCaptured && /^[^(]*\w\/\*[^(]*$/u.test(expression)))
    return `"*" only repeats the slash before it; ${advice}`;
  if (/^\/[\w/-]+\/\*$/u.test(expression))
    return `"*" only repeats the slash before it, and the rest matches anywhere; write ^${expression.slice(0, -1)} for all paths that begin so`;
  const path = expression.split(/\\\?|\[[?&]/u)[0]!;
  return /[a-z\d/]\?[a-z][\w-]*=/iu.test(path)
    ? '"?" makes the character before it optional; write \\? for the start of the query'
    : undefined;
}
