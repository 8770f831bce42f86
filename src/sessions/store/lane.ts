import { batchLength } from './batches.ts';
import { StoreFault } from './driver.ts';
import { storeLimits } from './limits.ts';

/** One session's part of a batch. */
export interface Operation<Item, Result> {
  readonly item: Item;
  readonly characters: number;
  readonly done: (result: Result) => void;
  /** Called in place of `done` if the database has rejected this item for its data. */
  readonly rejected?: (fault: StoreFault) => void;
  /** Called if the database is down. */
  readonly stalled: () => void;
  /** Called after a failure. It returns true if nobody needs the result any more, and the operation then ends. */
  readonly abandon?: (fault: StoreFault) => boolean;
}

export interface LaneOptions<Item extends { readonly key: string }, Result> {
  /** Resolves with the results of the first items, and of at least one unless the batch is empty. */
  readonly send: (batch: readonly Item[]) => Promise<readonly Result[]>;
  readonly after: (delayMs: number, callback: () => void) => unknown;
  /** Called when the next batch may leave. It leaves only with the next call of {@link Lane.flush}. */
  readonly advanced: () => void;
  readonly failed: () => void;
  /** Called when the lane has gone down or has come back. */
  readonly changed: () => void;
  /** The lane that takes over the operations which keep failing. This lane flushes it. */
  readonly siding?: Lane<Item, Result>;
  /** Whether each operation is sent alone. */
  readonly isSingle?: boolean;
}

/**
 * Sends operations of one kind to the database in batches, one batch at a time, until each has a result.
 *
 * A batch may fail because it takes too long, or because of one of its items. Each failure therefore halves the next
 * batch, and each success doubles it.
 *
 * A timeout does not show whether the database hangs or only one row is locked, and the operation may have been applied.
 * A lane with a siding therefore first sends an empty batch, whose reply proves that the database works. Operations that
 * have failed twice, or for long, are repeated on the siding, where they hold up no new operation.
 */
export class Lane<Item extends { readonly key: string }, Result> {
  /** The latest failure since the last reply. */
  fault: StoreFault | undefined;
  readonly #options: LaneOptions<Item, Result>;
  #queue: Operation<Item, Result>[] = [];
  /** The batch that is under way. It is empty in the pause after a failure. */
  #batch: readonly Operation<Item, Result>[] | undefined;
  readonly #failedOnce = new WeakSet<Operation<Item, Result>>();
  #lengthMax = Infinity;
  #waitedMs = 0;
  #isCounting = false;

  constructor(options: LaneOptions<Item, Result>) {
    this.#options = options;
  }

  get isDown(): boolean {
    return this.#waitedMs >= storeLimits.downMs;
  }

  /** The number of operations that have no result yet. */
  get size(): number {
    return (this.#batch?.length ?? 0) + this.#queue.length + (this.#options.siding?.size ?? 0);
  }

  get operations(): readonly Operation<Item, Result>[] {
    return [...(this.#batch ?? []), ...this.#queue, ...(this.#options.siding?.operations ?? [])];
  }

  /** Whether the operation of a session waits in a lane that is down. */
  holdsUp(key: string): boolean {
    const { siding } = this.#options;
    return (
      this.isDown ||
      (siding?.isDown === true && siding.operations.some((it) => it.item.key === key))
    );
  }

  add(operation: Operation<Item, Result>): void {
    this.#queue.push(operation);
    if (this.isDown) operation.stalled();
  }

  /** Sends the next batch, unless one is under way. */
  flush(): void {
    const { siding, isSingle = false } = this.#options;
    if (this.fault === undefined) siding?.flush();
    const isProbe =
      siding !== undefined &&
      this.fault !== undefined &&
      (this.fault.kind === 'unreachable' || this.#queue.length === 0);
    if (this.#batch !== undefined || (this.#queue.length === 0 && !isProbe)) return;
    const length = isSingle ? 1 : batchLength(this.#queue, ({ characters }) => characters);
    const batch = this.#queue.splice(0, isProbe ? 0 : Math.min(length, this.#lengthMax));
    this.#batch = batch.sort((a, b) => (a.item.key < b.item.key ? -1 : 1));
    this.#countTime();
    this.#options.send(batch.map(({ item }) => item)).then(
      (results) => {
        const rest = batch.slice(results.length);
        this.#replied(rest, rest.length > 0 ? results.length : 2 * this.#lengthMax);
        results.forEach((result, at) => batch[at]!.done(result));
      },
      (error: unknown) => this.#failed(batch, error),
    );
  }

  /** @param rest the operations of the batch that have no result */
  #replied(rest: readonly Operation<Item, Result>[], lengthMax: number): void {
    const { isDown } = this;
    this.#queue.unshift(...rest);
    this.#batch = this.fault = undefined;
    this.#lengthMax = lengthMax;
    this.#waitedMs = 0;
    if (isDown) this.#options.changed();
    this.#options.advanced();
  }

  #failed(batch: readonly Operation<Item, Result>[], error: unknown): void {
    const fault =
      error instanceof StoreFault ? error : new StoreFault('unreachable', String(error));
    const rejected = fault.kind === 'data' ? batch[0]?.rejected : undefined;
    const half = Math.max(1, Math.ceil(batch.length / 2));
    this.#options.failed();
    if (rejected === undefined) {
      this.#lengthMax = half;
      this.#retryLater(batch, fault);
    } else if (batch.length > 1) this.#replied(batch, half);
    else {
      this.#replied([], Infinity);
      rejected(fault);
    }
  }

  #retryLater(batch: readonly Operation<Item, Result>[], fault: StoreFault): void {
    this.#batch = [];
    const siding = fault.kind === 'unreachable' ? this.#options.siding : undefined;
    for (const operation of batch) {
      const isStuck = this.isDown || this.#failedOnce.has(operation);
      this.#failedOnce.add(operation);
      if (siding !== undefined && isStuck) siding.add(operation);
      // An operation goes to the end of the queue, because it may fail again where other sessions would succeed.
      else this.#queue.push(operation);
    }
    this.#queue = this.#queue.filter(({ abandon }) => abandon?.(fault) !== true);
    // A failure that has kept nobody waiting is no outage.
    this.fault = this.size > 0 || this.isDown ? fault : undefined;
    if (this.fault === undefined) this.#waitedMs = 0;
    this.#options.after(storeLimits.retryMs, () => {
      this.#batch = undefined;
      this.#options.advanced();
    });
  }

  #countTime(): void {
    if (this.#isCounting) return;
    this.#isCounting = true;
    this.#options.after(storeLimits.downStepMs, () => {
      this.#isCounting = false;
      if ((this.#batch ?? this.fault) === undefined || this.isDown) return;
      this.#waitedMs += storeLimits.downStepMs;
      if (this.#waitedMs < storeLimits.downMs) return this.#countTime();
      this.#options.changed();
      for (const { stalled } of this.operations) stalled();
    });
  }
}
