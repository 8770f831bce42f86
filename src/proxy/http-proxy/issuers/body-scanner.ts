import { Buffer } from 'node:buffer';
import { httpLimits } from '../../../protocol/http/limits.ts';

/** Receives a session ID as a message spells it. */
export type FoundId = (text: string) => void;

/** Searches the start of a decoded body for session IDs or a routing key, chunk by chunk. */
export interface BodyScanner {
  /** Returns whether the scanner needs more of the body. */
  scan(bytes: Buffer): boolean;
}

/** Matches the value that follows a parameter name in a URL or in JSON. */
const parameterValue = /(?:=|"\s*:\s*")([\w.~!*-]+)/y;

/** Finds `name=value` and `"name": "value"` anywhere in a text. */
export function findParameters(text: string, names: readonly string[], found: FoundId): void {
  for (const name of names) {
    for (let at = text.indexOf(name); at >= 0; at = text.indexOf(name, at + name.length)) {
      parameterValue.lastIndex = at + name.length;
      const value = parameterValue.exec(text)?.[1];
      if (value !== undefined && value.length <= httpLimits.sessionIdBytesMax) found(value);
    }
  }
}

/** Applies {@link findParameters} to a body of any type, and also finds a value that spans two chunks. */
export class ParameterScanner implements BodyScanner {
  readonly #names: readonly string[];
  readonly #found: FoundId;
  #before = '';

  constructor(names: readonly string[], found: FoundId) {
    this.#names = names;
    this.#found = found;
  }

  scan(bytes: Buffer): boolean {
    const text = this.#before + bytes.toString('latin1');
    this.#before = text.slice(-httpLimits.sessionIdBytesMax);
    findParameters(text, this.#names, this.#found);
    return true;
  }
}

/** The characters that end a number or literal, or start another token (RFC 8259 section 2). */
const structural = /["{}[\],:]/g;
const stringSpecial = /["\\]/g;
/** Matches a text that starts with neither an object nor an array, after an optional byte order mark. */
const notJson = /^[\s\xef\xbb\xbf]*[^\s\xef\xbb\xbf{[]/;

/**
 * Finds the string or number at a path of member names, such as `data.token`, without buffering the document. An array
 * on the way stands for each of its elements.
 */
export class JsonScanner implements BodyScanner {
  readonly #path: string;
  readonly #shortensValues: boolean;
  readonly #found: FoundId;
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

  /** @param longValues whether a string above the length limit is ignored, or its start is reported */
  constructor(path: string, found: FoundId, longValues: 'ignore' | 'shorten' = 'ignore') {
    this.#shortensValues = longValues === 'shorten';
    this.#path = `.${path}`;
    this.#found = found;
  }

  scan(bytes: Buffer): boolean {
    const text = bytes.toString('latin1');
    if (this.#open.length === 0 && notJson.test(text)) return false;
    for (let at = 0; at < text.length && !this.#isDone;) {
      at = this.#isInString ? this.#inString(text, at) : this.#betweenStrings(text, at);
    }
    return !this.#isDone;
  }

  #inString(text: string, from: number): number {
    stringSpecial.lastIndex = this.#isEscaped ? from + 1 : from;
    const match = stringSpecial.exec(text);
    const end = match === null ? text.length : match.index + 1;
    this.#isEscaped = match?.[0] === '\\';
    this.#keep(text, from, end);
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
    const value = this.#token === '"' ? undefined : (parsedString(this.#token) ?? this.#start());
    this.#isInString = false;
    this.#token = '';
    if (this.#expectsName) {
      const path = `${this.#open.at(-1)?.path ?? ''}.${value ?? ''}`;
      this.#at = value !== undefined && this.#path.startsWith(path) ? path : undefined;
    } else if (value !== undefined) this.#report(value);
  }

  /** Returns the start of a truncated string, without the incomplete escape of up to five characters at its end. */
  #start(): string | undefined {
    if (!this.#shortensValues || this.#token.length <= httpLimits.issuedIdCharactersMax)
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
    if (/^-?\d+$/.test(literal)) this.#report(literal);
    this.#follow(match[0]);
    return match.index + 1;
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
      this.#open.push({ isArray: character === '[', path: this.#at });
    } else if (character !== ',') this.#open.pop();
    const container = this.#open.at(-1);
    this.#expectsName = container?.isArray === false;
    this.#at = container?.path;
    if (container === undefined || this.#open.length > httpLimits.issuedIdJsonDepthMax) {
      this.#isDone = true;
    }
  }

  #report(value: string): void {
    this.#found(value);
    if (!this.#open.some(({ isArray }) => isArray)) this.#isDone = true;
  }
}

function parsedString(token: string): string | undefined {
  // An exception costs far more than this test, and a client's body may consist of invalid strings.
  if (!/^"(?:[^"\\\0-\x1f]|\\["\\/bfnrt]|\\u[\dA-Fa-f]{4})*"$/.test(token)) return undefined;
  return JSON.parse(Buffer.from(token, 'latin1').toString()) as string;
}
