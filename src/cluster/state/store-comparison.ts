import type { Clock } from '../../base/clock.ts';
import { Timer } from '../../base/timer.ts';
import type { Announcement } from '../view/announcement.ts';
import { differenceLimits } from './limits.ts';

/*
 * Finds the peers of a pool that keep a module's values in another store than this peer.
 *
 * Neither an address nor a stored identity proves that two peers share a database, because one database has several
 * addresses, and a copy has the same content. Each process therefore gossips a random token, and writes the tokens that it
 * sees into its own row. A process that finds its token in another's row shares the database with it. That write is newer
 * than any copy or backup.
 *
 * The store of the longest-serving peer is the right one, so a misconfigured newcomer excludes only itself.
 */

/** A process announces this in place of its token while its database fails, because it cannot write the others' tokens. */
const noToken = '-';

/** The order in which peers decide which store is right. An excluded peer announces `disabled`. */
const ranks = { ready: 0, draining: 0, disabled: 1, joining: 2 } as const;

interface Peer {
  readonly name: string;
  readonly announced: Announcement;
}

export interface StoreComparisonParts {
  readonly name: string;
  readonly clock: Clock;
  readonly random: () => number;
  /** Undefined if the values stay in memory. */
  readonly store:
    | { register(peer: string, text: string): Promise<ReadonlyMap<string, string>> }
    | undefined;
  /** Returns the live peers, including this one. */
  readonly living: () => readonly Peer[];
  /** Called when the token or a result may have changed. */
  readonly onResult: () => void;
}

/** What is known about another process that uses a database. */
interface Result {
  readonly isSame?: boolean;
  /** The time since which both processes have been able to write. */
  readonly sinceMs: number;
}

export class StoreComparison {
  readonly #parts: StoreComparisonParts;
  readonly #timer: Timer;
  #token: string | undefined;
  #results: ReadonlyMap<string, Result> = new Map();
  #written = { text: '', atMs: -Infinity };
  #isStarted = false;
  #isWriting = false;
  #isFailing = false;

  constructor(parts: StoreComparisonParts) {
    this.#parts = parts;
    this.#token = parts.store && noToken;
    this.#timer = new Timer(parts.clock, () => this.#look());
  }

  /** The value to announce; undefined without a database. */
  get token(): string | undefined {
    return this.#isFailing ? noToken : this.#token;
  }

  /** The names of the peers that are known to use another store. */
  get differing(): string[] {
    return this.#modulePeers().flatMap((peer) => (this.#isSame(peer) === false ? peer.name : []));
  }

  /** Whether this peer must serve no session, because a peer that ranks before it uses another store. */
  get isExcluded(): boolean {
    const [first] = this.#modulePeers()
      .filter((peer) => this.#isSame(peer) !== undefined)
      .sort(
        ({ name, announced: one }, { name: otherName, announced: other }) =>
          ranks[one.status] - ranks[other.status] ||
          one.epoch - other.epoch ||
          (name < otherName ? -1 : 1),
      );
    return first !== undefined && this.#isSame(first) === false;
  }

  /** Whether a starting peer must wait. It does not wait for a database that is down, because calls need none. */
  get isBlocking(): boolean {
    if (!this.#isStarted) return false;
    const isPending = (peer: Peer): boolean => this.#isSame(peer) === undefined && hasToken(peer);
    return this.isExcluded || (!this.#isFailing && this.#modulePeers().some(isPending));
  }

  /** Must be called only by a peer that runs a module. */
  start(): void {
    this.#isStarted = true;
    if (this.#token === undefined) return;
    this.#token = (36 ** 7 + Math.floor(this.#parts.random() * 35 * 36 ** 7)).toString(36);
    this.#parts.onResult();
    this.#look();
  }

  stop(): void {
    this.#timer.stop();
  }

  /** Returns the peers of this peer's pool that run a module, including this one. */
  #modulePeers(): Peer[] {
    const { name, living } = this.#parts;
    const all = this.#isStarted ? living() : [];
    const pool = all.find((peer) => peer.name === name)?.announced.pool;
    return all.filter((it) => it.name === name || (it.announced.pool === pool && runsModule(it)));
  }

  #isSame(peer: Peer): boolean | undefined {
    if (peer.name === this.#parts.name) return true;
    const tokens = [this.#token, peer.announced.storeToken];
    if (tokens.includes(undefined)) return tokens[0] === tokens[1];
    return this.#results.get(processOf(peer))?.isSame;
  }

  #look(): void {
    const { name, clock } = this.#parts;
    const { storeLookMs, differencesMs, storeRewriteMs } = differenceLimits;
    const nowMs = clock.now();
    this.#timer.set(nowMs + storeLookMs);
    const others = this.#modulePeers().filter((peer) => peer.name !== name && hasToken(peer));
    const text = others.map(({ announced }) => announced.storeToken).join(' ');
    const results = others.map((peer) => this.#isSame(peer));
    const isUrgent = text !== this.#written.text || results.includes(undefined);
    const isOpen = this.#isFailing || results.includes(false);
    // A restored backup may have undone the write before another peer has read it.
    const idleMs = others.length > 0 ? storeRewriteMs : Infinity;
    const pauseMs = isUrgent && !this.#isFailing ? 0 : isOpen ? differencesMs : idleMs;
    if (!this.#isWriting && pauseMs < Infinity && nowMs - this.#written.atMs >= pauseMs)
      void this.#write(text, nowMs);
  }

  async #write(text: string, atMs: number): Promise<void> {
    const { name, store, onResult } = this.#parts;
    this.#isWriting = true;
    this.#written = { text, atMs };
    const rows = await store!.register(name, text).catch(() => undefined);
    this.#isWriting = false;
    this.#isFailing = rows === undefined;
    const peers = this.#modulePeers().filter((peer) => peer.name !== name);
    this.#results = new Map(peers.map((peer) => [processOf(peer), this.#judge(peer, rows, atMs)]));
    onResult();
  }

  #judge(peer: Peer, rows: ReadonlyMap<string, string> | undefined, atMs: number): Result {
    const known = this.#results.get(processOf(peer)) ?? { sinceMs: atMs };
    if (rows?.get(peer.name)?.split(' ').includes(this.#token!) === true)
      return { isSame: true, sinceMs: atMs };
    if (known.isSame !== undefined) return known;
    if (rows === undefined || !hasToken(peer)) return { sinceMs: Infinity };
    const sinceMs = Math.min(known.sinceMs, atMs);
    return { sinceMs, ...(atMs - sinceMs >= differenceLimits.storeProofMs && { isSame: false }) };
  }
}

function processOf({ name, announced }: Peer): string {
  return `${name} ${announced.epoch}`;
}

function hasToken({ announced: { storeToken = noToken } }: Peer): boolean {
  return storeToken !== noToken;
}

function runsModule({ announced: { storeToken, sessions } }: Peer): boolean {
  return storeToken !== undefined || sessions === 'module';
}
