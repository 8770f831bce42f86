/**
 * Separates the code of an SQL script from its comments and strings, for MySQL, PostgreSQL and SQLite. Removed text is
 * replaced with spaces, so that every offset and line number stays valid.
 */

export interface SqlText {
  /** The script without its comments. */
  readonly text: string;
  /** The script without its comments, its strings and the data of `COPY`. */
  readonly code: string;
  /** The pattern of a string in the script's dialect. */
  readonly string: string;
}

export function sqlText(script: string): SqlText {
  // Only MySQL quotes names with backticks, and only MySQL escapes a quote with a backslash.
  const isMySql = /`dispatcher`|\w\\'\w/u.test(script);
  const string = isMySql ? String.raw`'(?:[^'\\]|\\.)*'` : `'[^']*'`;
  const token = tokenPattern(string);
  const blocks = new BlockComments(script, !isMySql);
  let [text, code] = ['', ''];
  for (let found = token.exec(script); found !== null; found = token.exec(script)) {
    const { comment, block, data } = found.groups!;
    const end = block === undefined ? token.lastIndex : blocks.endOf(found.index);
    if (end === undefined) continue;
    const [before, own] = [script.slice(text.length, found.index), script.slice(found.index, end)];
    const isComment = (comment ?? block) !== undefined;
    text += before + (isComment ? blank(own) : own);
    code += before + (isComment || data !== undefined ? blank(own) : own);
    token.lastIndex = end;
  }
  const rest = script.slice(text.length);
  return { text: text + rest, code: code + rest, string };
}

function tokenPattern(string: string): RegExp {
  // MySQL executes the content of a comment that starts with `/*!`, so only its delimiters are removed.
  const comment = String.raw`(?:--|#(?!>))[^\n]*|/\*M?!\d*|\*/`;
  const name = String.raw`"\w+"|\x60[^\x60\n]+\x60|(?<=(?:INTO|UPDATE|FROM|TABLE) )'dispatcher'`;
  const copied = String.raw`(?<=FROM stdin;).*?(?:\n\\\.|$)`;
  // An apostrophe within a word belongs to the prose around pasted statements, and opens no string.
  const quoted = String.raw`(?:(?<!\w)|(?<=\b(?:[benx]|_\w+)))${string}|"(?:[^"\\\n]|\\.)*"`;
  return new RegExp(
    String.raw`(?<comment>${comment})|(?<block>/\*)|${name}|(?<data>${copied}|(?=['"])(?:${quoted}))`,
    'gisu',
  );
}

function blank(text: string): string {
  return text.replaceAll(/[^\n]+/gu, (line) => ' '.repeat(line.length));
}

/** Finds the ends of block comments. They nest as in PostgreSQL, until an unbalanced one reveals another dialect. */
class BlockComments {
  readonly #script: string;
  readonly #lastEnd: number;
  #mayNest: boolean;

  constructor(script: string, mayNest: boolean) {
    this.#script = script;
    this.#lastEnd = script.lastIndexOf('*/');
    this.#mayNest = mayNest;
  }

  /** Returns the offset after the comment that opens at `start`, or undefined if it is never closed. */
  endOf(start: number): number | undefined {
    if (this.#lastEnd < start + 2) return undefined;
    const nestedEnd = this.#mayNest ? this.#nestedEnd(start) : undefined;
    this.#mayNest = nestedEnd !== undefined;
    return nestedEnd ?? this.#script.indexOf('*/', start + 2) + 2;
  }

  #nestedEnd(start: number): number | undefined {
    let depth = 0;
    for (const { 0: delimiter, index } of this.#script.slice(start).matchAll(/\/\*|\*\//gu)) {
      depth += delimiter === '/*' ? 1 : -1;
      if (depth === 0) return start + index + 2;
    }
    return undefined;
  }
}

/** Returns a function that converts ascending offsets into line numbers. */
export function lineCounter(text: string): (offset: number) => number {
  let [line, counted] = [1, 0];
  return (offset) => {
    for (; counted < offset; counted++) if (text[counted] === '\n') line++;
    return line;
  };
}
