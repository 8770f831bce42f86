/** One row of CSV or similar text. */
export interface TextRecord {
  /** The line on which the row begins, counted from 1. */
  readonly line: number;
  /** The cells without their quotes and surrounding white space. */
  readonly cells: readonly string[];
}

/**
 * Splits text into rows and cells. A cell may be quoted as in RFC 4180, or contain the escaped colons of Kamailio's
 * db_text. The rows are produced one at a time, so that the reader of a large file can pause between them.
 *
 * @param separator one character that has no special meaning in a character class
 */
export function* recordsOf(text: string, separator: string): Generator<TextRecord> {
  const cell = new RegExp(
    `(?: *"([^"]*(?:""[^"]*)*)" *|((?:\\\\[:\\\\]|[^${separator}\\r\\n])*))([${separator}]|\\r\\n?|\\n|$)`,
    'guy',
  );
  let cells: string[] = [];
  let line = 1;
  let quotedLineEnds = 0;
  for (const [, quoted, bare = '', end] of text.matchAll(cell)) {
    quotedLineEnds += quoted?.match(/\r\n?|\n/gu)?.length ?? 0;
    cells.push((quoted?.replaceAll('""', '"') ?? bare.replaceAll(/\\([:\\])/gu, '$1')).trim());
    if (end === separator) continue;
    yield { line, cells };
    line += 1 + quotedLineEnds;
    quotedLineEnds = 0;
    cells = [];
  }
}
