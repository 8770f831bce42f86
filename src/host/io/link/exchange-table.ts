/** The number of slots for recent exchanges. It is a power of two, so that the low bits of an id select the slot. */
const slotCount = 256;

/**
 * The open exchanges of a lane, by id. Ids ascend and most exchanges are short, so an exchange normally stays in the
 * slot that its id selects. Only an exchange that is still open when its slot is needed again moves to a dictionary.
 *
 * The dictionary is deliberately not a `Map`. Under high churn V8 keeps reallocating a Map's backing table, and each old
 * table references its entries and the next table. Once one of them reaches the old generation, nearly every exchange
 * survives until the next full garbage collection, which can take a third of a relaying peer's CPU time.
 */
export class ExchangeTable<End> {
  readonly #ids = new Float64Array(slotCount);
  readonly #recent = new Array<End | undefined>(slotCount).fill(undefined);
  readonly #older: Record<number, End> = Object.create(null) as Record<number, End>;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): End | undefined {
    const slot = slotOf(id);
    return this.#ids[slot] === id ? this.#recent[slot] : this.#older[id];
  }

  /** @param id an id that is higher than all earlier ones */
  add(id: number, end: End): void {
    const slot = slotOf(id);
    const displaced = this.#recent[slot];
    if (displaced !== undefined) this.#older[this.#ids[slot]!] = displaced;
    this.#ids[slot] = id;
    this.#recent[slot] = end;
    this.#size++;
  }

  delete(id: number): void {
    if (this.get(id) === undefined) return;
    const slot = slotOf(id);
    if (this.#ids[slot] === id) this.#recent[slot] = undefined;
    // eslint-disable-next-line @typescript-eslint/no-dynamic-delete
    else delete this.#older[id];
    this.#size--;
  }

  /** Returns a snapshot of the open exchanges, oldest first. */
  all(): End[] {
    const ids = [...Object.keys(this.#older).map(Number), ...this.#ids];
    return [...new Set(ids)]
      .sort((one, other) => one - other)
      .map((id) => this.get(id))
      .filter((end) => end !== undefined);
  }
}

function slotOf(id: number): number {
  return id & (slotCount - 1);
}
