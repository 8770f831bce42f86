import { classText, codePointsOf, complement, type CodePoints } from './code-points.ts';

/** An escape in a Java regular expression that matches one character or a class of characters. */
export interface JavaEscape {
  /** The offset after the escape. */
  readonly end: number;
  /** The RE2 translation for use inside and outside a character class. */
  readonly inClass: string;
  readonly outside: string;
  readonly codePoints: () => CodePoints;
}

/** The ASCII classes, written `\p{Alpha}` in Java and `[:alpha:]` in RE2. */
const asciiClasses: ReadonlyMap<string, CodePoints> = new Map([
  ['lower', [[0x61, 0x7a]]],
  ['upper', [[0x41, 0x5a]]],
  ['ascii', [[0, 0x7f]]],
  ['alpha', [[0x41, 0x5a], [0x61, 0x7a]]],
  ['digit', [[0x30, 0x39]]],
  ['alnum', [[0x30, 0x39], [0x41, 0x5a], [0x61, 0x7a]]],
  ['punct', [[0x21, 0x2f], [0x3a, 0x40], [0x5b, 0x60], [0x7b, 0x7e]]],
  ['graph', [[0x21, 0x7e]]],
  ['print', [[0x20, 0x7e]]],
  ['blank', [[0x09, 0x09], [0x20, 0x20]]],
  ['cntrl', [[0, 0x1f], [0x7f, 0x7f]]],
  ['xdigit', [[0x30, 0x39], [0x41, 0x46], [0x61, 0x66]]],
  ['space', [[0x09, 0x0d], [0x20, 0x20]]],
  ['word', [[0x30, 0x39], [0x41, 0x5a], [0x5f, 0x5f], [0x61, 0x7a]]],
]); // prettier-ignore

/** The class escapes that Java and RE2 have in common. */
const shared: ReadonlyMap<string, string> = new Map([
  ['d', 'digit'],
  ['s', 'space'],
  ['w', 'word'],
]);

/** The white-space escapes that RE2 lacks or interprets differently. */
const blanks: ReadonlyMap<string, CodePoints> = new Map([
  ['h', [[0x09, 0x09], [0x20, 0x20], [0xa0, 0xa0], [0x1680, 0x1680], [0x180e, 0x180e], [0x2000, 0x200a], [0x202f, 0x202f], [0x205f, 0x205f], [0x3000, 0x3000]]],
  ['v', [[0x0a, 0x0d], [0x85, 0x85], [0x2028, 0x2029]]],
]); // prettier-ignore

/** The control character escapes that Java and RE2 have in common. */
const controls: ReadonlyMap<string, number> = new Map([
  ['t', 0x09],
  ['n', 0x0a],
  ['f', 0x0c],
  ['r', 0x0d],
  ['a', 0x07],
]);
const escape = 0x1b;

const number = /^\\(?:x\{([0-9a-f]{1,6})\}|x([0-9a-f]{2})|u([0-9a-f]{4})|0([0-3]?[0-7]{1,2}))/i;
const property = /^\\[pP](?:\{([^{}]+)\}|([A-Z]))/;

/** Reads the escape at an offset. Returns undefined for an escape that matches no character, such as `\b`. */
export function readEscape(text: string, at: number): JavaEscape | undefined {
  const letter = text[at + 1];
  if (letter === undefined) return undefined;
  const lower = letter.toLowerCase();
  const isNegated = letter !== lower;
  if (lower === 'p') return readProperty(text.slice(at, at + 64), at, isNegated);
  const sharedName = shared.get(lower);
  if (sharedName !== undefined) {
    return ofBoth(at + 2, `\\${letter}`, () => asciiClass(sharedName, isNegated));
  }
  const blank = blanks.get(lower);
  if (blank !== undefined) return ofSet(at + 2, isNegated ? complement(blank) : blank);
  return /[0-9A-Za-z]/.test(letter) ? readNamed(text, at, letter) : readLiteral(text, at);
}

/**
 * Reads a regular expression escape that stands for one character, either by a letter (`\t`) or by its code (`\x41`).
 */
function readNamed(text: string, at: number, letter: string): JavaEscape | undefined {
  const control = controls.get(letter);
  if (control !== undefined) return ofBoth(at + 2, `\\${letter}`, () => [[control, control]]);
  if (letter === 'e') return ofSet(at + 2, [[escape, escape]]);
  if (letter === 'c' && at + 2 < text.length) {
    const code = text.charCodeAt(at + 2) ^ 0x40;
    return ofSet(at + 3, [[code, code]]);
  }
  const match = number.exec(text.slice(at, at + 12));
  if (match === null) return undefined;
  const [all, braced, short, unicode, octal = ''] = match;
  const hex = braced ?? short ?? unicode;
  const code = hex === undefined ? Number.parseInt(octal, 8) : Number.parseInt(hex, 16);
  const end = at + all.length;
  return letter === 'x' ? ofBoth(end, all, () => [[code, code]]) : ofSet(end, [[code, code]]);
}

function readLiteral(text: string, at: number): JavaEscape {
  const code = text.codePointAt(at + 1)!;
  const end = at + 1 + String.fromCodePoint(code).length;
  return ofBoth(end, text.slice(at, end), () => [[code, code]]);
}

/**
 * Returns an ASCII class such as `alpha`.
 * @throws SyntaxError for an unknown class
 */
export function asciiClass(name: string, isNegated: boolean): CodePoints {
  const set = asciiClasses.get(name);
  if (set === undefined) throw new SyntaxError(`unknown class ${name}`);
  return isNegated ? complement(set) : set;
}

/** Builds an escape whose RE2 text is the same inside and outside a character class. */
function ofBoth(end: number, text: string, codePoints: () => CodePoints): JavaEscape {
  return { end, inClass: text, outside: text, codePoints };
}

function ofSet(end: number, set: CodePoints): JavaEscape {
  const inClass = classText(set);
  const isCharacter = set.length === 1 && set[0]![0] === set[0]![1];
  return { end, inClass, outside: isCharacter ? inClass : `[${inClass}]`, codePoints: () => set };
}

/** Java's Unicode property names with their RE2 equivalents. */
const properties: ReadonlyMap<string, string> = new Map([
  ['javaLowerCase', 'Ll'],
  ['javaUpperCase', 'Lu'],
  ['Alphabetic', 'L'],
  ['Letter', 'L'],
  ['Lowercase', 'Ll'],
  ['Uppercase', 'Lu'],
]);

function readProperty(text: string, at: number, isNegated: boolean): JavaEscape | undefined {
  const match = property.exec(text);
  if (match === null) return undefined;
  const end = at + match[0].length;
  const written = match[1] ?? match[2]!;
  if (asciiClasses.has(written.toLowerCase())) {
    return ofSet(end, asciiClass(written.toLowerCase(), isNegated));
  }
  const bare = written.replace(/^(?:Is|(?:script|sc|general_category|gc)=)/, '');
  const name = properties.get(bare) ?? bare;
  return ofBoth(end, `\\${isNegated ? 'P' : 'p'}{${name}}`, () => {
    const set = codePointsOf(/^[A-Z][a-z]?$/.test(name) ? `\\p{${name}}` : `\\p{Script=${name}}`);
    return isNegated ? complement(set) : set;
  });
}
