import { Buffer } from 'node:buffer';
import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import { type BodyReader, bodyReader, PlainReader } from '../issuers/body-reader.ts';
import { JsonScanner } from '../issuers/json-scanner.ts';
import { bodyKeyLimits } from '../limits.ts';

/**
 * Makes sure that a module's handler finds no other routing key in a JSON body than the one that has selected its session
 * (`module-keys/`). A request is routed by the start of its body, so the check goes on while the rest is forwarded, and
 * the handler never gets the chunk that fails it.
 */
export class BodyKeyCheck {
  readonly #readers: readonly BodyReader[];
  readonly #spellingOf: (key: string) => string;
  /** The member's value as the handler will read it. */
  #value: string | undefined;
  /** The place of that value, if it is a string in an uncompressed body. */
  #span: readonly [start: number, end: number] | undefined;
  #isAmbiguous = false;
  /** Whether a compressed body is too large to be read to its end. */
  #isCut = false;
  #expected: string | undefined;

  /** @param spellingOf normalizes a routing key */
  constructor(request: ReceivedRequest, member: string, spellingOf: (key: string) => string) {
    this.#spellingOf = spellingOf;
    const scanner = (isPlain: boolean): JsonScanner => {
      const found = (value: string): void => {
        if (value === '' || this.#value !== undefined) return;
        this.#value = value;
        const { stringStart: start, stringEnd: end } = created;
        this.#span = isPlain && start < end ? [start, end] : undefined;
      };
      const created = new JsonScanner(member, found, {
        ambiguous: () => (this.#isAmbiguous = true),
      });
      return created;
    };
    const search = { bytesMax: Infinity, needsWholeBody: true, newScanner: () => scanner(true) };
    const decoded = {
      ...search,
      bytesMax: bodyKeyLimits.bytesMax,
      newScanner: () => scanner(false),
    };
    const cut = (): void => void (this.#isCut = true);
    // `Request.json()` ignores Content-Encoding, so the bytes themselves are always read.
    const plain = new PlainReader(search, cut);
    const isEncoded = (request.headers.get('content-encoding') ?? 'identity') !== 'identity';
    const decoder = isEncoded ? bodyReader(decoded, request, cut) : undefined;
    this.#readers = decoder === undefined ? [plain] : [plain, decoder];
  }

  /** Reads a chunk of the body. Like the other methods, it returns false if the request must be rejected. */
  piece(chunk: Uint8Array): boolean {
    for (const reader of this.#readers) reader.piece(chunk);
    return this.#holds();
  }

  end(): boolean {
    for (const reader of this.#readers) reader.end();
    return this.#holds();
  }

  /**
   * Must be called if the request has a routing key, from whichever source. Any other request needs no check.
   * @param key that key before any ENUM lookup
   */
  expect(key: string): boolean {
    this.#expected = key;
    return this.#holds();
  }

  /** Writes the normalized value into the buffered start of the body. Spaces keep the length of the body. */
  respell(start: Buffer): void {
    if (this.#value === undefined || this.#span === undefined) return;
    const normal = this.#spellingOf(this.#value);
    const [from, to] = this.#span;
    const literal = JSON.stringify(normal);
    if (normal === this.#value || Buffer.byteLength(literal) > to - from) return;
    start.fill(' ', from, to).write(literal, from);
    this.#value = normal;
  }

  #holds(): boolean {
    const value = this.#value;
    if (this.#expected === undefined) return true;
    if (this.#isAmbiguous) return false;
    return value === undefined || (!this.#isCut && value === this.#expected);
  }
}
