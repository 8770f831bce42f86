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
  /** The header lines to add, as latin1 text. */
  readonly lines: string;
}

const compiled = new WeakMap<HeaderChanges, Compiled>();

/**
 * Applies the `incomingHeaders` or `outgoingHeaders` of a trunk to a request.
 * @param decided the headers that a feature's stage sets or removes, and that the trunk therefore does not set
 */
export function applyHeaderChanges(
  edits: Edits,
  message: SipMessage,
  changes: HeaderChanges,
  decided: readonly string[] = [],
): void {
  const { removed, lines } = compiled.get(changes) ?? compile(changes);
  if (removed.length === 0) return;
  removeHeaders(edits, message, removed);
  const isFree = ([name]: readonly [string, Buffer]): boolean =>
    !decided.some((it) => !it.includes('*') && matchesHeader(it, name));
  const kept = decided.length === 0 ? lines : linesOf(Object.entries(changes.set).filter(isFree));
  edits.insert(message.bodyStart - 2, kept);
}

/** Removes every spelling of the headers with these names. A name with a wildcard takes longer to compare. */
export function removeHeaders(edits: Edits, message: SipMessage, names: readonly string[]): void {
  for (const name of names) {
    const isPattern = name.includes('*');
    for (let line = 0; line < message.lineCount; line++) {
      const start = message.lineStart(line);
      const isNamed = isPattern
        ? matchesHeader(name, nameOfLine(message, line))
        : isHeaderNamed(message.text, start, name);
      if (isNamed) edits.remove(start, message.lineEnd(line));
    }
  }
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
    lines: linesOf(Object.entries(set)),
  };
  compiled.set(changes, result);
  return result;
}

function linesOf(headers: readonly (readonly [string, Buffer])[]): string {
  return headers.map(([name, value]) => `${name}: ${value.toString('latin1')}\r\n`).join('');
}

/** Returns the header lines that a trunk adds to every request to its carrier, as latin1 text. */
export function outgoingLines({ outgoingHeaders }: Trunk): string {
  return (compiled.get(outgoingHeaders) ?? compile(outgoingHeaders)).lines;
}
