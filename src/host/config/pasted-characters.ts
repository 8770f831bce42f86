import type { Problem } from './problem.ts';

/*
 * Text from web pages, chats and word processors has characters that are invisible or look like those of YAML. The error
 * that such a character causes makes no sense to the author, who sees a correct line, so the character is named first.
 */

const space = /[^\P{Zs} ]/u;
const invisible = /[^\P{Cc}\t\n\r]|[\p{Cf}\p{Zl}\p{Zp}]/u;
const unseen = new RegExp(`${space.source}|${invisible.source}`, 'u');
const quote = /[\u2018-\u201f\u00ab\u00bb]/u;

/** Each kind of character, with what it looks like and its replacement. */
const lookAlikes: readonly (readonly [RegExp, string, string])[] = [
  [space, 'a space', 'a plain space'],
  [/[\u2010-\u2015\u2212]/u, 'a hyphen', '-'],
  [quote, 'a quote', `' or "`],
  [/[\uff01-\uff5e]/u, 'ASCII', 'its half-width form'],
  // A Greek or Cyrillic letter is suspect only next to a Latin one or a digit.
  [/(?<=\w)[\u0391-\u04ff]|[\u0391-\u04ff](?=\w)/u, 'a Latin letter', 'the Latin letter'],
];

type Finding = Pick<Problem, 'message' | 'remedy'> & { readonly offset: number };

/**
 * Returns a problem for the first such character on each line that has one of `problems`. Comments are not searched.
 *
 * @param areSyntaxErrors whether the problems come from the YAML parser, which may report them far from their cause
 */
export function pastedCharacters(
  text: string,
  problems: readonly Problem[],
  areSyntaxErrors: boolean,
): Problem[] {
  if (problems.length === 0) return [];
  const lines = uncommentedLines(text);
  // A line that only looks blank continues the value before it.
  const suspects = new Set(
    problems.flatMap(({ line }) => (lines[line]?.trim() === '' ? [line - 1, line] : line - 1)),
  );
  if (areSyntaxErrors) suspects.add(lines.findIndex((line) => unseen.test(line)));
  else for (const { line } of problems) suspects.add(unseenInBlock(lines, line));
  // JSON may be indented with tabs.
  const forbidsTabs = areSyntaxErrors && !/^\s*[{[]/u.test(text);
  return lines.flatMap((line, at) => {
    if (!suspects.has(at)) return [];
    const own = areSyntaxErrors ? [] : problems.filter((problem) => problem.line === at + 1);
    const searched = own.length === 0 ? line : itemsAt(line, own);
    const found = (forbidsTabs ? indentingTab(line) : undefined) ?? firstPasted(searched);
    if (found === undefined) return [];
    const { offset, message, remedy } = found;
    return { file: problems[0]!.file, line: at + 1, column: offset + 1, message, remedy };
  });
}

/** Finds the first line of a Markdown code fence. A fence within a block of text is part of that value. */
export function markdownFence(text: string, file: string): Problem | undefined {
  const lines = syntaxLines(text);
  const at = lines.findIndex((line) => /^\s*(?:```|~~~)/u.test(line));
  if (at < 0) return undefined;
  const message = 'this line is a Markdown code fence, which is not YAML';
  const remedy = 'delete the opening and closing fences, and any text outside them';
  return { file, line: at + 1, column: lines[at]!.search(/\S/u) + 1, message, remedy };
}

/**
 * Finds the first special space outside comments, quotes and blocks of text. Such a space often leaves the YAML valid
 * but changes its structure, so it explains failures that have no line of their own.
 */
export function pastedSpace(text: string, file: string): Problem | undefined {
  const lines = syntaxLines(text).map((line) =>
    line.replaceAll(/'[^']*'|"[^"]*"/gu, (quoted) => ' '.repeat(quoted.length)),
  );
  const at = lines.findIndex((line) => space.test(line));
  if (at < 0) return undefined;
  const { 0: character, index } = space.exec(lines[at]!)!;
  const { message, remedy } = firstPasted(character)!;
  return { file, line: at + 1, column: index + 1, message, remedy };
}

function uncommentedLines(text: string): string[] {
  return text.split('\n').map((line) => line.replace(/(?:^|[ \t])#.*/u, ''));
}

/** Returns the lines of a file without comments and blocks of text. */
function syntaxLines(text: string): string[] {
  const lines = uncommentedLines(text);
  for (let line = 1; line <= lines.length; line++) lines.fill('', line, blockEnd(lines, line));
  return lines;
}

/** Returns the number of the last line of the block of text that a line opens with `|` or `>`, or else `line`. */
function blockEnd(lines: readonly string[], line: number): number {
  const opening = lines[line - 1] ?? '';
  if (!/ [|>][-+\d]* *$/u.test(opening)) return line;
  const indentation = ' '.repeat(opening.search(/[^ -]|- [|>]/u) + 1);
  let end = line;
  while (lines[end]?.startsWith(indentation) === true || lines[end]?.trim() === '') end++;
  return end;
}

/** Returns the index of the first line with an unseen character in the block of text that a line opens, or else -1. */
function unseenInBlock(lines: readonly string[], line: number): number {
  const at = lines.slice(line, blockEnd(lines, line)).findIndex((text) => unseen.test(text));
  return at < 0 ? at : line + at;
}

/**
 * Names the character of a valid value that its author probably took for YAML syntax: a space at either end or before a
 * comment, or an opening quote.
 */
export function pastedDelimiter(value: string): string | undefined {
  const beforeComment = /[^ \t](?=#)/u.exec(value)?.[0];
  const found = [value[0], value.at(-1), beforeComment].find((one = '') => unseen.test(one));
  const character = found ?? quote.exec(value[0] ?? '')?.[0];
  return character && nameOf(character);
}

/** Blanks the items of a line in flow style that have no problem. They may rightly have such characters, or be secrets. */
function itemsAt(line: string, problems: readonly Problem[]): string {
  return line.replace(/[^,{}[\]]+/gu, (item, start: number) =>
    problems.some(({ column }) => column >= start && column <= start + item.length + 1)
      ? item
      : ' '.repeat(item.length),
  );
}

function indentingTab(line: string): Finding | undefined {
  const indentation = /^[ -]*(?=\t)/u.exec(line)?.[0];
  if (indentation === undefined) return undefined;
  const message = 'this is a tab (U+0009), which YAML does not allow as indentation';
  return { offset: indentation.length, message, remedy: 'indent with spaces' };
}

function firstPasted(line: string): Finding | undefined {
  const hidden = invisible.exec(line);
  if (hidden !== null) {
    const message = `the invisible character ${nameOf(hidden[0])} is here`;
    return { offset: hidden.index, message, remedy: 'delete it, or type the line again' };
  }
  for (const [pattern, looksLike, replacement] of lookAlikes) {
    const found = pattern.exec(line);
    if (found === null) continue;
    const message = `this looks like ${looksLike} but is the character ${nameOf(found[0])}`;
    return { offset: found.index, message, remedy: `replace it with ${replacement}` };
  }
  return undefined;
}

function nameOf(character: string): string {
  const code = `U+${character.codePointAt(0)!.toString(16).toUpperCase().padStart(4, '0')}`;
  return character === '\u00a0' ? `${code} (no-break space)` : code;
}
