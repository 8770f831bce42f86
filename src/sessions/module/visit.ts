import type { KeyDigest } from '../../base/key-digest.ts';
import { shortDigest } from '../../protocol/ring/index.ts';
import type { HeldSession } from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { Confirmation, Outcome } from '../store/round.ts';
import type { Claims } from './collisions/claims.ts';
import { applicationLimits } from './limits.ts';
import type { SessionLabel } from './session-entries.ts';

/** The reason why the state that a handler has seen or asked for is not available. */
export type Failure = Exclude<Outcome, 'kept'>;

/** What a handler works on, as the log names it. A dialog and a relayed message have this shape. */
export interface Subject {
  readonly callId?: string;
  /** The default is the session of the visit. */
  readonly session?: { readonly key: string };
  readonly http?: { readonly method: string; readonly target: string };
}

interface Seen {
  readonly confirmation: Confirmation;
  /** The time of the use, or undefined while the handler runs. */
  atMs: number | undefined;
}

/**
 * One run of a module's handler, from the input gate to the output gate (`gates.ts`). It lists the unconfirmed state that
 * the handler has seen. Code that outlasts its handler, such as a timer, goes on with the ended visit.
 */
export class Visit {
  /** The digest of the handler's session. `Gates.move` changes it. */
  key: KeyDigest;
  label: SessionLabel;
  subject: Subject | undefined;
  /** Keeps the visit's claim to its digest from being collected. */
  claims: Claims | undefined;
  /** The time at which the handler has ended. */
  endedMs: number | undefined;
  /** Whether the handler is a listener of a WebSocket. */
  isListener = false;
  /** Whether the handler of a request or a WebSocket has sent nothing since its last write (`open-writes.ts`). */
  owesReport = false;
  /** The confirmation of the latest write in this visit's context, or through its `Session` object. */
  lastWrite: Confirmation | undefined;
  /** The position in the writes of replicated memory, and in those of `copy`, up to which the output gate has looked. */
  mark: number;
  writeCount = 0;
  /** The session's values, if they are in a database. */
  copy: Copy | undefined;
  /** Whether the database has confirmed `copy` after this visit began, and the visit has sent nothing since. */
  isChecked = false;
  /** The replicated session as the request found it. The handler can still read it after a move, until the response leaves. */
  session: HeldSession | undefined;
  /** Set if a write of this visit was lost, so that its request must not succeed. */
  loss: Failure | undefined;
  /** Set if `get` or `set` has thrown, because of the database or because the instance is full. */
  refusal: Failure | 'full' | undefined;
  /** Whether a client waits, which can be told of an outage. The writes of other code wait for the database instead. */
  hasClient = false;
  /** Whether the request is a call that has begun to ring, which a move does not wait for. */
  hasRung = false;
  /** Whether the request is an open INVITE. Its answer may come after many moves, so each of its writes is watched. */
  awaitsAnswer = false;
  /** Decides whether a write of `alarm`, `ended` or an INVITE is applied. It may add a receipt, or throw to end the handler. */
  admitsWrite: (() => boolean) | undefined;
  /** Whether the handler has read or written its own session's `copy`. */
  #hasUsedCopy = false;
  /** Adds the receipt of an INVITE to the next commit. It is undefined once that is done, and for other visits. */
  addReceipt: (() => void) | undefined;
  /** The latest confirmation for each session, oldest first. It is kept only if all earlier ones are. */
  #seen: Map<KeyDigest, Seen> | undefined;
  readonly #now: () => number;

  constructor(key: KeyDigest, label: SessionLabel, mark: number, now: () => number) {
    this.#now = now;
    this.key = key;
    this.label = label;
    this.mark = mark;
  }

  get isRunning(): boolean {
    return this.endedMs === undefined;
  }

  get storeFailure(): Failure | undefined {
    return this.refusal === 'full' ? undefined : this.refusal;
  }

  end(): void {
    this.endedMs ??= this.#now();
    this.hasClient = this.isChecked = this.awaitsAnswer = false;
    this.session = this.admitsWrite = this.addReceipt = undefined;
    if (this.#seen !== undefined)
      for (const seen of this.#seen.values()) seen.atMs ??= this.endedMs;
  }

  /** Must be called before a 2xx or an outgoing INVITE passes the output gate, which a second run must not repeat. */
  beforeEffect(): void {
    if (this.#hasUsedCopy) this.addReceipt?.();
  }

  /** Records a read or a write. A read needs no further confirmation if the copy has just been checked. */
  use(copy: Copy, isWrite: boolean): void {
    this.#hasUsedCopy ||= copy.key === this.key;
    const isConfirmed = this.isChecked && this.copy === copy && !copy.isDirty;
    if (isWrite || !isConfirmed) this.see(copy.key, copy.next);
  }

  seenOf(key: KeyDigest): Confirmation | undefined {
    return this.#seen?.get(key)?.confirmation;
  }

  see(key: KeyDigest, confirmation: Confirmation): void {
    if (this.isRunning && this.seenOf(key) === confirmation) return;
    this.#seen ??= new Map();
    this.#seen.delete(key);
    this.#seen.set(key, { confirmation, atMs: this.isRunning ? undefined : this.#now() });
    this.#forgetOld();
  }

  /** Makes the write of a guest wait for its marker too, if that is not committed yet (`collisions/session-keys.ts`). */
  awaitMarker(): void {
    const marking = this.claims?.marking;
    const short = shortDigest(this.key);
    if (marking !== undefined && marking.outcome === undefined && short !== this.key)
      this.see(short, marking);
  }

  /** Returns whether state that this visit has seen in a session was lost. */
  hasConflict(key: KeyDigest): boolean {
    this.#forgetOld();
    return this.seenOf(key)?.outcome === 'conflict';
  }

  /** Records that the visit's code has got an error. */
  refused(failure: Failure): void {
    this.refusal = failure;
    this.#forgetConflicts();
  }

  /** Returns what the visit's next output must wait for. */
  unconfirmed(): Confirmation[] {
    this.isChecked = false;
    this.#forgetOld();
    const open: Confirmation[] = [];
    for (const [key, { confirmation }] of this.#seen ?? []) {
      if (confirmation.outcome === 'kept') this.#seen!.delete(key);
      else open.push(confirmation);
    }
    this.#forgetConflicts();
    return open;
  }

  /** A running handler fails for good. A timer that has outlasted its handler fails once, and starts afresh in its next run. */
  #forgetConflicts(): void {
    if (this.isRunning) return;
    for (const [key, { confirmation }] of this.#seen ?? [])
      if (confirmation.outcome === 'conflict') this.#seen!.delete(key);
  }

  /** What a timer has read long ago says nothing about its next output. */
  #forgetOld(): void {
    if (this.isRunning) return;
    for (const [key, { confirmation, atMs }] of this.#seen ?? []) {
      if (this.#now() - atMs! < applicationLimits.seenMs) return;
      if (!confirmation.isCommit || confirmation.outcome === 'kept') this.#seen!.delete(key);
    }
  }
}
