import type { Config } from './config.ts';
import { resolverOf } from './env-file.ts';
import { envFileWarnings } from './env-warnings.ts';
import { acmeWarnings } from './sections/acme.ts';
import { sipWarnings } from './sections/sip.ts';
import { missingNumberKeys } from './missing-number-keys.ts';
import { fileFailure, machine, readConfigText } from './config-text.ts';
import { configLimits } from './limits.ts';
import type { ConfigError, Problem } from './problem.ts';
import type { ConfigWorld } from './resolve.ts';
import { checkRelations, checkShape, plainJsonSchema, resolveSettings } from './schema.ts';
import { shapeErrors } from './shape-errors.ts';
import { ExpandedValues, placeholderRemedy } from './value-forms.ts';
import { YamlSource } from './yaml-source.ts';

/*
 * Loads the configuration file of a peer.
 *
 * Operators edit the file by hand, so every error carries its line, its column and a next step, and all errors of one
 * stage are reported together. The stages are:
 * 1. Parse the YAML (`yaml-source.ts`).
 * 2. Read `application.envFile`, and replace `{ env: NAME }` and durations with plain values (`value-forms.ts`).
 * 3. Check keys and types, and fill in defaults (`schema.ts`, which assembles the files of `sections/`).
 * 4. Read secrets, make paths absolute, and check the relations between keys (also in `sections/`).
 *
 * A stage runs only if the previous one found no error. The result is either a complete `Config` or a list of errors,
 * never a partial configuration, and no error quotes a secret.
 */

export type ConfigResult =
  | {
      readonly ok: true;
      readonly config: Config;
      /** Warnings about configuration values that are valid but probably not what the author meant. */
      readonly warnings: readonly Problem[];
      /**
       * Adds lines and columns in the configuration file to errors that later checks find, such as those of TLS files.
       */
      readonly locate: (errors: readonly ConfigError[]) => Problem[];
    }
  | { readonly ok: false; readonly problems: readonly Problem[] };

/** Reads and validates a configuration file. Relative paths in the file start at its folder. */
export function loadConfig(path: string, world: ConfigWorld = machine): ConfigResult {
  const read = readConfigText(path, world);
  return read.ok ? parseConfig(read.text, path, world) : { ok: false, problems: [read.problem] };
}

/**
 * Validates the text of a configuration and fills in its defaults.
 * @param fileName the name shown in errors; relative paths start at its folder
 * @param adapt changes the parsed YAML before it is validated; errors keep their positions in the text
 */
export function parseConfig(
  text: string,
  fileName: string,
  world: ConfigWorld = machine,
  adapt: (content: unknown) => unknown = (content) => content,
): ConfigResult {
  if (/^\s*<[?!a-z]/iu.test(text)) {
    const remedy = 'name the configuration file; "sailring dcr check" checks a rule file';
    return {
      ok: false,
      problems: [fileFailure(fileName, 'the file is XML, not YAML', remedy).problem],
    };
  }
  const source = new YamlSource(text, fileName, 'typed', configLimits.yamlTokensMax);
  const broken = source.yamlProblems();
  if (broken.length > 0) return { ok: false, problems: blamePlaceholders(broken, text) };
  const content = source.content();
  if (!content.ok) return { ok: false, problems: [content.problem] };
  const adapted = adapt(content.value);
  const resolver = resolverOf(adapted, fileName, world);
  const values = new ExpandedValues(adapted, source, resolver.world.env, plainJsonSchema());
  const rejected = (problems: readonly Problem[]): ConfigResult => ({
    ok: false,
    problems: [...source.pastedIn(problems), ...problems],
  });
  const early = resolver.errors.length > 0 ? resolver.errors : values.errors;
  if (early.length > 0) return rejected(source.problems(early));
  const locate = (errors: readonly ConfigError[]): Problem[] =>
    source.problems(errors.map((found) => values.explain(found)));
  const shape = checkShape(values.content);
  if (!shape.ok) return rejected(locate(shapeErrors(shape.issues)));
  const config = resolveSettings(shape.settings, resolver);
  const errors = [...checkRelations({ ...shape.settings, name: config.name }), ...resolver.errors];
  if (errors.length > 0) return rejected(locate(errors));
  const warnings = [
    ...values.warnings,
    ...acmeWarnings(config),
    ...sipWarnings(config.sip),
    ...missingNumberKeys(config),
  ];
  const envFile = 'envFile' in config.application ? config.application.envFile : undefined;
  const ofEnvFile = envFile === undefined ? [] : envFileWarnings(envFile, world.env);
  return { ok: true, config, warnings: [...source.problems(warnings), ...ofEnvFile], locate };
}

/**
 * Replaces the remedy of each YAML error on a line that contains `${` with advice about variables. A shell-style
 * `${NAME}` is a YAML syntax error inside `{ }` or `[ ]`.
 */
function blamePlaceholders(problems: readonly Problem[], text: string): Problem[] {
  const lines = text.split('\n');
  return problems.map((problem) =>
    lines[problem.line - 1]?.includes('${') === true
      ? { ...problem, remedy: placeholderRemedy }
      : problem,
  );
}
