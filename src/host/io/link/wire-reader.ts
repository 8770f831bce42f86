import type { Buffer } from 'node:buffer';

/**
 * Reads protobuf fields from a batch. It never throws: malformed input sets `faulty`, which ends every loop over
 * `more`. Values read after that are meaningless.
 */
export class WireReader {
  readonly bytes: Buffer;
  position = 0;
  faulty = false;

  constructor(bytes: Buffer) {
    this.bytes = bytes;
  }

  more(end: number): boolean {
    return this.position < end && !this.faulty;
  }

  fail(): void {
    this.faulty = true;
  }

  /** Reads an unsigned varint of up to 2^53 - 1. Returns 0 on an error. */
  varint(end: number): number {
    const bytes = this.bytes;
    let factor = 1;
    let value = 0;
    while (this.position < end) {
      const byte = bytes[this.position++]!;
      value += (byte & 0x7f) * factor;
      if (byte < 0x80) {
        if (value <= Number.MAX_SAFE_INTEGER) return value;
        break;
      }
      factor *= 0x80;
      if (factor > 0x2_0000_0000_0000) break;
    }
    this.faulty = true;
    return 0;
  }

  /** Reads an unsigned 32-bit varint. Returns 0 on an error. */
  uint32(end: number): number {
    const value = this.varint(end);
    if (value <= 0xffff_ffff) return value;
    this.faulty = true;
    return 0;
  }

  /** Reads the length of a field and returns the position after its last byte. Returns `end` on an error. */
  block(end: number): number {
    const length = this.varint(end);
    const after = this.position + length;
    if (!this.faulty && after <= end) return after;
    this.faulty = true;
    return end;
  }

  /** Reads a bytes field without copying it. */
  view(end: number): Buffer {
    const after = this.block(end);
    const view = this.bytes.subarray(this.position, after);
    this.position = after;
    return view;
  }

  latin1(end: number): string {
    const after = this.block(end);
    const text = this.bytes.toString('latin1', this.position, after);
    this.position = after;
    return text;
  }

  /** Reads a latin1 field that mostly holds the text `usual`, which then needs no new string. */
  usualLatin1(end: number, usual: string): string {
    const after = this.block(end);
    const start = this.position;
    this.position = after;
    let isUsual = after - start === usual.length;
    for (let at = 0; isUsual && at < usual.length; at++)
      isUsual = this.bytes[start + at] === usual.charCodeAt(at);
    return isUsual ? usual : this.bytes.toString('latin1', start, after);
  }

  text(end: number): string {
    const after = this.block(end);
    const text = this.bytes.toString('utf8', this.position, after);
    this.position = after;
    return text;
  }

  /** Reads a latin1 field. A field longer than `bytesMax` is an error. */
  shortLatin1(end: number, bytesMax: number): string {
    const after = this.#shortBlock(end, bytesMax);
    const text = this.bytes.toString('latin1', this.position, after);
    this.position = after;
    return text;
  }

  /** Reads a UTF-8 field. A field longer than `bytesMax` is an error. */
  shortText(end: number, bytesMax: number): string {
    const after = this.#shortBlock(end, bytesMax);
    const text = this.bytes.toString('utf8', this.position, after);
    this.position = after;
    return text;
  }

  /** Reads a UTF-16LE field. A field with more than `charactersMax` units, or with half a unit, is an error. */
  shortUtf16(end: number, charactersMax: number): string {
    const after = this.#shortBlock(end, 2 * charactersMax);
    if ((after - this.position) % 2 !== 0) this.faulty = true;
    const text = this.bytes.toString('utf16le', this.position, after);
    this.position = after;
    return text;
  }

  /** Skips an unknown field. The group wire types are an error, because proto3 does not have them. */
  skip(tag: number, end: number): void {
    // Field number 0 is invalid.
    if (tag < 8) {
      this.faulty = true;
      return;
    }
    switch (tag & 7) {
      case 0:
        this.#passVarint(end);
        return;
      case 1:
        this.#advance(8, end);
        return;
      case 2:
        this.position = this.block(end);
        return;
      case 5:
        this.#advance(4, end);
        return;
      default:
        this.faulty = true;
    }
  }

  #shortBlock(end: number, bytesMax: number): number {
    const after = this.block(end);
    if (after - this.position <= bytesMax) return after;
    this.faulty = true;
    return this.position;
  }

  /** Skips a varint of up to 10 bytes. */
  #passVarint(end: number): void {
    for (let read = 0; read < 10 && this.position < end; read++) {
      if (this.bytes[this.position++]! < 0x80) return;
    }
    this.faulty = true;
  }

  #advance(length: number, end: number): void {
    this.position += length;
    if (this.position > end) this.faulty = true;
  }
}
