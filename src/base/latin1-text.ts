import { Buffer } from 'node:buffer';

/** Decodes bytes as latin1, one character for each byte. */
export function latin1Text(chunk: Uint8Array): string {
  const bytes = Buffer.isBuffer(chunk)
    ? chunk
    : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
  return bytes.toString('latin1');
}
