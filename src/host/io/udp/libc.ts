import { createRequire } from 'node:module';
import { constants } from 'node:os';

/** The C library functions that Node does not expose. The socket calls return a negative errno on failure. */
export interface Libc {
  /** Receives a batch of datagrams into `messages`, an array of `struct mmsghdr`, and returns their number. */
  readonly recvmmsg: (descriptor: number, messages: Buffer, count: number) => number;
  readonly sendmmsg: (descriptor: number, messages: Buffer, count: number) => number;
  readonly setsockopt: (descriptor: number, level: number, name: number, value: Buffer) => number;
  /** Reads an option into `value`. The kernel leaves the rest of a longer buffer as it is. */
  readonly getsockopt: (descriptor: number, level: number, name: number, value: Buffer) => number;
  /** Converts an IP address to bytes. Returns 1 on success. */
  readonly inetPton: (family: number, text: string, bytes: Buffer) => number;
  /** Converts a socket address to text with `getnameinfo`, including its zone if it has one. Returns 0 on success. */
  readonly nameOf: (address: Buffer, length: number, text: Buffer) => number;
  /** Returns the memory address of a buffer, which stays valid for as long as the buffer is referenced. */
  readonly addressOf: (memory: Buffer) => bigint;
}

/** The part of `koffi` that is used. */
interface Koffi {
  load(library: null): { func(prototype: string): (...parameters: unknown[]) => number };
  address(memory: Buffer): bigint;
  errno(): number;
}

/** `datagram-table.ts` hard-codes the layouts of C structures, which are valid only on these platforms. */
const isKnownSystem =
  process.platform === 'linux' && (process.arch === 'x64' || process.arch === 'arm64');

const doNotWait = 0x40;
const asNumbers = 1;

/**
 * The C library, or null if `koffi` cannot be loaded, the platform is unsupported, or the system forbids these calls.
 */
export const libc: Libc | null = isKnownSystem ? load() : null;

function load(): Libc | null {
  try {
    const calls = callsOf(createRequire(import.meta.url)('koffi') as Koffi);
    // An invalid descriptor yields EBADF, unless a seccomp filter of the container or service blocks the call.
    const isAllowed = [calls.recvmmsg, calls.sendmmsg].every(
      (call) => call(-1, Buffer.alloc(1), 0) === -constants.errno.EBADF,
    );
    return isAllowed ? calls : null;
  } catch {
    return null;
  }
}

function callsOf(koffi: Koffi): Libc {
  const program = koffi.load(null);
  const recvmmsg = program.func('int recvmmsg(int, void *, unsigned int, int, void *)');
  const sendmmsg = program.func('int sendmmsg(int, void *, unsigned int, int)');
  const setsockopt = program.func('int setsockopt(int, int, int, void *, uint32_t)');
  const getsockopt = program.func('int getsockopt(int, int, int, void *, void *)');
  const inetPton = program.func('int inet_pton(int, const char *, void *)');
  const nameOf = program.func(
    'int getnameinfo(void *, uint32_t, void *, uint32_t, void *, uint32_t, int)',
  );
  const checked = (result: number): number => (result < 0 ? -koffi.errno() : result);
  return {
    recvmmsg: (descriptor, messages, count) =>
      checked(recvmmsg(descriptor, messages, count, doNotWait, null)),
    sendmmsg: (descriptor, messages, count) =>
      checked(sendmmsg(descriptor, messages, count, doNotWait)),
    setsockopt: (descriptor, level, name, value) =>
      checked(setsockopt(descriptor, level, name, value, value.length)),
    getsockopt: (descriptor, level, name, value) =>
      checked(getsockopt(descriptor, level, name, value, Uint32Array.of(value.length))),
    inetPton: (family, text, bytes) => inetPton(family, text, bytes),
    nameOf: (address, length, text) =>
      nameOf(address, length, text, text.length, null, 0, asNumbers),
    addressOf: (memory) => koffi.address(memory),
  };
}

/** The result of a call when there is no datagram to read or the send buffer is full. */
export const wouldBlock: number = -constants.errno.EAGAIN;
