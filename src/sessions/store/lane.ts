import { StoreFault } from './driver.ts';
import { storeLimits } from './limits.ts';

/** One session's part of a batch. */
export interface Operation<Item, Result> {
  readonly item: Item;
  readonly characters: number;
  readonly done: (result: Result) => void;
  /** Called in place of `done` if the database has rejected this item for its data. */
  readonly rejected?: (fault: StoreFault) => void;
  /** Called if the database is down. The operation is still repeated. */
  readonly stalled: () => void;
}

export interface LaneOptions<Item, Result> {
  readonly send: (batch: readonly Item[]) => Promise<readonly Result[]>;
  readonly after: (delayMs: number, callback: () => void) => unknown;
  /** Called after each batch. The next one leaves only with the next call of {@link Lane.flush}. */
  readonly advanced: () => void;
  readonly failed: () => void;
  /** Called when the lane has gone down or has come back. */
  readonly changed: () => void;
}

/**
 * Sends operations of one kind to the database in batches. One batch is under way at a time, and it is repeated
 * unchanged until it gets a reply.
 */
export class Lane<Item extends { readonly key: string }, Result> {
  /** The latest failure of the batch that is under way. */
  fault: StoreFault | undefined;
  readonly #options: LaneOptions<Item, Result>;
  readonly #queue: Operation<Item, Result>[] = [];
  /** The batch that is under way, followed by the other halves of any that the database has rejected. */
  readonly #batches: (readonly Operation<Item, Result>[])[] = [];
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
    return this.#batches.reduce((sum, { length }) => sum + length, this.#queue.length);
  }

  add(operation: Operation<Item, Result>): void {
    this.#queue.push(operation);
    if (this.isDown) operation.stalled();
  }

  /** Sends the next batch, unless one is under way. */
  flush(): void {
    if (this.#batches.length > 0 || this.#queue.length === 0) return;
    let characters = 0;
    const last = this.#queue.findIndex(
      (each) => (characters += each.characters) >= storeLimits.batchCharactersMax,
    );
    const batch = this.#queue.splice(0, last < 0 ? Infinity : last + 1);
    this.#batches.push(batch.sort((a, b) => (a.item.key < b.item.key ? -1 : 1)));
    this.#send();
  }

  #send(): void {
    this.#countTime();
    const batch = this.#batches[0]!;
    this.#options.send(batch.map(({ item }) => item)).then(
      (results) => {
        this.#next();
        batch.forEach(({ done }, at) => done(results[at]!));
      },
      (error: unknown) => this.#failed(batch, error),
    );
  }

  #next(...halves: (readonly Operation<Item, Result>[])[]): void {
    const { isDown } = this;
    this.#batches.splice(0, 1, ...halves);
    this.#waitedMs = 0;
    this.fault = undefined;
    if (isDown) this.#options.changed();
    if (this.#batches.length > 0) this.#send();
    else this.#options.advanced();
  }

  #failed(batch: readonly Operation<Item, Result>[], error: unknown): void {
    const fault =
      error instanceof StoreFault ? error : new StoreFault('unreachable', String(error));
    const rejected = fault.kind === 'data' ? batch[0]?.rejected : undefined;
    this.#options.failed();
    if (rejected === undefined) {
      this.fault = fault;
      this.#options.after(storeLimits.retryMs, () => this.#send());
    } else if (batch.length > 1) {
      const half = batch.length >> 1;
      this.#next(batch.slice(0, half), batch.slice(half));
    } else {
      this.#next();
      rejected(fault);
    }
  }

  #countTime(): void {
    if (this.#isCounting) return;
    this.#isCounting = true;
    this.#options.after(storeLimits.downStepMs, () => {
      this.#isCounting = false;
      if (this.#batches.length === 0 || this.isDown) return;
      this.#waitedMs += storeLimits.downStepMs;
      if (this.#waitedMs < storeLimits.downMs) return this.#countTime();
      this.#options.changed();
      for (const { stalled } of [...this.#batches.flat(), ...this.#queue]) stalled();
    });
  }
}
