import type { KeyDigest } from '../../base/key-digest.ts';
import {
  completedLabel,
  lastUseEntry,
  mayBeSameOwner,
  storedLabelOf,
  type SessionEntries,
  type SessionLabel,
} from '../module/session-entries.ts';
import { charactersOf } from './batches.ts';
import { CachedRow, type RowParts } from './cached-row.ts';
import {
  noVersion,
  type Commit,
  type Load,
  type Loaded,
  type Snapshot,
  type StoreFault,
} from './driver.ts';
import type { Lane, Operation } from './lane.ts';
import { storeLimits } from './limits.ts';
import { Round } from './round.ts';

/*
 * A copy is this process's cache of one stored session. Handlers read and write it synchronously, and the database
 * confirms their work afterwards, one round at a time: by a commit if the round has writes, and otherwise by a check of
 * the version. This file orders those operations, and `cached-row.ts` has the data.
 *
 * A copy claims nothing, so any number of processes may have one. If the database has another version, the copy takes
 * the stored state, and all its unconfirmed rounds end in a conflict.
 */

/** What a copy needs from its `SessionDatabase`. */
export interface CopyParts extends RowParts {
  readonly loads: Lane<Load, Loaded>;
  readonly commits: Lane<Commit, Snapshot | undefined>;
  now(): number;
  readonly count: (reason: string) => void;
  /** Asks for a call of {@link Copy.send} at the end of this turn, which therefore never divides a step of a handler. */
  due(copy: Copy): void;
  written(copy: Copy): void;
  /** Called if a conflict has undone writes of the module of which no request will learn. */
  lost(copy: Copy): void;
  /** Called when a copy has its first state, a state that another writer has caused, or its first check after a break. */
  loaded(copy: Copy, hasChanged: boolean): void;
  /** Called just before a commit with changes is built, which then includes any entries that this call changes. */
  committing(copy: Copy): void;
  rejected(copy: Copy, fault: StoreFault): void;
  whenReplicated(key: KeyDigest, done: () => void): void;
}

/** A caller that waits for a load or a check that begins after its arrival. */
export interface Check {
  readonly receipts: readonly string[];
  /** @param found those of the receipts that exist, or undefined if the database is down */
  readonly done: (found: readonly string[] | undefined) => void;
}

/** The operation that is under way. */
interface Sent {
  readonly lane: Pick<Lane<Load, Loaded>, 'holdsUp'>;
  readonly round: Round | undefined;
  readonly checks: Check[];
}

export class Copy implements SessionEntries {
  readonly key: KeyDigest;
  label: SessionLabel = {};
  /** The round to which a read or a write belongs now. */
  next: Round = this.#newRound();
  /** The round of the latest write. */
  lastCommit: Round | undefined;
  /** The same for the module's own writes, and their number. No response can report the peer's bookkeeping. */
  lastWrite: Round | undefined;
  writeCount = 0;
  /** The number of times that the database has replaced the entries. */
  generation = 0;
  usedMs = 0;
  /** The time at which a handler last began, which the database may not have yet. */
  visitedUnixMs = 0;
  /** The time until which another writer is likely. */
  contendedUntilMs = -Infinity;
  /** Whether the copy has been out of use, so that the next handler must wait for a check. */
  isInDoubt = true;
  readonly #parts: CopyParts;
  readonly #row: CachedRow;
  #checks: Check[] = [];
  /** The text of the last use, while it waits for {@link storeUse}. */
  #use: string | undefined;
  #sent: Sent | undefined;
  #wasLastLoad = false;
  #lostWriteMs = -Infinity;
  /** Whether the copy has been unloaded since its last operation. It exists only because nothing has collected it yet. */
  #isLeftOver = false;
  #isWithheld = false;

  constructor(key: KeyDigest, parts: CopyParts) {
    this.key = key;
    this.#parts = parts;
    this.#row = new CachedRow(key, parts);
  }

  get isLoaded(): boolean {
    return this.#row.version !== undefined && !this.#isWithheld;
  }

  get size(): number {
    return this.#row.entries.size;
  }

  get characters(): number {
    return this.#row.entries.characters;
  }

  /** The time of the next alarm or expiry, as of the last load or commit. */
  get wakeUnixMs(): number | undefined {
    return this.#row.wakeUnixMs;
  }

  /** Whether the entries include a write that is not committed yet. */
  get isDirty(): boolean {
    return this.lastCommit !== undefined && this.lastCommit.outcome === undefined;
  }

