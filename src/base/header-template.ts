/** The variables of a header template. Except for `prefix`, they have the names and meanings that they have in nginx. */
export const headerVariables = [
  'remote_addr',
  'host',
  'http_host',
  'scheme',
  'request_id',
  'prefix',
] as const;

export type HeaderVariable = (typeof headerVariables)[number];

/** A configured header value: literal text, or a template with variables. */
export type HeaderValue = string | { readonly template: string };

const reference = /\$(?:\$|\{(\w*)\}|(\w*))/gu;

/** Returns the names to which a template refers as `$name` or `${name}`. `$$` is a dollar sign. */
export function variablesIn(template: string): string[] {
  return [...template.matchAll(reference)].flatMap(([, braced, bare]) => braced ?? bare ?? []);
}

/** Replaces the variables of a valid template in one pass, so that a value is never read as a template. */
export function expandTemplate(
  template: string,
  valueOf: (name: HeaderVariable) => string,
): string {
  return template.replace(reference, (_, braced?: HeaderVariable, bare?: HeaderVariable) => {
    const name = braced ?? bare;
    return name === undefined ? '$' : valueOf(name);
  });
}
