import type {
  HeldSession,
  SessionActivity,
  SessionOwner,
  SessionStore,
} from '../../src/sessions/replication/store.ts';

/** Sessions of one instance that has no other beside it. */
export class LocalSessions implements SessionStore {
  readonly sessions: Map<string, LocalSession> = new Map<string, LocalSession>();
  /** What was set and has no copy yet waits for {@link keep}. */
  isSlow = false;
  readonly #waiting: (() => void)[] = [];
  activity: SessionActivity | undefined;
  #owner: SessionOwner | undefined;

  attach(owner: SessionOwner): void {
    this.#owner = owner;
  }

  observe(activity: SessionActivity): void {
    this.activity = activity;
  }

  claim(): void {
    // Nothing is dropped here.
  }

  whenSafe(_session: HeldSession, run: () => void): void {
    run();
  }

  isPostponed(): boolean {
    return false;
  }

  open(key: string): HeldSession {
    const known = this.sessions.get(key);
    if (known !== undefined) return known;
    const session = new LocalSession(key);
    this.sessions.set(key, session);
    return session;
  }

  find(key: string): HeldSession | undefined {
    return this.sessions.get(key);
  }

  findUnlessLeft(key: string): HeldSession | undefined {
    return this.find(key);
  }

  holderOf(): string | undefined {
    return undefined;
  }

  hasLeft(): boolean {
    return false;
  }

  discarded(): void {
    throw new Error('no session leaves a lone instance');
  }

  mark(): number {
    return 0;
  }

  mayBeReplaced(): boolean {
    return false;
  }

  wasOvertaken(): boolean {
    return false;
  }

  hasDiscardedSince(): boolean {
    return false;
  }

  takeBack(): void {
    // No session leaves a lone instance.
  }

  recall(_key: string, done: () => void): void {
    done();
  }

  peek(key: string): readonly string[] | undefined {
    const session = this.sessions.get(key);
    return session && [...session.names()];
  }

  whenReplicated(_session: HeldSession, done: () => void): void {
    if (this.isSlow) this.#waiting.push(done);
    else done();
  }

  /** All copies have come. */
  keep(): void {
    for (const done of this.#waiting.splice(0)) done();
  }

  whenSure(_session: HeldSession, done: (isHeld: boolean) => void): void {
    done(true);
  }

  confirmRole(_session: HeldSession, done: (isConfirmed: boolean) => void): void {
    done(true);
  }

  release({ key }: HeldSession): void {
    this.sessions.delete(key);
  }

  /** Another holder has given its entries. */
  merge(from: LocalSessions): void {
    for (const [key, { entries }] of from.sessions) {
      const session = new LocalSession(key, entries);
      this.sessions.set(key, session);
      this.#owner?.merged(session);
    }
  }

  /** Another instance takes all up, as it has them in its copies. */
  resume(from: LocalSessions): void {
    for (const [key, session] of from.sessions) {
      const copy = new LocalSession(key, session.entries);
      this.sessions.set(key, copy);
      this.#owner?.resumed(copy);
    }
  }
}

class LocalSession implements HeldSession {
  readonly key: string;
  readonly isHeld = true;
  readonly entries: Map<string, string>;

  constructor(key: string, entries: ReadonlyMap<string, string> = new Map()) {
    this.key = key;
    this.entries = new Map(entries);
  }

  get size(): number {
    return this.entries.size;
  }

  get(name: string): string | undefined {
    return this.entries.get(name);
  }

  namesWith(prefix: string): ReadonlySet<string> {
    return new Set([...this.entries.keys()].filter((name) => name.startsWith(prefix)));
  }

  names(): Iterable<string> {
    return this.entries.keys();
  }

  set(name: string, value: string | undefined): void {
    if (value === undefined) this.entries.delete(name);
    else this.entries.set(name, value);
  }
}
