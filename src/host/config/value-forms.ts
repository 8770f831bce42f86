/**
 * Configuration values may be written in two special forms: `{ env: NAME }`, and a duration such as `30s` if the
 * configuration key ends in `Ms`. One pass between YAML parsing and schema validation replaces both forms with plain
 * values, so the schemas need not handle them. The same pass warns about values that are valid but probably not what
 * their author meant.
 */
import { doubtAbout, variableDoubt } from './doubtful-values.ts';
import { durationPattern, parseDurationMs } from './duration.ts';
import { configLimits } from './limits.ts';
import type { JsonSchema } from './json-schema.ts';
import { alternatives, isDuration, isScalar, isSecret, schemasBelow } from './json-schema.ts';
import type { ConfigError, KeyPath } from './problem.ts';
import { formatPath, unsetVariableError, valueError } from './problem.ts';
import type { ConfigWorld } from './resolve.ts';
import type { YamlSource } from './yaml-source.ts';

const groupedDigits = /^\+?[1-9]\d{0,2}(?:[.,_'’\s]\d{3}){1,4}$/u;

/**
 * The patterns of unexpanded variables, in the syntax of shells, Compose, Kubernetes, Windows and template engines. An
 * `{ env: NAME }` that was put in quotes also matches.
 */
const placeholders = [
  /\$\{[A-Za-z_][^{}]{0,200}\}/u,
  /\$\([A-Za-z_]\w{0,200}\)/u,
  /(?:^|[\s/:=])\$[A-Z_][A-Z\d_]{1,200}(?:$|[\s/:])/u,
  /(?:^|[\s/:=])%[A-Z_][A-Z\d_]{2,200}%/u,
  /\{\{[^{}]{1,200}\}\}/u,
  /^\{ ?env: ?\w+ ?\}$/u,
];

export const placeholderRemedy =
  'Sailring does not expand placeholders: to read an environment variable, write { env: NAME } without quotes as the whole value';

/** The content of a configuration file after `{ env: NAME }` and durations have been replaced with plain values. */
export class ExpandedValues {
  readonly content: unknown;
  /** The errors for `{ env: NAME }` values whose environment variable is not set. */
  readonly errors: ConfigError[] = [];
  readonly warnings: ConfigError[] = [];
  readonly #source: YamlSource;
  readonly #env: ConfigWorld['env'];
  /** The origin of each replaced value, such as an environment variable, by key path. Validation errors quote it. */
  readonly #origins = new Map<string, string>();
  /**
   * Remedies by key path, each specific to the form in which that value was written. If validation later rejects the
   * value, this remedy replaces the general one.
   */
  readonly #remedies = new Map<string, string>();

  /** @param schema describes the plain values of `content` */
  constructor(content: unknown, source: YamlSource, env: ConfigWorld['env'], schema: JsonSchema) {
    this.#source = source;
    this.#env = env;
    this.content = this.#expand(content, [schema], []);
  }

  /** Adds the origin of a replaced value to a validation error, because validation sees only the plain value. */
  explain(error: ConfigError): ConfigError {
    const name = formatPath(error.path);
    const origin = this.#origins.get(name);
    return {
      ...error,
      message: origin === undefined ? error.message : `${error.message} (${origin})`,
      remedy: this.#remedies.get(name) ?? error.remedy,
    };
  }

  #expand(value: unknown, schemas: readonly JsonSchema[], path: KeyPath): unknown {
    // An unknown configuration key is left unchanged here, because schema validation reports it later.
    if (schemas.length === 0 || value === null) return value;
    if (typeof value === 'string') return this.#text(value, schemas, path);
    if (typeof value === 'number') this.#checkNumber(value, schemas, path);
    if (typeof value !== 'object') return value;
    const below = (inner: unknown, step: string | number): unknown =>
      this.#expand(inner, schemasBelow(schemas, step), [...path, step]);
    if (Array.isArray(value)) return value.map(below);
    const entries: [string, unknown][] = Object.entries(value);
    if (!isScalar(schemas) && !(isTextOrGroup(schemas) && 'env' in value))
      return Object.fromEntries(entries.map(([key, inner]) => [key, below(inner, key)]));
    return this.#reference(value, schemas, path);
  }

  /** Replaces `{ env: NAME }` or `{ env: NAME, default: VALUE }`. Validation rejects any other map later. */
  #reference(value: object, schemas: readonly JsonSchema[], path: KeyPath): unknown {
    const { env: variable, default: preset, ...rest } = value as Record<string, unknown>;
    if (typeof variable !== 'string' || Object.keys(rest).length > 0) return value;
    if (preset !== undefined && typeof this.#env[variable] !== 'string')
      return this.#expand(preset, schemas, path);
    return this.#variable(variable, schemas, path);
  }

  /**
   * Reads an environment variable as the type of its configuration key, so `007` stays text as a name and becomes 7 as
   * a port.
   */
  #variable(variable: string, schemas: readonly JsonSchema[], path: KeyPath): unknown {
    const text = this.#env[variable];
    if (typeof text !== 'string') {
      this.errors.push(unsetVariableError(path, variable));
      return undefined;
    }
    this.#origins.set(formatPath(path), `from the environment variable ${variable}`);
    if (takes(schemas, 'integer') && /^\d+$/u.test(text)) return Number(text);
    if (takes(schemas, 'number') && /^\d+(?:\.\d+)?$/u.test(text)) return Number(text);
    if (takes(schemas, 'boolean') && /^(?:true|false)$/iu.test(text))
      return text.toLowerCase() === 'true';
    this.#checkText(text, schemas, path);
    return durationMs(text, schemas, path) ?? text;
  }

  #text(text: string, schemas: readonly JsonSchema[], path: KeyPath): string | number {
    const ms = durationMs(text, schemas, path);
    if (ms !== undefined) {
      this.#origins.set(formatPath(path), `${text} is ${ms} ms`);
      return ms;
    }
    const isTemplate = schemas.some(({ holds }) => holds === 'header-template');
    const hasPlaceholder =
      !isTemplate && placeholders.some((placeholder) => placeholder.test(text));
    // A variable in a header value gets one warning, from `#checkText`.
    if (hasPlaceholder && variableDoubt(text, schemas) === undefined) {
      // The warning never quotes the text, which may be a secret.
      const risk = isSecret(schemas) ? ', so the secret is easy to guess' : '';
      this.#warn(path, `contains a placeholder that is used literally${risk}`, placeholderRemedy);
    } else if (takes(schemas, 'integer') && groupedDigits.test(text)) {
      this.#remedies.set(formatPath(path), separatorRemedy(text));
    }
    this.#checkText(text, schemas, path);
    return text;
  }

  #checkText(text: string, schemas: readonly JsonSchema[], path: KeyPath): void {
    const doubt = doubtAbout(text, schemas);
    if (doubt === undefined || this.warnings.length === configLimits.problemsMax) return;
    const [message, remedy] = doubt;
    this.warnings.push(valueError(path, `${formatPath(path)} ${message}`, remedy));
  }

  /**
   * Warns about a number such as `600.000`, which may be meant as 600,000. Released versions read it as 600, so the
   * value is not changed.
   */
  #checkNumber(value: number, schemas: readonly JsonSchema[], path: KeyPath): void {
    if (!takes(schemas, 'integer')) return;
    const written = this.#source.scalarText(path) ?? '';
    if (!groupedDigits.test(written) || !written.includes('.')) return;
    const message = `is written ${written}, which YAML reads as ${value}`;
    this.#warn(path, message, separatorRemedy(written));
  }

  #warn(path: KeyPath, message: string, remedy: string): void {
    if (this.warnings.length === configLimits.problemsMax) return;
    const name = formatPath(path);
    this.warnings.push(valueError(path, `${name} ${message}`, remedy));
    this.#remedies.set(name, remedy);
  }
}

