import { classText, complement, intersection, union, type CodePoints } from './code-points.ts';
import { asciiClass, readEscape } from './java-escape.ts';

/**
 * Translates a Java regular expression to RE2 syntax with the same meaning. It handles nested classes
 * (`[a-z&&[^aeiou]]`), named classes (`\p{Alpha}`), escapes and flags. Constructs that RE2 lacks are left unchanged so
 * that RE2 rejects them. A class with a `[` that Java could not parse is also left unchanged.
 */
export function fromJava(expression: string): string {
  const read = withUnicode.test(expression) ? unicodeExpression(expression) : expression;
  let text = '';
  try {
    for (let at = 0; at < read.length;) {
      const [end, part] = readPart(read, at);
      text += part;
      at = end;
    }
  } catch (error) {
    // The expression names an unknown character class.
    if (error instanceof SyntaxError) return expression;
    throw error;
  }
  return text;
}

/** Matches Java's UNICODE_CHARACTER_CLASS flag `U`, which in RE2 would swap greedy and lazy repetition. */
const withUnicode = /\(\?[a-zA-Z]*U[a-zA-Z]*[-:)]/;
const unicodeClasses: ReadonlyMap<string, string> = new Map([
  ['d', '\\p{Nd}'],
  ['D', '\\P{Nd}'],
  ['s', '[\\s\\x{85}\\p{Z}]'],
  ['S', '[^\\s\\x{85}\\p{Z}]'],
  ['w', '[\\p{L}\\p{M}\\p{Nd}\\p{Pc}]'],
  ['W', '[^\\p{L}\\p{M}\\p{Nd}\\p{Pc}]'],
]);

function unicodeExpression(expression: string): string {
  return expression.replace(/\\(.)/gs, (all, letter: string) => unicodeClasses.get(letter) ?? all);
}

type Part = readonly [end: number, text: string];

const flags = /^\(\?([a-zA-Z]*)(-[a-zA-Z]+)?([:)])/;
const lineBreak = '(?:\\r\\n|[\\n-\\r\\x{85}\\x{2028}\\x{2029}])';

function readPart(expression: string, at: number): Part {
  switch (expression[at]) {
    case '\\':
      return readEscaped(expression, at);
    case '[': {
      const read = readClass(expression, at);
      if (read !== undefined) return [read.end, read.text];
      const end = endOfPlainClass(expression, at);
      return [end, expression.slice(at, end)];
    }
    case '(':
      return expression[at + 1] === '?' ? readFlags(expression, at) : [at + 1, '('];
    default:
      return [at + 1, expression[at]!];
  }
}

function readEscaped(expression: string, at: number): Part {
  switch (expression[at + 1]) {
    case 'Q': {
      const close = expression.indexOf('\\E', at);
      const end = close === -1 ? expression.length : close + 2;
      return [end, expression.slice(at, end)];
    }
    case 'R':
      return [at + 2, lineBreak];
    case 'Z':
      return [at + 2, '(?:\\n?\\z)'];
    default: {
      const escape = readEscape(expression, at);
      return escape === undefined
        ? [at + 2, expression.slice(at, at + 2)]
        : [escape.end, escape.outside];
    }
  }
}

/** Drops Java's `d`, `u` and `U` flags. RE2 always uses Unix line ends and Unicode case folding. */
function readFlags(expression: string, at: number): Part {
  const match = flags.exec(expression.slice(at, at + 24));
  if (match === null) return [at + 1, '('];
  const [all, on = '', off = '', last = ''] = match;
  const kept = on.replace(/[duU]/g, '') + off.replace(/[duU]/g, '').replace(/^-$/, '');
  const text = kept === '' && last === ')' ? '' : `(?${kept}${last}`;
  return [at + all.length, text];
}

interface ReadClass {
  readonly end: number;
  readonly text: string;
  readonly codePoints: () => CodePoints;
}

/** Reads the character class at an offset. Returns undefined if Java would consider it unclosed. */
function readClass(expression: string, start: number): ReadClass | undefined {
  const isNegated = expression[start + 1] === '^';
  const first = start + (isNegated ? 2 : 1);
  const operands: (() => CodePoints)[][] = [[]];
  let isPlain = true;
  let text = '';
  let at = first;
  while (expression[at] !== ']' || at === first) {
    if (at >= expression.length) return undefined;
    if (expression.startsWith('&&', at)) {
      isPlain = false;
      operands.push([]);
      at += 2;
      continue;
    }
    const item = readItem(expression, at);
    if (item === undefined) return undefined;
    isPlain &&= !item.isClass;
    operands.at(-1)!.push(item.codePoints);
    text += item.text;
    at = item.end;
  }
  const positive = (): CodePoints =>
    intersection(operands.filter((of) => of.length > 0).map((of) => union(of.map((set) => set()))));
  const content = isPlain ? text : classText(positive());
  return {
    end: at + 1,
    text: content === '' ? emptyClass(isNegated) : `[${isNegated ? '^' : ''}${content}]`,
    codePoints: () => (isNegated ? complement(positive()) : positive()),
  };
}

function emptyClass(isNegated: boolean): string {
  return `[${isNegated ? '' : '^'}\\x{0}-\\x{10ffff}]`;
}

interface ClassItem extends ReadClass {
  /** Whether the item is a nested class, which RE2 does not support. */
  readonly isClass: boolean;
}

const named = /^\[:(\^?)([a-z]+):\]/;

function readItem(expression: string, at: number): ClassItem | undefined {
  if (expression[at] === '[') {
    // Java would read `[:alpha:]` as a set of letters, but an author always means RE2's named class.
    const name = named.exec(expression.slice(at, at + 16));
    if (name === null) {
      const inner = readClass(expression, at);
      return inner && { ...inner, isClass: true };
    }
    const [text, caret, word = ''] = name;
    const codePoints = (): CodePoints => asciiClass(word, caret === '^');
    return { end: at + text.length, text, codePoints, isClass: false };
  }
  const from = readCharacter(expression, at);
  const next = from && expression[from.end + 1];
  if (
    from === undefined ||
    expression[from.end] !== '-' ||
    next === undefined ||
    /[[\]]/.test(next)
  ) {
    return from && { ...from, isClass: false };
  }
  const to = readCharacter(expression, from.end + 1);
  if (to === undefined) return undefined;
  const codePoints = (): CodePoints => [[from.codePoints()[0]![0], to.codePoints()[0]![0]]];
  return { end: to.end, text: `${from.text}-${to.text}`, codePoints, isClass: false };
}

/** Reads one character or escape inside a character class. */
function readCharacter(expression: string, at: number): Omit<ClassItem, 'isClass'> | undefined {
  if (expression[at] === '\\') {
    const escape = readEscape(expression, at);
    return escape && { ...escape, text: escape.inClass };
  }
  const code = expression.codePointAt(at)!;
  const text = String.fromCodePoint(code);
  return { end: at + text.length, text, codePoints: () => [[code, code]] };
}

/** Finds the end of a class as RE2 does: at the first `]` that is not the first character. */
function endOfPlainClass(expression: string, start: number): number {
  let at = start + (expression[start + 1] === '^' ? 2 : 1);
  if (expression[at] === ']') at++;
  while (at < expression.length && expression[at] !== ']') at += expression[at] === '\\' ? 2 : 1;
  return at + 1;
}
