import { readFileSync } from 'node:fs';
import { packageFile } from '../../host/package.ts';

/** File contents by file name. */
export type Files = Map<string, string>;

/** A pattern, and the text that replaces each match or a function that returns that text. */
export type Edit = readonly [RegExp, string | ((match: string, group: string) => string)];

/** Returns a file of `deploy/` after the edits. */
export function shipped(name: string, ...edits: readonly Edit[]): string {
  return edits.reduce(
    (text, [pattern, replacement]) => {
      if (text.search(pattern) === -1)
        throw new Error(
          `deploy/${name} has no text that matches ${String(pattern)}; reinstall Sailring`,
        );
      return text.replace(
        pattern,
        typeof replacement === 'string' ? () => replacement : replacement,
      );
    },
    readFileSync(packageFile(`deploy/${name}`), 'utf8'),
  );
}
