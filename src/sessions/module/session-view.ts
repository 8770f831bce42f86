import type { KeyDigest } from '../../base/key-digest.ts';
import {
  InstanceFullError,
  type HeldSession,
  type SessionStore,
  type SessionUse,
} from '../replication/store.ts';
import type { Copy } from '../store/copy.ts';
import type { Outcome } from '../store/round.ts';
import type { Alarms } from './alarms/alarms.ts';
import type { Gates } from './gates.ts';
import type { Dialog, EmbeddedWebSocket, Session } from './interface.ts';
import type { SessionEntries } from './session-entries.ts';
import { readLabel, writeLabel } from './session-label.ts';
import { cookieValue, readValue, valueNames, writeValue } from './session-values.ts';
import type { StoredSessions } from './stored-sessions.ts';
import type { Visit } from './visit.ts';
import type { SessionSockets } from './web/session-sockets.ts';

/** The parts of an instance that hold the state of its sessions. */
export interface SessionParts {
  readonly store: SessionStore;
  /** Undefined if all values are in replicated memory. */
  readonly stored: StoredSessions | undefined;
  readonly gates: Gates;
  readonly alarms: Alarms;
  readonly sockets: SessionSockets;
  /** Returns Unix time in ms, which is used for timestamps that other instances read. */
  readonly unixMs: () => number;
}

/**
 * The way in which the module has got a session: from a call, from the peer in an alarm or in `resumed`, from the HTTP
 * request that issues the session's cookie, or from any other request.
 */
export type SessionUser = 'call' | 'peer' | 'new-cookie' | 'other';

/** @param held the same session, if its values are in replicated memory */
type Write = (entries: SessionEntries, use?: SessionUse, held?: HeldSession) => void;

/** The part of `StoredDialogs` that a {@link SessionView} uses. */
export interface SessionDialogs {
  liveDialogs(held: HeldSession): readonly Dialog[];
  hasCall(session: Pick<HeldSession, 'key'>): boolean;
  readonly expiry: {
    outliveCalls(held: HeldSession): void;
    expiresAt(key: KeyDigest, untilMs: number): void;
    settle(key: KeyDigest): void;
  };
}

/**
 * The implementation of {@link Session}. It reads and writes the session store, so a module can keep it for any time.
 * While another instance has the session, it is empty and ignores writes, which lets a module's timer see that it is obsolete.
 */
export class SessionView implements Session {
  readonly key: KeyDigest;
  readonly #user: SessionUser;
  readonly #parts: SessionParts;
  readonly #dialogs: SessionDialogs;
  readonly #visit: Visit | undefined;
  /** The values, if they are in a database. This reference keeps them available after the session has left memory. */
  readonly #copy: Copy | undefined;

  constructor(
    key: KeyDigest,
    user: SessionUser,
    parts: SessionParts,
    dialogs: SessionDialogs,
    visit?: Visit,
  ) {
    this.key = key;
    this.#user = user;
    this.#parts = parts;
    this.#dialogs = dialogs;
    this.#visit = visit;
    this.#copy = parts.stored?.for(key)?.copyOf(key);
  }

