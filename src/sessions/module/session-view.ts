import type { KeyDigest } from '../../base/key-digest.ts';
import {
  InstanceFullError,
  type HeldSession,
  type SessionStore,
  type SessionUse,
} from '../replication/store.ts';
import type { Alarms } from './alarms/alarms.ts';
import type { Dialog, EmbeddedWebSocket, Session } from './interface.ts';
import type { RequestFence } from './request-fence.ts';
import { readValue, writeValue } from './session-values.ts';
import type { SessionSockets } from './web/session-sockets.ts';

/** The parts of an instance that hold the state of its sessions. */
export interface SessionParts {
  readonly store: SessionStore;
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

type Write = (held: HeldSession, use: SessionUse) => void;

/** The part of `StoredDialogs` that a {@link SessionView} uses. */
export interface SessionDialogs {
  liveDialogs(held: HeldSession): readonly Dialog[];
  hasCall(session: Pick<HeldSession, 'key'>): boolean;
  outliveCalls(held: HeldSession): void;
  expiresAt(key: KeyDigest, untilMs: number): void;
  settle(key: KeyDigest): void;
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
  readonly #fence: RequestFence | undefined;

  constructor(
    key: KeyDigest,
    user: SessionUser,
    parts: SessionParts,
    dialogs: SessionDialogs,
    fence?: RequestFence,
  ) {
    this.key = key;
    this.#user = user;
    this.#parts = parts;
    this.#dialogs = dialogs;
    this.#fence = fence;
  }

  get dialogs(): readonly Dialog[] {
    const { store } = this.#parts;
    const held = store.hasLeft(this.key) ? undefined : store.find(this.key);
    return held === undefined ? [] : this.#dialogs.liveDialogs(held);
  }

  get webSockets(): readonly EmbeddedWebSocket[] {
    const { store, sockets } = this.#parts;
    return store.hasLeft(this.key) ? [] : sockets.of(this.key);
  }

  get(name: string): unknown {
    return readValue(this.#readable(), name, this.#parts.unixMs());
  }

  set(name: string, value: unknown, { lifeMs }: { readonly lifeMs?: number } = {}): void {
    const untilMs = lifeMs === undefined ? undefined : this.#expiryOf(name, lifeMs);
    const text = value === undefined ? undefined : JSON.stringify(value);
    if (value !== undefined && text === undefined)
      throw new TypeError(`The session value "${name}" cannot be serialised as JSON`);
    this.#change(text === undefined, (held, use) => {
      writeValue(held, name, text, untilMs, use);
      if (untilMs !== undefined) this.#dialogs.expiresAt(this.key, untilMs);
      if (this.#user === 'other' || this.#user === 'new-cookie') this.#dialogs.outliveCalls(held);
      // Such a value is meant to outlast the calls of its session.
      if (this.#user === 'call' ? untilMs !== undefined : this.#user !== 'new-cookie')
        this.#parts.store.claim(this.key);
    });
  }

  getAlarm(name: string): number | undefined {
    const held = this.#readable();
    return held && this.#parts.alarms.get(held, name);
  }

  setAlarm(name: string, at: number | Date | undefined): void {
    const atUnixMs = at?.valueOf();
    if (typeof name !== 'string' || (atUnixMs !== undefined && !Number.isFinite(atUnixMs)))
      throw new TypeError(
        `Cannot set the alarm ${JSON.stringify(name)} to ${atUnixMs}; pass a name, and a Date or Unix milliseconds, as in setAlarm('reminder', Date.now() + 60_000)`,
      );
    this.#change(atUnixMs === undefined, (held, use) =>
      this.#parts.alarms.set(held, name, atUnixMs, use),
    );
  }

  #readable(): HeldSession | undefined {
    const { store } = this.#parts;
    return store.hasLeft(this.key) ? this.#fence?.session : store.find(this.key);
  }

  /** Applies a write, unless the session has left. */
  #change(isDeletion: boolean, write: Write): void {
    const { store } = this.#parts;
    const apply = (): void => this.#apply(isDeletion, write);
    if (this.#fence !== undefined) this.#fence.write(this.key, apply);
    else if (store.hasLeft(this.key)) store.discarded(this.key);
    else apply();
  }

  #apply(isDeletion: boolean, write: Write): void {
    const { store } = this.#parts;
    const use = this.#use();
    const held = isDeletion ? store.find(this.key) : store.open(this.key, use);
    try {
      if (held !== undefined) write(held, use);
      else if (!isDeletion)
        throw new InstanceFullError(
          'Cannot create a session: this instance has reached its limit on the number or size of sessions; add instances or store less',
        );
    } catch (error) {
      if (error instanceof InstanceFullError && this.#fence) this.#fence.hasFoundNoRoom = true;
      throw error;
    } finally {
      this.#dialogs.settle(this.key);
    }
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
