import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { own } from '../base/own-text.ts';
import { Timer } from '../base/timer.ts';
import { PeerRequest, type RequestLinks } from '../cluster/messages/index.ts';
import type { KeyScheme } from '../dcr/index.ts';
import { endOfDigest } from '../ring/index.ts';
import { formerKeyLimits } from './limits.ts';

/** A key scheme, the end of a digest, and the Unix time in ms at which the entry expires. */
type Entry = readonly [scheme: KeyScheme, digestEnd: string, untilMs: number];

/** Stands for all digests in an entry. */
const anyDigest = '';

export const formerKeysRequest = new PeerRequest<readonly Entry[], true>(
  'POST',
  '/former-keys',
  formerKeyLimits.batchBytesMax,
);

export interface FormerKeysParts {
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly counters: Counters;
  readonly links: () => RequestLinks;
  /** Lists the digests whose entries must not expire, because a call or a session still has them. */
  readonly digestsInUse: () => Iterable<KeyDigest>;
  /** Called when {@link FormerKeys.schemes} has changed. */
  readonly onSchemes: () => void;
}

/** The entries that one peer has not acknowledged yet. Their expiry times are read when they are sent. */
interface Outbox {
  names: (readonly [KeyScheme, string])[];
  isSending: boolean;
}

/**
 * The digests that were in use when the cluster left a key scheme. Sessions, stamps and leases know a routing key only
 * by its digest, so they cannot be renamed. The ingress peer instead keeps deriving the former digest for as long as it
 * is listed here; see `key-selector.ts`.
 *
 * Each peer adds the digests that it knows and sends them to all others until they acknowledge. Of two expiry times the
 * later one wins, so the order of messages does not matter. The whole table is sent again when the peers change.
 */
export class FormerKeys {
  readonly #parts: FormerKeysParts;
  readonly #tables = new Map<KeyScheme, Map<string, number>>();
  readonly #outboxes = new Map<string, Outbox>();
  readonly #sendTimer: Timer;
  readonly #sweepTimer: Timer;

  constructor(parts: FormerKeysParts) {
    this.#parts = parts;
    this.#sendTimer = new Timer(parts.clock, () => this.#sendAll());
    this.#sweepTimer = new Timer(parts.clock, () => this.#sweep());
  }

