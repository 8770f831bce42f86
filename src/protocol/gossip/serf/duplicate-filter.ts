import { gossipLimits } from '../limits.ts';

interface Slot {
  readonly time: number;
  readonly ids: Set<number>;
}

/** Detects duplicate Serf queries and events. Each one arrives from several members but must be forwarded only once. */
export class DuplicateFilter {
  readonly #slots: (Slot | undefined)[] = [];

  /**
   * Records a Serf query or event by its Lamport time and id. `now` is the local Lamport time. If the result is `full`
   * or `old`, the message must not be forwarded, because the filter cannot determine whether it is a duplicate.
   */
  record(time: number, id: number, now: number): 'new' | 'seen' | 'old' | 'full' {
    const { serfTimesMax, serfIdsPerTimeMax } = gossipLimits;
    if (time + serfTimesMax < now) return 'old';
    const slot = this.#slots[time % serfTimesMax];
    if (slot === undefined || slot.time < time) {
      this.#slots[time % serfTimesMax] = { time, ids: new Set([id]) };
      return 'new';
    }
    if (slot.time > time) return 'old';
    if (slot.ids.has(id)) return 'seen';
    if (slot.ids.size >= serfIdsPerTimeMax) return 'full';
    slot.ids.add(id);
    return 'new';
  }
}
