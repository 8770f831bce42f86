import { own } from '../../../base/bounded-cache.ts';
import type { StatedReason } from '../stated-reason.ts';
import { traceLimits } from './limits.ts';

const { textBytes } = traceLimits;

/** The bit that is set in the length byte of a truncated text. */
const truncatedBit = 0x80;
const lengthBits = 0x7f;

/** The bit in which upper and lower case differ in ASCII. */
const caseBit = 0x20;

type Mark<Value = string> = readonly [value: Value, atMs: number, identity: number];
type MarkName = 'engine' | 'repair' | 'border' | 'script' | 'withheld' | 'reasonHeader';

/**
 * A table of traced requests, with one typed array for each numeric column. The texts of a slot are stored in sequence,
 * each after a length byte. All arrays are preallocated, so that recording a request creates no garbage. The OS commits
 * their memory on first write.
 */
export class HopTable {
  readonly slots: number;
  /** The Unix time in ms at which the request arrived, or 0 for an unused slot. */
  readonly at: Float64Array;
  /** The Unix time in ms at which the request's record was last updated. */
  readonly changedAt: Float64Array;
  /** A hash that distinguishes the request from others, apart from collisions. */
  readonly identity: Int32Array;
  /** The hash of the Call-ID. */
  readonly name: Int32Array;
  /**
   * The columns `kind`, `reason`, `transport` and `failure` hold indexes into the lists in `hop-codes.ts`. The
   * `failure` column holds the index plus 1, and 0 for no failure.
   */
  readonly kind: Uint8Array;
  readonly reason: Uint8Array;
  readonly transport: Uint8Array;
  readonly failure: Uint8Array;
  readonly port: Uint16Array;
  /** 1 for a SIP request with a To tag, whose From and To are swapped if the callee sent it, and otherwise 0. */
  readonly isInDialog: Uint8Array;
  /** The number of retransmissions of the request, capped at 255. */
  readonly repeats: Uint8Array;
  /** The status codes of the last provisional and the final response, or 0 for none, and their delays in ms. */
  readonly ringing: Uint16Array;
  readonly ringingMs: Uint32Array;
  readonly status: Uint16Array;
  readonly statusMs: Uint32Array;
  /** 1 if the final response has caused a failover, and otherwise 0. */
  readonly isFailedOver: Uint8Array;
  readonly #texts: Uint8Array;
  /** The texts that few requests have, by slot. An entry names its request, so that other requests need not clear it. */
  readonly #marks = {
    engine: new Map<number, Mark>(),
    repair: new Map<number, Mark>(),
    border: new Map<number, Mark>(),
    script: new Map<number, Mark>(),
    withheld: new Map<number, Mark>(),
    reasonHeader: new Map<number, Mark>(),
  };
  readonly #reasons = new Map<number, Mark<StatedReason>>();
  /** The name of each slot's trunk. A site without trunks never allocates this column. */
  #trunks: (string | undefined)[] | undefined;
  /**
   * The offset at which the next text field is written (`#next`), and the offset at which the text space of the current
   * slot ends (`#end`).
   */
  #next = 0;
  #end = 0;

  constructor(slots: number) {
    this.slots = slots;
    this.at = new Float64Array(slots);
    this.changedAt = new Float64Array(slots);
    this.identity = new Int32Array(slots);
    this.name = new Int32Array(slots);
    this.kind = new Uint8Array(slots);
    this.reason = new Uint8Array(slots);
    this.transport = new Uint8Array(slots);
    this.failure = new Uint8Array(slots);
    this.port = new Uint16Array(slots);
    this.isInDialog = new Uint8Array(slots);
    this.repeats = new Uint8Array(slots);
    this.ringing = new Uint16Array(slots);
    this.ringingMs = new Uint32Array(slots);
    this.status = new Uint16Array(slots);
    this.statusMs = new Uint32Array(slots);
    this.isFailedOver = new Uint8Array(slots);
    this.#texts = new Uint8Array(slots * textBytes);
  }

  /**
   * Resets a slot of the table to record a new request. The following calls of `write` and `copy` add its text fields.
   */
  begin(slot: number, atMs: number, identity: number): void {
    this.at[slot] = atMs;
    this.changedAt[slot] = atMs;
    this.identity[slot] = identity;
    this.failure[slot] = 0;
    this.repeats[slot] = 0;
    this.ringing[slot] = 0;
    this.status[slot] = 0;
    this.isFailedOver[slot] = 0;
    if (this.#trunks !== undefined) this.#trunks[slot] = undefined;
    this.#next = slot * textBytes;
    this.#end = this.#next + textBytes;
  }

  /** Records the status and delay of a response in the slot of its request. */
  answer(slot: number, status: number, atMs: number): void {
    // The delay must not become negative if the system clock has been set back.
    const afterMs = Math.max(atMs - this.at[slot]!, 0);
    this.changedAt[slot] = atMs;
    if (status < 200 && status !== 101) {
      this.ringing[slot] = status;
      this.ringingMs[slot] = afterMs;
    } else {
      this.status[slot] = status;
      this.statusMs[slot] = afterMs;
    }
  }

  setMark(slot: number, name: MarkName, text: string): void {
    this.#marks[name].set(slot, [own(text), this.at[slot]!, this.identity[slot]!]);
  }

  marks(slot: number): Partial<Record<MarkName, string>> {
    const present = Object.entries(this.#marks).flatMap(([name, bySlot]) => {
      const text = this.#valueOf(bySlot, slot);
      return text === undefined ? [] : [[name, text] as const];
    });
    return Object.fromEntries(present);
  }

  /** Records why the final response of a slot is a failure. */
  setStatedReason(slot: number, reason: StatedReason): void {
    this.#reasons.set(slot, [reason, this.at[slot]!, this.identity[slot]!]);
  }

  statedReason(slot: number): StatedReason | undefined {
    return this.status[slot]! < 300 ? undefined : this.#valueOf(this.#reasons, slot);
  }

  setTrunk(slot: number, name: string): void {
    this.#trunks ??= new Array<string | undefined>(this.slots).fill(undefined);
    this.#trunks[slot] = name;
  }

  trunk(slot: number): string | undefined {
    return this.#trunks?.[slot];
  }

  #valueOf<Value>(bySlot: ReadonlyMap<number, Mark<Value>>, slot: number): Value | undefined {
    const [value, atMs, identity] = bySlot.get(slot) ?? [];
    return atMs === this.at[slot] && identity === this.identity[slot] ? value : undefined;
  }

  /** Appends a text of Latin-1 characters to the current slot. */
  write(text: string, bytesMax: number = traceLimits.nameBytesMax): void {
    const length = this.#begin(text.length, bytesMax);
    const texts = this.#texts;
    let next = this.#next;
    for (let at = 0; at < length; at++) texts[next++] = text.charCodeAt(at);
    this.#next = next;
  }

  /** Appends a byte range of `source` as a text to the current slot. */
  copy(source: Uint8Array, start: number, end: number, bytesMax: number): void {
    const length = this.#begin(end - start, bytesMax);
    const texts = this.#texts;
    let next = this.#next;
    for (let at = start; at < start + length; at++) texts[next++] = source[at]!;
    this.#next = next;
  }

  /** Returns a text field of a slot, with `…` appended if it was truncated. */
  text(slot: number, field: number): string {
    const start = this.#find(slot, field);
    const length = this.#lengthAt(slot, start);
    const end = start + 1 + (length & lengthBits);
    const text = Buffer.from(this.#texts.subarray(start + 1, end)).toString('utf8');
    return length < truncatedBit ? text : `${text}…`;
  }

  /** Tests a field for a prefix, ignoring case. A truncated field matches if its stored part does. */
  startsWith(slot: number, field: number, wanted: Uint8Array): boolean {
    const start = this.#find(slot, field);
    const length = this.#lengthAt(slot, start);
    const kept = length & lengthBits;
    if (kept < wanted.length && length < truncatedBit) return false;
    return this.#has(start + 1, wanted, Math.min(kept, wanted.length));
  }

  /** Tests a field for a suffix, ignoring case. A truncated field never matches. */
  endsWith(slot: number, field: number, wanted: Uint8Array): boolean {
    const start = this.#find(slot, field);
    const length = this.#lengthAt(slot, start);
    if (length < wanted.length || length >= truncatedBit) return false;
    return this.#has(start + 1 + length - wanted.length, wanted, wanted.length);
  }

  #has(start: number, wanted: Uint8Array, count: number): boolean {
    for (let at = 0; at < count; at++) {
      if ((this.#texts[start + at]! | caseBit) !== (wanted[at]! | caseBit)) return false;
    }
    return true;
  }

  #find(slot: number, field: number): number {
    let start = slot * textBytes;
    for (let at = 0; at < field; at++) start += 1 + (this.#lengthAt(slot, start) & lengthBits);
    return start;
  }

  /**
   * Returns the length byte at an offset. A field that did not fit into the slot at all reads as empty and truncated.
   */
  #lengthAt(slot: number, start: number): number {
    return start < (slot + 1) * textBytes ? this.#texts[start]! : truncatedBit;
  }

  /** Writes the length byte of a text and returns the number of its bytes that fit. */
  #begin(length: number, bytesMax: number): number {
    const room = Math.min(bytesMax, this.#end - this.#next - 1);
    if (room < 0) return 0;
    const kept = Math.min(length, room);
    this.#texts[this.#next++] = kept < length ? kept | truncatedBit : kept;
    return kept;
  }
}
