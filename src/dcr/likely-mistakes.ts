import { RE2JS } from 're2js';
import { editDistance } from '../base/suggest.ts';
import { warningLimits } from '../base/limits.ts';
import { fromJava } from './java-expression.ts';
import { meant } from './rule-error.ts';
import type { Protocol, Variable } from './variable.ts';

/* Finds valid rules that cannot do what their author meant. Each function returns the text of a warning, or undefined. */

/** The header, cookie or parameter that a rule tests. */
export interface TestedItem {
  readonly kind: 'header' | 'cookie' | 'parameter';
  readonly name: string;
  readonly presence: 'exist' | 'notexist';
}

/** Compares the item that a rule tests with the one that it returns. */
export function returnMistake(item: TestedItem, { source, text }: Variable): string | undefined {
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
  if (one === other) return true;
  if (Math.max(one.length, other.length) > warningLimits.suggestionLengthMax) return false;
  const longWords = (name: string): string => name.match(/[a-z]{4,}/gu)?.join() ?? '';
  return longWords(one) !== longWords(other) && editDistance(one, other) === 1;
}

const uriStarts: Readonly<Record<Protocol, readonly string[]>> = {
  sip: ['sip:', 'sips:', 'tel:', 'urn:', 'im:', 'pres:'],
  http: ['/', '*'],
};

const uriAdvice: Readonly<Record<Protocol, string>> = {
  sip: 'no Request-URI matches, because it begins with a scheme in lower case; to match the user part, write ^sips?:USER@',
  http: 'no request matches, because the text begins with the path, such as "/rooms"',
};

/** Checks the expression of a `request-uri` rule. */
export function uriMistake(expression: string, protocol: Protocol): string | undefined {
  if (protocol === 'sip' && /(?:sip|s\?|sips|tel):\+[\d[(\\]/u.test(expression))
    return '"+" repeats the colon before it; write \\+ for the plus sign of a number';
  const start = startExpression(expression);
  const isPossible = start === undefined || uriStarts[protocol].some((it) => start.test(it));
  return isPossible ? undefined : uriAdvice[protocol];
}

/** A path parameter as Express, OpenAPI, Flask or Next.js write it: `:id`, `{id}`, `<int:id>` or `[id]`. */
const placeholder =
  /(?<=\/\(?)(?::[a-z_]\w*(?![^[]*\])|\{[a-z_*][^/]*?\}|<[\w:]+>|\[(?:\.{3}\w+|\w*(?:id|slug|name))\](?=\/|\$|$))/iu;

/**
 * Checks an expression for a path against the route patterns of web frameworks, which are often valid expressions too.
 * @param isCaptured whether the rule returns the matched text
 */
export function pathMistake(expression: string, isCaptured: boolean): string | undefined {
  const advice = 'write ([^/?]+) for one segment of the path, as in ^/rooms/([^/?]+)';
  const name = placeholder.exec(expression)?.[0];
  if (name !== undefined) return `"${name}" is no placeholder in a regular expression; ${advice}`;
  const isWildcard =
    expression.includes('/*/') || (isCaptured && /^[^(]*\w\/\*[^(]*$/u.test(expression));
  return isWildcard ? `"*" only repeats the slash before it; ${advice}` : undefined;
}

/** Finds a first group that only lists fixed words, as in `^/(rooms|halls)/([0-9]+)`, and so hides the intended one. */
export function groupMistake(expression: string): string | undefined {
  // A later group looks like the value if it repeats something, and is neither optional nor the rest of the path.
  const words =
    /^(?:[^(]|\(\?[^<P])*\(((?!\?)(?:[\w|/?-]|\\[.+])+)\).*\((?!\?:|[/$]|\.\*|[^)]*\)[?*])[^)]*[+*}]/u.exec(
      expression,
    )?.[1];
  return (
    words &&
    `only the first group, (${words}), is returned; write (?:…) for each group that is not the value`
  );
}

/** A token of RE2's syntax. Only those in the first group consume no character, or belong to another token. */
const token =
  /(\(\?[^:)>]*[:)>]|\{\d+(?:,\d*)?\}|[()|?*+^$]|\\A)|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]|\\[pPx]\{[^}]*\}|\\x\w\w|\\[pP]\w|\\\d{1,3}|\\.|./gsu;

/**
 * Returns an expression that matches the start of any text that the given one matches: each of its characters may also
 * be the end of the text. Returns undefined if the given one can match anywhere, or quotes a part of itself.
 */
function startExpression(expression: string): RE2JS | undefined {
  const text = fromJava(expression);
  if (!/\^|\\A/u.test(text) || text.includes('\\Q')) return undefined;
  try {
    return RE2JS.compile(
      text.replace(token, (each, syntax: string | undefined) => syntax ?? `(?:${each}|$)`),
    );
  } catch {
    return undefined;
  }
}
