import { writeSync } from 'node:fs';
import { createRequire } from 'node:module';

/** Writes the start of a buffer to a non-blocking descriptor. Returns the number of bytes written, or -1 on any error. */
type DescriptorWrite = (descriptor: number, buffer: Buffer, lengthBytes: number) => number;

/** The part of `koffi` that is used. */
interface Koffi {
  load(library: null): { func(prototype: string): DescriptorWrite };
}

const throughNode: DescriptorWrite = (descriptor, buffer, lengthBytes) => {
  try {
    return writeSync(descriptor, buffer, 0, lengthBytes);
  } catch {
    return -1;
  }
};

function throughLibc(): DescriptorWrite | undefined {
  if (process.platform !== 'linux') return undefined;
  try {
    const koffi = createRequire(import.meta.url)('koffi') as Koffi;
    return koffi.load(null).func('long write(int, const void *, size_t)');
  } catch {
    return undefined;
  }
}

/**
 * Calls the C library if the optional package `koffi` is installed. `writeSync` needs several times as many
 * instructions, because it builds a libuv request and looks up trace categories on every call.
 */
export const writeToDescriptor: DescriptorWrite = throughLibc() ?? throughNode;
