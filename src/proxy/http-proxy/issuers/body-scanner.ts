import type { Buffer } from 'node:buffer';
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
