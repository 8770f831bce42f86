import { getBOMEncoding, TextDecoder } from '@exodus/bytes/encoding.js';

/*
 * Files become text here, as the WHATWG Encoding Standard defines it: a byte order mark selects UTF-8 or UTF-16, and a
 * file without one is UTF-8 unless it declares another encoding. The encoding is never guessed.
 */

/** The reason why a file cannot be decoded. The message quotes no content, because the file may hold a secret. */
export interface Undecodable {
  readonly line: number;
  readonly column: number;
  readonly message: string;
  readonly remedy: string;
}

export type FileText =
  | { readonly ok: true; readonly text: string; readonly hasByteOrderMark: boolean }
  | { readonly ok: false; readonly problem: Undecodable };

/** Returns the decoder for a file that begins with `start`. Unless it is `fatal`, invalid bytes become U+FFFD. */
export function fileDecoder(
  start: Uint8Array,
  encoding = 'utf-8',
  fatal = false,
): InstanceType<typeof TextDecoder> {
  return new TextDecoder(getBOMEncoding(start) ?? encoding, { fatal });
}

/**
 * Decodes a file without its byte order mark, or reports the first place that is not text.
 * @param encoding the encoding that the file declares
 */
export function decodeFile(bytes: Uint8Array, encoding?: string): FileText {
  try {
    const text = fileDecoder(bytes, encoding, true).decode(bytes);
    if (!text.includes('\0'))
      return { ok: true, text, hasByteOrderMark: getBOMEncoding(bytes) !== null };
  } catch (error) {
    if (error instanceof RangeError) return undecodable(`unsupported encoding ${encoding}`);
  }
  const decoder = fileDecoder(bytes, encoding);
  const text = decoder.decode(bytes);
  const [before = ''] = text.split(/[\0\ufffd]/u, 1);
  const message = text.includes('\0')
    ? 'the file contains null characters, so it is binary, or UTF-16 without a byte order mark'
    : `the file is not valid ${decoder.encoding.toUpperCase()}: the character here is in another encoding, such as Windows-1252`;
  return undecodable(message, before);
}

/** @param before the text that precedes the error */
export function undecodable(
  message: string,
  before = '',
  remedy = 'save the file as UTF-8',
): FileText {
  const lines = before.split(/\r\n?|\n/u);
  const problem = { line: lines.length, column: lines.at(-1)!.length + 1, message, remedy };
  return { ok: false, problem };
}

/** Decodes a file in which invalid bytes do no harm, such as a log, and replaces them with U+FFFD. */
export function lenientText(bytes: Uint8Array): string {
  return fileDecoder(bytes).decode(bytes);
}
