import { canonicalName, isHeaderNamed, type Edits, type SipMessage } from '../../sip/index.ts';
import type { HeaderChanges, Trunk } from './trunks.ts';

/** Header changes in the form in which they are applied. */
interface Compiled {
  /** The names of the headers that are removed or replaced. */
  readonly removed: readonly string[];
  /** The header lines to add, as latin1 text. */
  readonly lines: string;
}

const compiled = new WeakMap<HeaderChanges, Compiled>();

/** Applies the `incomingHeaders` or `outgoingHeaders` of a trunk to a request. */
export function applyHeaderChanges(
  edits: Edits,
  message: SipMessage,
  changes: HeaderChanges,
): void {
  const { removed, lines } = compiled.get(changes) ?? compile(changes);
  if (removed.length === 0) return;
  for (let line = 0; line < message.lineCount; line++) {
    const start = message.lineStart(line);
    const isRemoved = removed.some((name) => isHeaderNamed(message.text, start, name));
    if (isRemoved) edits.remove(start, message.lineEnd(line));
  }
  edits.insert(message.bodyStart - 2, lines);
}

function compile(changes: HeaderChanges): Compiled {
  const { set, remove } = changes;
  const result = {
    removed: [...remove, ...Object.keys(set)].map((name) => canonicalName(name)),
    lines: Object.entries(set)
      .map(([name, value]) => `${name}: ${value.toString('latin1')}\r\n`)
      .join(''),
  };
  compiled.set(changes, result);
  return result;
}

/** Returns the header lines that a trunk adds to every request to its carrier, as latin1 text. */
export function outgoingLines({ outgoingHeaders }: Trunk): string {
  return (compiled.get(outgoingHeaders) ?? compile(outgoingHeaders)).lines;
}
