import type { PipelineWindows } from '../../../proxy/overload/sip-windows.ts';
import { TransactionMemory, type Assignment } from '../../../protocol/sip/index.ts';
import { CallCounts } from '../../../cluster/calls/call-counts.ts';
import { BoundedCache } from '../../../base/bounded-cache.ts';

/** An overlay that reads through to the peer's transaction table and keeps its own writes separate. */
export class ReadOnlyMemory extends TransactionMemory {
  readonly #underlying: TransactionMemory;

  constructor(underlying: TransactionMemory) {
    super();
    this.#underlying = underlying;
  }

  override get(transaction: string, nowMs: number): Assignment | undefined {
    return super.get(transaction, nowMs) ?? this.#underlying.peek(transaction, nowMs);
  }
}

/** An overlay that reads through to the peer's table of calls at remote servers and keeps its own writes separate. */
export class ReadOnlyCalls extends BoundedCache<string> {
  readonly #underlying: BoundedCache<string> | undefined;

  constructor(underlying: BoundedCache<string> | undefined) {
    super(1);
    this.#underlying = underlying;
  }

  override get(name: string): string | undefined {
    return super.get(name) ?? this.#underlying?.peek(name);
  }
}

/** An overlay that reports the peer's call counts without changing them. */
export class ReadOnlyCounts extends CallCounts {
  readonly #underlying: CallCounts;

  constructor(underlying: CallCounts) {
    super();
    this.#underlying = underlying;
  }

  override callsOf(instance: string): number | undefined {
    return this.#underlying.callsOf(instance);
  }

  override recentOf(instance: string): number {
    return this.#underlying.recentOf(instance);
  }
}

/**
 * Lets a dry run consult the overload windows without entering its request in them.
 * @param full receives the instance whose window has no room for the request
 */
export function readOnlyWindows(
  windows: PipelineWindows,
  full: (instance: string | undefined) => void,
): PipelineWindows {
  const ignored = (): void => undefined;
  return {
    place: (request, located) => windows.place(request, located),
    mayWait: (request, located) => windows.mayWait(request, located),
    sizeOf: (instance) => windows.sizeOf(instance),
    mayHaveRejected: (instance) => windows.mayHaveRejected(instance),
    hasOverloadedPeer: (instance) => windows.hasOverloadedPeer(instance),
    hasRoom: (instance, request) => windows.hasRoom(instance, request),
    turnedAway: ({ spilledFrom, instance }) => full(spilledFrom ?? instance),
    sent: () => false,
    undelivered: ignored,
    onChallenge: ignored,
    responded: ignored,
  };
}
