/** Whether the sprayer chooses a peer for each datagram, or once for each source address. */
export type SprayerMode = 'per-packet' | 'flow-sticky';

/** Simulates the layer 4 load balancer in front of the peers. It does not read SIP. */
export class Sprayer<Target> {
  readonly #mode: SprayerMode;
  readonly #random: () => number;
  readonly #stuck = new Map<string, Target>();
  #targets: readonly Target[] = [];
  #turn: number;

  constructor(mode: SprayerMode, random: () => number) {
    this.#mode = mode;
    this.#random = random;
    this.#turn = Math.floor(random() * 1_000);
  }

  get targets(): readonly Target[] {
    return this.#targets;
  }

  set targets(targets: readonly Target[]) {
    this.#targets = targets;
    for (const [source, target] of this.#stuck) {
      if (!targets.includes(target)) this.#stuck.delete(source);
    }
  }

  /**
   * Chooses a target. `per-packet` uses round robin, so that consecutive packets never reach the same peer by chance.
   */
  choose(source: string): Target | undefined {
    if (this.#targets.length === 0) return undefined;
    if (this.#mode === 'per-packet') return this.#targets[this.#turn++ % this.#targets.length];
    return this.#stuck.getOrInsertComputed(
      source,
      () => this.#targets[Math.floor(this.#random() * this.#targets.length)]!,
    );
  }
}
