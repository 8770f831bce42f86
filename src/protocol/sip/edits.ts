import type { Buffer } from 'node:buffer';
import { writeLatin1 } from '../../base/latin1-text.ts';
import { messageBuffer } from '../../base/message-memory.ts';

/** The parts of a {@link SipMessage} that {@link Edits} needs. */
export interface Editable {
  readonly bytes: Buffer;
  /** The start of `bytes` as latin1 text, one character per byte. */
  readonly text: string;
  /** The offset of the body. All edits lie before it. */
  readonly bodyStart: number;
}

interface Splice {
  readonly start: number;
  readonly end: number;
  readonly text: string;
}

/**
 * Records changes to a message's start line and headers against the original offsets, and applies them in one copy.
 * Ranges must not overlap, except that the same range may be removed twice. Insertions at the same offset keep the order in which they were recorded.
 */
export class Edits {
  readonly #message: Editable;
  /** The recorded changes, sorted by start offset. Their text is latin1, one character per byte. */
  readonly #splices: Splice[] = [];

  constructor(message: Editable) {
    this.#message = message;
  }

  get isEmpty(): boolean {
    return this.#splices.length === 0;
  }

  /** Replaces `start`..`end` with latin1 text. Equal offsets insert, and empty text removes. */
  replace(start: number, end: number, text: string): void {
    const splices = this.#splices;
    const splice = { start, end, text };
    let at = splices.length;
    while (at > 0 && splices[at - 1]!.start > start) at--;
    // An insertion precedes a replacement that starts at the same offset, or the replaced text would be copied after all.
    while (at > 0 && splices[at - 1]!.start === start && splices[at - 1]!.end > end) at--;
    for (let to = splices.length; to > at; to--) splices[to] = splices[to - 1]!;
    splices[at] = splice;
  }

  insert(at: number, text: string): void {
    this.replace(at, at, text);
  }

  remove(start: number, end: number): void {
    this.replace(start, end, '');
  }

  /** Returns the edited message. The headers are joined as a string first, so they need only one buffer write. */
  toBuffer(): Buffer {
    const { bytes, text, bodyStart } = this.#message;
    let head = '';
    let read = 0;
    for (const splice of this.#splices) {
      head += text.slice(read, splice.start) + splice.text;
      read = splice.end;
    }
    const textEnd = text.length === bytes.length ? text.length : bodyStart;
    head += text.slice(read, textEnd);
    const result = messageBuffer(head.length + bytes.length - textEnd);
    writeLatin1(result, head, 0);
    if (bytes.length > textEnd) bytes.copy(result, head.length, textEnd);
    return result;
  }
}
