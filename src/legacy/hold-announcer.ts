import type { Clock } from '../base/clock.ts';
import type { Counters } from '../base/counters.ts';
import type { KeyDigest } from '../base/key-digest.ts';
import { Timer } from '../base/timer.ts';
import type { HoldAnnouncement, HoldBasis, HoldsReset } from '../cluster/messages/index.ts';
import { acceptsNewSessions, type ClusterView } from '../cluster/view/index.ts';
import { hash64 } from '../sip/index.ts';
import { followsHolds, isSameHold, type Hold } from '../affinity/holds.ts';
import type { KeysInUse } from '../affinity/keys-in-use.ts';
import type { KeyOverrides } from '../affinity/key-overrides.ts';
import { leaseLimits } from '../affinity/limits.ts';
import type { OpenConnections } from '../affinity/open-connections.ts';

export interface HoldAnnouncerParts {
  readonly keyOverrides: KeyOverrides;
  readonly keys: ReadonlyMap<string, KeysInUse>;
  readonly connections: OpenConnections;
  readonly view: () => ClusterView;
  readonly counters: Counters;
  readonly clock: Clock & { readonly originMs: number };
  readonly notify: (peer: string, message: HoldAnnouncement | HoldsReset) => void;
}

/**
 * Announces this peer's holds and receives those of other peers. A hold is announced when it begins, changes or ends.
 * Announcements are lost while a link is down, so both ends send all their holds again when it comes up.
 *
 * Connections are always announced, because an old cookie can lead a client past the ring. Calls are announced only if
 * the ring alone would not lead to them, so that an ordinary call costs no message.
 *
 * Every peer counts the calls of a remote server and derives the same hold from them. If all announced it, one call
 * would cost the square of the cluster size, so most peers keep such a hold to themselves; see `#mustAnnounce`.
 */
export class HoldAnnouncer {
  readonly #parts: HoldAnnouncerParts;
  readonly #reporter: string;
  readonly #timer: Timer;
  /** The other living peers. */
  #peers: readonly string[] = [];
  /** The peers to which the next scan sends all holds of this peer. */
  #recipients = new Set<string>();
  /** The holds on calls that this peer has stored but not announced, by {@link nameOf}. */
  readonly #unannounced = new Set<string>();
  /** The Unix time in ms at which a link last came up. Its peer may have missed the reports of earlier calls. */
  #linkedAtMs = -Infinity;
  #scan: Iterator<undefined> | undefined;
  #isScanDue = false;
  #repeatAtMs: number;
  #seen = '';
  #wasFollowed = false;

  /** @param name the name of this peer */
  constructor(name: string, parts: HoldAnnouncerParts) {
    this.#parts = parts;
    this.#reporter = hash64(name);
    this.#repeatAtMs = parts.clock.now() + leaseLimits.repeatMs;
    this.#timer = new Timer(parts.clock, () => this.#step());
    this.#timer.set(this.#repeatAtMs);
  }

  /** The other living peers. */
  get peers(): readonly string[] {
    return this.#peers;
  }

  /** Replaces the other living peers. The connections of a peer have ended with it, so its holds are removed. */
  setPeers(peers: readonly string[]): void {
    const living = new Set(peers);
    const gone = this.#peers.filter((name) => !living.has(name));
    this.#peers = peers;
    for (const name of gone) this.#forget(hash64(name));
  }

