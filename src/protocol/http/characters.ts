/** Bit flags for the character classes of RFC 9110 section 5.6.2, RFC 9112 section 3.2 and RFC 3986. */
const tokenBit = 1;
const valueBit = 2;
const targetBit = 4;
const hostBit = 8;
const visibleBit = 16;
const addressBit = 32;
const digitBit = 64;

const classes = new Uint8Array(256);

function mark(bit: number, text: string): void {
  for (const character of text) {
    const code = character.charCodeAt(0);
    classes[code] = classes[code]! | bit;
  }
}

const alphanumeric = '0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ';
mark(tokenBit, `${alphanumeric}!#$%&'*+-.^_\`|~`);
// `@` and `,` are excluded, because two parsers could find different hosts in such an authority.
mark(hostBit, `${alphanumeric}-._~%!$&'()*+;=`);
mark(addressBit, '0123456789abcdefABCDEF:.');
mark(digitBit, '0123456789');
for (let code = 0; code < 256; code++) {
  const isControl = (code < 0x20 && code !== 0x09) || code === 0x7f;
  if (!isControl) classes[code] = classes[code]! | valueBit;
  if (!isControl && code < 0x7f) classes[code] = classes[code]! | visibleBit;
  // `#` is excluded, because a request target never contains a fragment.
  if (code > 0x20 && code < 0x7f && code !== 0x23) classes[code] = classes[code]! | targetBit;
}

/** Whether a byte is allowed in a method or a header name. */
export function isTokenByte(byte: number): boolean {
  return (classes[byte]! & tokenBit) !== 0;
}

/** Whether a byte is allowed in a header value. Tab is the only control character allowed. */
export function isValueByte(byte: number): boolean {
  return (classes[byte]! & valueBit) !== 0;
}

/** Returns the offset of the first non-token byte at or after `from`, or `end`. */
export function endOfToken(bytes: Uint8Array, from: number, end: number): number {
  let at = from;
  while (at < end && (classes[bytes[at]!]! & tokenBit) !== 0) at++;
  return at;
}

/**
 * Returns the offset of the first byte that fails {@link isValueByte}, or `end`. Values are long, and comparisons are
 * faster than the table lookup.
 */
export function endOfValue(bytes: Uint8Array, from: number, end: number): number {
  let at = from;
  for (; at < end; at++) {
    const byte = bytes[at]!;
    if (byte < 0x20 ? byte !== 0x09 : byte === 0x7f) break;
  }
  return at;
}

/** Returns the offset of the first byte that a request target may not contain, or `end`. It allows visible ASCII except `#`. */
export function endOfTarget(bytes: Uint8Array, from: number, end: number): number {
  let at = from;
  while (at < end && (classes[bytes[at]!]! & targetBit) !== 0) at++;
  return at;
}

/** Whether a byte is allowed in a chunk extension: visible ASCII, space or tab. */
export function isVisibleByte(byte: number): boolean {
  return (classes[byte]! & visibleBit) !== 0;
}

/**
 * Whether the text is a valid Host value: `host[:port]` or empty (RFC 9112 section 3.2). Only one colon is allowed, and
 * brackets only around an IPv6 address, so that no parser can find a different host in it.
 */
export function isAuthority(text: string): boolean {
  if (text === '') return true;
  const hostEnd = text.charCodeAt(0) === 0x5b ? addressEnd(text) : runOf(hostBit, text, 0);
  if (hostEnd <= 0) return false;
  if (hostEnd === text.length) return true;
  return text.charCodeAt(hostEnd) === 0x3a && runOf(digitBit, text, hostEnd + 1) === text.length;
}

/** Whether the text looks like an IP address without brackets. Only the characters are checked. */
export function isAddressText(text: string): boolean {
  const isDivided = text.includes(':') || text.includes('.');
  return isDivided && runOf(addressBit, text, 0) === text.length;
}

/** Returns the offset after the closing bracket of an IPv6 address, or -1. */
function addressEnd(text: string): number {
  const end = runOf(addressBit, text, 1);
  return end > 1 && text.charCodeAt(end) === 0x5d ? end + 1 : -1;
}

/** Returns the offset after a run of characters of one class. */
function runOf(bit: number, text: string, from: number): number {
  let at = from;
  while (at < text.length && (classes[text.charCodeAt(at)]! & bit) !== 0) at++;
  return at;
}

/** Whether the text may be written as a header name or a method. */
export function isToken(text: string): boolean {
  if (text.length === 0) return false;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0xff || (classes[code]! & tokenBit) === 0) return false;
  }
  return true;
}

/**
 * Whether the text may be written as a header value or a reason phrase. Characters above U+00FF are rejected, because
 * truncating one to a byte could produce a line feed.
 */
export function isHeaderValue(text: string): boolean {
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0xff || (classes[code]! & valueBit) === 0) return false;
  }
  return true;
}

/**
 * Returns the text between two offsets without surrounding spaces and tabs (RFC 9110 section 5.6.3). `trim` would also
 * remove a no-break space, which other parsers treat as part of the value.
 */
export function withoutBlanks(text: string, from = 0, to: number = text.length): string {
  let start = from;
  let end = to;
  while (start < end && isBlank(text.charCodeAt(start))) start++;
  while (end > start && isBlank(text.charCodeAt(end - 1))) end--;
  return text.slice(start, end);
}

/** Whether a byte or character code is a space or a tab. */
export function isBlank(code: number): boolean {
  return code === 0x20 || code === 0x09;
}
