import { isDeepStrictEqual } from 'node:util';
import { parse } from 'yaml';
import { isRecord } from '../../base/is-record.ts';
import {
  formatPath,
  valueError,
  YamlSource,
  type KeyPath,
  type Problem,
} from '../../host/config/index.ts';
import { plainJsonSchema } from '../../host/config/schema.ts';
import { ExpandedValues } from '../../host/config/value-forms.ts';
import { applicableKeys } from './applied-settings.ts';
import { audioAddressKey } from './settings-audio.ts';

/**
 * Returns the warnings about a `--settings` file: the keys whose values did not reach a host's configuration, and the
 * values that `sailring check` would warn about.
 *
 * @param configurations the generated `peer.yaml` of each host
 * @param applied the keys whose lists were merged, and therefore differ from the settings
 */
export function settingsWarnings(
  settings: string,
  file: string,
  configurations: readonly string[],
  applied: readonly string[] = [],
): Problem[] {
  const source = new YamlSource(settings, file);
  const content = source.content();
  if (!content.ok) return [content.problem];
  const paths = configurations.flatMap((text) => keysNotIn(content.value, parse(text)));
  const byName = new Map(paths.map((path) => [formatPath(path), path]));
  for (const key of [...applied, audioAddressKey]) byName.delete(key);
  const ignored = source.problems([...byName].map(([name, path]) => valueError(path, name, '')));
  // A file that was copied from a host has many generated keys, so they share one warning.
  const names = ignored.map(({ message }) => message).join(', ');
  const summary = ignored.slice(0, 1).map((first) => ({
    ...first,
    message: `init generates these keys itself, so your values are ignored: ${names}`,
    remedy: remedyFor([...byName.keys()]),
  }));
  const { warnings } = new ExpandedValues(content.value, source, {}, plainJsonSchema());
  return [...source.pastedIn(ignored), ...summary, ...source.problems(warnings)];
}

function remedyFor(ignored: readonly string[]): string {
  const usual = 'remove them, and use the options of init to change them';
  const lists = ignored.filter((key) => applicableKeys.includes(key));
  if (lists.length === 0) return usual;
  return `${usual}. To apply your lists instead, add ${JSON.stringify(lists)} as "appliedSettings" to authority/cluster.json, and pass --overwrite`;
}

/** Returns the keys of `wanted` that are missing in `written` or have another value there. */
export function keysNotIn(wanted: unknown, written: unknown, path: KeyPath = []): KeyPath[] {
  if (wanted === null || isDeepStrictEqual(wanted, written)) return [];
  if (!isRecord(wanted) || !isRecord(written)) return [path];
  return Object.entries(wanted).flatMap(([key, inner]) =>
    keysNotIn(inner, written[key], [...path, key]),
  );
}

/**
 * Runs a step that uses the settings. If it fails and the settings have a pasted space or fence, the error names that
 * line first, because the step sees only the misread keys.
 */
export function namingPastedCause<Result>(
  settings: string | undefined,
  step: () => Result,
): Result {
  try {
    return step();
  } catch (error) {
    const source = new YamlSource(settings ?? '', '');
    // The message about a syntax error already has its cause and its line.
    const pasted = source.yamlProblems().length === 0 ? source.pastedCause() : undefined;
    if (pasted === undefined) throw error;
    const first = `--settings, line ${pasted.line}: ${pasted.message}; ${pasted.remedy}`;
    throw new Error(`${first}. It may have caused this error: ${(error as Error).message}`, {
      cause: error,
    });
  }
}
