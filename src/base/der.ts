import { isoText } from './time-text.ts';

/*
 * The subset of DER (ITU-T X.690) that certificates need. Each encoder returns a complete value with tag and length.
 */

const tags = {
  boolean: 0x01,
  integer: 0x02,
  bits: 0x03,
  bytes: 0x04,
  oid: 0x06,
  text: 0x0c,
} as const;

/**
 * Encodes a DER value as its tag, length and content.
 * @param tag a single-byte tag
 */
export function tagged(tag: number, ...content: readonly Uint8Array[]): Buffer {
  const body = Buffer.concat(content);
  return Buffer.concat([Buffer.from([tag, ...lengthBytes(body.length)]), body]);
}

export function sequence(...content: readonly Uint8Array[]): Buffer {
  return tagged(0x30, ...content);
}

export function set(...content: readonly Uint8Array[]): Buffer {
  return tagged(0x31, ...content);
}

/**
 * Encodes a DER INTEGER.
 * @param bytes a big-endian number with the highest bit clear and without redundant leading zeros
 */
export function integer(bytes: Uint8Array): Buffer {
  return tagged(tags.integer, bytes);
}

export function truth(): Buffer {
  return tagged(tags.boolean, Buffer.from([0xff]));
}

export function octets(content: Uint8Array): Buffer {
  return tagged(tags.bytes, content);
}

/**
 * Encodes a DER BIT STRING.
 * @param unusedBits the number of padding bits in the last byte
 */
export function bitString(content: Uint8Array, unusedBits = 0): Buffer {
  return tagged(tags.bits, Buffer.from([unusedBits]), content);
}

export function utf8(text: string): Buffer {
  return tagged(tags.text, Buffer.from(text));
}

/**
 * Encodes a DER OBJECT IDENTIFIER.
 * @param dotted an identifier such as `2.5.29.17`
 */
export function objectIdentifier(dotted: string): Buffer {
  const [first, second, ...rest] = dotted.split('.').map(Number);
  return tagged(tags.oid, Buffer.from([first! * 40 + second!, ...rest.flatMap(base128)]));
}

/** Encodes whole seconds as UTCTime until 2049 and as GeneralizedTime from 2050 (RFC 5280 section 4.1.2.5). */
export function time(ms: number): Buffer {
  const digits = isoText(ms).replaceAll(/\.\d+|\D/gu, '');
  const isShort = digits < '2050';
  return tagged(isShort ? 0x17 : 0x18, Buffer.from(`${isShort ? digits.slice(2) : digits}Z`));
}

/** Encodes an extension that is not critical (RFC 5280 section 4.1). */
export function extension(identifier: string, value: Buffer): Buffer {
  return sequence(objectIdentifier(identifier), octets(value));
}

export function commonName(text: string): Buffer {
  return sequence(set(sequence(objectIdentifier('2.5.4.3'), utf8(text))));
}

/** Reads the content of the value at the start of the bytes. It is empty if the value has another tag. */
export function contentOf(tag: number, bytes: Buffer): Buffer {
  const [found, first = 0] = bytes;
  const start = first < 0x80 ? 2 : 2 + (first & 0x7f);
  const length =
    first < 0x80 ? first : bytes.subarray(2, start).reduce((sum, byte) => sum * 256 + byte, 0);
  return bytes.subarray(start, found === tag ? start + length : start);
}

function lengthBytes(length: number): number[] {
  if (length < 0x80) return [length];
  return length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff];
}

function base128(value: number): number[] {
  const bytes = [value & 0x7f];
  for (let rest = value >> 7; rest > 0; rest >>= 7) bytes.unshift((rest & 0x7f) | 0x80);
  return bytes;
}
