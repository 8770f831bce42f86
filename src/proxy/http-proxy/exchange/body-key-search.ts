import { Buffer } from 'node:buffer';
import type { Counters } from '../../../base/counters.ts';
import type { Reservation, SourceQuota } from '../../../base/source-quota.ts';
import type { ReceivedRequest } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import { type BodyReader, bodyReader } from '../issuers/body-reader.ts';
import { JsonScanner } from '../issuers/json-scanner.ts';
import { bodyKeyLimits } from '../limits.ts';
import { BodyKeyCheck } from './body-key-check.ts';

/** A request with the result of a {@link BodyKeySearch}. */
export interface KeyedRequest extends ReceivedRequest {
  /** The routing key in the body. It is empty if none was found, and undefined if the body was not searched. */
  readonly bodyKey?: string;
  /** Set if that key would select a module's session. */
  readonly bodyCheck?: BodyKeyCheck | undefined;
}

export interface BodyKeyParts {
  /** The path of the JSON member, such as `user.id`. */
  readonly member: string;
  /** False if the request must be routed at once, so that its body is only checked. */
  readonly mayWait: boolean;
  /** Normalizes a routing key. It is set only if the key would select a module's session. */
  readonly spellingOf: ((key: string) => string) | undefined;
  /** The memory that the searches of a peer share, and the address whose share this one uses. */
  readonly memory: SourceQuota;
  readonly client: string;
  readonly counters: Counters;
}

/** Buffers the start of a request body until the routing key in it is known. The request is routed only then. */
export class BodyKeySearch {
  readonly kind = 'reading';
  readonly check: BodyKeyCheck | undefined;
  readonly #request: ReceivedRequest;
  readonly #parts: BodyKeyParts;
  #reader: BodyReader | undefined;
  /** The chunks are copied into one buffer, because a client may send a million chunks of one byte. */
  #buffer: Buffer = Buffer.alloc(0);
  #bytes = 0;
  #key = '';
  #limit: 'size' | 'memory' | undefined;
  #reservation: Reservation | undefined;

  constructor(request: ReceivedRequest, parts: BodyKeyParts) {
    this.#request = request;
    this.#parts = parts;
    const found = (value: string): void => {
      this.#key ||= value;
    };
    const newScanner = (): JsonScanner =>
      new JsonScanner(parts.member, found, { shortensValues: true });
    const search = { bytesMax: bodyKeyLimits.bytesMax, needsWholeBody: true, newScanner };
    this.#reader = bodyReader(search, request, () => (this.#limit = 'size'));
    this.check = parts.spellingOf && new BodyKeyCheck(request, parts.member, parts.spellingOf);
  }

  get mayWait(): boolean {
    return this.#parts.mayWait;
  }

  /** Adds a chunk of the body, and returns whether the search needs more. */
  add(chunk: Uint8Array): boolean {
    const bytes = this.#bytes + chunk.length;
    if (bytes > this.#buffer.length) this.#grow(bytes);
    this.#buffer.set(chunk, this.#bytes);
    this.#bytes = bytes;
    this.#reader?.piece(chunk);
    this.check?.piece(chunk);
    return this.#key === '' && this.#limit === undefined && this.#reader?.isDone === false;
  }

  /** Ends the search. Returns the request to route, the bytes that were read, and the limit that hid the key, if any. */
  finish(): { request: KeyedRequest; body: Buffer; limit: string | undefined } {
    if (this.#key === '') this.#reader?.end();
    const limit = this.#key === '' ? this.#limit : undefined;
    this.#parts.counters.count('http_body_keys', limit ?? (this.#key === '' ? 'missing' : 'found'));
    const body = this.#buffer.subarray(0, this.#bytes);
    this.check?.respell(body);
    this.#buffer = Buffer.alloc(0);
    this.#reader = undefined;
    // The peer has sent 100 Continue itself, so the backend gets no Expect header.
    const expectation =
      this.#request.expectation === 'continue' && this.mayWait ? 'vain' : this.#request.expectation;
    const request: KeyedRequest = {
      ...this.#request,
      expectation,
      bodyKey: this.#key,
      bodyCheck: this.check,
    };
    return { request, body, limit };
  }

  /** Returns the memory to the quota, once no retry needs the body. */
  release(): void {
    if (this.#reservation !== undefined) this.#parts.memory.release(this.#reservation);
    this.#reservation = undefined;
  }

  #grow(neededBytes: number): void {
    const { memory, client } = this.#parts;
    const size = Math.max(neededBytes, Math.min(2 * this.#buffer.length, bodyKeyLimits.bytesMax));
    this.#buffer = Buffer.concat([this.#buffer], size);
    if (neededBytes <= httpLimits.replayBytesMax) return;
    this.release();
    this.#reservation = memory.reserve(client, size);
    if (this.#reservation === undefined) this.#limit = 'memory';
  }
}
