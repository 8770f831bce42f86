import { configLimits } from './limits.ts';
import { isRecord } from '../../base/is-record.ts';
import { isDuration, isSecret, schemasBelow, type JsonSchema } from './json-schema.ts';
import { type ConfigError, type KeyPath, formatPath, upToColon } from './problem.ts';
import { type ShapeIssue, plainJsonSchema } from './schema.ts';
import { suggest } from '../../base/suggest.ts';

const kinds: Readonly<Record<string, { noun: string; remedy: string }>> = {
  string: { noun: 'text', remedy: 'put the value in quotes' },
  number: { noun: 'a number', remedy: 'write a number without quotes' },
  int: { noun: 'a whole number', remedy: 'write a whole number without quotes' },
  boolean: { noun: 'true or false', remedy: 'write true or false without quotes' },
  array: { noun: 'a list', remedy: 'write [a, b], or lines that begin with "- "' },
  record: { noun: 'a group of keys', remedy: 'write its keys on the lines below, indented' },
  object: { noun: 'a group of keys', remedy: 'write its keys on the lines below, indented' },
};

/** The keys whose values other products write as `name:secret`, such as Asterisk's `register`. */
const accountKeys: ReadonlySet<unknown> = new Set(['register', 'user', 'contactUser', 'id']);

/** YAML reads the end of `{ password: ab,cd }` and of `{ password:abcd }` as a key without a value, so no error quotes such a key. */
const valuelessRemedy = 'write a space after each colon, and put a value with a comma in quotes';

/** Converts zod's issues into errors for the operator. Each unknown key gets its own error. */
export function shapeErrors(issues: readonly ShapeIssue[]): ConfigError[] {
  return issues.slice(0, configLimits.problemsMax).flatMap((issue) => {
    const path = issue.path.map((step) => (typeof step === 'number' ? step : String(step)));
    if (issue.code === 'unrecognized_keys')
      return issue.keys
        .slice(0, configLimits.problemsMax)
        .map((key) => unknownKey(path, key, issue.input));
    if (issue.code === 'invalid_key')
      return shapeErrors(below(issue, issue.issues)).map((error) => ({ ...error, at: 'key' }));
    const inner = issuesOfGroupOrList(path, issue);
    return inner === undefined ? [explain(path, issue)] : shapeErrors(inner);
  });
}

/** For a key that takes one group or a list of groups, or a plain value or a group, returns the issues of the form that the file uses. */
function issuesOfGroupOrList(path: KeyPath, issue: ShapeIssue): ShapeIssue[] | undefined {
  if (issue.code !== 'invalid_union') return undefined;
  const branches = schemasAt(path);
  const forms = branches.map(({ type }) => type).join(' ');
  if (/^(?:string|boolean) object$/u.test(forms) && isRecord(issue.input) && !isSecret(branches))
    return below(issue, issue.errors[1] ?? []);
  if (!forms.startsWith('object array')) return undefined;
  return below(issue, issue.errors[Array.isArray(issue.input) ? 1 : 0] ?? []);
}

function below(outer: ShapeIssue, inner: readonly ShapeIssue[]): ShapeIssue[] {
  return inner.map((issue) => ({ ...issue, path: [...outer.path, ...issue.path] }));
}

function explain(path: KeyPath, issue: ShapeIssue): ConfigError {
  const name = formatPath(path);
  const error = (message: string, remedy: string): ConfigError => ({
    path,
    at: 'value',
    message: `${name} ${message}`,
    remedy,
  });
  if (issue.input === undefined) return { ...error('is missing', missingRemedy(path)), at: 'key' };
  if (issue.input === null && isFreeKey(path)) {
    const message = `a key in ${formatPath(path.slice(0, -1))} has no value`;
    return { path, at: 'key', message, remedy: valuelessRemedy };
  }
  const input =
    accountKeys.has(path.at(-1)) && typeof issue.input === 'string'
      ? upToColon(issue.input)
      : issue.input;
  switch (issue.code) {
    case 'invalid_type':
      return error(...wrongType(path, issue));
    case 'invalid_value':
      return oneOf(error, issue.values.map(String), issue.input);
    case 'invalid_union':
      if (issue.discriminator !== undefined) return wrongKind(path, issue);
      return error(...noAlternative(schemasAt(path), input));
    case 'too_small':
      return error(
        `must be at least ${String(issue.minimum)}`,
        `write ${String(issue.minimum)} or more`,
      );
    case 'too_big':
      return error(...tooBig(issue));
    default: {
      const [message, remedy] = split(issue.message);
      return error(`${shown(input)}${message}`, remedy);
    }
  }
}

function wrongType(path: KeyPath, issue: ShapeIssue & { code: 'invalid_type' }): [string, string] {
  const kind = kinds[issue.expected];
  const message = `must be ${kind?.noun ?? issue.expected}, not ${nounOf(issue.input)}`;
  if (schemasAt(path).some((schema) => isDuration(path.at(-1), schema)))
    return [
      message,
      'write whole milliseconds without quotes, or a duration such as 30s, 10m or 1h30m',
    ];
  if (schemasAt(path).some((schema) => schema.const !== undefined) && schemasAt(path).length > 1)
    return noAlternative(schemasAt(path), issue.input);
  if (/bytes/iu.test(String(path.at(-1))) && /^\d+ ?[kmg]/iu.test(String(issue.input)))
    return [message, 'write the number of bytes, such as 1048576 for 1 MiB'];
  return [message, kind?.remedy ?? `write ${issue.expected}`];
}

