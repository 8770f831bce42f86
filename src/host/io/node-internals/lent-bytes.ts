import { Buffer } from 'node:buffer';
import { Socket } from 'node:net';
import { Duplex } from 'node:stream';
import { TLSSocket } from 'node:tls';
import { ReadBuffer } from './read-buffer.ts';
import { isTestedNode } from './tested-versions.ts';

const shared = new ReadBuffer();

/**
 * The private symbols with which Node implements a socket's `onread` option (reading into a given buffer). They are
 * needed because Node offers that option only for outgoing connections.
 */
const [bufferKey, callbackKey] = ['kBuffer', 'kBufferCb'].map((name) =>
  Object.getOwnPropertySymbols(new Socket()).find(({ description }) => description === name),
);

/**
 * The generic stream methods, which replace a socket's own methods to restore normal backpressure. With `onread`, the
 * socket's own methods read on every resume, however much data is buffered. They also stop reading entirely during a
 * pause, so a disconnect would go unnoticed.
 */
const { pause, resume, read } = Duplex.prototype as Record<'pause' | 'resume' | 'read', unknown>;

interface Handled {
  readonly _handle?: { useUserBuffer?(buffer: Buffer): void } | null;
}

/**
 * Delivers a socket's data like its `data` event, but in a shared buffer. Allocating and collecting a buffer per read
 * is a seventh of the cost of a small request. With TLS or on an untested version of Node, the plain `data` event is
 * used.
 *
 * @param receive gets bytes that may be overwritten after it returns; use {@link owned} to keep them
 */
export function lendBytes(socket: Socket, receive: (bytes: Buffer) => void): void {
  socket.on('data', receive);
  if (!isTestedNode || socket instanceof TLSSocket) return;
  const handle = (socket as Handled)._handle;
  if (handle?.useUserBuffer === undefined || !bufferKey || !callbackKey) return;
  const take = (length: number): boolean => {
    const bytes = shared.view(length);
    const mustWait = socket.readableFlowing !== true || socket.readableLength > 0;
    if (mustWait) return socket.push(owned(bytes));
    receive(bytes);
    return true;
  };
  Object.assign(socket, { pause, resume, read });
  Reflect.set(socket, bufferKey, shared.bytes);
  Reflect.set(socket, callbackKey, take);
  handle.useUserBuffer(shared.bytes);
}

/**
 * Returns bytes that are safe to keep. The copy bypasses Node's buffer pool, where a few retained bytes would pin a
 * whole slab.
 */
export function owned(bytes: Buffer): Buffer {
  if (bytes.buffer !== shared.memory) return bytes;
  const copy = Buffer.allocUnsafeSlow(bytes.length);
  copy.set(bytes);
  return copy;
}
