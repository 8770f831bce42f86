import { Buffer } from 'node:buffer';
import { messageBuffer } from '../../../base/message-memory.ts';
import type { SocketEnd } from '../sip-mirror.ts';
import type { Libc } from './libc.ts';

/**
 * The layouts of C structures on 64-bit Linux, which are the same for glibc and musl on x86 and ARM. All sizes and
 * offsets are in bytes.
 */

/** `struct mmsghdr`: a `struct msghdr` followed by the number of bytes received or sent. */
const header = {
  bytes: 64,
  name: 0,
  nameLength: 8,
  pieces: 16,
  pieceCount: 24,
  control: 32,
  controlLength: 40,
  length: 56,
};
/** `struct iovec`. */
const piece = { bytes: 16, start: 0, length: 8 };
/** Space for a `struct sockaddr_in` or `struct sockaddr_in6`, and the offset of the port in both. */
const name = { bytes: 32, port: 2 };
const v4 = { family: 2, length: 16, address: 4 };
const v6 = { family: 10, length: 28, address: 8, addressEnd: 28 };
/**
 * The size and field offsets of the control message that carries a datagram's destination address: a `struct cmsghdr`
 * followed by a `struct in_pktinfo` (IPv4, level 0) or a `struct in6_pktinfo` (IPv6).
 */
const control = { bytes: 40, level: 8, v4Address: 20, v6Address: 16, v6AddressEnd: 32 };

/** A datagram to be sent. */
export interface Outgoing {
  readonly message: Buffer;
  /** The destination port. Port 0 with an empty address sends to the remote end of a connected socket. */
  readonly port: number;
  readonly address: string;
}

/** The size of the caches that avoid converting an address between text and bytes for every datagram. */
const addressesMax = 4_096;

/**
 * The preallocated buffers and message headers for `recvmmsg` and `sendmmsg`, with one slot per datagram. The kernel
 * follows the raw pointers and lengths that are written here, so a wrong offset corrupts memory.
 */
export class DatagramTable {
  readonly count: number;
  /** The size of the largest datagram that fits into a slot. */
  readonly slotBytes: number;
  readonly #libc: Libc;
  readonly #headers: Buffer;
  readonly #pieces: Buffer;
  readonly #names: Buffer;
  readonly #data: Buffer;
  readonly #controls: Buffer | undefined;
  /** Cached address texts, keyed by the raw bytes for IPv6 and by a number for IPv4. */
  readonly #texts = new Map<string | number, string>();
  readonly #written = new Map<string, Buffer>();

