import { Buffer } from 'node:buffer';

/** The length up to which a loop copies a string faster than the native `Buffer.write`. */
const copiedInLoopMax = 12;

/** Returns the size in bytes of a non-negative safe integer as a protobuf varint. */
export function varintSize(value: number): number {
  if (value < 0x80) return 1;
  if (value < 0x4000) return 2;
  if (value < 0x20_0000) return 3;
  if (value < 0x1000_0000) return 4;
  let size = 5;
  for (let rest = Math.floor(value / 0x8_0000_0000); rest > 0; rest = Math.floor(rest / 0x80)) {
    size += 1;
  }
  return size;
}

/** Returns the size of a bytes field with a one-byte tag. An empty field is omitted, as the protobuf default. */
export function bytesSize(length: number): number {
  return length === 0 ? 0 : 1 + varintSize(length) + length;
}

/** Returns the size of an integer field with a one-byte tag. Zero is omitted, as the protobuf default. */
export function uintSize(value: number): number {
  return value === 0 ? 0 : 1 + varintSize(value);
}

/**
 * Appends protobuf fields to a slab of memory from which batches are sliced. A slice is not overwritten before
 * `rewind`, so the gRPC stream can keep it for as long as it needs.
 */
export class WireWriter {
  readonly #slabBytes: number;
  #slab: Buffer;
  #start = 0;
  #position = 0;

  constructor(slabBytes: number) {
    this.#slabBytes = slabBytes;
    this.#slab = Buffer.allocUnsafeSlow(slabBytes);
  }

  get pendingBytes(): number {
    return this.#position - this.#start;
  }

  fits(size: number): boolean {
    return this.#position + size <= this.#slab.length;
  }

  /** Allocates a new output buffer of at least `size` bytes. All bytes written so far must have been taken. */
  newSlab(size: number): void {
    this.#slab = Buffer.allocUnsafeSlow(Math.max(this.#slabBytes, size));
    this.#start = 0;
    this.#position = 0;
  }

  /** Reuses the slab from its start, unless some bytes have not been taken yet. */
  rewind(): void {
    if (this.pendingBytes > 0) return;
    this.#start = 0;
    this.#position = 0;
  }

  /** Returns a view of the bytes written since the last call. */
  take(): Buffer {
    const taken = this.#slab.subarray(this.#start, this.#position);
    this.#start = this.#position;
    return taken;
  }

  varint(value: number): void {
    const slab = this.#slab;
    let position = this.#position;
    let rest = value;
    while (rest >= 0x8000_0000) {
      slab[position++] = (rest % 0x80) + 0x80;
      rest = Math.floor(rest / 0x80);
    }
    while (rest >= 0x80) {
      slab[position++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    slab[position++] = rest;
    this.#position = position;
  }

  /** Writes the tag and length of a field whose content follows. */
  length(tag: number, size: number): void {
    this.#slab[this.#position++] = tag;
    this.varint(size);
  }

  uint(tag: number, value: number): void {
    if (value === 0) return;
    this.#slab[this.#position++] = tag;
    this.varint(value);
  }

  bytes(tag: number, value: Uint8Array): void {
    if (value.length === 0) return;
    this.length(tag, value.length);
    this.#slab.set(value, this.#position);
    this.#position += value.length;
  }

  /** Writes a latin1 field. The caller must ensure that no character is above U+00FF. */
  latin1(tag: number, text: string): void {
    if (text.length <= copiedInLoopMax) return this.ascii(tag, text);
    this.length(tag, text.length);
    this.#position += this.#slab.write(text, this.#position, 'latin1');
  }

  /**
   * Writes a UTF-8 field.
   * @param size the length of `text` in UTF-8 bytes
   */
  utf8(tag: number, text: string, size: number): void {
    if (size === 0) return;
    this.length(tag, size);
    this.#position += this.#slab.write(text, this.#position, 'utf8');
  }

  /** Writes a short field as UTF-16LE, which unlike UTF-8 preserves a lone surrogate. */
  utf16(tag: number, text: string): void {
    if (text.length === 0) return;
    this.length(tag, 2 * text.length);
    const slab = this.#slab;
    let position = this.#position;
    for (let index = 0; index < text.length; index++) {
      const unit = text.charCodeAt(index);
      slab[position++] = unit & 0xff;
      slab[position++] = unit >>> 8;
    }
    this.#position = position;
  }

  /** Writes a short ASCII or latin1 field. For short strings, a loop is faster than the native `Buffer.write`. */
  ascii(tag: number, text: string): void {
    if (text.length === 0) return;
    this.length(tag, text.length);
    const slab = this.#slab;
    let position = this.#position;
    for (let index = 0; index < text.length; index++) slab[position++] = text.charCodeAt(index);
    this.#position = position;
  }
}
