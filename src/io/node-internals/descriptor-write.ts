import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';

/** Writes the start of one buffer to a non-blocking descriptor. Returns the number of bytes written, or -1 on any error. */
type DescriptorWrite = (descriptor: number, lengthBytes: number) => number;

/** The part of `koffi` that is used. */
interface Koffi {
  load(library: null): { func(prototype: string): (...parameters: unknown[]) => number };
  address(memory: Buffer): bigint;
}

/**
 * Returns a function that writes from `buffer`. It calls the C library if the optional package `koffi` is installed.
 * `writeSync` needs several times as many instructions, because it builds a libuv request and looks up trace
 * categories on every call.
 */
export function descriptorWriteFrom(buffer: Buffer): DescriptorWrite {
  return throughLibc(buffer) ?? throughNode(buffer);
}

function throughLibc(buffer: Buffer): DescriptorWrite | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    const koffi = createRequire(import.meta.url)('koffi') as Koffi;
    const write = koffi.load(null).func('long write(int, const void *, size_t)');
    // The address stays valid because the returned function refers to the buffer.
    const address = koffi.address(buffer);
    return (descriptor, lengthBytes) =>
      write(descriptor, address, Math.min(lengthBytes, buffer.length));
  } catch {
    return undefined;
  }
}

function throughNode(buffer: Buffer): DescriptorWrite {
  return (descriptor, lengthBytes) => {
    try {
      return writeSync(descriptor, buffer, 0, lengthBytes);
    } catch {
      return -1;
    }
  };
}
