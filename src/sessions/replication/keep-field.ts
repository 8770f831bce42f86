/**
 * The name of a session value and the value in base64url (RFC 4648 section 5). An undefined value removes the name from
 * the session.
 */
export type StoredPair = readonly [name: string, value: string | undefined];

/** The header field in which a sidecar's server stores values in a session and receives them after a failover. */
export const keepField = 'proxy-keep';

/** Matches `name=value`. It accepts padding, because many programs pad base64url. */
const pairPattern = /^([\w.~-]+)=(?:([\w-]+)={0,2})?$/;

/** Parses the `proxy-keep` fields of one message. An element that is not `name=value` yields undefined. */
export function readKeepFields(values: readonly string[]): readonly (StoredPair | undefined)[] {
  return values
    .flatMap((value) => value.split(','))
    .map((text) => text.trim())
    .filter((text) => text !== '')
    .map((text) => {
      const found = pairPattern.exec(text);
      return found === null ? undefined : [found[1]!, found[2]];
    });
}

/** Returns the `proxy-keep` header line with its CRLF, or an empty string if there are no values. */
export function writeKeepField(pairs: readonly StoredPair[]): string {
  if (pairs.length === 0) return '';
  return `${keepField}: ${pairs.map(([name, value = '']) => `${name}=${value}`).join(', ')}\r\n`;
}

/** Returns the length that a value takes in the header field, including its name and separators. */
export function pairLength(name: string, value: string | undefined): number {
  return value === undefined ? 0 : name.length + value.length + '=, '.length;
}
