/** Navigates the JSON Schema of the configuration, which tells what kind of value each key takes. */

/** The part of JSON Schema that zod writes for a configuration. */
export interface JsonSchema {
  readonly $ref?: string;
  readonly $defs?: Readonly<Record<string, JsonSchema>>;
  readonly type?: string;
  readonly description?: string;
  /** Set on a configuration key whose new value takes effect on reload. The published JSON Schema omits this flag. */
  readonly reloadable?: boolean;
  /** Selects the warnings of `doubtful-values.ts` for a text. The published JSON Schema omits this mark too. */
  readonly holds?:
    | 'trusted-network'
    | 'literal'
    | 'wildcard'
    | 'path-prefix'
    | 'sip-header-text'
    | 'header-text'
    | 'header-template';
  readonly const?: string;
  readonly default?: unknown;
  readonly enum?: readonly string[];
  readonly pattern?: string;
  readonly anyOf?: readonly JsonSchema[];
  readonly oneOf?: readonly JsonSchema[];
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly required?: readonly string[];
  readonly maxItems?: number;
  readonly minimum?: number;
  readonly maximum?: number;
}

/** The branches of a union, or the schema itself. */
export function alternatives(schema: JsonSchema): readonly JsonSchema[] {
  return schema.oneOf ?? schema.anyOf ?? [schema];
}

/** Returns every schema that may apply to the member or list item `step` of a value with these schemas. */
export function schemasBelow(branches: readonly JsonSchema[], step: string | number): JsonSchema[] {
  return branches.flatMap(({ items, properties = {}, additionalProperties }) => {
    const member = Object.hasOwn(properties, step) ? properties[step] : additionalProperties;
    const below = typeof step === 'number' ? items : member;
    return below === undefined || below === false ? [] : alternatives(below);
  });
}

/** Returns whether a configuration key with these schemas takes a secret: text, `{ file: path }` or `{ env: NAME }`. */
export function isSecret(branches: readonly JsonSchema[]): boolean {
  return branches.some(({ properties }) => properties?.['env'] !== undefined);
}

/** Returns whether a configuration key with these schemas takes a single string, number or boolean. */
export function isScalar(branches: readonly JsonSchema[]): boolean {
  return branches.length > 0 && branches.every(({ type }) => type !== 'object' && type !== 'array');
}

/**
 * Returns whether a configuration key takes a duration in milliseconds. The suffix "Ms" is not enough to tell, because
 * a configured header name may end in "Ms" too, so the key's type is also checked.
 */
export function isDuration(key: string | number | undefined, schema: JsonSchema): boolean {
  return schema.type === 'integer' && typeof key === 'string' && key.endsWith('Ms');
}
