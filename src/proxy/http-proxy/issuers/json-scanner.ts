import { Buffer } from 'node:buffer';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { BodyScanner, FoundId } from './body-scanner.ts';

/** The characters that end a number or literal, or start another token (RFC 8259 section 2). */
const structural = /["{}[\],:]/g;
const stringSpecial = /["\\]/g;
/** Matches a text that starts with neither an object nor an array, after an optional byte order mark. */
const notJson = /^[\s\xef\xbb\xbf]*[^\s\xef\xbb\xbf{[]/;

export interface JsonScannerOptions {
  /** Whether the start of a string above the length limit is reported. Otherwise such a string is ignored. */
  readonly shortensValues?: boolean;
  /**
   * Makes the scanner read the whole document. It calls this function if `JSON.parse` may find another value at the path
   * than the scanner, for example because a member is repeated (RFC 8259 section 4).
   */
  readonly ambiguous?: (() => void) | undefined;
}

/**
 * Finds the string or number at a path of member names, such as `data.token`, without buffering the document. An array
 * on the way stands for each of its elements.
 */
export class JsonScanner implements BodyScanner {
  /** The offsets of the latest string in the document, including its quotes. */
  stringStart = 0;
  stringEnd = 0;
  readonly #path: string;
  readonly #options: JsonScannerOptions;
  readonly #found: FoundId;
  /** The paths of the members on the way that the document has had. */
  readonly #passed = new Set<string>();
  /** The open objects and arrays, each with its own path. A path is undefined if it cannot lead to the wanted one. */
  readonly #open: { readonly isArray: boolean; readonly path: string | undefined }[] = [];
  /** The path of the value that comes next. */
  #at: string | undefined = '';
  #expectsName = false;
  #isInString = false;
  #isEscaped = false;
  /** The text of the current token, if that token may matter. */
  #token = '';
  #isDone = false;
  #scannedBytes = 0;

  constructor(path: string, found: FoundId, options: JsonScannerOptions = {}) {
    this.#options = options;
    this.#path = `.${path}`;
    this.#found = found;
  }

  scan(bytes: Buffer): boolean {
    const text = bytes.toString('latin1');
    if (this.#open.length === 0 && notJson.test(text)) return false;
    for (let at = 0; at < text.length && !this.#isDone;) {
      at = this.#isInString ? this.#inString(text, at) : this.#betweenStrings(text, at);
    }
    this.#scannedBytes += text.length;
    return !this.#isDone;
  }

  #inString(text: string, from: number): number {
    stringSpecial.lastIndex = this.#isEscaped ? from + 1 : from;
    const match = stringSpecial.exec(text);
    const end = match === null ? text.length : match.index + 1;
    this.#isEscaped = match?.[0] === '\\';
    this.#keep(text, from, end);
    this.stringEnd = this.#scannedBytes + end;
    if (match?.[0] === '"') this.#stringEnded();
    return end;
  }

  #keep(text: string, from: number, end: number): void {
    const matters = this.#expectsName
      ? this.#open.at(-1)?.path !== undefined
      : this.#at === this.#path;
    // A truncated string lacks its closing quote, so it fails to parse.
    const room = httpLimits.issuedIdCharactersMax + 2 - this.#token.length;
    if (matters) this.#token += text.slice(from, Math.min(end, from + room));
  }

  #stringEnded(): void {
    const token = this.#token;
    const whole = token === '"' ? undefined : parsedString(token);
    const value = whole ?? this.#start();
    this.#isInString = false;
    this.#token = '';
    if (this.#expectsName) return this.#enter(value);
    if (token !== '"' && whole?.isWellFormed() !== true) this.#options.ambiguous?.();
    if (value !== undefined) this.#report(value);
  }

  #enter(member: string | undefined): void {
    const path = `${this.#open.at(-1)?.path ?? ''}.${member ?? ''}`;
    this.#at = member !== undefined && `${this.#path}.`.startsWith(`${path}.`) ? path : undefined;
    if (this.#at === undefined || this.#open.some(({ isArray }) => isArray)) return;
    if (this.#passed.has(path)) this.#options.ambiguous?.();
    this.#passed.add(path);
  }

  /** Returns the start of a truncated string, without the incomplete escape of up to five characters at its end. */
  #start(): string | undefined {
    if (
      this.#options.shortensValues !== true ||
      this.#token.length <= httpLimits.issuedIdCharactersMax
    )
      return undefined;
    let value: string | undefined;
    for (let cut = 1; cut <= 6; cut++) value ??= parsedString(`${this.#token.slice(0, -cut)}"`);
    return value;
  }

  #betweenStrings(text: string, from: number): number {
    structural.lastIndex = from;
    const match = structural.exec(text);
    this.#keep(text, from, match?.index ?? text.length);
    if (match === null) return text.length;
    const literal = this.#token.trim();
    this.#token = '';
    if (literal !== '' && !this.#expectsName) this.#literalEnded(literal);
    this.stringStart = this.#scannedBytes + match.index;
    this.#follow(match[0]);
    return match.index + 1;
  }

  #literalEnded(literal: string): void {
    const isExact = Number.isSafeInteger(+literal) && String(+literal) === literal;
    if (!isExact && literal !== 'null') this.#options.ambiguous?.();
    if (/^-?\d+$/.test(literal)) this.#report(literal);
  }

  #follow(character: string): void {
    if (character === '"') {
      this.#isInString = true;
      this.#token = '"';
    } else if (character === ':') this.#expectsName = false;
    else this.#nextValue(character);
  }

  #nextValue(character: string): void {
    if (character === '{' || character === '[') {
      if (this.#at === this.#path) this.#options.ambiguous?.();
      this.#open.push({ isArray: character === '[', path: this.#at });
    } else if (character !== ',') this.#open.pop();
    const container = this.#open.at(-1);
    this.#expectsName = container?.isArray === false;
    this.#at = container?.path;
    const isTooDeep = this.#open.length > httpLimits.issuedIdJsonDepthMax;
    if (isTooDeep) this.#options.ambiguous?.();
    if (container === undefined || isTooDeep) this.#isDone = true;
  }

  #report(value: string): void {
    const { ambiguous } = this.#options;
    this.#found(value);
    if (this.#open.some(({ isArray }) => isArray)) ambiguous?.();
    else this.#isDone = ambiguous === undefined;
  }
}

function parsedString(token: string): string | undefined {
  if (/^"[ !#-[\]-~]*"$/.test(token)) return token.slice(1, -1);
  // An exception costs far more than this test, and a client's body may consist of invalid strings.
  if (!/^"(?:[^"\\\0-\x1f]|\\["\\/bfnrt]|\\u[\dA-Fa-f]{4})*"$/.test(token)) return undefined;
  return JSON.parse(Buffer.from(token, 'latin1').toString()) as string;
}