function noAlternative(branches: readonly JsonSchema[], input: unknown): [string, string] {
  if (isSecret(branches))
    return [
      'must be text, {file: path} or {env: NAME}',
      'put the secret in quotes if YAML would read it as another type',
    ];
  const forms = branches.map(({ const: word, type = '' }) =>
    word === undefined ? (kinds[type === 'integer' ? 'int' : type]?.noun ?? type) : `"${word}"`,
  );
  const actual = typeof input === 'string' ? `"${cut(input)}"` : nounOf(input);
  const lacksQuotes = forms.includes('text') && ['number', 'boolean'].includes(typeof input);
  return [
    `must be ${forms.join(' or ')}, not ${actual}`,
    lacksQuotes ? 'put the value in quotes if it is text' : 'write one of these',
  ];
}

function tooBig(issue: ShapeIssue & { code: 'too_big' }): [string, string] {
  const most = String(issue.maximum);
  if (issue.origin === 'array') return [`has too many entries`, `write ${most} at most`];
  return [`must be at most ${most}`, `write ${most} or less`];
}

function oneOf(
  error: (message: string, remedy: string) => ConfigError,
  values: readonly string[],
  input: unknown,
): ConfigError {
  const list = values.join(', ');
  if (typeof input !== 'string')
    return error(`must be one of ${list}, not ${nounOf(input)}`, 'write one of these');
  const near = suggest(input, values);
  const remedy = near === undefined ? 'write one of these' : `did you mean "${near}"?`;
  return error(`must be one of ${list}, not "${cut(input)}"`, remedy);
}

function wrongKind(path: KeyPath, issue: ShapeIssue & { code: 'invalid_union' }): ConfigError {
  const values = 'options' in issue ? issue.options.map(String) : [];
  const last = path.at(-1);
  const actual =
    typeof issue.input === 'object' && issue.input !== null && typeof last === 'string'
      ? (issue.input as Record<string, unknown>)[last]
      : issue.input;
  const error = (message: string, remedy: string): ConfigError => ({
    path,
    at: actual === undefined ? 'key' : 'value',
    message: `${formatPath(path)} ${message}`,
    remedy,
  });
  if (actual === undefined) return error('is missing', `add it: one of ${values.join(', ')}`);
  return oneOf(error, values, actual);
}

function unknownKey(path: KeyPath, key: string, input: unknown): ConfigError {
  const known = Object.keys(propertiesAt(path, input));
  const near = suggest(key, known);
  const where = path.length === 0 ? '' : ` in ${formatPath(path)}`;
  const hint =
    near === undefined ? `valid keys here: ${known.join(', ')}` : `did you mean "${near}"?`;
  const [name, remedy] =
    isRecord(input) && input[key] === null
      ? ['without a value', `${valuelessRemedy}; ${hint}`]
      : [`"${cut(upToColon(key))}"`, hint];
  return { path: [...path, key], at: 'key', message: `unknown key ${name}${where}`, remedy };
}

/** Returns whether the operator chooses the last key of the path, as with a header name. */
function isFreeKey(path: KeyPath): boolean {
  return schemasAt(path.slice(0, -1)).some(({ additionalProperties }) =>
    isRecord(additionalProperties),
  );
}

function missingRemedy(path: KeyPath): string {
  const key = path.at(-1);
  const parent = propertiesAt(path.slice(0, -1), undefined);
  const schema = typeof key === 'string' ? parent[key] : undefined;
  const [summary] = schema?.description?.split(/\.(?: |$)/u) ?? [];
  return summary === undefined ? 'add it' : `add it (${summary})`;
}

/** Returns the keys that are allowed below `path`, from every branch of a union that the input may mean. */
function propertiesAt(path: KeyPath, input: unknown): Readonly<Record<string, JsonSchema>> {
  const chosen = schemasAt(path).filter((branch) => mayBe(branch, input));
  return Object.fromEntries(chosen.flatMap(({ properties = {} }) => Object.entries(properties)));
}

function schemasAt(path: KeyPath): JsonSchema[] {
  return path.reduce(schemasBelow, [plainJsonSchema()]);
}

/** Returns whether the input may belong to this branch of a union schema. It does not if its `kind` selects another. */
function mayBe(branch: JsonSchema, input: unknown): boolean {
  const wanted = branch.properties?.['kind']?.const;
  if (wanted === undefined || typeof input !== 'object' || input === null) return true;
  const actual = (input as Record<string, unknown>)['kind'];
  return actual === undefined || actual === wanted;
}

function nounOf(input: unknown): string {
  if (input === null) return 'nothing';
  if (Array.isArray(input)) return 'a list';
  if (typeof input === 'object') return 'a group of keys';
  if (typeof input === 'string') return 'text';
  if (typeof input === 'number') return Number.isInteger(input) ? 'a number' : 'a fraction';
  return typeof input === 'boolean' ? String(input) : typeof input;
}

function shown(input: unknown): string {
  return typeof input === 'string' ? `"${cut(input)}" ` : '';
}

/** Shortens a text for quoting, and omits the secret of `user:secret@host` and of a misplaced `password:secret`. */
function cut(whole: string): string {
  const text = whole
    .replace(/((?:secret|password|token)[:=]).+/isu, '$1…')
    .replace(/^([^:]*:\/{0,2}).*@/su, '$1…@');
  return text.length > 60 ? `${text.slice(0, 60)}…` : text;
}

function split(error: string): [message: string, remedy: string] {
  const at = error.indexOf('; ');
  return at < 0 ? [error, 'correct it'] : [error.slice(0, at), error.slice(at + 2)];
}
