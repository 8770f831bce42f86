/* A hash table of names. The caller fills it, so that the lists of names exist only in TypeScript. */
import * as layout from '../layout';
import { byteAt } from './bytes';

const nameBytesMax = 31;
/** Each kind, length and first letter has a slot with the 16-bit address of its first entry. */
const slotsAddress = layout.resultAddress + layout.resultNumbers * 4;
const slotsBytes = 4 * 32 * 32 * 2;

/** An entry has the name, its ID and the address of the slot's next entry. */
const idOffset = 32;
const nextOffset = 34;
const entryBytes = 36;

let freeAddress = slotsAddress + slotsBytes;

/** The low five bits of a letter are the same in both cases. */
function slotOf(kind: i32, start: i32, length: i32): i32 {
  return slotsAddress + ((kind * 32 + length) * 32 + (byteAt(start) & 31)) * 2;
}

/** Adds the name that is in the input. */
export function defineName(kind: i32, length: i32, id: i32): void {
  if (length > nameBytesMax) unreachable();
  const slot = slotOf(kind, 0, length);
  memory.copy(freeAddress, 0, length);
  store<u16>(freeAddress, id, idOffset);
  store<u16>(freeAddress, load<u16>(slot), nextOffset);
  store<u16>(slot, freeAddress);
  freeAddress += entryBytes;
}

/** Returns the number of leading bytes, up to 16, in which the input matches a name. */
function matchingBytes(at: i32, nameAddress: i32): i32 {
  const name = v128.load(nameAddress);
  // Among the characters of a name, only lower-case letters have both 0x40 and 0x20 set.
  const caseBits = v128.and(v128.and(name, i16x8.shr_u(name, 1)), i8x16.splat(0x20));
  return ctz(~i8x16.bitmask(i8x16.eq(v128.or(v128.load(at), caseBits), name)));
}

/** Returns the ID of a name in the input, or 0 if it is unknown. */
export function idOf(kind: i32, start: i32, end: i32): i32 {
  const length = end - start;
  if (u32(length) > u32(nameBytesMax)) return 0;
  let entry = i32(load<u16>(slotOf(kind, start, length)));
  for (; entry !== 0; entry = load<u16>(entry, nextOffset)) {
    let matched = matchingBytes(start, entry);
    if (matched === 16) matched += matchingBytes(start + 16, entry + 16);
    if (matched >= length) return load<u16>(entry, idOffset);
  }
  return 0;
}
