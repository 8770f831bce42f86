import bencode from 'bencode';
import { isRecord } from '../../base/is-record.ts';

/* A datagram of rtpengine's ng protocol consists of a cookie, a space and a dictionary in bencode. */

export type Dictionary = Readonly<Record<string, unknown>>;

const { decode } = bencode;
const readString = decode.buffer;

// The library accepts a negative length, with which it would read the same bytes for ever.
decode.buffer = (): Uint8Array => {
  const start = decode.position;
  const bytes = readString();
  if (!(decode.position > start)) throw new RangeError('a string has a negative length');
  return bytes;
};

/** Members whose value is undefined are left out. */
export function encodeDatagram(cookie: string, content: Dictionary): Buffer {
  return Buffer.concat([Buffer.from(`${cookie} `), bencode.encode(content)]);
}

export function cookieOf(datagram: Buffer): string {
  return datagram.toString('latin1', 0, Math.max(0, datagram.indexOf(' ')));
}

/** Returns the dictionary of a datagram, whose strings are bytes, or undefined if it is malformed. */
export function decodeDatagram(datagram: Buffer): Dictionary | undefined {
  try {
    const content = decode(datagram.subarray(datagram.indexOf(' ') + 1));
    return isRecord(content) ? content : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a decoded string as latin1 text, and an empty string for a value of another type. */
export function textOf(value: unknown): string {
  return value instanceof Uint8Array ? Buffer.from(value).toString('latin1') : '';
}

/** Returns the reason in a reply that reports an error. */
export function errorOf(reply: Dictionary): string {
  return textOf(reply['error-reason']).slice(0, 200);
}

export function bytesOf(latin1: string): Buffer {
  return Buffer.from(latin1, 'latin1');
}

/** rtpengine sends some numbers as strings. */
export function numberOf(value: unknown): number | undefined {
  const number = typeof value === 'number' ? value : Number.parseFloat(textOf(value));
  return Number.isFinite(number) ? number : undefined;
}

export function dictionaryOf(value: unknown): Dictionary {
  return isRecord(value) ? value : {};
}

export function listOf(value: unknown): readonly unknown[] {
  return Array.isArray(value) ? value : [];
}
