import { transactionLimits } from '../../protocol/sip/limits.ts';
import { windowLimits } from './limits.ts';

/** The members of a sent request that the table reads. */
interface Entry {
  readonly id: number;
  readonly atMs: number;
  /** The time until the first response; negative before it. */
  readonly delayMs: number;
}

const { sipRequestsMax, slotsPerRequest } = windowLimits;

/**
 * A table of fixed size in which a response finds its request. Clients choose the IDs, so a lookup reads only a few
 * neighbouring slots, and a new request takes one of those.
 *
 * A request that still waits must keep its slot. Its retransmission would otherwise be entered as a new request, the
 * response to the original would look fast, and the window would open although the instance has a long queue.
 */
export class RequestSlots<Sent extends Entry> {
  readonly #slots = new Array<Sent | undefined>(sipRequestsMax).fill(undefined);

  find(id: number): Sent | undefined {
    for (let step = 0; step < slotsPerRequest; step++) {
      const entry = this.#slots[slotAt(id, step)];
      if (entry?.id === id) return entry;
    }
    return undefined;
  }

  /** Returns the object that the caller must fill with a new request. It is reused, so that a request allocates nothing. */
  take(id: number): Sent {
    let taken: Sent | undefined;
    for (let step = 0; step < slotsPerRequest; step++) {
      const entry = this.#slots[slotAt(id, step)];
      if (entry === undefined) return (this.#slots[slotAt(id, step)] = {} as Sent);
      if (taken === undefined || neededUntilMs(entry) < neededUntilMs(taken)) taken = entry;
    }
    return taken!;
  }
}

function slotAt(id: number, step: number): number {
  return (id + step) & (sipRequestsMax - 1);
}

/** A request without a response may be retransmitted until its transaction times out (RFC 3261 section 17.1). */
function neededUntilMs({ atMs, delayMs }: Entry): number {
  return atMs + (delayMs < 0 ? transactionLimits.timeoutMs : 0);
}
