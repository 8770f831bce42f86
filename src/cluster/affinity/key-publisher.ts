import type { Clock } from '../../base/clock.ts';
import type { KeyDigest } from '../../base/key-digest.ts';
import type { SharedTables } from '../tables/index.ts';
import { acceptsNewSessions, mayServe, type ClusterView } from '../view/index.ts';
import { isServing } from './holds.ts';
import type { Activity, InstanceKeys } from './instance-keys.ts';
import { leasesApplyTo, precedes, type KeyOverrides, type Lease } from './key-overrides.ts';
import type { KeysInUse } from './keys-in-use.ts';
import { leaseLimits } from './limits.ts';
import type { ActivityKind, PublishedKeys } from './published-keys.ts';
import { isLater, type Registration } from './registrations.ts';

export interface KeyPublisherParts {
  readonly tables: Pick<SharedTables, 'owns' | 'keepersOf' | 'isCaughtUp' | 'isCatchingUp'>;
  readonly keyOverrides: KeyOverrides;
  readonly instanceKeys: InstanceKeys;
  readonly published: PublishedKeys;
  /** The calls of each instance whose shard this peer keeps, and the recent uses that this peer has seen. */
  readonly keys: ReadonlyMap<string, KeysInUse>;
  readonly view: () => ClusterView;
  readonly clock: Clock & { readonly unixMs: () => number };
  /** Returns the time at which an instance last returned after it was declared down, or 0. */
  readonly returnedUnixMs: (instance: string) => number;
  /** Whether the calls of an instance may have been lost, and its server has not confirmed them yet. */
  readonly isUnverified: (instance: string) => boolean;
  readonly haveClocksDiffered: () => boolean;
}

/**
 * Decides which routing keys all peers must know about. A key at the instance that the ring names costs no broadcast.
 * It is published only while the ring names another instance, while its instance is unavailable, or while something
 * published points elsewhere. The last case lets calls at the ring's choice win against a lease from a short outage.
 *
 * The decision depends only on the present tables, so it can be repeated at any time and by a new owner.
 */
export class KeyPublisher {
  readonly #parts: KeyPublisherParts;

  constructor(parts: KeyPublisherParts) {
    this.#parts = parts;
  }

  /**
   * Brings what is published about a routing key at an instance up to date.
   *
   * @param mayChange false to add only what is missing. Two owners that disagree would otherwise answer each other's
   *   changes without a pause.
   */
  review(instance: string, digest: KeyDigest, mayChange = true): void {
    const { tables, view } = this.#parts;
    this.#reviewLease(instance, digest);
    if (!tables.owns(instance)) return;
    if (!this.#mayBeStale(instance)) return this.#reviewAsOwner(instance, digest, mayChange);
    // Callers find a draining instance's users only through published entries, so the missing ones cannot wait.
    if (view().instances.get(instance)?.status === 'draining')
      this.#reviewAsOwner(instance, digest, false);
  }

  #reviewAsOwner(instance: string, digest: KeyDigest, mayChange: boolean): void {
    const { tables, view } = this.#parts;
    const isException = isServing(instance, view()) && this.#isException(instance, digest);
    const isSure = mayChange && tables.isCaughtUp(instance);
    // A stray connection is sent back to an unavailable instance only if all peers know that its room is there.
    const isWanted = isException || !acceptsNewSessions(view(), instance);
    this.#reviewActivity({ instance, digest, kind: 'calls' }, isWanted, isSure);
    // The clients that a drain has sent away reconnect at once, so even a new owner must not lead them back.
    const isDraining = mayChange && view().instances.get(instance)?.status === 'draining';
    this.#reviewActivity({ instance, digest, kind: 'connections' }, isWanted, isSure || isDraining);
    this.#reviewRegistration(instance, digest, isException, isSure);
  }

  /** Returns how a routing key is active at an instance whose shard this peer keeps. */
  activityOf(instance: string, digest: KeyDigest, kind: ActivityKind): Activity | undefined {
    const { keys, keyOverrides, instanceKeys, clock, returnedUnixMs, isUnverified } = this.#parts;
    if (kind === 'connections') return instanceKeys.connectionsOf(instance, digest);
    const use = keys.get(instance)?.get(digest, clock.now());
    if (use === undefined || use.calls === 0) return undefined;
    // Only the registrar can reach a phone, so a call that rings in vain elsewhere must not keep callers from it.
    const registrar = keyOverrides.registrations.find(digest, this.#parts.view());
    if (!use.answered && registrar !== undefined && registrar.instance !== instance)
      return undefined;
    // Answered calls from before an outage may be gone too. They rank like ringing ones until their server has confirmed
    // them or the time for that is over, and always behind those that were answered elsewhere during the outage.
    const sinceMs = Math.max(this.#unixMsOf(use.sinceMs), returnedUnixMs(instance));
    return { basis: 'calls', sinceMs, isRinging: !use.answered || isUnverified(instance) };
  }

  /**
   * A peer that resumes after a pause has no links, and so seems to own every shard that it keeps. What it concludes from
   * its old frames must not replace the entries of the real owner.
   */
  #mayBeStale(instance: string): boolean {
    const { tables, view } = this.#parts;
    return tables.keepersOf(instance)[0] !== view().self && tables.isCatchingUp();
  }

  #isException(instance: string, digest: KeyDigest): boolean {
    const { keyOverrides, view } = this.#parts;
    if (view().instances.size < 2) return false;
    if (keyOverrides.ownerOf(digest, view()) !== instance) return true;
    return keyOverrides.size > 0 && keyOverrides.pointsElsewhere(digest, instance);
  }

