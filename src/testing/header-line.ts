export type Field = readonly [name: string, value: string];

/** Returns the value of the first header with this name. */
export function valueIn(fields: readonly Field[], name: string): string | undefined {
  return fields.find(([each]) => each.toLowerCase() === name.toLowerCase())?.[1];
}

/** Returns the given headers, preceded by the defaults that none of them replaces. */
export function withDefaults(
  defaults: readonly Field[],
  specified: readonly Field[] = [],
): Field[] {
  return [...defaults.filter(([name]) => valueIn(specified, name) === undefined), ...specified];
}

/** Splits a header line into its name and its value. */
export function splitHeader(line: string): Field {
  const colon = line.indexOf(':');
  return [line.slice(0, colon), line.slice(colon + 1).trim()];
}
