import { unicodeForm } from '../base/unicode.ts';
import type { Problem } from './problem.ts';

export type YamlText =
  | { readonly ok: true; readonly text: string }
  | { readonly ok: false; readonly problem: Problem };

/**
 * Decodes a YAML file in UTF-8 or UTF-16 (YAML 1.2 section 5.2) and converts all line ends (section 5.4) to LF. Other
 * encodings are rejected, because the file does not say which code page it uses.
 * @param file the name shown in the error
 */
export function decodeYaml(bytes: Uint8Array, file: string): YamlText {
  const form = unicodeForm(bytes);
  try {
    const text = new TextDecoder(form, { fatal: true }).decode(bytes);
    return { ok: true, text: text.replaceAll(/\r\n?/gu, '\n') };
  } catch {
    return { ok: false, problem: { file, ...firstInvalidByte(bytes, form) } };
  }
}

/** Describes the first byte that cannot be decoded, with its line and column. */
function firstInvalidByte(bytes: Uint8Array, form: string): Omit<Problem, 'file'> {
  const remedy = 'save the file as UTF-8';
  if (form !== 'utf-8') {
    return {
      line: 1,
      column: 1,
      message: 'the file starts as UTF-16 but is not valid UTF-16',
      remedy,
    };
  }
  const text = new TextDecoder('utf-8', { ignoreBOM: true }).decode(bytes);
  const before = text.slice(0, text.indexOf('\ufffd'));
  const lines = before.split(/\r\n?|\n/u);
  const byte = bytes[Buffer.byteLength(before)] ?? 0;
  const code = byte.toString(16).toUpperCase().padStart(2, '0');
  const message = `the file is not UTF-8 text: the byte 0x${code} here belongs to another encoding, such as Windows-1252`;
  return { line: lines.length, column: lines.at(-1)!.length + 1, message, remedy };
}
