import { demand } from '../facts.ts';

/* Turns a JSON Schema into facts, for the configuration file and for the bodies of the admin API. */

export type Schema = Readonly<Partial<Record<keyof typeof bounds, number>>> & {
  readonly $ref?: string;
  readonly type?: string | readonly string[];
  readonly nullable?: boolean;
  readonly const?: unknown;
  readonly enum?: readonly unknown[];
  readonly pattern?: string;
  readonly default?: unknown;
  readonly anyOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly allOf?: readonly Schema[];
  readonly items?: Schema;
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | boolean;
  readonly required?: readonly string[];
};

const bounds = {
  minimum: 'at least #',
  exclusiveMinimum: 'more than #',
  maximum: 'at most #',
  exclusiveMaximum: 'less than #',
  minLength: 'at least # characters',
  maxLength: 'at most # characters',
  minItems: 'at least # items',
  maxItems: 'at most # items',
};

/**
 * Returns the facts of a value that may match any of `schemas`.
 *
 * @param use whether users write the value, so that its limits are demands, or read it
 */
export function schemaFacts(
  subject: string,
  schemas: readonly Schema[],
  use: 'written' | 'read',
): string[] {
  const branches = schemas.flatMap(alternativesOf);
  const objects = branches.filter(({ type }) => type === 'object');
  const offers = branches.flatMap((branch) =>
    kindsOf(branch).map((kind) => [`${subject}: may be ${kind}`, branch] as const),
  );
  // A demand holds only if no other branch of the same kind lets users avoid it.
  const demands = [...Map.groupBy(offers, ([offer]) => offer)].flatMap(([offer, all]) =>
    common(all.map(([, branch]) => requirementsOf(branch))).map((it) => demand(offer, it)),
  );
  const present = common(objects.map(({ required = [] }) => required));
  const below = Map.groupBy(branches.flatMap(partsOf), ([step]) => step);
  return [
    ...offers.map(([offer]) => offer),
    ...(use === 'written' ? demands : present.map((name) => `${subject}.${name}: is always there`)),
    // A default of `{}` only says that a section may be left out.
    ...schemas
      .map((schema) => JSON.stringify(schema.default ?? {}))
      .flatMap((text) => (text === '{}' ? [] : `${subject}: defaults to ${text}`)),
    ...[...below].flatMap(([step, parts]) =>
      schemaFacts(
        subject + step,
        parts.map(([, part]) => part),
        use,
      ),
    ),
  ];
}

function alternativesOf(schema: Schema): Schema[] {
  const inner = (schema.anyOf ?? schema.oneOf ?? schema.allOf)?.flatMap(alternativesOf);
  return [...(inner ?? [schema]), ...(schema.nullable === true ? [{ type: 'null' }] : [])];
}

function wordsOf(schema: Schema): string[] | undefined {
  const words = 'const' in schema ? [schema.const] : schema.enum;
  return words?.map((word) => JSON.stringify(word));
}

function kindsOf(schema: Schema): string[] {
  const { $ref, type = 'anything', pattern, properties = {}, required = [] } = schema;
  if ($ref !== undefined) return [`<${$ref.split('/').at(-1)!}>`];
  if (pattern !== undefined) return [`string matching ${pattern}`];
  // Each variant of a discriminated union is an offer of its own, because it has its own required members.
  const variants = required.flatMap((name) => {
    const words = wordsOf(alternativesOf(properties[name] ?? {})[0]!);
    return words?.length === 1 ? `object with ${name} ${words[0]!}` : [];
  });
  return wordsOf(schema) ?? [type, variants].flat();
}

function requirementsOf(schema: Schema): string[] {
  const limits = Object.entries(bounds).flatMap(([keyword, text]) => {
    const value = schema[keyword as keyof typeof bounds] ?? Infinity;
    // Zod gives every integer the bounds of a safe integer.
    return Math.abs(value) < Number.MAX_SAFE_INTEGER ? text.replace('#', String(value)) : [];
  });
  return [...limits, ...(schema.required ?? []).map((name) => `member ${name}`)];
}

function partsOf({ properties = {}, additionalProperties, items }: Schema): [string, Schema][] {
  const parts = Object.entries(properties).map(([name, it]): [string, Schema] => [`.${name}`, it]);
  if (typeof additionalProperties === 'object') parts.push(['.*', additionalProperties]);
  if (items !== undefined) parts.push(['[]', items]);
  return parts;
}

function common([first = [], ...others]: readonly (readonly string[])[]): string[] {
  return first.filter((item) => others.every((other) => other.includes(item)));
}
