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

export interface LaneOptions<Item, Result> {
  /** Resolves with the results of the first items, and of at least one. */
  readonly send: (batch: readonly Item[]) => Promise<readonly Result[]>;
  readonly after: (delayMs: number, callback: () => void) => unknown;
  /** Called when the next batch may leave. It leaves only with the next call of {@link Lane.flush}. */
  readonly advanced: () => void;
  readonly failed: () => void;
  /** Called when the lane has gone down or has come back. */
  readonly changed: () => void;
}

/**
 * Sends operations of one kind to the database in batches, one batch at a time, until each has a result.
 *
 * A batch may fail because it takes too long, or because of one of its items. Each failure therefore halves the next
 * batch, and each success doubles it.
 */
export class Lane<Item extends { readonly key: string }, Result> {
  /** The latest failure since the last reply. */
  fault: StoreFault | undefined;
  readonly #options: LaneOptions<Item, Result>;
  #queue: Operation<Item, Result>[] = [];
  /** The batch that is under way. It is empty in the pause after a failure. */
  #batch: readonly Operation<Item, Result>[] | undefined;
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
    return (this.#batch?.length ?? 0) + this.#queue.length;
  }

  add(operation: Operation<Item, Result>): void {
    this.#queue.push(operation);
    if (this.isDown) operation.stalled();
  }

  /** Sends the next batch, unless one is under way. */
  flush(): void {
    if (this.#batch !== undefined || this.#queue.length === 0) return;
    const length = batchLength(this.#queue, ({ characters }) => characters);
    const batch = this.#queue.splice(0, Math.min(length, this.#lengthMax));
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
    const rejected = fault.kind === 'data' ? batch[0]!.rejected : undefined;
    const half = Math.ceil(batch.length / 2);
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
    // The batch goes to the end of the queue, because it may fail again where other sessions would succeed.
    this.#queue = [...this.#queue, ...batch].filter(({ abandon }) => abandon?.(fault) !== true);
    // A failure that has kept nobody waiting is no outage.
    this.fault = this.#queue.length > 0 || this.isDown ? fault : undefined;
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
      for (const { stalled } of [...(this.#batch ?? []), ...this.#queue]) stalled();
    });
  }
}
