/** The digits of an international number (ITU-T E.164). With a leading 1, that many fit exactly in a double. */
export const prefixDigitsMax = 15;

const zeroCode = 48;

/**
 * Maps prefixes of up to {@link prefixDigitsMax} digits to values, and finds the longest prefix of a number. It is a hash
 * table with open addressing, whose keys are the digits after a leading 1 as a double. A `Map` would need a new string
 * for each length that it tries, which makes a lookup more than ten times as slow.
 */
export class PrefixMap<Value> {
  size = 0;
  /** The length is a power of two, and a free slot has the key 0. */
  #keys = new Float64Array(16);
  #values = new Array<Value | undefined>(16);
  /** Bit N is set if a prefix has N digits. */
  #lengths = 0;

  get(prefix: string): Value | undefined {
    return this.#values[this.#slotOf(Number(`1${prefix}`))];
  }

  /** Adds a prefix that the map does not contain yet. */
  add(prefix: string, value: Value): void {
    if (++this.size * 2 > this.#keys.length) this.#grow();
    this.#lengths |= 1 << prefix.length;
    this.#put(Number(`1${prefix}`), value);
  }

  /** Returns the value of the longest prefix of the digits from `start` to `end` of a text. */
  longest(text: string, start: number, end: number): Value | undefined {
    let key = 1;
    let found = -1;
    for (
      let at = start, lengths = this.#lengths >> 1;
      at < end && lengths !== 0;
      at++, lengths >>= 1
    ) {
      key = key * 10 + text.charCodeAt(at) - zeroCode;
      if ((lengths & 1) === 0) continue;
      const slot = this.#slotOf(key);
      if (this.#keys[slot] === key) found = slot;
    }
    return found < 0 ? undefined : this.#values[found];
  }

  /** Returns the slot that has a key, or else the free slot in which it belongs. */
  #slotOf(key: number): number {
    const keys = this.#keys;
    const mask = keys.length - 1;
    // Multiplying by 2^32 divided by the golden ratio spreads consecutive numbers over the high bits.
    let slot = Math.imul(key, 0x9e3779b1) >>> Math.clz32(mask);
    while (keys[slot] !== 0 && keys[slot] !== key) slot = (slot + 1) & mask;
    return slot;
  }

  #put(key: number, value: Value | undefined): void {
    const slot = this.#slotOf(key);
    this.#keys[slot] = key;
    this.#values[slot] = value;
  }

  #grow(): void {
    const [keys, values] = [this.#keys, this.#values];
    this.#keys = new Float64Array(keys.length * 2);
    this.#values = new Array<Value | undefined>(keys.length * 2);
    keys.forEach((key, slot) => key !== 0 && this.#put(key, values[slot]));
  }
}