  /** The schemes that have entries. */
  get schemes(): readonly KeyScheme[] {
    return [...this.#tables.keys()];
  }

  get size(): number {
    return [...this.#tables.values()].reduce((sum, table) => sum + table.size, 0);
  }

  /** Records digests that were derived in a scheme and are in use. */
  add(scheme: KeyScheme, digests: Iterable<KeyDigest>): void {
    for (const digest of digests) this.#renew(scheme, endOfDigest(digest));
  }

  /** Records that any digest of a scheme may be in use. Those that are used before this entry expires get their own. */
  addAll(scheme: KeyScheme): void {
    this.#renew(scheme, anyDigest);
  }

  hasAll(scheme: KeyScheme): boolean {
    return this.#has(scheme, anyDigest);
  }

  /**
   * Returns whether a digest of a scheme is listed. The entry is then renewed, because a request is using it.
   * @param isLasting whether a digest that only {@link addAll} covers deserves an entry of its own
   */
  use(scheme: KeyScheme, digest: KeyDigest, isLasting = true): boolean {
    const end = endOfDigest(digest);
    const isListed = this.#has(scheme, end);
    if (!isListed && !this.hasAll(scheme)) return false;
    if (isListed || isLasting) this.#renew(scheme, end);
    return true;
  }

  receive(entries: readonly Entry[]): true {
    for (const [scheme, end, untilMs] of entries) this.#store(scheme, end, untilMs);
    return true;
  }

  /** Sets the other peers that can receive entries. A peer that has died may have sent its entries to only some. */
  setPeers(peers: readonly string[]): void {
    const outboxes = this.#outboxes;
    if (peers.length === outboxes.size && peers.every((peer) => outboxes.has(peer))) return;
    outboxes.clear();
    for (const peer of peers) outboxes.set(peer, { names: [], isSending: false });
    for (const peer of peers) this.peerUp(peer);
  }

  /** Sends the whole table to a peer whose link has come up, because that peer may have restarted. */
  peerUp(peer: string): void {
    const outbox = this.#outboxes.get(peer);
    if (outbox === undefined || this.#tables.size === 0) return;
    outbox.names = [...this.#tables].flatMap(([scheme, table]) =>
      Array.from(table.keys(), (end) => [scheme, end] as const),
    );
    this.#sendTimer.noLaterThan(this.#parts.clock.now());
  }

  stop(): void {
    this.#sendTimer.stop();
    this.#sweepTimer.stop();
  }

  #has(scheme: KeyScheme, end: string): boolean {
    return (this.#tables.get(scheme)?.get(end) ?? 0) > this.#parts.clock.unixMs();
  }

  /** Extends an entry unless that was done recently, so that a busy routing key causes few messages. */
  #renew(scheme: KeyScheme, end: string): void {
    const { clock } = this.#parts;
    const untilMs = clock.unixMs() + formerKeyLimits.lifeMs;
    const knownMs = this.#tables.get(scheme)?.get(end) ?? 0;
    if (untilMs - knownMs < formerKeyLimits.lifeMs / 4 || !this.#store(scheme, end, untilMs))
      return;
    const name = [scheme, end] as const;
    for (const [peer, { names }] of this.#outboxes) {
      // The renewals for an unreachable peer must not pile up.
      if (names.push(name) > 2 * formerKeyLimits.keysMax) this.peerUp(peer);
    }
    this.#sendTimer.noLaterThan(clock.now());
  }

  #store(scheme: KeyScheme, end: string, untilMs: number): boolean {
    const { clock, counters, onSchemes } = this.#parts;
    const table = this.#tables.get(scheme) ?? new Map<string, number>();
    const knownMs = table.get(end);
    if (knownMs === undefined && end !== anyDigest && this.size >= formerKeyLimits.keysMax) {
      counters.count('claims', 'former-keys-full');
      return false;
    }
    table.set(own(end), Math.max(knownMs ?? 0, untilMs));
    if (this.#tables.has(scheme)) return true;
    this.#tables.set(scheme, table);
    this.#sweepTimer.noLaterThan(clock.now() + formerKeyLimits.sweepMs);
    onSchemes();
    return true;
  }

  #sweep(): void {
    const { clock, digestsInUse, onSchemes } = this.#parts;
    const { schemes } = this;
    for (const digest of digestsInUse()) for (const scheme of schemes) this.use(scheme, digest);
    const nowMs = clock.unixMs();
    for (const [scheme, table] of this.#tables) {
      for (const [end, untilMs] of table) if (untilMs <= nowMs) table.delete(end);
      if (table.size === 0) this.#tables.delete(scheme);
    }
    if (this.#tables.size < schemes.length) onSchemes();
    if (this.#tables.size > 0) this.#sweepTimer.set(clock.now() + formerKeyLimits.sweepMs);
  }

  #sendAll(): void {
    for (const [peer, outbox] of this.#outboxes) this.#send(peer, outbox);
  }

  #send(peer: string, outbox: Outbox): void {
    if (outbox.isSending || outbox.names.length === 0) return;
    const { clock, links } = this.#parts;
    const names = outbox.names.splice(-formerKeyLimits.batchKeys);
    const entries = names.flatMap(([scheme, end]): Entry[] => {
      const untilMs = this.#tables.get(scheme)?.get(end);
      return untilMs === undefined ? [] : [[scheme, end, untilMs]];
    });
    const done = (isAcknowledged: true | undefined): void => {
      outbox.isSending = false;
      if (isAcknowledged === undefined) outbox.names.push(...names);
      this.#sendTimer.noLaterThan(clock.now() + (isAcknowledged ? 0 : formerKeyLimits.retryMs));
    };
    outbox.isSending = true;
    if (formerKeysRequest.send(links(), peer, entries, done) === undefined) done(undefined);
  }
}
