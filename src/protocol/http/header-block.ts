import { Buffer } from 'node:buffer';
import { isHeaderValue, isToken, withoutBlanks } from './characters.ts';
import type { HeaderList } from './field.ts';
import { isName, lineBit, type LineIndex, type LineSet, readFields } from './field-lines.ts';
import { anyInitial, initialBit, type NameFilter } from './name-filter.ts';

/** The name lengths of a block whose lines have not been indexed. */
const anyLength = -1;

/**
 * The validated header lines of one message: names are tokens, and values have no control character except tab. They
 * are stored as latin1 wire text (`Name: value\r\n`), because most headers are forwarded unchanged. A list of pairs is
 * built only on demand.
 */
export class HeaderBlock {
  // tsc would replace the class name with an alias that it assigns only after this line has run.
  static readonly empty: HeaderBlock = new this('', [0]);

  /** All header lines of the message as latin1 text, each with its CRLF. */
  readonly text: string;
  #index: LineIndex | undefined;
  #list: HeaderList | undefined;
  /** One bit for each name length, modulo 32. Most lookups are for an absent header, and end at this mask. */
  #nameLengths: number;
  /** One bit for the first letter of each name. It may still include removed lines. */
  readonly #initials: number;

  private constructor(
    text: string,
    index?: LineIndex,
    nameLengths = lengthsOf(index),
    initials = anyInitial,
  ) {
    this.text = text;
    this.#index = index;
    this.#nameLengths = nameLengths;
    this.#initials = initials;
  }

  /** Wraps lines that a parser has already validated. If `index` is omitted, it is built on the first lookup. */
  static checked(text: string, index?: LineIndex, initials?: number): HeaderBlock {
    return text === ''
      ? HeaderBlock.empty
      : new HeaderBlock(text, index, lengthsOf(index), initials);
  }

  /**
   * Validates header lines from another peer. There is no count limit, because that peer enforced it before adding its
   * own headers. Returns undefined if the lines are malformed or include a framing header. The values are not
   * interpreted again.
   *
   * @param bytes the bytes from which the text was decoded, starting at `offset`
   */
  static read(
    text: string,
    bytes: Uint8Array = Buffer.from(text, 'latin1'),
    offset = 0,
  ): HeaderBlock | undefined {
    const index = readFields({ text, bytes, offset }, 0, undefined, Infinity);
    if ('kind' in index) return undefined;
    const block = HeaderBlock.checked(text, index);
    return block.has('content-length') || block.has('transfer-encoding') ? undefined : block;
  }

  /** Wraps validated lines that are appended to many messages. They are indexed at once, for {@link joinedWith}. */
  static indexed(text: string): HeaderBlock {
    return HeaderBlock.checked(text, indexOf(text));
  }

  /** Builds a block from name-value pairs. Throws a TypeError for an invalid header or a framing header. */
  static of(list: HeaderList): HeaderBlock {
    return HeaderBlock.checked(fieldLines(list));
  }

