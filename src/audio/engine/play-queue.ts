/** Samples, or a mark, which is called once all before it has been played or cleared. */
type Item = { readonly sound: number } & (
  | { readonly samples: Int16Array }
  | { readonly reached: () => void }
);

/** The audio that waits to be sent to a call, in order. */
export class PlayQueue {
  #items: Item[] = [];
  /** The number of samples of the first item that have been played. */
  #offset = 0;
  #sampleCount = 0;

  get sampleCount(): number {
    return this.#sampleCount;
  }

  get itemCount(): number {
    return this.#items.length;
  }

  add(samples: Int16Array, sound = 0): void {
    this.#items.push({ sound, samples });
    this.#sampleCount += samples.length;
  }

  mark(reached: () => void, sound = 0): void {
    if (this.#items.length === 0) reached();
    else this.#items.push({ sound, reached });
  }

  /** Drops what is left of one sound. */
  clear(sound = 0): void {
    if (this.#items[0]?.sound === sound) this.#offset = 0;
    const dropped = this.#items.filter((item) => item.sound === sound);
    this.#items = this.#items.filter((item) => item.sound !== sound);
    for (const item of dropped)
      if ('reached' in item) item.reached();
      else this.#sampleCount -= item.samples.length;
  }

  /** Adds the next samples to a frame. */
  mixInto(frame: Int32Array): void {
    let filled = 0;
    for (let item = this.#items[0]; item !== undefined; item = this.#items[0]) {
      if ('reached' in item) {
        this.#items.shift();
        item.reached();
        continue;
      }
      const { samples } = item;
      let offset = this.#offset;
      while (filled < frame.length && offset < samples.length)
        frame[filled++]! += samples[offset++]!;
      this.#offset = offset;
      if (offset < samples.length) return;
      this.#items.shift();
      this.#offset = 0;
      this.#sampleCount -= samples.length;
    }
  }
}
