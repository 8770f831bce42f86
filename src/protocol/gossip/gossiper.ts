import type { SwimContext } from './context.ts';
import { isLive } from './member.ts';
import type { PacketBuilder } from './packet-builder.ts';
import type { Timer } from './timers.ts';

/** Sends queued broadcasts to a few members in each gossip interval. No timer runs while the queue is empty. */
export class Gossiper {
  readonly #context: SwimContext;
  readonly #packets: PacketBuilder;
  #timer: Timer | undefined;
  #lastRoundAt = -Infinity;

  constructor(context: SwimContext, packets: PacketBuilder) {
    this.#context = context;
    this.#packets = packets;
  }

  /**
   * Schedules a round if broadcasts are queued. It runs after every input, so a broadcast after a lull is sent at once.
   */
  wakeIfNeeded(): void {
    const { broadcasts, timers, options, now, roster } = this.#context;
    if (this.#timer !== undefined || broadcasts.size === 0 || roster.size === 1) return;
    const dueAt = Math.max(now, this.#lastRoundAt + options.profile.gossipIntervalMs);
    this.#timer = timers.schedule(dueAt, () => {
      this.#timer = undefined;
      this.#round();
    });
  }

  /**
   * Sends one round. Targets are chosen round robin, so that a broadcast's few transmissions reach distinct members.
   */
  #round(): void {
    const { options, now, roster, outbox } = this.#context;
    this.#lastRoundAt = now;
    outbox.count('gossip_rounds', 'told');
    this.#notifyDead();
    for (const target of roster.nextToGossip(options.profile.gossipFanout, isLive)) {
      if (!this.#packets.sendBroadcasts(target)) return;
    }
  }

  /**
   * Occasionally notifies a member that it was declared dead, so that it can refute that if it is alive. The packet
   * carries no broadcasts: after a mass failure, their limited transmissions must go to live members.
   */
  #notifyDead(): void {
    const { options, now, roster } = this.#context;
    const [record] = roster.pick(1, () => true);
    if (record?.state !== 'dead') return;
    if (now - record.stateSince > options.profile.gossipToDeadMs) return;
    const { name: node, incarnation } = record;
    this.#packets.sendPlain(record.endpoint, {
      kind: 'dead',
      incarnation,
      node,
      from: options.name,
    });
  }
}
