import { writeLatin1 } from '../../base/latin1-text.ts';

/* The parts that `buildRequest` and `buildResponse` share. A message is built as latin1 text, one character per byte. */

/** Encodes text as UTF-8 with one character per byte. */
export function latin1OfUtf8(text: string): string {
  return /[^\0-\x7f]/.test(text) ? Buffer.from(text, 'utf8').toString('latin1') : text;
}

/** Returns the bytes of a message, after adding Content-Length to its start line and headers. */
export function withBody(lines: string, body: Uint8Array | undefined): Buffer {
  const bodyBytes = body?.length ?? 0;
  const head = `${lines}Content-Length: ${bodyBytes}\r\n\r\n`;
  const bytes = Buffer.allocUnsafe(head.length + bodyBytes);
  writeLatin1(bytes, head, 0);
  if (body !== undefined) bytes.set(body, head.length);
  return bytes;
}
