import { isDuration, isSecret, type JsonSchema } from './json-schema.ts';
import { plainJsonSchema } from './schema.ts';
import { unitMs } from './duration.ts';

/**
 * Returns a Markdown table of configuration keys with their type, default, reloadability and description.
 *
 * @param names the top-level keys to include; all by default
 */
export function configReference(names?: readonly string[]): string {
  const root = plainJsonSchema();
  const chosen = Object.entries(root.properties ?? {}).filter(
    ([name]) => names?.includes(name) ?? true,
  );
  const rows = rowsBelow('', { properties: Object.fromEntries(chosen) }, false);
  return [
    '| key | type | default | reload | description |',
    '| --- | --- | --- | --- | --- |',
    ...rows,
  ].join('\n');
}

/**
 * Returns the rows of the reference table for the configuration keys below `prefix`.
 * @param inReloadable whether the keys are inside a value that a reload replaces as a whole
 */
function rowsBelow(prefix: string, schema: JsonSchema, inReloadable: boolean): string[] {
  return (schema.oneOf ?? [schema]).flatMap((branch) => {
    const kind = branch.properties?.['kind']?.const;
    return Object.entries(branch.properties ?? {}).flatMap(([key, value]) => {
      const path = `${prefix}${key}`;
      const variant = kind === undefined || key === 'kind' ? '' : ` (${kind})`;
      const reloadable = inReloadable || value.reloadable === true;
      const cells = [
        `\`${path}\`${variant}`,
        typeOf(value, key),
        branch.required?.includes(key) === true ? '**required**' : defaultOf(value, key),
        reloadable ? 'yes' : '',
        (value.description ?? '').replaceAll('|', '\\|'),
      ];
      return [`| ${cells.join(' | ')} |`, ...nestedRows(path, value, reloadable)];
    });
  });
}

function nestedRows(path: string, schema: JsonSchema, reloadable: boolean): string[] {
  const { additionalProperties: named, anyOf = [] } = schema;
  if (named && isGroup(named)) return rowsBelow(`${path}.NAME.`, named, reloadable);
  // A key that takes a group, or else a list of groups or a switch, has its members listed once.
  const sole = isSecret(anyOf) ? undefined : anyOf.find(isGroup);
  if (sole !== undefined) return rowsBelow(`${path}.`, sole, reloadable);
  if (schema.items === undefined) return rowsBelow(`${path}.`, schema, reloadable);
  const branches = schema.items.anyOf ?? [];
  const group = isSecret(branches) ? undefined : branches.find(isGroup);
  return rowsBelow(`${path}[].`, group ?? schema.items, reloadable);
}

function isGroup(schema: JsonSchema): boolean {
  return schema.properties !== undefined || schema.oneOf !== undefined;
}

function typeOf(schema: JsonSchema, key: string): string {
  const words = schema.const === undefined ? schema.enum : [schema.const];
  if (words !== undefined) return words.map((word) => `\`${word}\``).join(', ');
  if (schema.anyOf !== undefined)
    return isSecret(schema.anyOf)
      ? 'secret'
      : schema.anyOf.map((one) => typeOf(one, key)).join(', ');
  if (schema.items !== undefined) return listTypeOf(schema.items, schema.maxItems);
  if (isGroup(schema)) return 'group';
  if (isDuration(key, schema))
    return `duration, ${duration(schema.minimum!)} to ${duration(schema.maximum!)}`;
  return schema.type === 'object' ? mapTypeOf(schema) : plainTypeOf(schema);
}

function mapTypeOf({ additionalProperties: named }: JsonSchema): string {
  return named && isGroup(named) ? 'map of groups' : 'map of text';
}

function listTypeOf(items: JsonSchema, maxItems: number | undefined): string {
  const list = isSecret(items.anyOf ?? []) ? 'list of secrets' : 'list';
  return maxItems === undefined ? list : `${list}, up to ${maxItems}`;
}

function plainTypeOf({ type = 'anything', minimum, maximum }: JsonSchema): string {
  if (minimum === undefined || maximum === undefined) return type === 'string' ? 'text' : type;
  return `${type}, ${minimum} to ${maximum}`;
}

function defaultOf(schema: JsonSchema, key: string): string {
  const value = schema.default;
  if (value === undefined || isGroup(schema)) return '';
  if (isDuration(key, schema)) return `\`${duration(value as number)}\``;
  return `\`${typeof value === 'string' ? value : JSON.stringify(value)}\``;
}

/** Formats milliseconds in the largest unit that divides them, as the file accepts it. */
function duration(ms: number): string {
  const [unit, size] = Object.entries(unitMs).findLast(([, one]) => ms % one === 0)!;
  return ms === 0 ? '0' : `${ms / size}${unit}`;
}
