/* Searches the input 16 bytes at a time. Every search stops at a line break or at the NUL after the input. */
import * as layout from '../layout';

export const HT = 0x09;
export const SP = 0x20;
export const QUOTE = 0x22;
export const COMMA = 0x2c;
export const COLON = 0x3a;
export const SEMICOLON = 0x3b;
export const LESS = 0x3c;
export const EQUALS = 0x3d;
export const GREATER = 0x3e;
export const BACKSLASH = 0x5c;

export function byteAt(at: i32): i32 {
  return load<u8>(at);
}

export function isLineBreak(at: i32): bool {
  return load<u16>(at) === 0x0a0d;
}

export function isSpace(at: i32): bool {
  return byteAt(at) === SP || byteAt(at) === HT;
}

/** Whether the input has `SIP/2.0` and then the byte `next`. */
export function isVersion(at: i32, next: i32): bool {
  return load<u32>(at) === 0x2f504953 && load<i32>(at, 4) === (0x302e32 | (next << 24));
}

function equal(bytes: v128, wanted: i32): v128 {
  return i8x16.eq(bytes, i8x16.splat(i8(wanted)));
}

function atMost(bytes: v128, highest: i32): v128 {
  return i8x16.le_u(bytes, i8x16.splat(i8(highest)));
}

/** Returns the offset of the next byte that is not greater than `highest`. */
export function findAtMost(from: i32, highest: i32): i32 {
  let at = from - 16;
  let found: i32;
  do {
    at += 16;
    found = i8x16.bitmask(atMost(v128.load(at), highest));
  } while (found === 0);
  return at + ctz(found);
}

/** Returns the offset of the next `wanted` byte or control character. */
export function find(from: i32, wanted: i32): i32 {
  let at = from - 16;
  let found: i32;
  do {
    at += 16;
    const bytes = v128.load(at);
    found = i8x16.bitmask(v128.or(equal(bytes, wanted), atMost(bytes, SP - 1)));
  } while (found === 0);
  return at + ctz(found);
}

/** Returns the offset of the next byte that is one of `;,"<>` or is not visible ASCII. */
export function findDelimiter(from: i32): i32 {
  let at = from - 16;
  let found: i32;
  do {
    at += 16;
    const bytes = v128.load(at);
    // Adding 1 makes DEL and the bytes above it negative, or 0.
    const invisible = i8x16.le_s(i8x16.add(bytes, i8x16.splat(1)), i8x16.splat(i8(SP + 1)));
    const separators = v128.or(equal(bytes, SEMICOLON), equal(bytes, COMMA));
    const enclosers = v128.or(
      equal(bytes, QUOTE),
      v128.or(equal(bytes, LESS), equal(bytes, GREATER)),
    );
    found = i8x16.bitmask(v128.or(invisible, v128.or(separators, enclosers)));
  } while (found === 0);
  return at + ctz(found);
}

function between(bytes: v128, lowest: i32, highest: i32): v128 {
  return atMost(i8x16.sub(bytes, i8x16.splat(i8(lowest))), highest - lowest);
}

/** Returns the end of a run of letters, digits, `-`, `.` and `_`, which make up host names and usual header names. */
export function endOfName(from: i32): i32 {
  let at = from - 16;
  let found: i32;
  do {
    at += 16;
    const bytes = v128.load(at);
    const letters = between(v128.or(bytes, i8x16.splat(0x20)), 0x61, 0x7a);
    const marks = v128.or(between(bytes, 0x2d, 0x2e), equal(bytes, 0x5f));
    found = i8x16.bitmask(v128.or(letters, v128.or(between(bytes, 0x30, 0x39), marks))) ^ 0xffff;
  } while (found === 0);
  return at + ctz(found);
}

/** Returns the value of 1 to `digitsMax` decimal digits, or -1 for any other text. */
export function decimal(start: i32, end: i32, digitsMax: i32): i32 {
  if (end <= start || end - start > digitsMax) return -1;
  let value = 0;
  for (let at = start; at < end; at++) {
    const digit = byteAt(at) - 0x30;
    if (u32(digit) > 9) return -1;
    value = value * 10 + digit;
  }
  return value;
}

export function resultAt(index: i32): i32 {
  return load<i32>(index * 4, layout.resultAddress);
}

export function setResult(index: i32, value: i32): void {
  store<i32>(index * 4, value, layout.resultAddress);
}

export function setRange(index: i32, start: i32, end: i32): void {
  setResult(index, start);
  setResult(index + 1, end);
}
