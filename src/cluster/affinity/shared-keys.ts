import type { Clock } from '../../base/clock.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import { Timer } from '../../base/timer.ts';
import type { KeyState } from '../messages/index.ts';
import type { SharedTables } from '../tables/index.ts';
import type { ClusterView } from '../view/index.ts';
import { isSameHold, type Hold } from './holds.ts';
import { InstanceKeys, type InstanceKeysParts } from './instance-keys.ts';
import { KeyPublisher, type KeyPublisherParts } from './key-publisher.ts';
import { leaseLimits } from './limits.ts';
import type { OpenConnections } from './open-connections.ts';
import { PublishedKeys } from './published-keys.ts';

export interface SharedKeysParts
  extends
    Pick<
      KeyPublisherParts,
      'keyOverrides' | 'keys' | 'view' | 'returnedUnixMs' | 'isUnverified' | 'haveClocksDiffered'
    >,
    Pick<InstanceKeysParts, 'self' | 'counters' | 'isAlive'> {
  readonly tables: SharedTables;
  readonly clock: Clock & { readonly unixMs: () => number };
  readonly connections: Pick<OpenConnections, 'review'>;
}

/** The reporter of the holds for this peer's own connections, which count here before any owner publishes them. */
const reporter = 'self';

/** Connects affinity to the shared tables, and decides when `KeyPublisher` reviews which routing key. */
export class SharedKeys {
  readonly instanceKeys: InstanceKeys;
  readonly published: PublishedKeys;
  readonly #publisher: KeyPublisher;
  readonly #parts: SharedKeysParts;
  readonly #tickTimer: Timer;
  readonly #scanTimer: Timer;
  /** The routing keys about which something has been published since the last tick, and in the interval before. */
  #changed = new Set<KeyDigest>();
  #changedBefore = new Set<KeyDigest>();
  #scan: Iterator<undefined> | undefined;
  #scanAtMs = 0;
  /** The time before which the entries of this peer's rooms were written that the next scan must write again. */
  #roomsStaleBeforeMs = -Infinity;
  /** The shards that this peer owns and has caught up with. */
  #owned = '';

  constructor(parts: SharedKeysParts) {
    const { clock } = parts;
    this.#parts = parts;
    this.instanceKeys = new InstanceKeys({ ...parts, onChange: this.review });
    this.published = new PublishedKeys({
      ...parts,
      now: clock.now,
      onChange: (digest) => this.#publishedChanged(digest),
    });
    const { instanceKeys, published } = this;
    this.#publisher = new KeyPublisher({ ...parts, instanceKeys, published });
    this.#scanTimer = new Timer(clock, () => this.#scanBatch());
    this.#tickTimer = new Timer(clock, () => this.#tick());
    this.#tickTimer.set(clock.now() + leaseLimits.reviewDelayMs);
  }

  /** Must be called when the use of a routing key at an instance has changed. */
  readonly review = (instance: string, digest: KeyDigest): void => {
    this.#publisher.review(instance, digest);
  };

  /** @param sinceMs the time at which the room's first connection opened, or undefined if its last one has closed */
  roomChanged(instance: string, digest: KeyDigest, sinceMs: number | undefined): void {
    const { keyOverrides, view, clock } = this.#parts;
    const basis = mustYield(instance, view()) ? 'yielding' : 'connections';
    const isRoom = (hold: Hold): boolean => isSameHold(hold, { reporter, instance, basis });
    if (sinceMs === undefined) {
      keyOverrides.holds.remove(digest, isRoom);
      return this.instanceKeys.setRoom(instance, digest, undefined);
    }
    const known = keyOverrides.holds.of(digest).find(isRoom);
    if (known?.basis === basis && known.receivedMs > this.#roomsStaleBeforeMs) return;
    const sinceUnixMs = known?.sinceMs ?? Math.round(clock.unixMs() - clock.now() + sinceMs);
    const hold = { reporter, instance, basis, sinceMs: sinceUnixMs } as const;
    keyOverrides.holds.put(digest, hold, clock.now());
    this.instanceKeys.setRoom(instance, digest, hold);
  }

  /** Returns how a routing key is used at an instance, or undefined if only the keepers of that instance can know. */
  stateAt(instance: string, digest: KeyDigest): KeyState | undefined {
    const { keyOverrides, keys, tables, clock } = this.#parts;
    const isActive =
      keyOverrides.holds.of(digest).some((hold) => hold.instance === instance) ||
      this.#publisher.activityOf(instance, digest, 'calls') !== undefined ||
      this.instanceKeys.connectionsOf(instance, digest) !== undefined;
    if (isActive) return 'active';
    if (!tables.isCaughtUp(instance)) return undefined;
    const isRecent = keys.get(instance)?.get(digest, clock.now()) !== undefined;
    return isRecent || this.instanceKeys.registrationOf(instance, digest) ? 'idle' : 'unused';
  }

  /** Like {@link stateAt}, but without the calls that have not been answered. */
  settledStateAt(instance: string, digest: KeyDigest): KeyState | undefined {
    const { keys, tables, clock } = this.#parts;
    const { answered = 0, untilMs = 0 } = keys.get(instance)?.get(digest, clock.now()) ?? {};
    if (answered > 0 || this.instanceKeys.connectionsOf(instance, digest)) return 'active';
    if (clock.now() < untilMs || this.instanceKeys.registrationOf(instance, digest)) return 'idle';
    return tables.isCaughtUp(instance) ? 'unused' : undefined;
  }

  /** Schedules a review of all routing keys, because the ring, the pins or the state of an instance have changed. */
  rescan(): void {
    this.#scan = undefined;
    this.#scanTimer.set(this.#parts.clock.now());
  }

  /** Writes this peer's rooms again, because the keepers that had them may all be gone. */
  peersChanged(): void {
    this.#roomsStaleBeforeMs = this.#parts.clock.now();
    this.rescan();
  }

  stop(): void {
    this.#tickTimer.stop();
    this.#scanTimer.stop();
  }

  /** The connections wait for the next tick, because the owner of their instance may be about to object. */
  #publishedChanged(digest: KeyDigest): void {
    this.#changed.add(digest);
    for (const instance of this.#instances()) this.#publisher.review(instance, digest, false);
  }

  #instances(): ReadonlySet<string> {
    const { tables, keys, view } = this.#parts;
    const own = keys.has(view().instance) ? [view().instance] : [];
    return new Set([...tables.keptInstances(), ...own]);
  }