  /** Whether a conflict has undone a write of the module so lately that a callback may still report it. */
  get hasJustLostWrite(): boolean {
    return this.#parts.now() - this.#lostWriteMs < storeLimits.downMs;
  }

  get hasChecks(): boolean {
    return this.#checks.length + (this.#sent?.checks.length ?? 0) > 0;
  }

  get isBusy(): boolean {
    return this.#sent !== undefined || this.#hasWork;
  }

  /** Whether the operation that is under way waits for a database that is down, or keeps failing. */
  get isStalled(): boolean {
    return this.#sent?.lane.holdsUp(this.key) === true;
  }

  get #hasWork(): boolean {
    return this.next.isCommit || this.next.isAwaited || this.#checks.length > 0;
  }

  get(name: string): string | undefined {
    return this.#row.entries.get(name);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return this.#row.entries.namesWith(prefix);
  }

  /** @throws {RangeError} if a limit of the session would be exceeded */
  set(name: string, text: string | undefined): void {
    const error = text === undefined ? undefined : this.#row.entries.errorOf(name, text);
    if (error !== undefined) {
      this.#parts.count('too-large');
      throw new RangeError(error);
    }
    if (this.#row.entries.set(name, text, 0)) this.commit().changes.set(name, text ?? null);
  }

  /** Makes the next round a commit. Even one without changes fences every other writer that has the present version. */
  commit(): Round {
    if (!this.next.isCommit) this.#parts.due(this);
    this.next.isCommit = true;
    return (this.lastCommit = this.next);
  }

  /** Must be called after each write of the module. */
  written(): void {
    this.lastWrite = this.next;
    this.next.hasStalled = this.#parts.commits.holdsUp(this.key);
    this.writeCount++;
    this.#parts.written(this);
  }

  /** Stores the last use in a commit of its own. No handler shares its fate, so a full database serves reads. */
  storeUse(text: string): void {
    if (this.#row.entries.errorOf(lastUseEntry, text) !== undefined) return;
    this.#use = text;
    this.#parts.due(this);
  }

  unloaded(): void {
    this.isInDoubt = this.#isLeftOver = true;
  }

  /** Must be called if a handler could not get a check. What it then finds must not depend on the garbage collector. */
  missedCheck(): void {
    this.#isWithheld ||= this.#isLeftOver && !this.isDirty;
  }

  /** Skips the load of a session whose key has just been made up. */
  beginEmpty(): void {
    this.#row.version ??= noVersion;
    this.isInDoubt = false;
  }

  /** Adds a caller to the line. The check begins with the next {@link send}. */
  check(check: Check): void {
    this.#checks.push(check);
  }

  /** Begins the next operation. Checks and commits take turns, so that neither can starve the other. */
  send(): void {
    if (this.#sent !== undefined) return;
    const isTurnOfUse = !this.#hasWork || (this.#wasLastLoad && !this.next.isCommit);
    if ((isTurnOfUse && this.#sendUse()) || !this.#hasWork) return;
    const isLoad = !this.next.isCommit || (this.#checks.length > 0 && !this.#wasLastLoad);
    this.#wasLastLoad = isLoad;
    if (isLoad) this.#sendLoad();
    else this.#sendCommit();
  }

  /** Tells all who wait that the database is down. The operations themselves go on. */
  giveUp(): void {
    const checks = [...(this.#sent?.checks.splice(0) ?? []), ...this.#checks.splice(0)];
    this.#sent?.round?.release();
    this.next.release();
    for (const { done } of checks) done(undefined);
  }

  #newRound(): Round {
    return new Round(() => (this.isStalled ? this.giveUp() : this.#parts.due(this)));
  }

  #takeRound(): Round {
    const round = this.next;
    this.next = this.#newRound();
    return round;
  }

  #sendLoad(): void {
    const { loads: lane, count } = this.#parts;
    const { key, isLoaded } = this;
    const checks = this.#checks.splice(0);
    this.#sent = { lane, checks, round: this.next.isCommit ? undefined : this.#takeRound() };
    count(isLoaded ? 'check' : 'load');
    lane.add({
      item: { key, known: this.#row.version, receipts: checks.flatMap(({ receipts }) => receipts) },
      characters: storeLimits.sessionCharacters,
      abandon: () => this.#abandonLoad(),
      stalled: () => this.giveUp(),
      done: ({ snapshot, receipts }) => {
        const waiting = checks.splice(0);
        // A receipt that waits for its commit shares the fate of all that is written after it.
        const found = snapshot === undefined ? [...receipts, ...this.next.receipts] : receipts;
        this.#end(snapshot);
        for (const { done } of waiting) done(found);
      },
    });
  }

  /** A large session may be the reason why a batch fails, so a first load is repeated only while a caller waits. */
  #abandonLoad(): boolean {
    if (this.#row.version !== undefined || this.hasChecks || this.#hasWork) return false;
    this.#sent = undefined;
    return true;
  }

  /** Returns whether there was a use to send. */
  #sendUse(): boolean {
    const text = this.#use;
    this.#use = undefined;
    if (text === undefined || this.#parts.commits.isDown) return false;
    this.#wasLastLoad = false;
    const item = this.#row.commitOfUse(this.label.name, text);
    const operation = this.#beginCommit(item, undefined);
    this.#parts.commits.add({
      ...operation,
      done: (snapshot) => {
        this.#row.useStored(item, this.next.changes.has(lastUseEntry) ? undefined : text);
        operation.done(snapshot);
      },
      // After any other failure the commit may have been applied, and only its result shows the session's version.
      abandon: ({ kind }) => {
        if (kind === 'unreachable' || this.isStalled) return false;
        this.#endRounds('kept');
        return true;
      },
      rejected: () => this.#endRounds('kept'),
    });
    return true;
  }

  #sendCommit(): void {
    const parts = this.#parts;
    if (this.next.changes.size > 0) parts.committing(this);
    const round = this.#takeRound();
    const item = this.#row.commitOf(this.label.name, [...round.changes], round.receipts);
    round.changes.clear();
    if (item.changes.length > 0) this.#use = undefined;
    const operation = this.#beginCommit(item, round);
    const add = (): void => parts.commits.add(operation);
    // A receipt speaks of a dialog, which must survive this process if the commit does.
    if (round.receipts.length === 0) add();
    else parts.whenReplicated(this.key, add);
  }

  /** Makes a commit the operation that is under way. The caller adds the result to the lane. */
  #beginCommit(item: Commit, round: Round | undefined): Operation<Commit, Snapshot | undefined> {
    this.#sent = { lane: this.#parts.commits, round, checks: [] };
    this.#parts.count('commit');
    return {
      item,
      characters: charactersOf(item),
      stalled: () => this.giveUp(),
      done: (snapshot) => {
        this.#row.version = item.to;
        this.#end(snapshot);
      },
      rejected: (fault) => this.#rejected(fault),
    };
  }

  /** @param snapshot the stored state, if it differs from the one on which the copy rests */
  #end(snapshot: Snapshot | undefined): void {
    const { isInDoubt } = this;
    const hasChanged = snapshot !== undefined && this.isLoaded && !this.#isLeftOver;
    const rounds = this.#endRounds(snapshot === undefined ? 'kept' : 'conflict');
    if (snapshot !== undefined) this.#replace(snapshot);
    if (hasChanged) this.contendedUntilMs = this.#parts.now() + storeLimits.contendedMs;
    this.isInDoubt = this.#isLeftOver = this.#isWithheld = false;
    if (snapshot !== undefined || isInDoubt) this.#parts.loaded(this, hasChanged);
    for (const round of rounds) round.release();
  }

  #endRounds(outcome: 'kept' | 'conflict'): readonly Round[] {
    const rounds = this.#sent?.round === undefined ? [] : [this.#sent.round];
    if (outcome === 'conflict') rounds.push(this.#takeRound());
    for (const round of rounds) round.outcome = outcome;
    if (outcome === 'conflict') this.#countLosses(rounds.filter(({ isCommit }) => isCommit));
    this.#sent = undefined;
    if (this.#hasWork || this.#use !== undefined) this.#parts.due(this);
    return rounds;
  }

  #countLosses(commits: readonly Round[]): void {
    this.#use = undefined;
    if (commits.length > 0) this.#parts.count('conflict');
    if (this.lastWrite === undefined || !commits.includes(this.lastWrite)) return;
    this.#lostWriteMs = this.#parts.now();
    if (!this.lastWrite.isAwaited) this.#parts.lost(this);
  }

  #replace(snapshot: Snapshot): void {
    const { name } = snapshot;
    this.generation++;
    this.#row.replace(snapshot);
    const stored = storedLabelOf(name, this);
    this.label = mayBeSameOwner(stored, this.label) ? completedLabel(stored, this.label) : stored;
    if (this.label.name !== name && this.size > 0) this.commit();
  }

  #rejected(fault: StoreFault): void {
    const rounds = this.#endRounds('conflict');
    this.#row.forget();
    this.isInDoubt = true;
    this.#parts.rejected(this, fault);
    for (const round of rounds) round.release();
  }
}