  get name(): string | undefined {
    const known = this.#visit?.label.name ?? this.#copy?.label.name;
    return known ?? readLabel(this.#parts.store.find(this.key)).name;
  }

  get dialogs(): readonly Dialog[] {
    const { store, gates } = this.#parts;
    gates.checkOwner(this.#visit);
    if (this.#copy === undefined) gates.usesMemory(this.key, this.#visit, false);
    const held = store.findUnlessLeft(this.key);
    return held === undefined ? [] : this.#dialogs.liveDialogs(held);
  }

  get webSockets(): readonly EmbeddedWebSocket[] {
    const { store, sockets, gates } = this.#parts;
    gates.checkOwner(this.#visit);
    return store.hasLeft(this.key) ? [] : sockets.of(this.key);
  }

  get(name: string): unknown {
    return readValue(this.#readable(), name, this.#parts.unixMs());
  }

  list(prefix = ''): string[] {
    const entries = this.#readable();
    const names = entries === undefined ? [] : valueNames(entries, this.#parts.unixMs());
    return names.filter((name) => name.startsWith(prefix)).sort();
  }

  set(name: string, value: unknown, { lifeMs }: { readonly lifeMs?: number } = {}): void {
    const untilMs = lifeMs === undefined ? undefined : this.#expiryOf(name, lifeMs);
    const text = value === undefined ? undefined : JSON.stringify(value);
    if (value !== undefined && text === undefined)
      throw new TypeError(`The session value "${name}" cannot be serialised as JSON`);
    this.#change(text === undefined, (entries, use, held) => {
      const wasBlank =
        text !== undefined &&
        name !== cookieValue &&
        readValue(entries, cookieValue, 0) === 'blank';
      writeValue(entries, name, text, untilMs, use);
      if (wasBlank) writeValue(entries, cookieValue, undefined);
      if (held !== undefined) this.#extendLife(held, untilMs);
    });
  }

  clear(): void {
    const names = this.list();
    this.#change(true, (entries) => {
      for (const name of names) writeValue(entries, name, undefined);
    });
  }

  getAlarm(name: string): number | undefined {
    const entries = this.#readable();
    return entries && this.#parts.alarms.get(entries, name);
  }

  setAlarm(name: string, at: number | Date | undefined): void {
    const atUnixMs = at?.valueOf();
    if (typeof name !== 'string' || (atUnixMs !== undefined && !Number.isFinite(atUnixMs)))
      throw new TypeError(
        `Cannot set the alarm ${JSON.stringify(name)} to ${atUnixMs}; pass a name, and a Date or Unix milliseconds, as in setAlarm('reminder', Date.now() + 60_000)`,
      );
    this.#change(atUnixMs === undefined, (entries, use) =>
      this.#parts.alarms.set(entries, name, atUnixMs, use),
    );
  }

  async sync(): Promise<void> {
    const { stored, gates } = this.#parts;
    const outcome = await new Promise<Outcome>((resolve) => {
      const synced = (first: Outcome): void => {
        if (first !== 'kept' || stored === undefined || this.#copy !== undefined) resolve(first);
        else stored.calls.save(this.key, resolve);
      };
      gates.whenSynced(this.key, synced, this.#visit);
    });
    if (outcome !== 'kept') throw gates.refuse(outcome, this.#visit);
  }

  /** Returns the entries behind the values and alarms of a session, for `SessionAccess`. */
  static entriesOf(view: SessionView): SessionEntries {
    return {
      key: view.key,
      get: (name) => view.#readable()?.get(name),
      namesWith: (prefix) => new Set(view.#readable()?.namesWith(prefix)),
      set: (name, text) =>
        view.#change(text === undefined, (entries, use, held) => {
          entries.set(name, text, use);
          if (held !== undefined) view.#extendLife(held, 0);
        }),
    };
  }

  #readable(): SessionEntries | undefined {
    const { store, gates } = this.#parts;
    gates.checkOwner(this.#visit);
    if (this.#copy !== undefined) return this.#usableCopy(false);
    gates.usesMemory(this.key, this.#visit, false);
    return store.hasLeft(this.key) ? this.#visit?.session : store.find(this.key);
  }

  /** Applies a write, unless the session has left. */
  #change(isDeletion: boolean, write: Write): void {
    const { stored, gates } = this.#parts;
    gates.checkOwner(this.#visit);
    if (this.#copy === undefined)
      return gates.writeMemory(this.key, this.#visit, () => this.#apply(isDeletion, write));
    const copy = this.#usableCopy(true);
    if (copy === undefined) return;
    write(copy);
    copy.written();
    this.#visit?.awaitMarker();
    if (!isDeletion) stored!.mark(copy);
  }

  /** A running handler goes on after its session has left, because the database decides whose writes count. */
  #usableCopy(isWrite: boolean): Copy | undefined {
    const { store, stored, gates } = this.#parts;
    const isVisiting = gates.isVisiting(this.key, this.#visit);
    if (store.hasLeft(this.key) && !isVisiting) {
      gates.usesDeparted(this.key, isWrite);
      return undefined;
    }
    const copy = stored!.copyOf(this.key);
    if (!isVisiting) stored!.ties.usedOutside(copy, gates.current, isWrite);
    return gates.usesCopy(copy, this.#visit, isWrite) ? copy : undefined;
  }

  #apply(isDeletion: boolean, write: Write): void {
    const { store } = this.#parts;
    const use = this.#use();
    const held = isDeletion ? store.find(this.key) : store.open(this.key, use);
    try {
      if (held === undefined && !isDeletion)
        throw new InstanceFullError(
          'Cannot create a session: this instance has reached its limit on the number or size of sessions; add instances or store less',
        );
      if (held === undefined) return;
      write(held, use, held);
      if (this.#visit !== undefined && !isDeletion) writeLabel(held, this.#visit.label, use);
    } catch (error) {
      if (error instanceof InstanceFullError && this.#visit) this.#visit.refusal = 'full';
      throw error;
    } finally {
      this.#dialogs.expiry.settle(this.key);
    }
  }

  /** Keeps a session in replicated memory for as long as a value that has just been set needs it. */
  #extendLife(held: HeldSession, untilMs: number | undefined): void {
    if (untilMs !== undefined) this.#dialogs.expiry.expiresAt(this.key, untilMs);
    if (this.#user === 'other' || this.#user === 'new-cookie')
      this.#dialogs.expiry.outliveCalls(held);
    // Such a value is meant to outlast the calls of its session.
    if (this.#user === 'call' ? untilMs !== undefined : this.#user !== 'new-cookie')
      this.#parts.store.claim(this.key);
  }

  #use(): SessionUse {
    if (this.#user === 'peer') return this.#dialogs.hasCall(this) ? 'call' : 'value';
    return this.#user === 'other' ? 'value' : this.#user;
  }

  #expiryOf(name: string, lifeMs: number): number {
    if (Number.isFinite(lifeMs)) return this.#parts.unixMs() + lifeMs;
    throw new TypeError(
      `lifeMs of the session value "${name}" is ${lifeMs}; pass a number of milliseconds`,
    );
  }
}
