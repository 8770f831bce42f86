import { Buffer } from 'node:buffer';

const nameCharactersMax = 253;
/** A name has at most 127 labels, so a longer chain of compression pointers can only waste CPU time. */
const pointersMax = 127;
const name = /^[a-z0-9_-]{1,63}(?:\.[a-z0-9_-]{1,63})*$/;

/** Returns a name in lower case without its trailing dot, or undefined if it is not a valid name to query. */
export function parseDnsName(text: string): string | undefined {
  const folded = (text.endsWith('.') ? text.slice(0, -1) : text).toLowerCase();
  return folded.length <= nameCharactersMax && name.test(folded) ? folded : undefined;
}

/** Encodes a name (RFC 1035 section 3.1). Its labels must have 1 to 63 ASCII characters. */
export function encodeName(text: string): Buffer {
  const labels = text.split('.').filter((label) => label !== '');
  const parts = labels.map((label) => Buffer.from([label.length, ...Buffer.from(label, 'latin1')]));
  return Buffer.concat([...parts, Buffer.from([0])]);
}

/**
 * Reads a name in lower case; the root is the empty string. Octets that are invalid in host and service names become
 * `?`, so that such a name never matches a queried one.
 *
 * @returns the name and the offset just after it
 * @throws RangeError if the name extends beyond the message or its pointers form a loop
 */
export function readName(bytes: Buffer, start: number): { text: string; next: number } {
  const labels: string[] = [];
  let characters = 0;
  let pointers = 0;
  let next = -1;
  let at = start;
  // Every compression pointer must point backwards (RFC 1035 section 4.1.4: "a prior occurrence").
  let limit = start;
  for (;;) {
    const length = bytes.readUInt8(at);
    if (length >= 0xc0) {
      if (next < 0) next = at + 2;
      at = bytes.readUInt16BE(at) & 0x3fff;
      pointers += 1;
      if (at >= limit || pointers > pointersMax) throw new RangeError('pointer that leads nowhere');
      limit = at;
    } else if (length === 0) {
      return { text: labels.join('.'), next: next < 0 ? at + 1 : next };
    } else {
      const end = at + 1 + length;
      characters += length + 1;
      if (length > 63 || end > bytes.length || characters > nameCharactersMax + 1) {
        throw new RangeError('label beyond the end');
      }
      const label = bytes.toString('latin1', at + 1, end).toLowerCase();
      labels.push(label.replace(/[^a-z0-9_-]/g, '?'));
      at = end;
    }
  }
}