  viewChanged(): void {
    const view = this.#parts.view();
    const seen = stateOf(view);
    if (seen === this.#seen) return;
    this.#seen = seen;
    const isNewlyFollowed = followsHolds(view) && !this.#wasFollowed;
    this.#wasFollowed = followsHolds(view);
    if (isNewlyFollowed) for (const peer of this.#peers) this.peerUp(peer);
    this.rescan();
  }

  peerUp(peer: string): void {
    if (!followsHolds(this.#parts.view())) return;
    this.#parts.notify(peer, { kind: 'holds-reset', reporter: this.#reporter });
    this.#addRecipient(peer);
    this.rescan();
  }

  /** Schedules a check of all routing keys, in batches. */
  rescan(): void {
    this.#isScanDue = true;
    if (this.#scan === undefined) this.#timer.set(this.#parts.clock.now());
  }

  receive(message: HoldAnnouncement | HoldsReset): void {
    if (message.kind === 'holds-reset') return this.#reset(message.reporter);
    const { keyOverrides } = this.#parts;
    const { digest, reporter, instance, state, sinceMs } = message;
    if (state === 'calls-ended' || state === 'connections-ended') {
      const basis = state === 'calls-ended' ? 'calls' : 'connections';
      keyOverrides.holds.remove(digest, (hold) => isSameHold(hold, { reporter, instance, basis }));
    } else if (state !== 'moving')
      this.#store(digest, { reporter, instance, basis: state, sinceMs });
    this.review(digest);
  }

  /** Updates this peer's holds on a routing key, and closes its connections at instances that have lost the key. */
  review(digest: KeyDigest): void {
    const { keys, connections } = this.#parts;
    for (const own of keys.values()) this.#updateCalls(own, digest);
    connections.review(digest);
  }

  /** Handles the first or last call of a routing key at an instance. Only a hold can affect the other instances. */
  callsChanged(keys: KeysInUse, digest: KeyDigest): void {
    this.#updateCalls(keys, digest);
    if (this.#parts.keyOverrides.holds.of(digest).length > 0) this.review(digest);
  }

  #updateCalls(keys: KeysInUse, digest: KeyDigest): void {
    const use = keys.get(digest, this.#parts.clock.now());
    const isHeld = use !== undefined && use.calls > 0 && this.#needsHold(keys.instance, digest);
    if (isHeld) this.#hold(digest, keys.instance, 'calls', use.sinceMs);
    else this.#release(digest, keys.instance, 'calls');
  }

  /** @param sinceMs the time at which the first connection opened, or undefined if the last one has closed */
  connectionsChanged(instance: string, digest: KeyDigest, sinceMs: number | undefined): void {
    if (sinceMs === undefined) return this.#release(digest, instance, 'connections');
    const isAvailable = acceptsNewSessions(this.#parts.view(), instance);
    this.#hold(digest, instance, isAvailable ? 'connections' : 'yielding', sinceMs);
  }

  stop(): void {
    this.#timer.stop();
  }

  #needsHold(instance: string, digest: KeyDigest): boolean {
    const { keyOverrides } = this.#parts;
    const view = this.#parts.view();
    if (keyOverrides.holds.of(digest).length > 0) return true;
    if (view.instances.get(instance)?.status === 'draining') return true;
    const leased = keyOverrides.leaseOf(digest, view)?.instance ?? instance;
    return leased !== instance || keyOverrides.ownerOf(digest, view) !== instance;
  }

  #hold(digest: KeyDigest, instance: string, basis: HoldBasis, monotonicSinceMs: number): void {
    const { keyOverrides, clock } = this.#parts;
    const sinceMs = Math.round(clock.originMs + monotonicSinceMs);
    const hold = { reporter: this.#reporter, instance, basis, sinceMs };
    const known = keyOverrides.holds.of(digest).find((each) => isSameHold(each, hold));
    if (known?.basis !== basis) {
      if (this.#store(digest, hold)) this.#announce(digest, hold);
    } else if (this.#isUnannounced(digest, known)) this.#announce(digest, known);
  }

  #announce(digest: KeyDigest, hold: Hold): void {
    const { instance, basis, sinceMs } = hold;
    if (basis === 'calls') {
      const name = nameOf(digest, instance);
      if (!this.#mustAnnounce(digest, hold)) return void this.#unannounced.add(name);
      this.#unannounced.delete(name);
    }
    this.#send(this.#peers, { digest, instance, state: basis, sinceMs });
  }

  #isUnannounced(
    digest: KeyDigest,
    { instance, basis }: Pick<Hold, 'instance' | 'basis'>,
  ): boolean {
    return basis === 'calls' && this.#unannounced.has(nameOf(digest, instance));
  }

  /**
   * Returns whether other peers may need this peer's hold on calls. For a remote server, they do if one of them may
   * have missed the calls, or if calls at two instances compete, because all peers must then compare the same start
   * times. A few peers always announce the hold, which repairs a lost report.
   */
  #mustAnnounce(digest: KeyDigest, { instance, sinceMs }: Hold): boolean {
    const { self, instances, ring, peers = ring } = this.#parts.view();
    if (instances.get(instance)?.isServer !== true || sinceMs <= this.#linkedAtMs) return true;
    const isCompeting = (hold: Hold): boolean =>
      hold.basis === 'calls' && hold.instance !== instance;
    if (this.#parts.keyOverrides.holds.of(digest).some(isCompeting)) return true;
    return peers.successors(digest, leaseLimits.holdAnnouncers).includes(self);
  }

  #release(digest: KeyDigest, instance: string, basis: 'calls' | 'connections'): void {
    const { holds } = this.#parts.keyOverrides;
    if (holds.size === 0) return;
    const ended = { reporter: this.#reporter, instance, basis };
    if (!holds.remove(digest, (hold) => isSameHold(hold, ended))) return;
    if (basis === 'calls' && this.#unannounced.delete(nameOf(digest, instance))) return;
    this.#send(this.#peers, { digest, instance, state: `${basis}-ended`, sinceMs: 0 });
  }

  #store(digest: KeyDigest, hold: Hold): boolean {
    const { keyOverrides, clock, counters } = this.#parts;
    const isStored = keyOverrides.holds.put(digest, hold, clock.now());
    if (!isStored) counters.count('claims', 'full');
    return isStored;
  }

  #send(peers: Iterable<string>, hold: Omit<HoldAnnouncement, 'kind' | 'reporter'>): void {
    const { notify } = this.#parts;
    const message = { kind: 'hold', reporter: this.#reporter, ...hold } as const;
    for (const peer of peers) notify(peer, message);
  }

  /** Each direction of a link comes up on its own, so the sender of a reset may also have missed this peer's holds. */
  #reset(reporter: string): void {
    this.#forget(reporter);
    for (const peer of this.#peers) if (hash64(peer) === reporter) this.#addRecipient(peer);
  }

  #addRecipient(peer: string): void {
    const { clock } = this.#parts;
    this.#recipients.add(peer);
    this.#linkedAtMs = Math.round(clock.originMs + clock.now());
  }

  #forget(reporter: string): void {
    const { holds } = this.#parts.keyOverrides;
    const isOfReporter = (hold: Hold): boolean => hold.reporter === reporter;
    for (const digest of holds.digests()) holds.remove(digest, isOfReporter);
    this.rescan();
  }

  #step(): void {
    const nowMs = this.#parts.clock.now();
    this.#scan ??= this.#steps(this.#takeRecipients(nowMs));
    for (let scanned = 0; scanned < leaseLimits.batchKeys; scanned++) {
      if (this.#scan.next().done !== true) continue;
      this.#scan = undefined;
      return this.#timer.set(this.#isScanDue ? nowMs : this.#repeatAtMs);
    }
    this.#timer.set(nowMs + leaseLimits.batchPauseMs);
  }

  #takeRecipients(nowMs: number): Iterable<string> {
    const recipients = this.#recipients;
    this.#recipients = new Set();
    this.#isScanDue = false;
    if (nowMs < this.#repeatAtMs) return recipients;
    this.#repeatAtMs = nowMs + leaseLimits.repeatMs;
    return this.#peers;
  }

  *#steps(recipients: Iterable<string>): Generator<undefined> {
    const { keyOverrides, keys, clock } = this.#parts;
    const isExpired = ({ reporter }: Hold, receivedMs: number): boolean =>
      reporter !== this.#reporter && clock.now() - receivedMs >= leaseLimits.lifeMs;
    for (const digest of keyOverrides.holds.digests()) {
      keyOverrides.holds.remove(digest, isExpired);
      for (const { reporter, instance, basis, sinceMs } of keyOverrides.holds.of(digest)) {
        if (reporter !== this.#reporter) continue;
        if (basis === 'calls' && !keys.has(instance)) this.#release(digest, instance, basis);
        else if (!this.#isUnannounced(digest, { instance, basis }))
          this.#send(recipients, { digest, instance, state: basis, sinceMs });
      }
      this.review(digest);
      yield undefined;
    }
    for (const own of keys.values()) {
      for (const [digest, { calls }] of own.all(clock.now)) {
        if (calls > 0) this.#updateCalls(own, digest);
        yield undefined;
      }
    }
  }
}

function nameOf(digest: KeyDigest, instance: string): string {
  return `${digest} ${instance}`;
}

/** Returns a fingerprint of those parts of a view that affect holds. */
function stateOf({ ring, priorities, level, instances, unavailable }: ClusterView): string {
  const states = [...instances.values()].map(
    ({ name, status, health = 'up' }) => `${name} ${status} ${health} ${unavailable.has(name)}`,
  );
  return [ring.version, priorities?.[0]?.version, level, ...states].join(' ');
}
