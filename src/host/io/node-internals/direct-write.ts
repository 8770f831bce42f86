import { Buffer } from 'node:buffer';
import { writeSync } from 'node:fs';
import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { latin1Text, writeLatin1 } from '../../../base/latin1-text.ts';
import { bufferLimits } from './limits.ts';
import { descriptorOf } from './socket-descriptor.ts';
import { isTestedNode } from './tested-versions.ts';

/** The buffer in which the output is assembled. */
const sendBuffer = Buffer.allocUnsafeSlow(bufferLimits.writeBytes);

/**
 * A faster `socket.write` for strings. If the socket has no queued data, the string is written directly to the file
 * descriptor, which saves the two objects and the callback that a stream creates per write. The stream still handles
 * the rest of a partial write and all errors.
 */
export class DirectWriter {
  readonly #socket: Socket;
  /** The file descriptor. It is negative with TLS, on Windows and on untested versions of Node. */
  #descriptor: number | undefined;

  constructor(socket: Socket) {
    this.#socket = socket;
  }

  /**
   * @param output bytes, or a latin1 string
   * @param tail bytes that follow a string in the same write
   * @returns false if the socket's buffer is full; the socket then emits `drain` when it has room again
   */
  write(output: Uint8Array | string, tail?: Uint8Array): boolean {
    const socket = this.#socket;
    if (typeof output !== 'string') return socket.write(output);
    const totalBytes = output.length + (tail?.length ?? 0);
    const descriptor = totalBytes > bufferLimits.writeBytes ? -1 : this.#idleDescriptor();
    if (descriptor < 0) return socket.write(joined(output, tail), 'latin1');
    writeLatin1(sendBuffer, output, 0);
    if (tail !== undefined) sendBuffer.set(tail, output.length);
    const writtenBytes = send(descriptor, totalBytes);
    if (writtenBytes === totalBytes) return true;
    // The stream waits if the kernel's buffer is full, and reports the error if the connection is broken.
    return socket.write(sendBuffer.toString('latin1', writtenBytes, totalBytes), 'latin1');
  }

  /** Returns the file descriptor, or a negative number if the next write must go through the stream. */
  #idleDescriptor(): number {
    const socket = this.#socket;
    // The descriptor of a closed socket may already belong to another socket.
    if (socket.destroyed || socket.writableEnded) return -1;
    if (socket.connecting || socket.writableLength > 0) return -1;
    return (this.#descriptor ??= writableDescriptorOf(socket));
  }
}

/** Writes the start of `sendBuffer` without blocking, and returns the number of bytes written, which is 0 on any error. */
function send(descriptor: number, lengthBytes: number): number {
  try {
    return writeSync(descriptor, sendBuffer, 0, lengthBytes);
  } catch {
    return 0;
  }
}

/** Joins the parts of one write, so that they share a TLS record and a system call. */
function joined(text: string, tail: Uint8Array | undefined): string {
  return tail === undefined ? text : text + latin1Text(tail);
}

function writableDescriptorOf(socket: Socket): number {
  if (!isTestedNode || socket instanceof TLSSocket) return -1;
  return descriptorOf(socket);
}