  /** Returns false if the header with this lower-case name is certainly absent. This never reads the text. */
  mayHave(lower: string): boolean {
    return (
      (this.#nameLengths & (1 << lower.length)) !== 0 &&
      (this.#initials & initialBit(lower.charCodeAt(0))) !== 0
    );
  }

  /** Returns whether there is a header with this lower-case name. */
  has(lower: string): boolean {
    return this.#first(lower) >= 0;
  }

  /** Returns the first value of the header with this lower-case name, or undefined. */
  get(lower: string): string | undefined {
    const at = this.#first(lower);
    return at < 0 ? undefined : this.#valueAt(at);
  }

  /** Returns all values of the header with this lower-case name, in order. */
  all(lower: string): string[] {
    const values: string[] = [];
    for (let at = this.#first(lower); at >= 0; at = this.#find(lower, at + 2)) {
      values.push(this.#valueAt(at));
    }
    return values;
  }

  /** Returns the names and values in order. The list is cached. */
  list(): HeaderList {
    if (this.#list !== undefined) return this.#list;
    const index = this.#indexed();
    const list: [string, string][] = [];
    for (let at = 0; at + 1 < index.length; at += 2) {
      list.push([this.text.slice(index[at], index[at + 1]), this.#valueAt(at)]);
    }
    return (this.#list = list);
  }

  /**
   * Returns a block with more lines appended. They must be validated and end in CRLF.
   * @param name the name of all those lines, if they have only one
   */
  followedBy(lines: string, name?: string): HeaderBlock {
    if (lines === '') return this;
    const lengths = name === undefined ? anyLength : this.#nameLengths | (1 << name.length);
    return new HeaderBlock(this.text + lines, undefined, lengths);
  }

  /** Returns a block with the lines of another block appended. Absent headers can still be ruled out without a search. */
  joinedWith(other: HeaderBlock): HeaderBlock {
    return new HeaderBlock(
      this.text + other.text,
      undefined,
      this.#nameLengths | other.#nameLengths,
    );
  }

  /**
   * Returns the lines for whose lower-case name `isRetained` returns true.
   *
   * @param prefilter lines whose names it rules out stay without a call to `isRetained`
   * @param removed lines that are removed without a look at their names
   */
  filtered(
    isRetained: (lower: string) => boolean,
    prefilter?: NameFilter,
    removed: LineSet = 0,
  ): HeaderBlock {
    const isUnaffected =
      removed === 0 &&
      prefilter !== undefined &&
      (prefilter.lengthsWith(this.#initials) & this.#nameLengths) === 0;
    return isUnaffected ? this : this.#filtered(isRetained, prefilter, removed);
  }

  #filtered(
    isRetained: (lower: string) => boolean,
    prefilter: NameFilter | undefined,
    removed: LineSet,
  ): HeaderBlock {
    const { text } = this;
    const index = this.#indexed();
    let keptIndex: number[] | undefined;
    let kept = '';
    let from = 0;
    for (let at = 0; at + 1 < index.length; at += 2) {
      const start = index[at]!;
      const colon = index[at + 1]!;
      const stays =
        (removed & lineBit(at)) === 0 &&
        (prefilter?.mayMatch(text, start, colon) === false ||
          isRetained(lowerName(text, start, colon)));
      if (stays) {
        const gone = from - kept.length;
        keptIndex?.push(start - gone, colon - gone);
      } else {
        keptIndex ??= firstOf(index, at);
        kept += text.slice(from, start);
        from = index[at + 2]!;
      }
    }
    if (keptIndex === undefined) return this;
    kept += text.slice(from);
    keptIndex.push(kept.length);
    return HeaderBlock.checked(kept, keptIndex, this.#initials);
  }

  #indexed(): LineIndex {
    if (this.#index === undefined) {
      this.#index = indexOf(this.text);
      this.#nameLengths = lengthsOf(this.#index);
    }
    return this.#index;
  }

  /** This method is short enough to be inlined, so that the masks of a literal name are computed at compile time. */
  #first(lower: string): number {
    return this.mayHave(lower) ? this.#find(lower, 0) : -1;
  }

  /** Finds the next header line with this lower-case name. Returns its position in the {@link LineIndex}, or -1. */
  #find(lower: string, from: number): number {
    const index = this.#indexed();
    for (let at = from; at + 1 < index.length; at += 2) {
      const start = index[at]!;
      if (index[at + 1]! - start === lower.length && isName(this.text, start, lower)) return at;
    }
    return -1;
  }

  /** Returns the trimmed value of the header line at position `at` in the {@link LineIndex}. */
  #valueAt(at: number): string {
    const index = this.#indexed();
    return withoutBlanks(this.text, index[at + 1]! + 1, index[at + 2]! - 2);
  }
}

/**
 * Serializes name-value pairs as CRLF-terminated lines. Throws a TypeError for an invalid name or value, and for a
 * framing header: framing is generated from the body, and a second declaration could split the message.
 */
export function fieldLines(list: HeaderList): string {
  let lines = '';
  for (const [name, value] of list) {
    if (!isToken(name) || !isHeaderValue(value) || isFraming(name)) {
      throw new TypeError(
        `Cannot write header ${JSON.stringify(name)}: invalid name or value, or a framing header`,
      );
    }
    lines += `${name}: ${value}\r\n`;
  }
  return lines;
}

function isFraming(name: string): boolean {
  if (name.length !== 14 && name.length !== 17) return false;
  const lower = name.toLowerCase();
  return lower === 'content-length' || lower === 'transfer-encoding';
}

/** Returns a header name in lower case. The two names that requests most often lose need no conversion. */
function lowerName(text: string, start: number, colon: number): string {
  const name = text.slice(start, colon);
  if (name === 'Connection') return 'connection';
  return name === 'Content-Length' ? 'content-length' : name.toLowerCase();
}

/** Unlike `slice`, this leaves room in the array, so that the next `push` does not copy it again. */
function firstOf(index: LineIndex, count: number): number[] {
  const first: number[] = [];
  for (let at = 0; at < count; at++) first.push(index[at]!);
  return first;
}

function lengthsOf(index: LineIndex | undefined): number {
  if (index === undefined) return anyLength;
  let lengths = 0;
  for (let at = 0; at + 1 < index.length; at += 2) lengths |= 1 << (index[at + 1]! - index[at]!);
  return lengths;
}

function indexOf(text: string): LineIndex {
  const index: number[] = [];
  // Searching for LF alone is faster than for CRLF, and validated lines contain no other LF.
  for (let at = 0; at < text.length; at = text.indexOf('\n', at) + 1) {
    index.push(at, text.indexOf(':', at));
  }
  index.push(text.length);
  return index;
}
