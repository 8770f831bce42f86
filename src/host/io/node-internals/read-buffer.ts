import { Buffer } from 'node:buffer';
import { bufferLimits } from './limits.ts';

/** A receive buffer that many sockets share. Each read overwrites the previous one. */
export class ReadBuffer {
  readonly bytes: Buffer = Buffer.allocUnsafeSlow(bufferLimits.readBytes);
  /** The ArrayBuffer is cached because reading `.buffer` is a slow call into V8's runtime. */
  readonly memory: ArrayBufferLike = this.bytes.buffer;
  /** The views of short reads by their length. Creating a view costs more than copying such a read. */
  readonly #views = new Array<Buffer | undefined>(bufferLimits.readViews).fill(undefined);

  /** Returns the bytes of the latest read, which are valid until the next one. */
  view(lengthBytes: number): Buffer {
    if (lengthBytes >= this.#views.length) return Buffer.from(this.memory, 0, lengthBytes);
    return (this.#views[lengthBytes] ??= Buffer.from(this.memory, 0, lengthBytes));
  }

  /** Returns a copy of the latest read. */
  copy(lengthBytes: number): Buffer {
    const copy = Buffer.allocUnsafe(lengthBytes);
    copy.set(this.view(lengthBytes));
    return copy;
  }
}
