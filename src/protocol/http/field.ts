import { isBlank, isTokenByte, isValueByte } from './characters.ts';

/** Name and value of one header. */
export type Field = readonly [name: string, value: string];

/** Header names and values as received, in latin1 and in order. */
export type HeaderList = readonly Field[];

const colon = 0x3a;

/**
 * Parses one header line without its CRLF (RFC 9112 section 5). Returns undefined for a missing or invalid name, white
 * space before the colon, a fold, or a control character in the value.
 */
export function parseField(bytes: Buffer, start: number, end: number): Field | undefined {
  let nameEnd = start;
  while (nameEnd < end && isTokenByte(bytes[nameEnd]!)) nameEnd++;
  if (nameEnd === start || nameEnd === end || bytes[nameEnd] !== colon) return undefined;
  let first = nameEnd + 1;
  let last = end;
  while (first < last && isBlank(bytes[first]!)) first++;
  while (last > first && isBlank(bytes[last - 1]!)) last--;
  for (let at = first; at < last; at++) if (!isValueByte(bytes[at]!)) return undefined;
  return [bytes.toString('latin1', start, nameEnd), bytes.toString('latin1', first, last)];
}

/**
 * Parses a list such as Accept or WWW-Authenticate (RFC 9110 section 5.6.1). Returns the first word of each element in
 * lower case, without its parameters. A quoted string may contain commas.
 */
export function elementNames(...values: readonly string[]): string[] {
  return values
    .flatMap((value) => value.replace(/"(?:[^"\\]|\\.)*"?/g, '""').split(','))
    .map((element) => element.trim().split(/[\s;]/, 1)[0]!.toLowerCase());
}
