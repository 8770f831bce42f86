import { httpLimits } from '../../../protocol/http/limits.ts';
import { owned } from '../node-internals/lent-bytes.ts';

/**
 * Buffers a client's bytes until the connection can process them. The chunks are concatenated only when they are taken,
 * so that a client that sends single bytes cannot cause quadratic copying.
 */
export class WaitingBytes {
  #pieces: Buffer[] = [];
  #bytes = 0;

  get bytes(): number {
    return this.#bytes;
  }

  /** Whether reading should pause. Chunks are limited as well as bytes, because each has its own memory overhead. */
  get isFull(): boolean {
    const { pipelinedBytesMax, pipelinedPiecesMax } = httpLimits;
    return this.#bytes > pipelinedBytesMax || this.#pieces.length >= pipelinedPiecesMax;
  }

  add(piece: Buffer): void {
    this.#pieces.push(owned(piece));
    this.#bytes += piece.length;
  }

  /** Removes and returns all buffered bytes, or undefined if there are none. */
  take(): Buffer | undefined {
    const [first] = this.#pieces;
    if (first === undefined) return undefined;
    const all = this.#pieces.length === 1 ? first : Buffer.concat(this.#pieces, this.#bytes);
    this.#pieces = [];
    this.#bytes = 0;
    return all;
  }
}