  /** @param withDestination whether {@link receive} also reads the destination addresses */
  constructor(libc: Libc, count: number, slotBytes: number, withDestination = false) {
    this.#libc = libc;
    this.count = count;
    this.slotBytes = slotBytes;
    this.#headers = Buffer.alloc(count * header.bytes);
    this.#pieces = Buffer.alloc(count * piece.bytes);
    this.#names = Buffer.alloc(count * name.bytes);
    // The operating system commits these pages only when they are first written.
    this.#data = Buffer.allocUnsafeSlow(count * slotBytes);
    const pieces = libc.addressOf(this.#pieces);
    const names = libc.addressOf(this.#names);
    const data = libc.addressOf(this.#data);
    this.#controls = withDestination ? Buffer.alloc(count * control.bytes) : undefined;
    const controls = this.#controls && libc.addressOf(this.#controls);
    for (let at = 0; at < count; at++) {
      const [headerAt, pieceAt] = [at * header.bytes, at * piece.bytes];
      this.#headers.writeBigUInt64LE(names + BigInt(at * name.bytes), headerAt + header.name);
      this.#headers.writeBigUInt64LE(pieces + BigInt(pieceAt), headerAt + header.pieces);
      this.#headers.writeBigUInt64LE(1n, headerAt + header.pieceCount);
      this.#pieces.writeBigUInt64LE(data + BigInt(at * slotBytes), pieceAt + piece.start);
      this.#pieces.writeBigUInt64LE(BigInt(slotBytes), pieceAt + piece.length);
      if (controls === undefined) continue;
      this.#headers.writeBigUInt64LE(
        controls + BigInt(at * control.bytes),
        headerAt + header.control,
      );
    }
  }

  /** Receives the queued datagrams. Returns their number, or a negative errno. */
  receive(descriptor: number): number {
    for (let at = 0; at < this.count; at++) {
      this.#headers.writeUInt32LE(name.bytes, at * header.bytes + header.nameLength);
      if (this.#controls === undefined) continue;
      this.#headers.writeUInt32LE(control.bytes, at * header.bytes + header.controlLength);
    }
    return this.#libc.recvmmsg(descriptor, this.#headers, this.count);
  }

  /** Returns a copy of the received datagram in a slot. */
  message(at: number): Buffer {
    const length = this.#headers.readUInt32LE(at * header.bytes + header.length);
    const message = messageBuffer(length);
    this.#data.copy(message, 0, at * this.slotBytes, at * this.slotBytes + length);
    return message;
  }

  /** Returns the source address and port of the received datagram in a slot. */
  source(at: number): SocketEnd {
    const start = at * name.bytes;
    const isV6 = this.#names.readUInt16LE(start) === v6.family;
    const key = isV6
      ? this.#names.toString('latin1', start + v6.address, start + v6.addressEnd)
      : this.#names.readInt32LE(start + v4.address);
    const known = this.#texts.get(key);
    const address =
      known ?? this.#translated(this.#names.subarray(start), isV6 ? v6.length : v4.length);
    if (known === undefined) remember(this.#texts, key, address);
    return { address, port: this.#names.readUInt16BE(start + name.port) };
  }

  /** The local address that a datagram was sent to; undefined unless the socket has IP_PKTINFO enabled. */
  destination(at: number): string | undefined {
    const length = this.#headers.readUInt32LE(at * header.bytes + header.controlLength);
    if (this.#controls === undefined || length === 0) return undefined;
    const info = this.#controls.subarray(at * control.bytes);
    if (info.readInt32LE(control.level) === 0) {
      return info.subarray(control.v4Address, control.v4Address + 4).join('.');
    }
    const address = Buffer.alloc(v6.length);
    address.writeUInt16LE(v6.family);
    info.copy(address, v6.address, control.v6Address, control.v6AddressEnd);
    return this.#translated(address, v6.length);
  }

  /**
   * Copies an outgoing datagram into a slot.
   *
   * @returns false if the datagram is too long or `inet_pton` rejects its address
   */
  put(at: number, { message, port, address }: Outgoing): boolean {
    if (message.length > this.slotBytes) return false;
    const written = address === '' ? noAddress : this.#writtenOf(address);
    if (written === undefined) return false;
    this.#data.set(message, at * this.slotBytes);
    this.#pieces.writeUInt32LE(message.length, at * piece.bytes + piece.length);
    this.#names.set(written, at * name.bytes);
    if (written !== noAddress) this.#names.writeUInt16BE(port, at * name.bytes + name.port);
    this.#headers.writeUInt32LE(written.length, at * header.bytes + header.nameLength);
    return true;
  }

  /** Sends the datagrams in the first `count` slots. Returns the number sent, or a negative errno. */
  send(descriptor: number, count: number): number {
    return this.#libc.sendmmsg(descriptor, this.#headers, count);
  }

  #translated(address: Buffer, length: number): string {
    const text = Buffer.alloc(64);
    const isTranslated = this.#libc.nameOf(address, length, text) === 0;
    return isTranslated ? text.toString('latin1', 0, text.indexOf(0)) : '';
  }

  /** Returns the `struct sockaddr` for an address, with port 0. */
  #writtenOf(address: string): Buffer | undefined {
    const known = this.#written.get(address);
    if (known !== undefined) return known;
    const shape = address.includes(':') ? v6 : v4;
    const written = Buffer.alloc(shape.length);
    written.writeUInt16LE(shape.family, 0);
    const isWritten =
      this.#libc.inetPton(shape.family, address, written.subarray(shape.address)) === 1;
    if (!isWritten) return undefined;
    remember(this.#written, address, written);
    return written;
  }
}

const noAddress = Buffer.alloc(0);

function remember<Key, Value>(known: Map<Key, Value>, key: Key, value: Value): void {
  if (known.size >= addressesMax) known.clear();
  known.set(key, value);
}
