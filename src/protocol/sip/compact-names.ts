import { nameOfLine } from './custom-headers.ts';
import { Edits } from './edits.ts';
import { canonicalName } from './header-names.ts';
import type { SipMessage } from './message.ts';

/** The compact forms of RFC 3261 itself, which every receiver must accept. */
const letters = new Map(
  ['v', 'f', 't', 'i', 'm', 'k', 'c', 'l'].map((it) => [canonicalName(it), it]),
);

/** Shortens a message that would not fit into a datagram otherwise (RFC 3261 section 7.3.3). */
export function withCompactNames(message: SipMessage): Buffer {
  const edits = new Edits(message);
  for (let line = 0; line < message.lineCount; line++) {
    const letter = letters.get(canonicalName(nameOfLine(message, line)));
    if (letter !== undefined)
      edits.replace(message.lineStart(line), message.valueStart(line), `${letter}: `);
  }
  return edits.toBuffer();
}
