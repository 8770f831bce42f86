import { Buffer, isAscii, isUtf8 } from 'node:buffer';
import { decodeFile, undecodable, type FileText } from '../../base/file-text.ts';
import type { ErrorList } from './error-list.ts';

const declaration =
  /^<\?xml\s+version\s*=\s*(?:"1\.0"|'1\.0')(?:\s+encoding\s*=\s*(?:"[^"]*"|'[^']*'))?(?:\s+standalone\s*=\s*(?:"(?:yes|no)"|'(?:yes|no)'))?\s*\?>/;
// White space before the declaration is accepted here, because the XML reader reports it as a separate error.
const encoding = /^\ufeff?\s*<\?xml\s[^>]*?encoding\s*=\s*["']([^"']*)["']/;

const westernEncoding = /^(?:iso-8859-1|iso-8859-15|windows-1252|us-ascii)$/i;

// These are the characters that XML 1.0 section 2.2 forbids, plus DEL, which no rule needs.
const forbidden = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f\ufffe\uffff]/;

/** Decodes a file in the encoding of its byte order mark, or else of its XML declaration (XML 1.0 section 4.3.3). */
export function decodeXml(bytes: Uint8Array): FileText {
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  // A declaration is not found after a byte order mark, which takes precedence.
  const declared = declaredEncoding(buffer.toString('latin1', 0, 256)) ?? 'UTF-8';
  // A file whose declaration is legible as ASCII cannot be UTF-16, although .NET programs often declare that.
  if (/^utf-(?:8|16)/i.test(declared)) return decodeFile(bytes);
  // Editors save a file as UTF-8 without updating its declaration. Reading "é" as "Ã©" would change routing keys.
  if (westernEncoding.test(declared) && !isAscii(bytes) && isUtf8(bytes))
    return undecodable(
      `the file declares ${declared}, but is UTF-8`,
      '',
      'declare encoding="UTF-8"',
    );
  // The Encoding Standard reads this name as Windows-1252, but XML does not.
  if (/^iso-8859-1$/i.test(declared))
    return { ok: true, text: buffer.toString('latin1'), hasByteOrderMark: false };
  return decodeFile(bytes, declared);
}

/** Converts all line ends to LF (XML 1.0 section 2.11). */
export function withLineFeeds(text: string): string {
  return text.replace(/\r\n?/g, '\n');
}

/** Reports an invalid XML declaration or a forbidden character, and returns whether the text has neither. */
export function checkXmlText(text: string, report: ErrorList): boolean {
  if (/^<\?xml\s/.test(text) && !declaration.test(text)) {
    report.add(0, '', 'invalid XML declaration; expected version="1.0"');
    return false;
  }
  const control = forbidden.exec(text);
  if (control === null) return true;
  const code = control[0].charCodeAt(0).toString(16).toUpperCase().padStart(4, '0');
  report.add(control.index, '', `control character U+${code} is not allowed`);
  return false;
}

/** The encoding that the XML declaration of a text names. */
export function declaredEncoding(text: string): string | undefined {
  return encoding.exec(text)?.[1];
}
