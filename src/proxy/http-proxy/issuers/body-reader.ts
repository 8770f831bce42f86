import { Buffer } from 'node:buffer';
import { brotliDecompressSync, constants, unzipSync, zstdDecompressSync } from 'node:zlib';
import { elementNames, type ResponseHead } from '../../../protocol/http/index.ts';
import { httpLimits } from '../../../protocol/http/limits.ts';
import type { BodyScanner } from './body-scanner.ts';

/** Observes a body on its way through the peer. It gets each chunk before the recipient does, and changes none. */
export interface BodyReader {
  readonly isDone: boolean;
  piece(bytes: Uint8Array): void;
  end(): void;
}

/** A search for session IDs or a routing key in one body. */
export interface BodySearch {
  /** The number of decoded bytes at the start of the body that are searched. */
  readonly bytesMax: number;
  /** Whether reaching `bytesMax` is counted, because the ID may be anywhere in the body. */
  readonly needsWholeBody: boolean;
  readonly newScanner: () => BodyScanner;
}

type Decoder = (bytes: Buffer, maxOutputLength: number) => Buffer;

// The `finishFlush` options make the decoders accept a body that is still incomplete.
const unzip: Decoder = (bytes, maxOutputLength) =>
  unzipSync(bytes, { maxOutputLength, finishFlush: constants.Z_SYNC_FLUSH });
const brotli: Decoder = (bytes, maxOutputLength) =>
  brotliDecompressSync(bytes, { maxOutputLength, finishFlush: constants.BROTLI_OPERATION_FLUSH });
const zstd: Decoder = (bytes, maxOutputLength) =>
  zstdDecompressSync(bytes, { maxOutputLength, finishFlush: constants.ZSTD_e_flush });
const decoders: ReadonlyMap<string, Decoder> = new Map([
  ['gzip', unzip],
  ['x-gzip', unzip],
  ['deflate', unzip],
  ['br', brotli],
  ['zstd', zstd],
]);

/**
 * Returns a reader that runs a search on a body, or undefined if the body cannot or need not be decoded.
 * @param onLimit called if the body's size or coding ends the search early
 */
export function bodyReader(
  search: BodySearch,
  { headers, framing }: Pick<ResponseHead, 'headers' | 'framing'>,
  onLimit: () => void,
): BodyReader | undefined {
  const coding = headers.get('content-encoding')?.toLowerCase() ?? 'identity';
  if (coding === 'identity') return new PlainReader(search, onLimit);
  // Decompressing every page, script and style sheet would cost too much.
  const [type = ''] = elementNames(headers.get('content-type') ?? 'json');
  if (!type.includes('json') && type !== 'text/plain') return undefined;
  const decoder = decoders.get(coding);
  const length = framing.kind === 'length' ? framing.bytes : Infinity;
  if (decoder !== undefined) return new CompressedReader(search, onLimit, decoder, length);
  onLimit();
  return undefined;
}

export class PlainReader implements BodyReader {
  readonly #search: BodySearch;
  readonly #onLimit: () => void;
  #scanner: BodyScanner | undefined;
  #leftBytes: number;

  constructor(search: BodySearch, onLimit: () => void) {
    this.#search = search;
    this.#onLimit = onLimit;
    this.#scanner = search.newScanner();
    this.#leftBytes = search.bytesMax;
  }

  get isDone(): boolean {
    return this.#scanner === undefined;
  }

  piece({ buffer, byteOffset, length }: Uint8Array): void {
    if (this.#scanner === undefined) return;
    const size = Math.min(length, this.#leftBytes);
    this.#leftBytes -= size;
    const needsMore = this.#scanner.scan(Buffer.from(buffer, byteOffset, size));
    if (needsMore && size === length) return;
    this.#scanner = undefined;
    if (needsMore && this.#search.needsWholeBody) {
      this.#onLimit();
    }
  }

  end(): void {
    this.#scanner = undefined;
  }
}

/**
 * Decompresses synchronously, so that the ID is known before the client can use it. Node's synchronous decoders keep no
 * state, so each attempt starts at the first byte. Attempts are made when the input has doubled and when it is
 * complete, which keeps the total work linear.
 */
class CompressedReader implements BodyReader {
  readonly #search: BodySearch;
  readonly #onLimit: () => void;
  readonly #decoder: Decoder;
  readonly #contentLength: number;
  readonly #plain: PlainReader;
  #chunks: Buffer[] = [];
  #receivedBytes = 0;
  #triedBytes = 0;
  #decodedBytes = 0;

  constructor(search: BodySearch, onLimit: () => void, decoder: Decoder, contentLength: number) {
    this.#search = search;
    this.#onLimit = onLimit;
    this.#decoder = decoder;
    this.#contentLength = contentLength;
    this.#plain = new PlainReader(search, onLimit);
  }

  get isDone(): boolean {
    return this.#plain.isDone;
  }

  piece(bytes: Uint8Array): void {
    if (this.#plain.isDone) return;
    // The chunk is copied, because its buffer may be reused for the next read.
    this.#chunks.push(Buffer.from(bytes));
    const received = (this.#receivedBytes += bytes.length);
    const isFull = received >= Math.min(this.#search.bytesMax, httpLimits.issuedIdBufferBytesMax);
    if (isFull || received >= this.#contentLength || received >= 2 * this.#triedBytes) {
      this.#decode(isFull);
    } else if (this.#chunks.length > httpLimits.replayPiecesMax)
      this.#chunks = [Buffer.concat(this.#chunks)];
  }

  end(): void {
    if (!this.#plain.isDone && this.#receivedBytes > this.#triedBytes) this.#decode(false);
  }

  #decode(isLast: boolean): void {
    const input = Buffer.concat(this.#chunks);
    let size = input.length;
    let output = this.#decoded(input);
    // A decoder returns nothing if its output is too large, but the ID may still be near the start.
    while (output === undefined && (size >>= 2) > this.#triedBytes) {
      output = this.#decoded(input.subarray(0, size));
    }
    this.#triedBytes = input.length;
    if (output !== undefined) {
      this.#plain.piece(output.subarray(this.#decodedBytes));
      this.#decodedBytes = output.length;
    }
    if (isLast || size < input.length) this.#giveUp();
    this.#chunks = this.#plain.isDone ? [] : [input];
  }

  #giveUp(): void {
    if (!this.#plain.isDone && this.#search.needsWholeBody) {
      this.#onLimit();
    }
    this.#plain.end();
  }

  #decoded(input: Buffer): Buffer | undefined {
    try {
      const { needsWholeBody, bytesMax } = this.#search;
      return this.#decoder(input, needsWholeBody ? bytesMax : httpLimits.issuedIdJsonBytesMax);
    } catch {
      return undefined;
    }
  }
}
