import type { KeyDigest } from '../../base/key-digest.ts';
import type { SessionStore } from '../replication/store.ts';
import { storeLimits } from '../store/limits.ts';
import { Round, type Confirmation } from '../store/round.ts';
import { ReplicaConfirmation } from './replica-confirmation.ts';
import type { StoredSessions } from './stored-sessions.ts';
import type { Visit } from './visit.ts';

/*
 * The callback of a pooled client or an emitter runs in the asynchronous context of the code that opened the connection.
 * The output gate (`gates.ts`) therefore cannot rely on that context to find the writes that an output reports. This file
 * lists the unconfirmed writes of a whole instance, whichever code has made them.
 */

export type Wait = Pick<Confirmation, 'wait'>;

export interface OpenWritesOptions {
  readonly store: SessionStore;
  /** Undefined if all values are in replicated memory. */
  readonly stored: StoredSessions | undefined;
  readonly now: () => number;
}

/** The outputs that wait for the same writes, and for those of all earlier places in the line. */
interface Place {
  writesLeft: number;
  readonly outputs: (() => void)[];
}

/** The number of writes after which the lists are cleared of those that are confirmed. */
const writesPerSweep = 1_024;

export class OpenWrites {
  /** Waits until every write so far is confirmed or has failed. It does not wait for a database that is down. */
  readonly all: Wait = { wait: (done) => this.#joinLine(() => done('kept')) };
  readonly #options: OpenWritesOptions;
  /** The sessions that have been written since the last place in the line was taken. */
  readonly #keys = new Set<KeyDigest>();
  readonly #line: Place[] = [];
  /** Includes the visits that owe a report. Most leave within microseconds, which is dearer in a `Set`. */
  #writers: Visit[] = [];
  #writeCount = 0;

  constructor(options: OpenWritesOptions) {
    this.#options = options;
  }

  /** Must be called before each write of the module, for each visit to which it belongs. */
  add(visit: Visit, key: KeyDigest, confirmation: Confirmation): void {
    // The sweep must not wait for a round before its write has been applied.
    if (++this.#writeCount % writesPerSweep === 0) void Promise.resolve().then(() => this.#sweep());
    this.#keys.add(key);
    visit.lastWrite = confirmation;
    if (visit.owesReport || !(visit.hasClient || (visit.isListener && visit.isRunning))) return;
    visit.owesReport = true;
    this.#writers.push(visit);
  }

  /** Must be called when an output of a visit reaches the gate, where it waits for that visit's writes. */
  reported(visit: Visit): void {
    visit.owesReport = false;
    while (this.#writers.at(-1)?.owesReport === false) this.#writers.pop();
  }

  /** Returns the confirmation of a session's writes, unless it has none or they are held up by an outage. */
  of(key: KeyDigest): Confirmation | undefined {
    const { store, stored } = this.#options;
    if (stored?.for(key) === undefined) {
      const mayBeOpen = this.#line.length > 0 || this.#keys.has(key);
      return mayBeOpen ? new ReplicaConfirmation(store, key, Infinity) : undefined;
    }
    const round = stored.find(key)?.lastWrite;
    const isPending = round?.isCommit === true && round.outcome === undefined;
    return isPending && !round.hasStalled && !stored.isDown ? round : undefined;
  }

  /**
   * Returns the pending and the lost writes whose handlers may have left their report to a callback. A callback can outlast
   * its handler, and gets as long for that as the database gets for its reply.
   */
  unreported(isSelected: (writer: Visit) => boolean = () => true): Confirmation[] {
    if (this.#writers.length === 0) return [];
    const oldMs = this.#options.now() - storeLimits.downMs;
    this.#writers = this.#writers.filter((visit) => {
      const { lastWrite, endedMs = Infinity } = visit;
      visit.owesReport &&= lastWrite!.outcome !== 'kept' && endedMs >= oldMs;
      return visit.owesReport;
    });
    return this.#writers.filter(isSelected).map(({ lastWrite }) => lastWrite!);
  }

  /**
   * Returns those whose fate a callback's message to a session shares. A failure closes a connection that may have nothing
   * to do with them, so of other sessions only a waiting request counts, and only until its failure is 2 s old.
   */
  unreportedFor(key: KeyDigest): Confirmation[] {
    const { stored } = this.#options;
    const isRecent = (writer: Visit): boolean =>
      writer.lastWrite!.outcome === undefined
        ? stored?.isDown !== true
        : stored?.find(writer.key)?.hasJustLostWrite !== false;
    return this.unreported(
      (writer) => writer.key === key || (writer.hasClient && isRecent(writer)),
    );
  }

  #sweep(): void {
    if (this.#keys.size >= writesPerSweep) this.#joinLine(() => undefined);
    this.unreported();
  }

  /** Each write is awaited only once, so an output costs the same however many sessions wait for their commits. */
  #joinLine(output: () => void): void {
    const open = [...this.#keys].flatMap((key) => this.of(key) ?? []);
    this.#keys.clear();
    if (open.length === 0)
      return this.#line.length === 0 ? output() : void this.#line.at(-1)!.outputs.push(output);
    const place = { writesLeft: open.length, outputs: [output] };
    this.#line.push(place);
    for (const confirmation of open)
      delayBy(confirmation).wait(() => {
        place.writesLeft--;
        while (this.#line[0]?.writesLeft === 0)
          for (const release of this.#line.shift()!.outputs) release();
      });
  }
}

/** Returns a wait that lasts as long as a confirmation, and succeeds even if that fails. */
export function delayBy(confirmation: Confirmation): Wait {
  return {
    wait: (done) => {
      if (confirmation instanceof Round) confirmation.watch(() => done('kept'));
      else confirmation.wait(() => done('kept'));
    },
  };
}
