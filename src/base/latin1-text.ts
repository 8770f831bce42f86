import { Buffer } from 'node:buffer';

/** Decodes bytes as latin1, one character for each byte. */
export function latin1Text(chunk: Uint8Array): string {
  const bytes = Buffer.isBuffer(chunk)
    ? chunk
    : Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
  return bytes.toString('latin1');
}

/** The undocumented method that `toString` calls after it has checked its arguments and looked up the encoding. */
interface Latin1Decoder {
  latin1Slice?(start: number, end: number): string;
}

/** Decodes a range, which must lie within the buffer. */
export function latin1Range(bytes: Buffer & Latin1Decoder, start: number, end: number): string {
  return bytes.latin1Slice?.(start, end) ?? bytes.toString('latin1', start, end);
}

/** The undocumented method that `write` calls after it has checked its arguments and looked up the encoding. */
interface Latin1Encoder {
  latin1Write?(text: string, offset: number, lengthBytes: number): number;
}

/** Writes text as latin1, one byte for each character. The text must fit. */
export function writeLatin1(bytes: Buffer & Latin1Encoder, text: string, offset: number): void {
  if (bytes.latin1Write === undefined) bytes.write(text, offset, 'latin1');
  else bytes.latin1Write(text, offset, text.length);
}
