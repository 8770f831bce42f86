import { SqliteTables, type StoreOperations } from '../host/io/store/sqlite-tables.ts';
import { StoreFault, type StoreDriver } from '../sessions/store/driver.ts';
import type { Clock } from './clock.ts';
import type { Schedule } from './simulated-process.ts';

/** The time after which a driver gives up an operation that has no reply. */
const timeoutMs = 5_000;

/**
 * A database that the peers of a simulation share. It runs the production tables in SQLite, in memory and without a
 * worker thread, which would be slower. An operation takes effect between its request and its reply.
 */
export class SimulatedDatabase {
  readonly tables: StoreOperations;
  /** Whether the database refuses all connections. */
  isDown = false;
  /** Whether it rejects commits, but serves reads. */
  isFull = false;
  /** The peers whose requests vanish. */
  readonly unreachableFrom: Set<string> = new Set<string>();
  /** The share of the operations that take effect, but whose connections break before the reply. */
  lostReplyShare = 0;
  /** The time that a request or a reply takes, and the longest random time that is added to it. */
  delayMs = 0.5;
  jitterMs = 0;
  readonly #clock: Clock;
  readonly #random: () => number;

  constructor(clock: Clock, random: () => number) {
    const { DatabaseSync } = process.getBuiltinModule('node:sqlite');
    this.tables = new SqliteTables(new DatabaseSync(':memory:'));
    this.#clock = clock;
    this.#random = random;
  }

  /** @param schedule sets the timers of the peer's process, so that a stall delays its replies */
  driverFor(peer: string, schedule: Schedule): StoreDriver {
    const { tables } = this;
    const send = <Result>(operation: () => Result, isWrite = false): Promise<Result> =>
      new Promise((resolve, reject) => {
        const reply = (delayMs: number, settle: () => void): void =>
          void schedule(this.#clock.nowMs + delayMs, settle);
        this.#clock.after(this.#travelMs(), () => {
          if (this.unreachableFrom.has(peer))
            return reply(timeoutMs, () => reject(new StoreFault('unreachable', 'no reply')));
          try {
            const result = this.#apply(operation, isWrite);
            reply(this.#travelMs(), () => resolve(result));
          } catch (fault) {
            if (!(fault instanceof StoreFault)) throw fault;
            reply(this.#travelMs(), () => reject(fault));
          }
        });
      });
    return {
      load: (batch) => send(() => tables.load(batch)),
      commit: (batch, writer) => send(() => tables.commit(batch, writer), true),
      countOf: (writer) => send(() => tables.countOf(writer)),
      idle: (...page) => send(() => tables.idle(...page)),
      due: (...page) => send(() => tables.due(...page)),
      list: (...page) => send(() => tables.list(...page)),
      prune: (...page) => send(() => tables.prune(...page), true),
      register: (...token) => send(() => tables.register(...token), true),
      pools: (used) => send(() => tables.pools(used), used !== undefined),
      close: () => Promise.resolve(),
    };
  }

  #apply<Result>(operation: () => Result, isWrite: boolean): Result {
    if (this.isDown) throw new StoreFault('unreachable', 'connection refused');
    if (this.isFull && isWrite) throw new StoreFault('full', 'the disk is full');
    const result = operation();
    if (this.lostReplyShare > 0 && this.#random() < this.lostReplyShare)
      throw new StoreFault('unreachable', 'connection reset');
    return result;
  }

  #travelMs(): number {
    return this.delayMs + (this.jitterMs > 0 ? this.jitterMs * this.#random() : 0);
  }
}
