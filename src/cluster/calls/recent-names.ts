import { hashOfTexts, type Hash64 } from '../../protocol/sip/index.ts';

/**
 * The number of slots in one row of the hash table. A name's hash selects its row; if the row is full, its oldest entry
 * is replaced.
 */
const slotsPerRow = 8;

/**
 * A set of recently added names, each with a fixed lifetime. It stores 64-bit hashes in preallocated arrays, because a
 * `Map` would create garbage for every call and cost more than all the rest of call tracking.
 */
export class RecentNames {
  readonly #lifetimeMs: number;
  readonly #low: Int32Array;
  readonly #high: Int32Array;
  /**
   * The time at which each slot was written, plus 1, so that 0 means unused. The OS commits the memory on first write.
   */
  readonly #addedAt: Float64Array;

  /** @param namesMax The capacity, a multiple of eight. A full row evicts names before the capacity is reached. */
  constructor(namesMax: number, lifetimeMs: number) {
    this.#lifetimeMs = lifetimeMs;
    this.#low = new Int32Array(namesMax);
    this.#high = new Int32Array(namesMax);
    this.#addedAt = new Float64Array(namesMax);
  }

  /**
   * Adds a name, or restarts its lifetime if it is already present.
   *
   * @param name The parts of the name.
   */
  add(nowMs: number, ...name: readonly string[]): void {
    const hash = hashOfTexts(name);
    const row = this.#rowOf(hash);
    let slot = row;
    for (let at = row; at < row + slotsPerRow; at++) {
      if (this.#isAt(at, hash)) {
        slot = at;
        break;
      }
      if (this.#addedAt[at]! < this.#addedAt[slot]!) slot = at;
    }
    this.#low[slot] = hash.low;
    this.#high[slot] = hash.high;
    this.#addedAt[slot] = nowMs + 1;
  }

  has(nowMs: number, ...name: readonly string[]): boolean {
    const hash = hashOfTexts(name);
    const row = this.#rowOf(hash);
    for (let at = row; at < row + slotsPerRow; at++) {
      if (this.#isAt(at, hash)) return nowMs + 1 - this.#addedAt[at]! < this.#lifetimeMs;
    }
    return false;
  }

  delete(name: string): void {
    const hash = hashOfTexts([name]);
    const row = this.#rowOf(hash);
    for (let at = row; at < row + slotsPerRow; at++)
      if (this.#isAt(at, hash)) this.#addedAt[at] = -Infinity;
  }

  #rowOf({ low }: Hash64): number {
    return ((low >>> 0) % (this.#low.length / slotsPerRow)) * slotsPerRow;
  }

  #isAt(slot: number, { low, high }: Hash64): boolean {
    return this.#low[slot] === low && this.#high[slot] === high;
  }
}