  #reviewActivity(
    { instance, digest, kind }: { instance: string; digest: KeyDigest; kind: ActivityKind },
    isWanted: boolean,
    isSure: boolean,
  ): void {
    const { published, returnedUnixMs } = this.#parts;
    const known = published.activityOf(instance, digest, kind);
    if (known === undefined ? !isWanted : !isSure) return;
    const activity = this.activityOf(instance, digest, kind);
    const set = (next?: Activity): void => published.setActivity(instance, digest, kind, next);
    if (known === undefined) return activity && set(activity);
    const isDue = known.ageMs >= leaseLimits.repeatMs;
    // An entry outlasts its reason for a while, so that the clients that it has sent back can find the room.
    if (activity === undefined || (isDue && !isWanted)) return set();
    const sinceMs = Math.max(known.sinceMs, kind === 'calls' ? returnedUnixMs(instance) : 0);
    if (isDue || !isSame(known, { ...activity, sinceMs })) set({ ...activity, sinceMs });
  }

  #reviewRegistration(
    instance: string,
    digest: KeyDigest,
    isException: boolean,
    isSure: boolean,
  ): void {
    const { published, instanceKeys } = this.#parts;
    const own = instanceKeys.registrationOf(instance, digest);
    const known = published.registrationOf(digest);
    if (own === undefined) {
      if (isSure && known?.instance === instance) published.setRegistration(digest, undefined);
    } else if (known !== undefined && !this.#supersedes(own, known)) {
      if (known.instance !== instance) instanceKeys.deleteRegistration(instance, digest);
    } else if (isException || (known?.instance === instance && known.soleClient !== own.soleClient))
      this.#publishRegistration(own, known);
  }

  /** The owner of the known registration must yield, whether it goes by the age or by the Unix time. */
  #publishRegistration(own: Registration, known: Registration | undefined): void {
    const atMs = Math.max(own.atMs, (known?.atMs ?? 0) + 1);
    this.#parts.published.setRegistration(own.digest, { ...own, atMs }, this.#ageMsOf(own));
  }

  /** An age omits the time for which an entry has waited at a paused peer, so it decides only after a clock was wrong. */
  #supersedes(own: Registration, known: Registration): boolean {
    const { published, haveClocksDiffered } = this.#parts;
    if (own.instance === known.instance || !haveClocksDiffered()) return isLater(own, known);
    const [ownAgeMs, knownAgeMs] = [this.#ageMsOf(own), published.registrationAgeMs(known.digest)];
    if (ownAgeMs === undefined || knownAgeMs === undefined) return isLater(own, known);
    return ownAgeMs < knownAgeMs;
  }

  #ageMsOf({ instance, digest }: Registration): number | undefined {
    const { instanceKeys } = this.#parts;
    return instanceKeys.registrationAgeMs(instance, digest);
  }

  /** Any peer publishes a lease for the recent uses that it has seen itself. */
  #reviewLease(instance: string, digest: KeyDigest): void {
    const { keys, clock } = this.#parts;
    const use = keys.get(instance)?.get(digest, clock.now());
    if (use === undefined || use.untilMs <= clock.now()) return;
    const view = this.#parts.view();
    if (leasesApplyTo(instance, view) && mayServe(view, instance, digest))
      this.#offer(
        { digest, instance, sinceMs: this.#unixMsOf(use.sinceMs) },
        use.untilMs - clock.now(),
      );
  }

  #offer(lease: Lease, lifeMs: number): void {
    const { keyOverrides, published } = this.#parts;
    const { digest, instance } = lease;
    const view = this.#parts.view();
    const known = keyOverrides.leaseOf(digest, view);
    if (known !== undefined && known.instance !== instance) {
      // An idle peer cannot know whether a remote server has lost its sessions meanwhile.
      if (instance === view.instance && precedes(lease, known)) published.setLease(lease, lifeMs);
      return;
    }
    if (view.instances.size < 2 || keyOverrides.ownerOf(digest, view) === instance) return;
    const leftMs = known === undefined ? 0 : published.leaseLeftMs(digest);
    if (leftMs < Math.min(leaseLimits.repeatMs, lifeMs - leaseLimits.reviewDelayMs))
      published.setLease({ ...lease, sinceMs: known?.sinceMs ?? lease.sinceMs }, lifeMs);
  }

  #unixMsOf(monotonicMs: number): number {
    const { clock } = this.#parts;
    return Math.round(clock.unixMs() - clock.now() + monotonicMs);
  }
}

function isSame(one: Activity, other: Activity): boolean {
  const isEquallyRinging = !one.isRinging === !other.isRinging;
  return one.basis === other.basis && one.sinceMs === other.sinceMs && isEquallyRinging;
}