function takes(schemas: readonly JsonSchema[], type: string): boolean {
  return schemas.some((schema) => schema.type === type);
}

/** Whether a value may be a text or a group, like a gateway. A secret reads its own `{ env: NAME }`. */
function isTextOrGroup(schemas: readonly JsonSchema[]): boolean {
  return takes(schemas, 'string') && takes(schemas, 'object') && !isSecret(schemas);
}

function separatorRemedy(written: string): string {
  return `write ${written.replaceAll(/\D/gu, '')} without a thousands separator, if that is the number you mean`;
}

/**
 * Converts a duration such as `30s` to milliseconds. Returns undefined unless the key takes a duration and the text is
 * one.
 */
function durationMs(
  text: string,
  schemas: readonly JsonSchema[],
  path: KeyPath,
): number | undefined {
  if (!schemas.some((schema) => isDuration(path.at(-1), schema))) return undefined;
  return parseDurationMs(text);
}

/** Returns a JSON Schema that also accepts `{ env: NAME }` and durations such as `30s`. */
export function withValueForms(schema: JsonSchema): Record<string, unknown> {
  const $defs: JsonSchema['$defs'] = {
    env: {
      type: 'object',
      properties: {
        env: { type: 'string', description: 'Environment variable that holds the value.' },
        default: { description: 'Value to use if the variable is not set.' },
      },
      required: ['env'],
      additionalProperties: false,
    },
    duration: { type: 'string', pattern: durationPattern.source },
  };
  return { ...withForms(schema), $defs };
}

function withoutMarks(annotated: JsonSchema): JsonSchema {
  const schema = { ...annotated };
  delete schema.reloadable;
  delete schema.holds;
  return schema;
}

function withForms(annotated: JsonSchema, key?: string): JsonSchema {
  const schema = withoutMarks(annotated);
  if (isScalar(alternatives(schema))) {
    const { description, default: preset, ...plain } = schema;
    return {
      ...(description === undefined ? {} : { description }),
      ...(preset === undefined ? {} : { default: preset }),
      anyOf: [
        ...alternatives(plain),
        ...(isDuration(key, schema) ? [{ $ref: '#/$defs/duration' }] : []),
        { $ref: '#/$defs/env' },
      ],
    };
  }
  const { properties, additionalProperties, items, oneOf, anyOf } = schema;
  const members = Object.entries(properties ?? {}).map(
    ([name, member]) => [name, withForms(member, name)] as const,
  );
  return {
    ...schema,
    ...(properties && { properties: Object.fromEntries(members) }),
    ...(additionalProperties && { additionalProperties: withForms(additionalProperties) }),
    ...(items && { items: withForms(items) }),
    ...(oneOf && { oneOf: oneOf.map((branch) => withForms(branch)) }),
    ...(anyOf && { anyOf: branchesWithForms(anyOf) }),
  };
}

function branchesWithForms(branches: readonly JsonSchema[]): JsonSchema[] {
  const all = branches.map((one) => (isScalar([one]) ? withoutMarks(one) : withForms(one)));
  return isTextOrGroup(branches) ? [...all, { $ref: '#/$defs/env' }] : all;
}
