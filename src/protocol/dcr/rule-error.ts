import type { Undecodable } from '../../base/file-text.ts';
import { suggest } from '../../base/suggest.ts';

/** One error or warning in a rule file. */
export interface RuleError {
  readonly file: string;
  /** The 1-based line, or 0 if the error concerns the whole file. */
  readonly line: number;
  /** The 1-based column in characters, or 0 if the error concerns the whole file. */
  readonly column: number;
  /** The name of the element with the error, or empty outside any element. */
  readonly element: string;
  /** A one-line description of the error and the expected input. */
  readonly text: string;
}

/** Formats an error in compiler style: `file:line:column: error: text`. */
export function formatRuleError(error: RuleError): string {
  return `${positionOf(error)}: error: ${error.text}`;
}

/** Formats a warning in compiler style: `file:line:column: warning: text`. */
export function formatRuleWarning(warning: RuleError): string {
  return `${positionOf(warning)}: warning: ${warning.text}`;
}

function positionOf({ file, line, column }: RuleError): string {
  return line === 0 ? file : `${file}:${line}:${column}`;
}

/** Builds an error about the whole file, for example that it is unreadable, too large or not a module. */
export function fileError(file: string, text: string): RuleError {
  return { file, line: 0, column: 0, element: '', text };
}

/** Creates the error for a file that cannot be decoded. */
export function decodingError(
  file: string,
  { line, column, message, remedy }: Undecodable,
): RuleError {
  return { file, line, column, element: '', text: `${message}; ${remedy}` };
}

/** Returns a "did you mean" suffix with the candidate closest to a mistyped word, or an empty string. */
export function didYouMean(word: string, candidates: Iterable<string>): string {
  return meant(suggest(word, candidates));
}

/** Returns a "did you mean" suffix for a suggestion, or an empty string if there is none. */
export function meant(word: string | undefined): string {
  return word === undefined ? '' : `; did you mean "${word}"?`;
}