  #tick(): void {
    const { tables, clock, view, connections } = this.#parts;
    const nowMs = clock.now();
    this.#tickTimer.set(nowMs + leaseLimits.reviewDelayMs);
    const due = this.#changedBefore;
    this.#changedBefore = this.#changed;
    this.#changed = new Set();
    for (const digest of due) this.#reviewPublished(digest);
    for (const digest of this.#changedBefore) connections.review(digest);
    const owned = [...view().instances.keys()]
      .filter((instance) => tables.owns(instance))
      .map((instance) => `${instance} ${tables.isCaughtUp(instance)}`)
      .join();
    if (owned !== this.#owned || nowMs >= this.#scanAtMs) this.rescan();
    this.#owned = owned;
  }

  /** Reviews a routing key at the instances that published entries name, even if their shards are empty. */
  #reviewPublished(digest: KeyDigest): void {
    const { holds, registrations } = this.#parts.keyOverrides;
    const named = [...holds.of(digest), registrations.reportOf(digest)];
    for (const instance of new Set(named.flatMap((each) => each?.instance ?? [])))
      this.review(instance, digest);
  }

  #scanBatch(): void {
    const nowMs = this.#parts.clock.now();
    if (this.#scan === undefined) {
      this.#scanAtMs = nowMs + leaseLimits.scanMs;
      this.#roomsStaleBeforeMs = Math.max(this.#roomsStaleBeforeMs, nowMs - leaseLimits.repeatMs);
      this.#scan = this.#steps();
    }
    for (let scanned = 0; scanned < leaseLimits.batchKeys; scanned++) {
      if (this.#scan.next().done === true) return void (this.#scan = undefined);
    }
    this.#scanAtMs = nowMs + leaseLimits.scanMs;
    this.#scanTimer.set(nowMs + leaseLimits.batchPauseMs);
  }

  /** Yields after each routing key, so that the caller can pause. */
  *#steps(): Generator<undefined> {
    const { keyOverrides, connections } = this.#parts;
    for (const [instance, digest] of this.#uses()) {
      this.review(instance, digest);
      yield undefined;
    }
    for (const digest of [...keyOverrides.holds.digests()]) {
      this.#reviewPublished(digest);
      connections.review(digest);
      yield undefined;
    }
  }

  *#uses(): Generator<readonly [instance: string, digest: KeyDigest]> {
    const { keys, tables, clock } = this.#parts;
    for (const each of keys.values())
      for (const [digest] of each.all(clock.now)) yield [each.instance, digest];
    for (const instance of tables.keptInstances().filter((name) => tables.owns(name))) {
      for (const digest of this.instanceKeys.connectedAt(instance)) yield [instance, digest];
      for (const digest of this.instanceKeys.registeredAt(instance)) yield [instance, digest];
    }
  }
}

/** Connections give way to others if further clients cannot join them. A short silence does not show that. */
function mustYield(instance: string, { unavailable }: ClusterView): boolean {
  const found = unavailable.get(instance);
  return found !== undefined && found.extent !== 'suspicion';
}
