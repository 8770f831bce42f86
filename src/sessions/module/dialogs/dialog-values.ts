/** The values that a module has stored with a dialog, as JSON would restore them. */
export type DialogValues = Readonly<Record<string, unknown>>;

export function dialogValue(values: DialogValues | undefined, name: string): unknown {
  return values && Object.hasOwn(values, name) ? structuredClone(values[name]) : undefined;
}

/**
 * Returns the values with a copy of `value` under `name`, or without that name if `value` is undefined.
 * @throws {TypeError} if the value cannot be serialised as JSON
 */
export function withDialogValue(
  values: DialogValues | undefined,
  name: string,
  value: unknown,
): DialogValues {
  const { [name]: _former, ...others } = values ?? {};
  if (value === undefined) return others;
  const text = JSON.stringify(value) as string | undefined;
  if (text === undefined)
    throw new TypeError(`The dialog value "${name}" cannot be serialised as JSON`);
  return { ...others, [name]: JSON.parse(text) as unknown };
}
