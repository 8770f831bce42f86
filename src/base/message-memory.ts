import { Buffer } from 'node:buffer';

const pieceBytes = 65_536;

/** The class of Buffer's own views. `Buffer.from` would first check its arguments, with a call into C++. */
const BufferView = Reflect.get(Buffer, Symbol.species) as new (
  memory: ArrayBuffer,
  offset: number,
  bytes: number,
) => Buffer;

let piece = Buffer.allocUnsafeSlow(pieceBytes).buffer;
let used = 0;

/**
 * Allocates an uninitialised buffer for a message from a pool that is separate from Node's buffer pool.
 *
 * A pooled buffer keeps the whole memory block that it was cut from alive, and gRPC holds the last batch of frames of
 * each link until it sends the next batch. With Node's pool, those batches would retain megabytes of messages that are
 * no longer needed, and cause repeated full garbage collections.
 */
export function messageBuffer(bytes: number): Buffer {
  if (bytes > pieceBytes / 8) return Buffer.allocUnsafeSlow(bytes);
  if (used + bytes > pieceBytes) {
    piece = Buffer.allocUnsafeSlow(pieceBytes).buffer;
    used = 0;
  }
  const room = new BufferView(piece, used, bytes);
  used += bytes;
  return room;
}
