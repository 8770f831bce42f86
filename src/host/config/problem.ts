/** An error or warning about a configuration, with its position in the file. */
export interface Problem {
  readonly file: string;
  /** The line, counted from 1. It is 0 if `file` names a command-line option instead of a file. */
  readonly line: number;
  /** The column, counted from 1. */
  readonly column: number;
  /** The description of the problem. It never contains a secret. */
  readonly message: string;
  /** The next step for the operator. */
  readonly remedy: string;
}

/** The keys and list indexes that lead from the top of the file to a value. */
export type KeyPath = readonly (string | number)[];

/** A problem that is located by its key path. `YamlSource` converts the path into a line and a column. */
export interface ConfigError {
  readonly path: KeyPath;
  /** Selects whether the position points at the value or at its key. */
  readonly at: 'key' | 'value';
  readonly message: string;
  readonly remedy: string;
}

/** Creates an error that points at the value at `path`. */
export function valueError(path: KeyPath, message: string, remedy: string): ConfigError {
  return { path, at: 'value', message, remedy };
}

/** The error for an `{ env: NAME }` at `path` whose variable is missing. */
export function unsetVariableError(path: KeyPath, variable: string): ConfigError {
  const message = `the environment variable ${variable} is not set`;
  return valueError([...path, 'env'], message, 'set it before the peer starts');
}

/** Returns the indexes of the values that duplicate an earlier value. */
export function repeats(values: readonly string[]): number[] {
  const seen = new Set<string>();
  return values.flatMap((value, at) => {
    if (seen.has(value)) return [at];
    seen.add(value);
    return [];
  });
}

/** Formats an error on one line as `file:line:column: error: message; remedy`. */
export function formatProblem(problem: Problem): string {
  return format(problem, 'error');
}

/** Formats a warning on one line as `file:line:column: warning: message; remedy`. */
export function formatWarning(problem: Problem): string {
  return format(problem, 'warning');
}

function format(problem: Problem, severity: string): string {
  const { file, line, column } = problem;
  const place = line === 0 ? file : `${file}:${line}:${column}`;
  return `${place}: ${severity}: ${oneLine(problem.message)}; ${oneLine(problem.remedy)}`;
}

/** Formats a key path as `sip.listeners[0].port`, and the empty path as `the file`. */
export function formatPath(path: KeyPath): string {
  if (path.length === 0) return 'the file';
  return path
    .map((step) => (typeof step === 'number' ? `[${step}]` : `.${step}`))
    .join('')
    .replace(/^\./u, '');
}

/** Prepares a name for quoting. The text after a colon is a misplaced value, which may be a secret. */
export function upToColon(name: string): string {
  return name.replace(/:.+/su, ':…');
}

function oneLine(text: string): string {
  return text.replaceAll(/\s+/gu, ' ').trim();
}
