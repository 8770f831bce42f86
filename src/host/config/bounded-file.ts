/**
 * Reads files that a user names without trusting their size. A path given by mistake may be a packet capture, a
 * device or an endless pipe, so reading stops as soon as the limit is passed. Pipes and devices report no size, which
 * is why the bytes are counted as well.
 */
import { closeSync, fstatSync, openSync, readSync } from 'node:fs';
import { open } from 'node:fs/promises';

const chunkBytes = 65_536;

/** A file exceeds its size limit. The message names the file, its size where that is known, and the limit. */
export class FileTooLargeError extends Error {
  readonly bytesMax: number;
  /** The size of the file, or undefined for a pipe or a device, which reports none. */
  readonly sizeBytes: number | undefined;

  constructor(file: string, bytesMax: number, sizeBytes?: number) {
    const size = sizeBytes === undefined ? '' : `${sizeBytes} bytes, `;
    super(`${file} is ${size}larger than the limit of ${bytesMax} bytes`);
    this.name = 'FileTooLargeError';
    this.bytesMax = bytesMax;
    this.sizeBytes = sizeBytes;
  }
}

/**
 * Reads a whole file of at most `bytesMax` bytes.
 * @throws {FileTooLargeError} above `bytesMax`; errors of the file system pass through unchanged
 */
export function readBoundedFileSync(path: string, bytesMax: number): Buffer {
  const descriptor = openSync(path, 'r');
  try {
    const stats = fstatSync(descriptor);
    if (stats.isFile() && stats.size > bytesMax)
      throw new FileTooLargeError(path, bytesMax, stats.size);
    const chunk = Buffer.allocUnsafe(chunkBytes);
    const chunks: Buffer[] = [];
    let totalBytes = 0;
    for (;;) {
      const readBytes = readSync(descriptor, chunk);
      if (readBytes === 0) return Buffer.concat(chunks);
      totalBytes += readBytes;
      if (totalBytes > bytesMax) throw new FileTooLargeError(path, bytesMax);
      chunks.push(Buffer.from(chunk.subarray(0, readBytes)));
    }
  } finally {
    closeSync(descriptor);
  }
}

/** Like {@link readBoundedFileSync}, without blocking the event loop. */
export async function readBoundedFile(path: string, bytesMax: number): Promise<Buffer> {
  const file = await open(path, 'r');
  try {
    const stats = await file.stat();
    if (stats.isFile() && stats.size > bytesMax)
      throw new FileTooLargeError(path, bytesMax, stats.size);
    return await readBoundedStream(file.createReadStream({ autoClose: false }), path, bytesMax);
  } finally {
    await file.close();
  }
}

/**
 * Reads a stream such as standard input to its end.
 *
 * @param name stands for the stream in the error
 * @throws {FileTooLargeError} above `bytesMax`
 */
export async function readBoundedStream(
  stream: AsyncIterable<Uint8Array>,
  name: string,
  bytesMax: number,
): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  let totalBytes = 0;
  for await (const chunk of stream) {
    totalBytes += chunk.length;
    if (totalBytes > bytesMax) throw new FileTooLargeError(name, bytesMax);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks);
}
