import type { Messenger } from '../messages/index.ts';
import { differenceLimits } from './limits.ts';

/** Finds the peers whose wall clock differs from this one's. A clock can step at any time, so the queries are repeated. */
export class ClockOffsets {
  /** The time in ms by which the clock of each such peer is ahead. */
  readonly aheadMs = new Map<string, number>();
  readonly #clock: { readonly now: () => number; readonly unixMs: () => number };
  readonly #messenger: Messenger;
  #queriedAtMs = new Map<string, number>();
  #differedAtMs = -Infinity;

  constructor(clock: { now: () => number; unixMs: () => number }, messenger: Messenger) {
    this.#clock = clock;
    this.#messenger = messenger;
  }

  /** Whether the shared tables may still have Unix times from a wrong clock. */
  get haveDiffered(): boolean {
    return this.#clock.now() - this.#differedAtMs < differenceLimits.wrongClockMemoryMs;
  }

  /** Must be called periodically with the peers that can respond. */
  compare(peers: readonly string[]): void {
    const nowMs = this.#clock.now();
    this.#queriedAtMs = new Map(peers.map((it) => [it, this.#queriedAtMs.get(it) ?? -Infinity]));
    for (const peer of this.aheadMs.keys()) if (!peers.includes(peer)) this.aheadMs.delete(peer);
    for (const [peer, atMs] of this.#queriedAtMs) {
      if (nowMs - atMs < differenceLimits.clockCompareMs) continue;
      this.#queriedAtMs.set(peer, nowMs);
      this.#messenger.query([peer], { kind: 'read-clock' }, (answer) => {
        if (answer !== undefined) this.#judge(peer, Number(answer.instance), nowMs);
      });
    }
  }

  /** The peer has read its clock at some time during the round trip, so an offset near the threshold decides nothing. */
  #judge(peer: string, peerUnixMs: number, sentAtMs: number): void {
    const errorMs = (this.#clock.now() - sentAtMs) / 2;
    const aheadMs = peerUnixMs + errorMs - this.#clock.unixMs();
    const excessMs = Math.abs(aheadMs) - differenceLimits.clockDifferenceMs;
    if (excessMs > errorMs) this.aheadMs.set(peer, aheadMs);
    else if (excessMs < -errorMs) this.aheadMs.delete(peer);
    if (this.aheadMs.has(peer)) this.#differedAtMs = this.#clock.now();
  }
}
