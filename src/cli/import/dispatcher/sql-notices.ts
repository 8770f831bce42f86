/**
 * Reports the statements of an SQL script that the importer does not apply. Each one that may change the dispatcher's
 * rows gets a warning. The others share one note, because a dump has hundreds of them. Values are never quoted, because
 * they may be passwords.
 */
import type { Notice } from './row.ts';
import { lineCounter } from './sql-text.ts';

/** A client's command ends with its line, and a statement ends with a semicolon. */
const statements = /(?:[\\.]|(?:SOURCE|DELIMITER)\b).*|[^;\s][^;]*/giu;
/** These statements run SQL that the script does not show, or undo earlier statements. */
const indirect = /^(?:\\(?:ir?|include\w*|\.)|\.read|SOURCE|CALL|EXECUTE|ROLLBACK)(?!\w)/iu;
const readOnly = /^(?:SELECT|SET|SHOW|USE|LOCK|GRANT|REVOKE|COMMENT|ANALYZE|\\connect)\b/iu;
const definition = /^(?:CREATE|ALTER)\b(?!.*\b(?:SELECT|RENAME|BEGIN|TRIGGER|FUNCTION)\b)/isu;
const removal = /^(?:DELETE|TRUNCATE|DROP)\b/iu;
const conflictClause = /\b(?:REPLACE(?!\s*\()|IGNORE|ON\s+CONFLICT|ON\s+DUPLICATE\s+KEY)\b/iu;
const enclosing = /^(?:CREATE|DO|IF|ELSE|ELSIF|WITH|UPDATE)\b/iu;
const remedy = 'check the imported servers, or run the script and import a dump of the table';

/**
 * @param code the script without comments and strings
 * @param imported an offset within each statement whose rows were imported, in ascending order
 */
export function sqlNotices(code: string, imported: readonly number[]): Notice[] {
  const lineAt = lineCounter(code);
  const notices: Notice[] = [];
  const skippedLines: number[] = [];
  let passed = 0;
  for (const { 0: statement, index } of code.matchAll(statements)) {
    const earlier = passed;
    while ((imported[passed] ?? Infinity) < index + statement.length) passed++;
    const isImported = passed > earlier;
    const warning = isImported ? ignoredPart(statement) : ignoredChange(statement, earlier > 0);
    const line = lineAt(index);
    if (warning !== undefined) notices.push({ line, notice: `warning: ${warning}; ${remedy}` });
    else if (!isImported) skippedLines.push(line);
  }
  if (skippedLines.length === 0) return notices;
  const notice = `SQL: skipped the statements that change no imported row, at these lines: ${[...new Set(skippedLines)].join(', ')}`;
  return [...notices, { line: 0, notice }];
}

/** Describes what the database would do differently with a statement whose rows were imported. */
function ignoredPart(statement: string): string | undefined {
  if (statement.includes('/*')) return 'the comment is never closed, so its rows are imported';
  if (enclosing.test(statement))
    return `the ${verbOf(statement)} statement is not applied, but the rows within it are imported`;
  const clause = conflictClause.exec(statement)?.[0].toUpperCase();
  return clause && `${clause} is not applied, so rows with the same key are all imported`;
}

function ignoredChange(statement: string, followsRows: boolean): string | undefined {
  const isHarmless =
    !/\bdispatcher\b/iu.test(statement) ||
    readOnly.test(statement) ||
    definition.test(statement) ||
    (removal.test(statement) && !followsRows);
  if (isHarmless && !indirect.test(statement)) return undefined;
  return `this ${verbOf(statement)} statement is not applied, although it may change the table dispatcher`;
}

function verbOf(statement: string): string {
  return /^[\\.]?[a-z]+/iu.exec(statement)?.[0] ?? 'SQL';
}
