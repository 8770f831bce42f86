import {
  canonicalName,
  Edits,
  isHeaderNamed,
  matchesHeader,
  nameOfLine,
  type SipMessage,
} from '../../../protocol/sip/index.ts';
import { edited } from './translation/edited.ts';
import { filtersResponses, type HeaderChanges, type HeaderKey, type Trunk } from './trunks.ts';

/** Header changes in the form in which they are applied. */
interface Compiled {
  /** The names of the headers that are removed or replaced. */
  readonly removed: readonly string[];
  /** The names with a wildcard, which take longer to compare. */
  readonly patterns: readonly string[];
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
  const { removed, patterns, lines } = compiled.get(changes) ?? compile(changes);
  if (removed.length === 0) return;
  for (let line = 0; line < message.lineCount; line++) {
    const start = message.lineStart(line);
    const isRemoved =
      removed.some((name) => isHeaderNamed(message.text, start, name)) ||
      patterns.some((pattern) => matchesHeader(pattern, nameOfLine(message, line)));
    if (isRemoved) edits.remove(start, message.lineEnd(line));
  }
  edits.insert(message.bodyStart - 2, lines);
}

/** Applies a trunk's `remove` to a response. */
export function withoutHeaders(response: SipMessage, trunk: Trunk, key: HeaderKey): SipMessage {
  if (!filtersResponses(trunk, key)) return response;
  const edits = new Edits(response);
  for (let line = 0; line < response.lineCount; line++) {
    if (removesHeader(trunk[key], nameOfLine(response, line)))
      edits.remove(response.lineStart(line), response.lineEnd(line));
  }
  return edited(response, edits);
}

export function removesHeader({ remove }: HeaderChanges, name: string): boolean {
  return remove.some((pattern) => matchesHeader(pattern, name));
}

function compile(changes: HeaderChanges): Compiled {
  const { set, remove } = changes;
  const result = {
    removed: [...remove, ...Object.keys(set)].map((name) => canonicalName(name)),
    patterns: remove.filter((name) => name.includes('*')),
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
