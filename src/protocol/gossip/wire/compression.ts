import { expandLzw } from './lzw.ts';
import type { Decoded } from '../message.ts';
import { Fields, measureValue } from './msgpack.ts';

const lzwAlgorithm = 0;
/**
 * The number of msgpack values allowed in a compressed message. Its map has two fields; the rest is room for
 * extensions.
 */
const valuesMax = 16;

/** Returns the offset at which a compressed message ends. `start` is the offset just after its type byte. */
export function measureCompressed(
  bytes: Uint8Array,
  start: number,
): number | 'incomplete' | 'malformed' {
  return measureValue(bytes, start, valuesMax);
}

/**
 * Decompresses a message to at most `bytesMax` bytes. `body` follows the type byte and is a msgpack map with the
 * algorithm and the compressed data.
 */
export function expand(body: Uint8Array, bytesMax: number): Decoded<Uint8Array> {
  // Count the values before decoding, because millions of small values in one message would take gigabytes of memory.
  if (measureCompressed(body, 0) !== body.length) return { ok: false, errorCode: 'malformed' };
  let packed: Uint8Array;
  try {
    const fields = Fields.read(body, body.length);
    if (fields.uint('Algo', 255) !== lzwAlgorithm) return { ok: false, errorCode: 'unsupported' };
    packed = fields.view('Buf');
  } catch {
    return { ok: false, errorCode: 'malformed' };
  }
  return expandLzw(packed, bytesMax);
}
